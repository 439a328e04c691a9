package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// editSite returns the handler of all requests that change one site or path.
func editSite(verb site.Verb) func(*call) (response, error) {
	return func(c *call) (response, error) {
		dry, dryErr := c.params.flag(paramDryRun)
		within, withinErr := c.confirmWithin()
		edit, err := c.readEdit(verb)
		if err := cmp.Or(dryErr, withinErr, err); err != nil {
			return response{}, err
		}
		plan, err := c.planEdit(edit, dry)
		if err != nil {
			return response{}, relocated(err, edit.Locate)
		}
		out, next, err := c.commitSite(plan, partOf(edit), dry, within)
		if err != nil {
			return response{}, relocated(err, edit.Locate)
		}
		if f, ok := next.Frontend(plan.ID); ok && verb != site.Delete {
			out.URL = c.siteURL(next, f, plan.Path)
		}
		if verb == site.Expose && !dry && c.caller.site == "" {
			c.retryOrder(next, plan.ID)
		}
		return response{body: out}, nil
	}
}

// partOf returns the label of an edit in the history.
func partOf(e site.Edit) string {
	switch {
	case e.Verb == site.Expose:
		return "expose"
	case e.Verb == site.Delete && !e.Ref.IsPath():
		return "unexpose"
	}
	return "site"
}

func (c *call) readEdit(verb site.Verb) (site.Edit, error) {
	if verb == site.Delete {
		return site.Edit{Verb: verb, Ref: c.siteRef()}, c.noBody()
	}
	body, err := c.readBody()
	if err != nil {
		return site.Edit{}, err
	}
	if verb == site.Expose {
		var in api.ExposeInput
		if _, err := strictjson.Decode(body, &in, strictjson.Options{}); err != nil {
			return site.Edit{}, err
		}
		return site.ExposeEdit(in)
	}
	var in api.SiteInput
	if _, err := strictjson.Decode(body, &in, strictjson.Options{}); err != nil {
		return site.Edit{}, err
	}
	return site.NewEdit(verb, c.siteRef(), in)
}

func (c *call) planEdit(e site.Edit, dry bool) (*site.Plan, error) {
	force, err := c.params.flag(paramForce)
	v := c.latestView()
	var opt site.Options
	if err == nil && e.Verb != site.Delete {
		opt, err = c.siteOptions(force)
	}
	if err := cmp.Or(err, c.authorizeEdit(v, e)); err != nil {
		return nil, err
	}
	prior, retried := c.priorChange(v)
	if !retried || dry {
		plan, err := e.Plan(v, opt)
		return plan, cmp.Or(c.checkSiteVersion(v, e), err)
	}
	if e.Verb == site.Expose || e.Verb == site.Delete { // state.Apply notices if the key has served another request
		if plan, err := e.Plan(v, opt); err == nil || e.Verb == site.Expose {
			return plan, err
		}
	}
	return c.repeatedPlan(v, e, prior)
}

// checkSiteVersion checks If-Match. [site.Plan.Exclusive] covers the time until the commit.
func (c *call) checkSiteVersion(v *state.View, e site.Edit) error {
	tags := strings.Join(c.r.Header.Values("If-Match"), ",")
	if tags == "" {
		return nil
	}
	for _, host := range append([]string{e.Ref.Host}, e.Hosts...) {
		f, err := site.Find(v, site.NormalizeHost(host))
		matches := func(tag string) bool {
			version, _ := api.ParseETag(strings.TrimSpace(tag))
			return strings.TrimSpace(tag) == "*" || version == site.Version(v, f)
		}
		if err == nil && slices.ContainsFunc(strings.Split(tags, ","), matches) {
			return nil
		}
	}
	return &failure{status: http.StatusPreconditionFailed, code: api.CodeMismatch, detail: "someone else has changed the site since it had that version; nothing was changed, read the site again"}
}

// repeatedPlan returns the empty plan for a request whose Idempotency-Key has already changed the site. Planning again
// could fail, because the first attempt has removed a host, a path or a user.
func (c *call) repeatedPlan(v *state.View, e site.Edit, prior *state.Change) (*site.Plan, error) {
	part, _ := prior.Cause()
	if !strings.HasPrefix(part, partOf(e)) || prior.Actor != c.actor() && partOf(e) == "site" {
		return nil, &failure{status: http.StatusUnprocessableEntity, code: api.CodeReused, detail: "this request id was used for a different request; use a new one"}
	}
	f, err := c.targetSite(v)
	if err == nil {
		return &site.Plan{View: v, ID: f.ID, Path: e.Ref.Path}, nil
	}
	for _, o := range prior.Objects {
		if o.Kind == state.KindFrontend { // the change has removed the host that the request names
			return &site.Plan{View: v, ID: o.ID, Path: e.Ref.Path}, nil
		}
	}
	return nil, err
}

// relocated returns err with other JSON pointers.
func relocated(err error, locate func(pointer string) string) error {
	if errs, ok := errors.AsType[strictjson.Errors](err); ok {
		for i := range errs {
			errs[i].Pointer = locate(errs[i].Pointer)
		}
	}
	refusal, ok := errors.AsType[*state.Refusal](err)
	if !ok || len(refusal.Errors) == 0 {
		return err
	}
	moved := *refusal // the state may hold the original
	moved.Errors = nil
	for _, e := range refusal.Errors {
		moved.Errors = append(moved.Errors, state.FieldError{Pointer: locate(e.Pointer), Message: e.Message})
	}
	return &moved
}

// commitSite validates a plan and, unless dry is set, commits it as one command. It returns the resulting view. part is
// the label for the change in the configuration history.
func (c *call) commitSite(p *site.Plan, part string, dry bool, confirmWithin time.Duration) (api.ExposeResult, *state.View, error) {
	out := api.ExposeResult{ID: p.ID, DryRun: dry, Index: p.View.Index, Objects: []api.ObjectChange{}, Kept: orEmptyList(p.Kept)}
	for _, text := range p.Warnings {
		c.warnings.addFirst(text)
	}
	b := &document.Batch{ConfirmWithin: confirmWithin}
	err := c.addSiteOps(b, p.View, p.Ops)
	if err != nil {
		return out, nil, err
	}
	write := c.newChange(change.Site, b, p.View)
	next, res := write.Trial()
	if f, ok := next.Frontend(p.ID); ok { // these warnings count for fail_on, so they precede the check
		c.advisePlainHTTP(next, p.Frontend, f)
		if len(p.Removed) > 0 {
			c.warnings.add("this change removes %s from the site; to keep a host, list it too", strings.Join(p.Removed, ", "))
		}
	}
	if err = c.check(write); p.Guarded() && (err == nil || problemOf(err, true).Code == api.CodeWarnings) {
		err = cmp.Or(c.checkSiteSurvives(p.View, next, p.Pool()), err) // do not ask about a change that is rejected anyway
	}
	if err != nil {
		return out, nil, b.LocateRefusal(err)
	}
	for _, text := range p.Notes {
		c.warnings.Add(text)
	}
	c.noteFiles(next, res.Index)
	changes := changesOf(next, res)
	switch prior, retried := c.priorChange(p.View); {
	case dry:
		if len(changes) > 0 {
			if err := c.checkProtocol(b.Ops); err != nil {
				return out, nil, err
			}
		}
	case retried && len(changes) == 0:
		out.Applied, out.Index, changes = true, prior.Index, prior.Objects
	case len(changes) > 0:
		if tag := c.r.Header.Get("If-Match"); tag != "" && tag != "*" {
			if err := c.addSiteOps(b, p.View, p.Exclusive(next)); err != nil {
				return out, nil, err
			}
			write.Command.Ops = b.Ops
		}
		if res, err = c.submit(write, part); err != nil {
			return out, nil, b.LocateRefusal(err)
		}
		out.Applied, out.Index, next = true, res.Index, c.s.cfg.Store.View()
	}
	if out.Applied {
		out.ConfirmBy = c.confirmBy(out.Index)
	}
	forms := defaultForms{}
	names := c.names()
	for _, o := range changes {
		out.Objects = append(out.Objects, namedChange(forms, o, names))
	}
	return out, next, nil
}

// noteFiles tells the caller about the sites whose files would undo the change at index in v. It must follow the check of
// the change, because it is no reason to reject it.
func (c *call) noteFiles(v *state.View, index uint64) {
	ch, ok := v.Change(index)
	if !ok {
		return
	}
	v = c.s.cfg.Store.View() // it still has a site that a plan removes
	for _, id := range change.FiledSites(v, ch.Objects) {
		c.warnings.add("%s comes from a file, and applying that file undoes this change; to keep it, copy it from `lbctl export --sites` into the file", naming.Names{v}.Of(state.KindFrontend, id))
	}
}
