package main

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
)

func TestFormatFieldError_olderNode(t *testing.T) {
	t.Parallel()
	cmd := &cobra.Command{}
	cmd.Flags().Bool("discover-allow-empty", false, "")
	cmd.Flags().Lookup("discover-allow-empty").Annotations = map[string][]string{setsField: {"/discover/allow_empty"}}
	if err := cmd.ParseFlags([]string{"--discover-allow-empty"}); err != nil {
		t.Fatal(err)
	}
	got := formatFieldError(cmd, api.FieldError{Pointer: "/discover/allow_empty", Message: `unknown field "allow_empty"`})
	const want = `--discover-allow-empty is not supported by this node's version (unknown field "allow_empty"); upgrade the nodes`
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFormatFieldError_grammar(t *testing.T) {
	t.Parallel()
	cmd := &cobra.Command{Use: "expose"}
	cmd.Flags().StringSlice("client", nil, "")
	cmd.Flags().Lookup("client").Annotations = map[string][]string{setsField: {"/match/clients"}}
	if err := cmd.ParseFlags([]string{"--client", "@x", "a.test", "h:1"}); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ pointer, message, want string }{
		{"/match/clients/0", `there is no network "x"`, `--client: there is no network "x"`},
		{"/match/clients", "at most 8 are allowed", "--client: at most 8 are allowed"},
		{"/match/clients/0", "must be a network", "--client must be a network"},
		{"/id", `unknown field "id"`, `/id: unknown field "id"`},
		{"/id", "is required", "the id is required"},
		{"/hosts/0", "another frontend has this host", "/hosts/0: another frontend has this host"},
	} {
		if got := formatFieldError(cmd, api.FieldError{Pointer: tt.pointer, Message: tt.message}); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
