package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/state"
)

// confirmFlag adds the --confirm-within flag to cmd.
func confirmFlag(cmd *cobra.Command, within *time.Duration) {
	cmd.Flags().DurationVar(within, "confirm-within", 0, "roll the change back after this time unless \"lbctl confirm\" is run; 1s to 24h")
}

// sendPatch applies a merge patch and returns the resulting object. With --confirm-within it sends a transaction,
// because PATCH has no such parameter, and also returns the transaction's result.
func (a *app) sendPatch(ctx context.Context, n *resource, id string, doc map[string]any) (resp *client.Response, txn api.TxnResult, err error) {
	path := client.Path(n.path, id)
	if n.name == string(state.KindSettings) {
		path = client.Path(n.path)
	}
	if a.confirmWithin == 0 {
		resp, err = a.send(ctx, http.MethodPatch, path, doc)
		return resp, txn, err
	}
	op := api.TxnOp{Op: string(state.VerbPatch), Kind: n.name, ID: id}
	op.IfMatch, a.ifMatch = a.ifMatch, 0 // transactions carry If-Match in the operation, not in a header
	if op.Value, err = json.Marshal(doc); err != nil {
		return nil, txn, fmt.Errorf("encode the request: %w", err)
	}
	body, err := json.Marshal(api.TxnInput{Ops: []api.TxnOp{op}})
	if err != nil {
		return nil, txn, fmt.Errorf("encode the request: %w", err)
	}
	resp, err = a.do(ctx, client.Request{Method: http.MethodPost, Path: "/txn", Query: url.Values{"confirm_within": {a.confirmWithin.String()}}, Body: body})
	if err != nil {
		return nil, txn, withObjectPointers(err)
	}
	if txn, err = client.Decode[api.TxnResult](resp); err != nil {
		return nil, txn, err
	}
	if resp, err = a.get(ctx, path, url.Values{"min_index": {strconv.FormatUint(txn.Index, 10)}}); err != nil {
		a.printConfirmHint(txn.Index, txn.ConfirmBy) // the change is in effect, even though the object cannot be read
	}
	return resp, txn, err
}

// withObjectPointers rewrites the field errors of a transaction with one operation so that they refer to the object's
// fields, which lbctl then reports by flag name.
func withObjectPointers(err error) error {
	var remote *client.Error
	if errors.As(err, &remote) {
		for i, e := range remote.Problem.Errors {
			remote.Problem.Errors[i].Pointer = strings.TrimPrefix(strings.TrimPrefix(e.Pointer, "/ops/0"), "/value")
		}
	}
	return err
}

// printConfirmHint prints the command that confirms a pending change, and its deadline.
func (a *app) printConfirmHint(index uint64, by *time.Time) {
	if by == nil {
		return
	}
	command := "lbctl"
	if a.context != "" {
		command += " --context " + sanitize(a.context)
	} else if a.api != "" {
		command += " --api " + sanitize(a.api)
	}
	w := io.Writer(a.stdout)
	if a.output == formatJSON || a.output == formatYAML || a.output == formatName {
		w = a.stderr
	}
	fmt.Fprintf(w, "The change will be rolled back at %s (in %s) unless you run:\n\n  %s confirm %d\n\n", by.In(a.now().Location()).Format("15:04:05"), short(max(by.Sub(a.now()), 0)), command, index)
}

func (a *app) confirmCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "confirm [INDEX]", Short: "Confirm a change that was applied with --confirm-within", Args: wantArgs(0, 1, "INDEX"),
		Long: `Confirm a change that was applied with --confirm-within, so that it is not rolled back. INDEX can be omitted if only one change
is pending. "lbctl show pending" lists pending changes, and "lbctl rollback INDEX" undoes one immediately.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			r := client.Request{Method: http.MethodPost, Path: "/apply/confirm"}
			if len(args) == 1 {
				if _, err := parseIndex(args[0]); err != nil {
					return err
				}
				r.Query = url.Values{"index": {args[0]}}
			}
			resp, err := a.do(cmd.Context(), r)
			if err != nil {
				return err
			}
			if a.output == formatJSON || a.output == formatYAML {
				return a.emitDocument(resp.Body)
			}
			out, err := client.Decode[api.ConfirmResult](resp)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.stdout, "confirmed: change %d\n", out.Confirmed)
			return nil
		},
	}
	cmd.AddCommand(a.confirmSourceCmd())
	return cmd
}

func (a *app) showPendingCmd() *cobra.Command {
	return &cobra.Command{
		Use: "pending", Short: "List the changes that will be rolled back unless confirmed", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := a.get(cmd.Context(), "/apply/pending", nil)
			if err != nil {
				return err
			}
			a.noteStale(resp)
			if a.output == formatJSON || a.output == formatYAML {
				return a.emitDocument(resp.Body)
			}
			list, err := client.Decode[[]api.Pending](resp)
			if err != nil {
				return err
			}
			switch {
			case a.output == formatName:
				for _, p := range list {
					fmt.Fprintln(a.stdout, p.Index)
				}
				return nil
			case len(list) == 0 && a.output == "":
				fmt.Fprintln(a.stdout, "no changes are waiting for confirmation")
				return nil
			}
			printTable(a.stdout, []column[api.Pending]{
				{head: "INDEX", cell: func(p api.Pending) string { return strconv.FormatUint(p.Index, 10) }},
				{head: "UNDONE-IN", cell: func(p api.Pending) string { return p.Remaining }},
				{head: "CONFIRM-BY", cell: func(p api.Pending) string { return p.ConfirmBy.UTC().Format("2006-01-02 15:04:05Z") }, wide: true},
				{head: "ACTOR", cell: func(p api.Pending) string { return p.Actor }},
				{head: "CHANGE", cell: func(p api.Pending) string { return a.summary(p.NamedSummary, p.Summary) }},
			}, list, a.output == formatWide)
			return nil
		},
	}
}
