package main

import (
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
