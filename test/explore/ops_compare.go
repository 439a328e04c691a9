//go:build linux

package main

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// compare applies rule 7 to fields whose effect on clients the model cannot follow. The previews of a command, of the site's
// file and of the dashboard's form must give the object the same fields.
func (l *lane) compare(s plan.Step) bool {
	if !l.site.Exists() || !l.site.FitsFile() || len(l.site.Paths["/"].Backends) == 0 || l.lab.plan.Upgrade {
		return false
	}
	e := plan.Edit{Path: "/", Settings: []plan.Variant{s.Variant()}}
	kind, patch := e.Patch()
	o := l.operator(s)
	detail, _ := decodeReply[api.SiteDetail](o.ask(http.MethodGet, "/sites/"+l.site.Name("/")+"?consistency=linearizable", ""))
	form := url.Values{"of": {"PATCH /" + kind + "s/{id}"}, "id": {detail.ID}}
	after := l.site.Clone()
	maps.Copy(after.Paths["/"].Fields, plan.ParseFields(s.Variant().Fields))
	var results []string
	for _, r := range []reply{
		o.read(append(l.site.Command(e, plan.Keys), "--dry-run", "--force", "--output", "json")...),
		o.read("plan", "--file", l.writeDocument(after), "--output", "json"),
		o.ask(http.MethodPost, "/dashboard/preview?"+form.Encode(), patch),
	} {
		if r.unsure() || detail.ID == "" {
			return false
		}
		preview, _ := decodeReply[api.ApplyResult](r)
		result := ""
		for _, object := range preview.Objects {
			if object.Kind == kind && object.ID == detail.ID {
				result = strings.Join(strings.Fields(string(object.After)), "")
			}
		}
		results = append(results, result)
	}
	if results[0] == "" || len(slices.Compact(slices.Clone(results))) > 1 {
		l.violate(violation{Rule: equivalent, Kind: "ways-differ"}, "%s: the command gives %s, the file %s, and the form %s", s, results[0], results[1], results[2])
	}
	return true
}
