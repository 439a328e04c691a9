package httpapi

import (
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
)

// lbctl validate rejects the fields that it does not know. The export for an older lbctl therefore omits the fields that
// the cluster adds by itself, and keeps when it applies that export. The cookie check is the only one of them that affects
// requests.

// forLbctl returns an object as it is exported for an lbctl of the given protocol, which is 0 for other clients.
func forLbctl(o state.Object, protocol uint8) state.Object {
	if p, ok := o.(*state.Pool); ok && lacksCookieCheck(protocol) && p.OverloadProtection == state.OverloadProtectionCookie {
		plain := *p
		plain.OverloadProtection = ""
		return &plain
	}
	if protocol == 0 || protocol >= site.RelationProtocol {
		return o
	}
	switch o := o.(type) {
	case *state.Route:
		plain := *o
		plain.Site = ""
		plain.Overrides = nil
		plain.Parent = ""
		return &plain
	case *state.Frontend:
		plain := *o
		plain.MainHost = ""
		return &plain
	}
	return o
}

func lacksCookieCheck(lbctl uint8) bool { return lbctl != 0 && lbctl < site.CookieCheckProtocol }

// adviseOlderExport warns about what an lbctl of the given protocol does not get, or cannot validate.
func (c *call) adviseOlderExport(v *state.View, protocol uint8) {
	if protocol >= state.CommandProtocol {
		return
	}
	omits := map[state.Kind]bool{}
	var newer state.Object
	for _, k := range state.KindsByDependency() {
		for _, o := range document.ConfigResource(k).Exported(v) {
			needs := state.SpecProtocol(state.EffectiveSpec(o))
			if needs <= protocol {
				continue
			}
			if state.SpecProtocol(state.EffectiveSpec(forLbctl(o, protocol))) <= protocol {
				omits[k] = true
			} else if newer == nil {
				newer = o
			}
		}
	}
	if omits[state.KindPool] {
		c.warnings.add("the export omits which pools have the cookie check of overload protection; upgrade lbctl before you export for another cluster")
	}
	if omits[state.KindRoute] || omits[state.KindFrontend] {
		c.warnings.add("the export has all settings, but omits which of them the paths of a site inherit; upgrade lbctl before you export for another cluster")
	}
	if newer != nil {
		c.warnings.add("%s %q uses a feature that is newer than this lbctl, so `lbctl validate` rejects the export; upgrade lbctl, or check the file with `lbctl plan`", newer.Kind(), c.names().Object(newer))
	}
}

// listSitesWithGaps moves a site from the short form to the lists if one of its paths inherits from a route in the lists.
// Without the relation, a new cluster would give that path another parent.
func listSitesWithGaps(v *state.View, out site.Exported) {
	for r := range v.Routes() {
		if r.Parent == "" || !out.Objects["route/"+r.ID] || out.Objects["route/"+r.Parent] {
			continue
		}
		delete(out.Sites, r.Match.AllHosts()[0])
		delete(out.Objects, "certificate/"+r.Site)
		for _, o := range v.SiteObjects(r.Site) {
			delete(out.Objects, string(o.Kind())+"/"+o.ObjectID())
		}
	}
}
