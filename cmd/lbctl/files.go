package main

import (
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/textfile"
)

// readFile reads a small text file, or standard input if path is "-".
func (a *app) readFile(path string) (string, error) { return a.readText(path, api.MaxBody) }

// readPEM reads a PEM file. Text between the PEM blocks is ignored and may be in any encoding.
func (a *app) readPEM(path string) (string, error) {
	b, err := a.readBytes(path, api.MaxBody)
	if err != nil {
		return "", err
	}
	text, err := textfile.DecodePEM(b)
	if err != nil {
		return "", invalidError(fmt.Sprintf("%s: %s", path, err))
	}
	return text, nil
}

// readText reads and decodes a text file of at most limit bytes.
func (a *app) readText(path string, limit int) (string, error) {
	b, err := a.readBytes(path, limit)
	if err != nil {
		return "", err
	}
	text, err := textfile.Decode(b)
	if err != nil {
		return "", invalidError(fmt.Sprintf("%s: %s", path, err))
	}
	return text, nil
}

func (a *app) readBytes(path string, limit int) ([]byte, error) {
	in := a.stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	b, err := io.ReadAll(io.LimitReader(in, int64(limit)+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", path, err)
	case len(b) > api.MaxApply:
		return nil, fmt.Errorf("read %s: the file is larger than %d MiB; split it and apply the parts one at a time, without --prune", path, limit>>20)
	case len(b) > limit:
		return nil, fmt.Errorf("read %s: the file is larger than %d MiB", path, limit>>20)
	}
	return b, nil
}

// readAddresses reads IP addresses from a text file with one per line, or from the first column of a CSV file. Comments
// start with # or ;.
func (a *app) readAddresses(path string) ([]string, error) {
	text, err := a.readText(path, 2*api.MaxNetworkBody) // allow twice the API's limit, because comments are stripped
	if err != nil {
		return nil, err
	}
	out := []string{}
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(strings.TrimSpace(line), "#")
		cells := strings.FieldsFunc(strings.ReplaceAll(line, `"`, ""), func(r rune) bool { return r == ',' || r == ';' || r == '\t' })
		if len(cells) == 0 || line[0] == ';' {
			continue
		}
		for _, cell := range cells[1:] {
			cell, _, _ = strings.Cut(strings.Trim(cell, " /"), "/")
			_, noAddress := netip.ParseAddr(cell)
			if bits, err := strconv.Atoi(cell); noAddress == nil || err == nil && bits <= 128 && !strings.Contains(cells[0], "/") {
				return nil, invalidError(fmt.Sprintf("%s: line %d has more than one address, or a prefix length in a separate column; write one entry per line, such as 10.0.0.0/24", path, i+1))
			}
		}
		out = append(out, strings.TrimSpace(cells[0]))
	}
	if len(out) == 0 {
		a.notef("warning: %s contains no addresses", sanitize(path))
	}
	return out, nil
}
