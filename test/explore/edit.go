//go:build linux

package main

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

const (
	// confirmWithin is the time after which the cluster takes back a change that is not confirmed.
	confirmWithin = 6 * time.Second
	// A verdict on a busy site takes 15 s, and at most 2 minutes (docs/reference/changes.md).
	verdictTime    = 18 * time.Second
	longestVerdict = 150 * time.Second
)

// edit sends an edit in the step's way, after a preview.
func (l *lane) edit(s plan.Step) bool {
	e, ok := plan.FindOp(s.Op).Edit(l.site, s, s.Variant())
	if !ok {
		return false
	}
	way := l.site.WayFor(e, s.Way)
	if way == plan.File && !l.site.FitsFile() {
		return false
	}
	if way == plan.Dashboard && !l.redirectOldHosts(s, e) {
		return true
	}
	after := l.site.Apply(e)
	wouldBeUndone := s.Safety == plan.UndoOnFailure && refusesMore(l.site, after)
	if way != s.Way || wouldBeUndone {
		s.Safety = ""
	}
	if way == plan.File {
		after = after.Filed()
	}
	if way != plan.File && l.site.StatesInherited(e) {
		l.statedInherited = true
	}
	if s.Op == "rebuild" && l.lab.ranPrevious(time.Now()) {
		l.rebuiltByPrevious = true
	}
	o := l.operator(s)
	o.logIn(l.site.Name("/"))
	preview, send := l.sender(o, e, way, after)
	checked := func() reply {
		began := time.Now()
		draining := o.poolsLosingBackends()
		predicted := preview()
		if predicted.unsure() {
			l.lab.rejected(o, predicted, began)
		}
		if slices.ContainsFunc(predicted.warnings, reusesPool) {
			return reply{code: exitInvalid, text: "the operator does not want the settings of an earlier pool"}
		}
		sent := time.Now()
		r := send()
		l.checkPreview(o, predicted, r, time.Since(sent), draining)
		l.checkAccepted(s, e, r)
		if way == plan.Command || way == plan.Expose || way == plan.Object {
			r = l.checkFlagWarnings(s, e, r)
		}
		return r
	}
	l.repeat = nil
	if s.Safety != "" {
		if !l.changeSafely(o, after, checked) { // the operator reads the warning, and makes the change anyway
			s.Safety = ""
			return l.edit(s)
		}
	} else if l.change(o, after, checked) {
		if way == plan.File {
			l.filed = &after
		}
		if way != plan.Dashboard {
			l.repeat = func() (*operator, reply) { return o, send() }
		}
	}
	return true
}

// reusesPool reports whether warning is about a reused pool (docs/guides/change-sites.md).
func reusesPool(warning string) bool { return hasPhrase(warning, "reuses an existing pool") }

// checkAccepted applies rule 3 to an edit that can conflict with no setting of the site. Otherwise, a product that rejects
// everything would pass.
func (l *lane) checkAccepted(s plan.Step, e plan.Edit, r reply) {
	mayBeRefused := s.As == plan.SiteToken || s.Safety != "" || l.lab.plan.Upgrade
	isInvalid := r.code == exitInvalid && r.status <= http.StatusBadRequest
	isMalformed := isInvalid || r.code == exitUsage
	if isMalformed && !mayBeRefused && l.site.OnlyAdds(e) {
		l.violate(violation{Rule: effective, Kind: "edit-rejected"}, "%s: %s", s, strings.Join(strings.Fields(r.text), " "))
	}
}

// checkFlagWarnings applies rule 2 to flags that may not mean what the operator thinks. It returns the reply without
// those warnings, which --fail-on-warning ignores (docs/guides/company-login.md).
func (l *lane) checkFlagWarnings(s plan.Step, e plan.Edit, r reply) reply {
	for _, setting := range e.Settings {
		if setting.Says == "" {
			continue
		}
		says := func(warning string) bool { return strings.Contains(warning, setting.Says) }
		if r.accepted() && !slices.ContainsFunc(r.warnings, says) {
			l.violate(violation{Rule: warned, Kind: "flag-misread-silently"}, "%s: no warning says %q", s, setting.Says)
		}
		r.warnings = slices.DeleteFunc(r.warnings, says)
	}
	return r
}

// sender returns the functions that preview and send an edit. A way without a preview returns an empty reply.
func (l *lane) sender(o *operator, e plan.Edit, way plan.Way, after plan.Site) (preview, send func() reply) {
	safety := o.step.Safety.Flags(confirmWithin)
	none := func() reply { return reply{} }
	switch way {
	case plan.File:
		file := l.writeDocument(after)
		return func() reply {
				return o.insist(func() reply { return o.read("plan", "--file", file, "--output", "json") })
			},
			func() reply {
				return o.write(append([]string{"apply", "--file", file, "--output", "json"}, safety...)...)
			}
	case plan.API:
		method, path, body := l.site.Request(e)
		return func() reply { return o.ask(method, path+"?dry_run=true", body) }, func() reply { return o.send(method, path, body) }
	case plan.Dashboard:
		return l.dashboardSender(o, e)
	}
	if way == plan.Object || e.ByHand {
		args := append(l.site.Command(e, way), safety...)
		return none, func() reply { return o.write(args...) }
	}
	args := append(l.site.Command(e, way), "--output", "json")
	if !e.Delete && o.step.Node > 0 { // waiting is the default, and takes CPU time
		args = append(args, "--wait=false")
	}
	return func() reply {
			return o.insist(func() reply { return o.read(append(slices.Clone(args), "--dry-run")...) })
		},
		func() reply { return o.write(slices.Concat(args, safety)...) }
}

func (l *lane) writeDocument(s plan.Site) (file string) {
	file = string(l.name) + ".json"
	l.lastDocument = s.Document()
	l.lab.logf(l.name, "%s: %s", file, s.Document())
	l.lab.must(os.WriteFile(file, []byte(l.lab.secrets.placeholder.Replace(s.Document())), 0o644))
	return file
}

// redirectOldHosts points the old hosts at the main host before an edit takes their target from the site, as the
// dashboard does. It reports whether the cluster has accepted that.
func (l *lane) redirectOldHosts(s plan.Step, e plan.Edit) bool {
	for _, host := range slices.Sorted(maps.Keys(l.site.Moved)) {
		scheme, losesTarget := strings.CutSuffix(l.site.Moved[host], "://"+cmp.Or(e.OldHost, e.RemoveAlias))
		if !losesTarget {
			continue
		}
		mainHost := l.site.Apply(e).Hosts[0]
		after := l.site.Clone()
		after.Moved[host] = scheme + "://" + mainHost
		body := plan.Fields{"route.redirect.host": strconv.Quote(mainHost)}.JSON()
		o := l.operator(s)
		o.logIn(l.site.Name("/"))
		l.repeat = nil
		if !l.change(o, after, func() reply { return o.send(http.MethodPatch, "/sites/"+host, body) }) {
			return false
		}
	}
	return true
}

// A siteOutline is the part of GET /dashboard/site that the forms send back.
type siteOutline struct {
	Version uint64 `json:"version"`
}

// dashboardSender makes the calls of the dashboard's page for a site, or else those of the form for one object.
func (l *lane) dashboardSender(o *operator, e plan.Edit) (preview, send func() reply) {
	detail, _ := decodeReply[api.SiteDetail](o.ask(http.MethodGet, "/sites/"+l.site.Name("/")+"?consistency=linearizable", ""))
	var path api.SiteRoute
	for _, p := range detail.Paths {
		if p.Route.Match.Path == e.Path {
			path = p
		}
	}
	form, ok := l.site.Form(e)
	if !ok {
		kind, patch := e.Patch()
		id := map[string]string{"frontend": detail.ID, "route": path.Route.ID, "pool": path.Pool}[kind]
		query := url.Values{"of": {"PATCH /" + kind + "s/{id}"}, "id": {id}}
		return func() reply { return o.ask(http.MethodPost, "/dashboard/preview?"+query.Encode(), patch) },
			func() reply { return o.send(http.MethodPatch, "/"+kind+"s/"+id, patch) }
	}
	page := o.ask(http.MethodGet, "/dashboard/site?id="+detail.ID, "")
	if !page.accepted() {
		rejected := func() reply { return page }
		return rejected, rejected
	}
	call := apiCall{method: form.Method, path: form.Path, body: form.Body}
	if outline, _ := decodeReply[siteOutline](page); form.Replaces {
		call.ifMatch = outline.Version
	}
	preview = func() reply {
		dry := call
		dry.path += "?dry_run=true"
		return o.insist(func() reply { return o.call(dry) })
	}
	send = func() reply { return o.sendCall(call) }
	return preview, send
}

// poolsLosingBackends returns the pools that have a backend which the cluster removes once it is drained.
func (o *operator) poolsLosingBackends() (pools []string) {
	all, _ := get[[]api.Backend](o.lab.calmNode(o.step.Node), "/backends?limit=1000")
	for _, b := range all {
		if b.AdminState == "decommissioned" {
			pools = append(pools, b.Pool)
		}
	}
	return pools
}

// shortestCheck is the shortest timeout that plans give a health check.
const shortestCheck = 900 * time.Millisecond

// checkPreview applies rule 6 to a preview: the change touches the same objects and fields, and has the same warnings.
// took is the duration of the change, and draining is the result of poolsLosingBackends before the preview.
func (l *lane) checkPreview(o *operator, predicted, r reply, took time.Duration, draining []string) {
	type effects struct {
		Objects []api.ObjectChange `json:"objects"`
	}
	hasNoPreview := predicted.stdout == "" && predicted.code == 0
	mayBeRefused := o.step.Safety == plan.UndoOnFailure || o.step.Safety == plan.FailOnWarning
	if hasNoPreview || mayBeRefused || predicted.unsure() || r.unsure() {
		return
	}
	v := violation{Rule: foretold, Kind: "preview-differs", since: time.Now().Add(-5 * time.Second)}
	// The warnings depend on the health of the backends.
	if l.hadTrouble(last(afterFault)) || l.lab.troubles.any(last(afterFault), nodeStopping|gone) {
		return
	}
	if predicted.accepted() != r.accepted() {
		l.violate(v, "%s: the preview gave %q, and the change %q", o.step, predicted.text, r.text)
		return
	}
	made, changed := o.change()
	if !changed {
		return
	}
	want, _ := decodeReply[effects](predicted)
	// A draining backend keeps its pool from being deleted, but it may have gone since the preview.
	freed := func(c api.ObjectChange) bool {
		foreseen := slices.ContainsFunc(want.Objects, func(p api.ObjectChange) bool { return p.Kind == c.Kind && p.ID == c.ID })
		return c.Kind == "pool" && c.Effect == "deleted" && !foreseen && slices.Contains(draining, c.ID)
	}
	if a, b := summarize(want.Objects), summarize(slices.DeleteFunc(slices.Clone(made.Objects), freed)); a != b {
		l.violate(v, "%s: the preview has %s, and the change %s", o.step, a, b)
	}
	for _, warning := range r.warnings {
		// A change checks its new backends itself, and on a busy machine that check can time out.
		mayHaveTimedOut := took >= shortestCheck && strings.Contains(warning, "has no working backend in pool")
		if !slices.Contains(predicted.warnings, warning) && !mayHaveTimedOut {
			v.Kind = "preview-lacks-warning"
			l.violate(v, "%s: only the change has the warning %q", o.step, warning)
		}
	}
}

// summarize lists the changed objects and fields. It leaves out the backends that lbnode removes by itself once they
// have drained.
func summarize(objects []api.ObjectChange) string {
	var lines []string
	for _, o := range objects {
		if o.Kind != "backend" || o.Effect != "deleted" {
			lines = append(lines, fmt.Sprint(o.Effect, " ", o.Kind, " ", o.ID, " ", o.Fields))
		}
	}
	slices.Sort(lines)
	return "[" + strings.Join(lines, "; ") + "]"
}

// changeSafely is like change, for an edit that the cluster may take back.
// It reports false if the cluster has refused the edit because of a warning.
func (l *lane) changeSafely(o *operator, after plan.Site, send func() reply) bool {
	before := l.site
	began := time.Now()
	l.begin(after)
	r := send()
	made, changed := o.change()
	final := after
	switch {
	case !changed && !r.accepted() && o.step.Safety == plan.FailOnWarning && strings.Contains(r.text, "warning"):
		l.finish(after.Restored(before))
		l.check()
		return false
	case !changed && !r.accepted():
		l.lab.rejected(o, r, began)
		final = after.Restored(before)
	case !changed:
	case o.step.Safety == plan.FailOnWarning:
		if failing := slices.DeleteFunc(slices.Clone(r.warnings), mayPass); len(failing) > 0 {
			l.violate(violation{Rule: truthful, Kind: "warning-does-not-fail"}, "%s: the change was made despite %q", o.step, failing[0])
		}
	case o.step.Safety == plan.UndoOnFailure:
		// A host with little traffic is watched for minutes. The lane goes on, and notices if a good change is undone.
		wait := time.Until(began.Add(verdictTime))
		if l.hadTrouble(last(verdictTime)) {
			wait = longestVerdict
		}
		switch verdict := l.awaitVerdict(o, wait); verdict.State {
		case api.VerdictWatching:
			l.openVerdicts.add(watchedChange{index: made.Index, began: began})
		case api.VerdictUndone:
			final = l.undone(before, after)
			if !l.hadTrouble(span{began.Add(-afterFault), time.Now()}) {
				l.violate(violation{Rule: truthful, Kind: "good-change-undone", since: began}, "%s: %s", o.step, verdict.Text)
			}
		}
	case o.step.Safety == plan.Confirmed && o.write("confirm", fmt.Sprint(made.Index)).accepted():
		l.lab.keepWatching(confirmWithin + 2*time.Second)
	default:
		final = l.undone(before, after)
		l.begin(final)
		l.awaitTakenBack(o, made.Index)
	}
	l.finish(final)
	l.undo = nil
	l.checkChange(o.step, r.warnings)
	return true
}

// undone returns the site after a change from before to now was taken back. The backends that it had added drain.
func (l *lane) undone(before, now plan.Site) plan.Site {
	out := now.Restored(before)
	for prefix, p := range out.Paths {
		if now.Paths[prefix] == nil || len(p.Backends) == 0 {
			continue
		}
		for _, b := range now.Paths[prefix].Backends {
			if p.Backend(b.Address) == nil {
				p.Backends = append(p.Backends, plan.Backend{Address: b.Address, State: max(b.State, plan.Leaving)})
			}
		}
	}
	return out
}

// awaitVerdict returns the verdict on the operator's last change.
func (l *lane) awaitVerdict(o *operator, within time.Duration) (verdict api.Verdict) {
	made, _ := o.change()
	poll(l.lab.ctx, within, func() bool {
		change, _ := get[api.Change](l.lab.calmNode(0), fmt.Sprint("/history/", made.Index))
		if change.Verdict != nil {
			verdict = *change.Verdict
		}
		return change.Index != 0 && verdict.State != api.VerdictWatching
	})
	l.lab.logf(l.name, "the verdict is %s: %s", verdict.State, verdict.Text)
	return verdict
}

func (l *lane) awaitTakenBack(o *operator, index uint64) {
	began := time.Now()
	ended := poll(l.lab.ctx, confirmWithin+time.Minute, func() bool {
		pending, ok := get[[]api.Pending](l.lab.calmNode(0), "/apply/pending?consistency=linearizable")
		return ok && !slices.ContainsFunc(pending, func(p api.Pending) bool { return p.Index == index })
	})
	if !ended {
		l.violate(violation{Rule: truthful, Kind: "not-taken-back", since: began}, "%s: change %d is still pending", o.step, index)
	}
}

func (l *lane) rollback(s plan.Step) bool {
	if l.undo == nil {
		return false
	}
	o := l.operator(s, "%index%", fmt.Sprint(l.undo.index))
	old := l.lab.backendsBefore(l.undo.index)
	send := func() reply { return o.line(s.Variant().Args) }
	l.change(o, l.undone(l.undo.before, l.site), func() reply { return l.lab.bringBack(s, old, send) })
	return true
}

// repeatEdit applies rule 7 to the last edit: sent again, it changes nothing.
func (l *lane) repeatEdit(plan.Step) bool {
	if l.repeat == nil {
		return false
	}
	o, _ := l.repeat()
	if made, changed := o.change(); changed && summarize(made.Objects) != "[]" {
		l.violate(violation{Rule: equivalent, Kind: "repeat-changes"}, "repeating %s has %s", o.step, summarize(made.Objects))
		l.lost.Store(true)
	}
	return true
}

func (l *lane) reapply(s plan.Step) bool {
	if l.filed == nil {
		return false
	}
	after, ok := l.site.Reapplied(*l.filed)
	if ok {
		l.fileReverted = l.lastDocument != l.filed.Document()
		o := l.operator(s)
		l.change(o, after, func() reply { return o.write("apply", "--file", l.writeDocument(*l.filed)) })
	}
	return ok
}

// omitField applies the site's file without a field that a guard needs. The guard must go on working (rule 3).
func (l *lane) omitField(s plan.Step) bool {
	incomplete, ok := l.site.Incomplete()
	if !ok || !l.site.Exists() || !l.site.FitsFile() {
		return false
	}
	o := l.operator(s)
	l.change(o, l.site.Filed(), func() reply { return o.write("apply", "--file", l.writeDocument(incomplete)) })
	return true
}

func (l *lane) applyFileIfNeeded() {
	if !l.needsFile.Swap(false) || !l.site.Exists() || l.lost.Load() {
		return
	}
	if !l.site.FitsFile() {
		l.lost.Store(true)
		return
	}
	o := l.operator(plan.Step{Lane: l.name, Op: "reapply"})
	l.survey = nil
	l.change(o, l.site.Filed(), func() reply { return o.write("apply", "--file", l.writeDocument(l.site)) })
	l.undo = nil
	l.repeat = nil
}
