package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/state"
)

// cluster returns the facts that package change needs for this request.
func (c *call) cluster() change.Cluster {
	cfg := &c.s.cfg
	return change.Cluster{
		Store: cfg.Store, Latest: c.latestView, Served: cfg.Ports.Served, Listeners: cfg.Listeners, Probe: cfg.Probe, Supports: c.supportsProtocol, Visible: c.surroundings,
		NotifierURL: c.s.notifierURL, FixedPorts: cfg.FixedPorts, BehindProxy: len(cfg.TrustedProxies) > 0, DefaultCertificate: cfg.DefaultCertificate,
		OwnProxies: cfg.TrustedProxies, CheckFiles: cfg.CheckFiles, APIAddr: cfg.Access.Listens,
		Members: func() (out []change.Member) {
			for _, m := range cfg.Cluster.Members() {
				out = append(out, change.Member{ID: m.ID, Addr: m.Addr, API: m.API, Proxy: m.Proxy, Self: m.Self})
			}
			return out
		},
	}
}

// newChange returns the change that a batch makes on behalf of the caller. base is the view from which the batch was
// planned, or nil; see [change.Change.Base]. It also gives the batch the names for its errors.
func (c *call) newChange(w change.Writer, b *document.Batch, base *state.View) *change.Change {
	b.Names = c.names()
	cmd := c.command(b.Ops)
	cmd.ConfirmWithin, cmd.Confirm = state.Duration(b.ConfirmWithin), b.Confirm
	cmd.UndoOnFailure = c.undoOnFailure(w, &cmd)
	return &change.Change{Cluster: c.cluster(), Writer: w, Command: cmd, Pointers: b.Value, Warnings: &c.warnings.Warnings, Base: base, FailOn: c.params.get(paramFailOn)}
}

// check checks the caller's scope and the rules for a change.
func (c *call) check(ch *change.Change) error {
	if err := cmp.Or(c.checkPoolRefs(ch.Command.Ops), c.checkSiteScope(ch), c.checkProviderWrites(ch.Command.Ops), c.checkSessionOps(ch.Command.Ops)); err != nil {
		return err
	}
	err := ch.Check(c.r.Context())
	if !errors.Is(err, change.ErrWarnings) {
		return err
	}
	f := &failure{status: http.StatusConflict, code: api.CodeWarnings, detail: "nothing was changed, because " + err.Error()}
	for _, text := range c.warnings.Texts() {
		f.errs = append(f.errs, api.FieldError{Message: text})
	}
	return f
}

// submit commits a checked change and waits until this node has applied it. part names the enclosing operation in the
// history, such as "apply".
func (c *call) submit(ch *change.Change, part string) (state.Result, error) {
	cmd := &ch.Command
	c.setReadDeadline(time.Time{})
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.writeTimeoutFor(len(cmd.Ops)))
	defer cancel()
	if cmd.At = c.now(); cmd.ConfirmWithin > 0 { // the time spent on checks does not count toward the deadline
		part = strings.TrimPrefix(part+", to be confirmed by "+cmd.At.Add(time.Duration(cmd.ConfirmWithin)).Format(time.RFC3339), ", ")
	}
	cmd.Note = changeNote(c.r, part)
	res, err := ch.Commit(ctx)
	if err == nil && ch.Writer&(change.Object|change.Txn) != 0 && cmd.Confirm == nil {
		c.noteFiles(c.s.cfg.Store.View(), res.Index)
	}
	return res, err
}

// propose checks and submits a batch.
func (c *call) propose(w change.Writer, b *document.Batch, part string) (res state.Result, err error) {
	ch := c.newChange(w, b, nil)
	if err = c.check(ch); err == nil {
		res, err = c.submit(ch, part)
	}
	return res, b.LocateRefusal(err)
}

// warnings collects the warnings for one response.
type warnings struct{ change.Warnings }

func (w *warnings) add(format string, args ...any) { w.Add(fmt.Sprintf(format, args...)) }
func (w *warnings) addFirst(text string)           { w.AddFirst(text) }

// addWarnings adds the warnings to the headers of a response.
func (c *call) addWarnings(a *response) {
	texts := c.warnings.Texts()
	if len(texts) == 0 {
		return
	}
	if a.header == nil {
		a.header = http.Header{}
	}
	for _, text := range texts {
		api.AddWarning(a.header, text)
	}
}
