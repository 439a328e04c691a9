package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/password"
	"github.com/lbnode/lbnode/state"
)

// shortKey is the length in bytes below which an API key could be brute-forced from its hash.
const shortKey = 16

// hashCmd prints lines for --users-file and --keys-file. Secrets are never passed as arguments, which other users of
// the host could see.
func (a *app) hashCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "hash NAME", Short: "Hash a password or API key for --users-file or --keys-file", Args: wantArgs(1, 1, "NAME"), Annotations: map[string]string{noOverallTimeout: "true"},
		Long: `Hash a password or API key and print it as NAME:HASH. lbctl prompts for the secret or reads it from standard input, and does
not contact the cluster.

  lbctl hash alice >> admin.users
  lbctl set route admin --users-file admin.users

  lbctl hash ci --new-key >> admin.keys
  lbctl set route admin --keys-file admin.keys

Files created by htpasswd also work.`,
	}
	key := cmd.Flags().Bool("given-key", false, "hash an existing API key instead of a password")
	fresh := cmd.Flags().Bool("new-key", false, "generate an API key and print it once to standard error")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		switch {
		case strings.ContainsAny(name, ":\r\n") || strings.HasPrefix(name, "#"):
			return usagef("NAME must not contain a colon or a line break, or start with #, got %q", name)
		case *key && *fresh:
			return usagef("--given-key and --new-key cannot be used together")
		case *fresh:
			text := rand.Text()
			fmt.Fprintf(a.stderr, "API key for %s (shown only once): %s\n", name, text)
			fmt.Fprintln(a.stdout, name+":"+keyHash(text))
			return nil
		}
		what := "password"
		if *key {
			what = "key"
		}
		secret, err := a.askSecret(cmd.Context(), fmt.Sprintf("%s for %s", what, name))
		if err != nil {
			return err
		}
		if !*key {
			h, err := password.New(secret)
			if err != nil {
				return usagef("%w", err)
			}
			fmt.Fprintln(a.stdout, name+":"+h)
			return nil
		}
		if secret == "" {
			return usagef("the key is empty")
		}
		if len(secret) < shortKey {
			fmt.Fprintf(a.stderr, "lbctl: warning: the key is only %d bytes long and could be guessed from its hash; use --new-key to generate a longer one\n", len(secret))
		}
		fmt.Fprintln(a.stdout, name+":"+keyHash(secret))
		return nil
	}
	return cmd
}

func keyHash(key string) string {
	return fmt.Sprintf("%s%x", state.KeyHashPrefix, sha256.Sum256([]byte(key)))
}

// askSecret prompts twice for a secret without echoing it. If standard input is not a terminal, it reads one line
// instead.
func (a *app) askSecret(ctx context.Context, what string) (string, error) {
	f, ok := a.stdin.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		line, err := bufio.NewReader(io.LimitReader(a.stdin, api.MaxBody)).ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return "", fmt.Errorf("read the %s: %w", what, err)
		}
		return strings.TrimRight(line, "\r\n"), nil
	}
	fd := int(f.Fd())
	before, err := term.MakeRaw(fd) // turn off echo before printing the prompt, so that early keystrokes stay hidden
	if err != nil {
		return "", fmt.Errorf("read the %s: %w", what, err)
	}
	defer func() { _ = term.Restore(fd, before) }() // fails only if the terminal is gone
	type answer struct {
		text string
		err  error
	}
	answers := make(chan answer, 1)
	go func() { // if there is no input, this goroutine ends with the process
		t := term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{f, a.stderr}, "")
		first, err := t.ReadPassword(strings.ToUpper(what[:1]) + what[1:] + ": ")
		if err == nil {
			var second string
			if second, err = t.ReadPassword("Again: "); err == nil && first != second {
				err = usagef("the two entries do not match")
			}
		}
		answers <- answer{first, err}
	}()
	select {
	case got := <-answers:
		if errors.Is(got.err, io.EOF) { // Ctrl-C or Ctrl-D
			got.err = fmt.Errorf("no %s was given", what)
		}
		return got.text, got.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// accounts reads an htpasswd-style file of NAME:HASH lines and returns one JSON object per line. It validates each hash
// with check. The under argument is the name of the JSON field that holds the hash.
func (a *app) accounts(flag, path, under string, check func(hash string) error) (any, error) {
	if path == "" {
		return nil, usagef("--%s requires a file; to turn authentication off, use -j '{\"auth\":null}'", flag)
	}
	text, err := a.readFile(path)
	if err != nil {
		return nil, err
	}
	var out []any
	var bad []string
	n := 0
	for line := range strings.Lines(text) {
		n++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, hash, _ := strings.Cut(line, ":")
		if !strings.HasPrefix(hash, state.KeyHashPrefix) {
			hash, _, _ = strings.Cut(hash, ":") // strip the optional comment field of an htpasswd line
		}
		if err := check(hash); err != nil {
			bad = append(bad, fmt.Sprintf("line %d, %s: %s", n, name, err))
			continue
		}
		out = append(out, map[string]any{"name": name, under: hash})
	}
	switch {
	case len(bad) > 0:
		return nil, usagef("--%s %s: %s", flag, path, strings.Join(bad, "; "))
	case len(out) == 0:
		return nil, usagef("--%s %s: the file has no entries", flag, path)
	}
	return out, nil
}

func checkPassword(hash string) error {
	_, err := password.Parse(hash)
	return err
}

func checkKey(hash string) error {
	if !strings.HasPrefix(hash, state.KeyHashPrefix) {
		return fmt.Errorf("must start with %s; generate one with `lbctl hash NAME --new-key`", state.KeyHashPrefix)
	}
	return nil
}
