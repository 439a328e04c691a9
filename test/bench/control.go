package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// controlMarks are the marker lines around the control plane tables in the Markdown report.
var controlMarks = marks{"<!-- control: begin, written by make bench -->", "<!-- control: end -->"}

// controlLab measures the control plane: writes compared with etcd, and the cost of large configurations. Its processes
// are not pinned to cores.
type controlLab struct {
	cfg   Config
	dir   string // directory for data and logs
	log   io.Writer
	notes []string
}

// measureControl runs the control plane benchmarks and returns their results as Markdown tables.
func measureControl(ctx context.Context, cfg Config, host machine, log io.Writer) (string, error) {
	dir, err := scratch(cfg.Dir, "control")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	l, began := &controlLab{cfg: cfg, dir: dir, log: log}, time.Now()
	body, err := joinTables(ctx, l.writes, l.sizes)
	if err != nil {
		return "", err
	}
	details, err := joinTables(ctx, l.propagation, l.growth)
	if err != nil {
		return "", err
	}
	if body == "" && details == "" {
		return "", nil
	}
	node, _ := peerNamed(ours, cfg)
	version, err := node.find(ctx)
	if err != nil {
		return "", err
	}
	l.notes = append(l.notes, "lbnode "+version)
	if host.Load > 0.5 {
		l.notes = append(l.notes, fmt.Sprintf("The load average before the run was %.1f", host.Load))
	}
	head := fmt.Sprintf("- Machine: %s.\n- Command: `%s`, on %s.\n", host, command(cfg), began.UTC().Format("2006-01-02 15:04 UTC"))
	for _, note := range l.notes {
		head += "- " + note + ".\n"
	}
	return head + body + detailsMark + details, nil
}

// joinTables runs the measurements in order, and returns their tables.
func joinTables(ctx context.Context, measurements ...func(context.Context) (string, error)) (string, error) {
	var tables strings.Builder
	for _, measure := range measurements {
		text, err := measure(ctx)
		if err != nil {
			return "", err
		}
		tables.WriteString(text)
	}
	return tables.String(), nil
}

// scratch creates the given parent directory if necessary, and a temporary directory inside it.
func scratch(below, name string) (string, error) {
	below, err := filepath.Abs(below)
	if err = errors.Join(err, os.MkdirAll(below, 0o755)); err != nil {
		return "", err
	}
	return os.MkdirTemp(below, name)
}

// wants reports whether -only selects the measurement, and logs its start if so.
func (l *controlLab) wants(id string) bool {
	if !l.cfg.Only.MatchString(id) {
		return false
	}
	fmt.Fprintln(l.log, "measuring", id)
	return true
}
