package main

import (
	"errors"
	"testing"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
)

func TestFormatFieldError_exposeArguments(t *testing.T) {
	t.Parallel()
	cmd := &cobra.Command{Use: "expose"}
	if err := cmd.ParseFlags([]string{"a.test", "h:1,h:2", "b.test"}); err != nil {
		t.Fatal(err)
	}
	for pointer, want := range map[string]string{
		"/backends/2": `backend "b.test" must change`,
		"/backends":   "the BACKEND arguments must change",
		"/hosts/0":    "each host must change",
		"/backends/3": "/backends/3 must change",
	} {
		if got := formatFieldError(cmd, api.FieldError{Pointer: pointer, Message: "must change"}); got != want {
			t.Errorf("%s: got %q, want %q", pointer, got, want)
		}
	}
}

func TestWithUpgradeHint(t *testing.T) {
	t.Parallel()
	for detail, want := range map[string]bool{
		"there is nothing at /expose; GET /openapi.json lists what there is": true, // the error that version 0.2.0 returns
		`there is no site with the host "a.test"`:                            false,
	} {
		var hinted *hintedError
		if got := errors.As(withUpgradeHint(invalidError(detail)), &hinted); got != want {
			t.Errorf("%q: hinted = %t, want %t", detail, got, want)
		}
	}
}
