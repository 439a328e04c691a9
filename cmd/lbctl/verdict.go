package main

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strconv"
	"sync"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

const flagUndoOnFailure = "undo-on-failure"

// errHarmful means that clients got much worse responses after a change. The verdict has already been printed.
var errHarmful = errors.New("the change made requests fail")

// verdicts holds the --undo-on-failure flag, and the command's changes that get a verdict.
type verdicts struct {
	undo  bool
	given bool // the flag is on the command line, and so overrides the cluster's setting

	mu      sync.Mutex
	wrote   bool
	indexes []uint64
}

// request adds the flag to a write request.
func (v *verdicts) request(r client.Request) client.Request {
	if !v.given {
		return r
	}
	query := url.Values{"undo_on_failure": {strconv.FormatBool(v.undo)}}
	maps.Copy(query, r.Query)
	r.Query = query
	return r
}

// note remembers the change that a write has made, if it gets a verdict. resp may be nil.
func (v *verdicts) note(r client.Request, resp *client.Response) {
	if resp == nil || r.Query.Has("dry_run") {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.wrote = true
	if index, err := strconv.ParseUint(resp.Header.Get(api.HeaderJudged), 10, 64); err == nil {
		v.indexes = append(v.indexes, index)
	}
}

// awaitVerdicts waits for the verdicts on the command's changes and prints them. It takes the command's own error, and
// returns the one that decides the exit code.
func (a *app) awaitVerdicts(own error) error {
	v := &a.verdicts
	if len(v.indexes) == 0 {
		if v.undo && v.wrote && own == nil {
			a.notef("--%s has no effect, because the command made no change that the cluster can undo", flagUndoOnFailure)
		}
		return own
	}
	ctx := a.untimed // a verdict can take longer than the default timeout
	if a.cmd.Flags().Changed("timeout") {
		ctx = a.cmd.Context()
	}
	a.notef("comparing what clients receive with the time before the change; the cluster continues if you interrupt")
	var outcome error
	for _, index := range v.indexes {
		verdict, err := a.client.Verdict(ctx, index)
		if err != nil {
			a.notef("change %d is applied, but its verdict is unknown: %s; see `lbctl history show %d`", index, sanitize(err.Error()), index)
			if outcome == nil {
				outcome = errIncomplete
			}
			continue
		}
		a.notef("change %d: %s", index, sanitize(changeVerdictText(&verdict)))
		if verdict.State == api.VerdictFailed || verdict.State == api.VerdictUndone {
			outcome = errHarmful
		}
	}
	if outcome == nil {
		return own
	}
	a.report(own)
	return outcome
}

// changeVerdictText formats a verdict, which may be nil, on one line.
func changeVerdictText(v *api.Verdict) string {
	switch {
	case v == nil:
		return ""
	case v.Text == "":
		return v.State
	}
	return fmt.Sprintf("%s: %s", v.State, v.Text)
}
