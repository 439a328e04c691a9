package document

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// addSites adds the objects that a document's sites stand for to its sections.
func (d *Planner) addSites(in api.ApplyInput, opt site.Options, sections []section) error {
	entries := map[string]jsontree.Value{}
	for host, raw := range in.Sites {
		entries[host] = jsontree.Parse(raw)
	}
	file, errs, err := site.Read(d.v, entries, opt)
	if err != nil {
		return err
	}
	d.hosts = file
	if in.Sites == nil {
		return nil
	}
	if d.c != nil {
		for _, text := range file.Warnings() {
			d.c.Warnings.Add(text)
		}
	}
	d.sites = file
	d.v = file.View()
	d.errs = append(d.errs, errs...)
	for _, host := range slices.Sorted(maps.Keys(in.Sites)) {
		d.adviseSiteGuards(host, entries[host])
	}
	for _, o := range d.sites.Objects {
		s := &sections[slices.IndexFunc(sections, func(s section) bool { return s.Kind == o.Kind })]
		s.derived = append(s.derived, o)
		if o.Kind == state.KindPool && d.deployed[o.ID] == nil { // a site without backends leaves them to others from the start
			d.deployed[o.ID] = newDeployedPool(d.v, o.ID, nil)
		}
	}
	return nil
}

// addDerived adds the operations for the objects of one kind that the document's sites stand for.
func (d *Planner) addDerived(s section) {
	if s.Kind == state.KindFrontend && d.sites != nil {
		for _, op := range d.sites.Releases() {
			if !d.wanted["frontend/"+op.ID] {
				d.Push(op, "/sites", "/sites", nil)
			}
		}
	}
	for _, o := range s.derived {
		before := len(d.errs)
		if d.wanted[string(o.Kind)+"/"+o.ID] {
			d.errs = append(d.errs, strictjson.Error{Pointer: o.Pointer, Message: fmt.Sprintf("stands for %s %q, which the document already has; list it once", o.Kind, o.ID)})
		} else if before <= strictjson.MaxErrors {
			d.addObject(s.Resource, o.Value, o.Pointer)
		}
		if len(d.errs) > before+1 { // an invalid redirect or response also leaves the route without a target
			d.errs = append(d.errs[:before], slices.DeleteFunc(d.errs[before:], func(e strictjson.Error) bool {
				return e.Pointer == o.Pointer+"/backend_pool" && strings.HasPrefix(e.Message, "is required")
			})...)
		}
		if parent, _, ok := strings.Cut(o.Pointer, "/paths/"); ok { // report an error in an inherited field only for the site
			d.errs = append(d.errs[:before], slices.DeleteFunc(d.errs[before:], func(e strictjson.Error) bool {
				return slices.Contains(d.errs[:before], strictjson.Error{Pointer: parent + strings.TrimPrefix(e.Pointer, o.Pointer), Message: e.Message})
			})...)
		}
	}
}

// settleSites adds the operations of the document's sites that depend on the result of all other operations.
func (d *Planner) settleSites() error {
	if d.sites == nil {
		return nil
	}
	released := map[string]bool{}
	for i, op := range d.Ops {
		if op.Kind == state.KindFrontend && released[op.ID] { // the release has already checked the index, and changed it
			d.Ops[i].IfMatch = 0
		} else if op.Kind == state.KindFrontend {
			released[op.ID] = true
		}
	}
	next, res := change.Try(d.v, state.Command{Type: state.TypeTxn, At: d.c.Now(), Ops: d.Ops, Undelete: true, SiteToken: d.c.SiteToken})
	if res.Refusal != nil {
		if d.c.SiteToken == "" {
			d.Names = d.names()
		}
		return d.LocateRefusal(res.Refusal)
	}
	ops, next, errs := d.sites.Settle(next, d.wanted)
	if len(errs) > 0 {
		return errs
	}
	if len(d.c.Pools) == 0 && d.c.SiteToken == "" { // a restricted token cannot prune sites
		d.UnlistedSites = d.sites.Unlisted(next)
	}
	d.Kept = slices.DeleteFunc(d.Kept, func(ref string) bool {
		kind, id, _ := strings.Cut(ref, "/")
		return next.Get(state.Kind(kind), id) == nil
	})
	for _, o := range d.sites.Objects {
		if f, ok := next.Frontend(o.ID); ok && o.Kind == state.KindFrontend {
			old, _ := d.v.Frontend(o.ID)
			d.c.AdvisePlainHTTP(next, old, f)
		}
	}
	return d.c.AddSiteOps(&d.Batch, d.v, ops)
}

// Sites returns the IDs of the sites that the document states in full, in either form.
func (d *Planner) Sites() (ids []string) {
	for _, r := range d.Refs {
		if r.Kind != state.KindFrontend || !d.wanted["frontend/"+r.ID] || !d.wanted["route/"+r.ID] {
			continue
		}
		f, exists := d.v.Frontend(r.ID)
		if exists && site.Is(d.v, f) || !exists && d.sites != nil {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// ErrBeyondSite means that a site's token has sent a document with more than sites and their secrets, or wants to prune.
var ErrBeyondSite = errors.New("the document reaches beyond the token's site")

// checkSender rejects a document that a site's token may not plan. Package site checks the entries.
func (c *Caller) checkSender(in api.ApplyInput) error {
	hasLists := len(in.UploadedCertificates) > 0 || slices.ContainsFunc(sections(in), func(s section) bool { return len(s.objects) > 0 })
	if c.SiteToken != "" && (hasLists || c.Prune) {
		return ErrBeyondSite
	}
	return nil
}
