package main

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestRejoin_withoutLeader(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	dir := t.TempDir()
	damaged := filepath.Join(dir, "identity.json")
	if err := os.WriteFile(damaged, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	var errs strings.Builder
	code := run(ctx, []string{"rejoin", "--data-dir", dir, "--old-name", "a", "--join", silent.Addr().String()}, io.Discard, &errs)
	if code != exitFailed || !strings.Contains(errs.String(), "Nothing was changed") {
		t.Errorf("lbnode rejoin = exit %d, %q, want a refusal", code, &errs)
	}
	if b, err := os.ReadFile(damaged); string(b) != "{" {
		t.Errorf("identity.json = %q, %v, want it unchanged", b, err)
	}
}
