package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
)

const (
	paramDryRun = "dry_run"
	paramPrune  = "prune"
	paramSites  = "sites"
)

// applyDocument handles POST /apply. It makes the configuration match the document in a single change.
func applyDocument(c *call) (response, error) {
	dry, err := c.params.flag(paramDryRun)
	if err != nil {
		return response{}, err
	}
	prune, err := c.params.flag(paramPrune)
	if err != nil {
		return response{}, err
	}
	within, err := c.confirmWithin()
	if err != nil {
		return response{}, err
	}
	c.setReadDeadline(time.Now().Add(api.RestoreTime(int(max(c.r.ContentLength, 0)))))
	body, err := c.readBodyOf(api.MaxApply)
	if err != nil {
		return response{}, err
	}
	if len(body) > api.MaxBody {
		if err := c.acquireLargeBodySlot(); err != nil {
			return response{}, err
		}
		defer func() { <-c.s.largeBody }()
	}
	if err := c.s.cfg.Room(len(body)); err != nil {
		return response{}, err
	}
	v := c.latestView()
	caller := &document.Caller{
		DryRun: dry, Prune: prune, Pools: c.caller.pools, SiteToken: c.caller.siteToken, Warnings: &c.warnings.Warnings, Progress: c.progress(len(body)), Now: c.now, Room: c.s.cfg.Room,
		SealSecrets: c.sealSecrets, ProbesSecret: c.caller.probesSecret,
		SiteOptions: c.siteOptions, AddSiteOps: c.addSiteOps, AdvisePlainHTTP: c.advisePlainHTTP,
		SealKey: func(id string, in *state.CertificateSpec, doc map[string]json.RawMessage, old state.Object) error {
			if err := c.sealKey(id, in, doc, old); err != nil {
				return errors.New(fieldErrorText(err))
			}
			return nil
		},
	}
	lbctl, err := c.lbctlProtocol()
	if err != nil {
		return response{}, err
	}
	caller.OmitsCookieCheck = lacksCookieCheck(lbctl)
	d, err := document.Plan(caller, v, body)
	if missing, ok := errors.AsType[document.MissingSecretsError](err); ok {
		err = invalid(missing.Error(), missing...)
	}
	switch {
	case errors.Is(err, document.ErrBeyondSite):
		return response{}, c.s.outsideSite(c.caller, "prune, or apply anything but its entry under sites")
	case errors.Is(err, site.ErrOtherHosts):
		return response{}, c.s.outsideSite(c.caller, otherHosts)
	case err != nil:
		return response{}, err
	}
	d.ConfirmWithin = within
	return c.execute(d, v, api.ApplyResult{DryRun: dry, Index: v.Index, Kept: d.Kept, MissingSecrets: d.MissingSecrets, UnlistedSites: d.UnlistedSites}, caller.Progress)
}

// maxPlanned is the largest number of operations for which a trial run is made on a copy of the state. The trial run
// keeps rejected commands out of the Raft log, but doubles the work.
const maxPlanned = 10_000

// execute commits the planned operations. For a dry run, it only reports what they would change.
func (c *call) execute(d *document.Planner, v *state.View, out api.ApplyResult, progress func(string, ...any)) (_ response, err error) {
	var changes []state.ObjectChange
	planned := out.DryRun || len(d.Ops) <= maxPlanned || d.ConfirmWithin > 0
	write := c.newChange(change.Document, &d.Batch, nil)
	write.File = state.AppliedFile{File: state.ShortHash(c.r.Header.Get(api.HeaderFile)), Sites: d.Sites(), Read: v.Index}
	if write.Refs = d.Refs; planned {
		progress("planning the change of %d objects", len(d.Ops))
		write.Base = v
	}
	if err := c.check(write); err != nil {
		return response{}, d.LocateRefusal(err)
	}
	if !out.DryRun && len(c.caller.pools) == 0 && c.supportsProtocol(change.AppliedProtocol) {
		write.Command.Applied = write.Unrecorded(v)
	}
	if len(d.Ops) == 0 {
		c.recordApplied(write.Command.Applied)
		if ch, ok := c.priorChange(v); ok && !out.DryRun { // this request is a retry, and its first attempt made the change
			out.Applied, out.Index, changes, out.ConfirmBy = true, ch.Index, ch.Names().Objects, c.confirmBy(ch.Index)
		}
		return response{body: withChanges(out, changes, c.names()), view: v}, nil
	}
	if planned {
		if changes = changesOf(write.Trial()); out.DryRun && len(changes) > 0 {
			err = c.checkProtocol(d.Ops)
		}
		if err != nil || out.DryRun {
			return response{body: withChanges(out, changes, c.names()), view: v}, err
		}
	}
	progress("replicating the change of %d objects", len(d.Ops))
	res, err := c.submit(write, change.PartApply)
	if err = d.LocateRefusal(err); isRefused(err, state.CodeNotFound) {
		err = &failure{status: http.StatusPreconditionFailed, code: api.CodeMismatch, detail: "an object was deleted while the document was being applied; nothing was changed, apply the document again"}
	}
	if err != nil {
		return response{}, err
	}
	if !planned {
		changes = changesOf(c.s.cfg.Store.View(), res)
	}
	out.Applied, out.Index, out.ConfirmBy = true, res.Index, c.confirmBy(res.Index)
	return response{body: withChanges(out, changes, c.names())}, nil
}

// recordApplied records that the sites of a file, which may be nil, match it already. That needs a leader, unlike the rest
// of an apply that changes nothing, so a failure is only a warning.
func (c *call) recordApplied(file *state.AppliedFile) {
	if file == nil {
		return
	}
	const patience = 2 * time.Second
	ctx, cancel := context.WithTimeout(c.r.Context(), patience)
	defer cancel()
	cmd := c.command(nil)
	cmd.RequestID = ""
	cmd.Applied = file
	if _, err := c.s.cfg.Store.Do(ctx, cmd); err != nil {
		c.warnings.add("the sites match the file, but that may not have been recorded: %v; apply the file again later", err)
	}
}

// progress returns a function that sends interim 102 Processing responses. The function does nothing unless the request
// body is large and the client asked for progress updates.
func (c *call) progress(size int) func(format string, args ...any) {
	wanted := size > api.MaxBody && c.r.ProtoAtLeast(1, 1) && strings.Contains(c.r.Header.Get("Prefer"), api.PreferProgress)
	return func(format string, args ...any) {
		if wanted {
			c.w.Header().Set(api.HeaderProgress, fmt.Sprintf(format, args...))
			c.w.WriteHeader(http.StatusProcessing)
			c.w.Header().Del(api.HeaderProgress)
		}
	}
}

// acquireLargeBodySlot waits until no other large body is being processed, because decoding one takes many times its
// size in memory. The caller releases the slot by receiving from largeBody.
func (c *call) acquireLargeBodySlot() error {
	t := time.NewTimer(c.s.cfg.WriteTimeout)
	defer t.Stop()
	select {
	case c.s.largeBody <- struct{}{}:
		return nil
	case <-c.r.Context().Done():
		return c.r.Context().Err()
	case <-t.C:
		return &failure{status: http.StatusServiceUnavailable, code: api.CodeBusy, detail: "another large configuration is being applied on this node; nothing was changed, try again"}
	}
}

// changesOf returns the kind, ID and type of change of each object that a command changed. It reads them from the
// history if the entry there is complete, and otherwise derives them from res.
func changesOf(v *state.View, res state.Result) (out []state.ObjectChange) {
	if ch, ok := v.Change(res.Index); ok && !ch.Truncated {
		return ch.Names().Objects
	}
	for _, op := range res.Ops {
		if op.Effect != state.EffectUnchanged && (op.Kind != state.KindPool || op.Effect != state.EffectCreated) {
			out = append(out, state.ObjectChange{Kind: op.Kind, ID: op.ID, Effect: op.Effect})
		}
	}
	for p := range v.Pools() { // pools can be created implicitly, without an operation
		if p.CreateIndex == res.Index {
			out = append(out, state.ObjectChange{Kind: state.KindPool, ID: p.ID, Effect: state.EffectCreated})
		}
	}
	kinds := state.Kinds()
	slices.SortFunc(out, func(a, b state.ObjectChange) int {
		return cmp.Or(slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind), strings.Compare(a.ID, b.ID))
	})
	return out
}

// fieldErrorText returns the text of an error, or of its first field error if it has one.
func fieldErrorText(err error) string {
	var f *failure
	if errors.As(err, &f) && len(f.errs) > 0 {
		return f.errs[0].String()
	}
	return err.Error()
}
