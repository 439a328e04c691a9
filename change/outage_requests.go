package change

import (
	"context"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/exposure"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/state"
)

const (
	// surveyTimeout and surveyPerRoute limit the time spent on a change that affects many routes.
	surveyTimeout  = 2*probeTimeout + 2*time.Second
	surveyPerRoute = 200 * time.Microsecond
	maxOutages     = 100 // the number of outages after which the survey stops
	maxPlaces      = 10  // the number of hosts and paths in the warning about one pool
)

// requests returns the survey of the HTTP requests. Most changes need none.
func (g *outageGuard) requests() *exposure.Survey {
	if g.survey == nil {
		facts := exposure.Facts{
			Ports:       g.fixedPorts(),
			BehindProxy: g.change.BehindProxy || len(g.after.Settings().TrustedProxies) > 0,
			Before:      exposure.Service{Works: g.worked, Certified: g.certified(g.before)},
			After:       exposure.Service{Works: g.works, Certified: g.certified(g.after)},
		}
		var ctx context.Context
		ctx, g.stopSurvey = context.WithTimeout(g.ctx, surveyTimeout+time.Duration(g.after.Len(state.KindRoute))*surveyPerRoute)
		g.survey = exposure.NewSurvey(ctx, g.before, g.after, facts, maxOutages)
	}
	return g.survey
}

// fixedPorts returns the ports that this node's own settings open. If they are unknown, it assumes 80 and 443.
func (g *outageGuard) fixedPorts() (out []exposure.Port) {
	var served *api.Served
	if g.change.Writer != Unattended {
		if i := slices.IndexFunc(g.members(), func(m Member) bool { return m.Self }); i >= 0 {
			served = g.change.Served(g.members()[i].ID)
		}
	}
	if served == nil {
		return []exposure.Port{{Number: 80}, {Number: 443, HTTPS: true}}
	}
	replicated := map[int]bool{}
	for _, v := range []*state.View{g.before, g.after} {
		for l := range v.Listeners() {
			replicated[l.Port] = true
		}
	}
	own := g.change.FixedPorts()
	add := func(addresses []string, https bool) {
		for _, address := range addresses {
			_, text, _ := net.SplitHostPort(address) // an invalid address yields no number
			port, err := strconv.Atoi(text)
			isOwn := slices.Contains(own, port)
			if err == nil && (isOwn || !replicated[port]) {
				out = append(out, exposure.Port{Number: port, HTTPS: https})
			}
		}
	}
	add(served.HTTP, false)
	add(served.HTTPS, true)
	return out
}

// certified returns a function that reports whether a host has a certificate in v, or is about to get one.
func (g *outageGuard) certified(v *state.View) func(pattern string) bool {
	const everyHost = ""
	names := sync.OnceValue(func() map[string]bool {
		set := map[string]bool{everyHost: g.change.DefaultCertificate}
		for issuer := range v.Issuers() {
			set[everyHost] = set[everyHost] || issuer.Hosts
		}
		for c := range v.Certificates() {
			set["*"] = true
			set[everyHost] = set[everyHost] || c.Fallback || c.ID == tlsstore.DefaultID
			list := slices.Concat(c.Names, c.Hosts)
			if len(c.Issuers) == 0 {
				list = certificateNames(c)
			}
			for _, name := range list {
				set[name] = true
			}
		}
		return set
	})
	return func(pattern string) bool {
		_, parent, _ := strings.Cut(pattern, ".")
		return names()[everyHost] || names()[strings.Trim(pattern, "[]")] || names()["*."+parent]
	}
}

// routing returns the settings of a route that decide whether its requests are served.
func routing(o state.Object) *state.RouteSpec {
	r, ok := o.(*state.Route)
	if !ok {
		return nil
	}
	return &state.RouteSpec{
		Priority: r.Priority, Match: r.Match, Listeners: r.Listeners, BackendPool: r.BackendPool, Split: r.Split, Files: state.Files{Root: r.Files.Root},
		Redirect: r.Redirect, Rewrite: r.Rewrite, Respond: state.Respond{Status: r.Respond.Status}, Auth: state.Auth{Forward: r.Auth.Forward, None: r.Auth.None},
	}
}

// checkRoute looks for outages that a created, changed or deleted route causes.
func (g *outageGuard) checkRoute(id string) {
	was := routing(g.before.Get(state.KindRoute, id))
	is := routing(g.after.Get(state.KindRoute, id))
	switchesPool := was != nil && is != nil && was.BackendPool != is.BackendPool && was.BackendPool != "" && is.BackendPool != ""
	if switchesPool && g.replaces(is.BackendPool, was.BackendPool) {
		is.BackendPool = was.BackendPool
	}
	if !reflect.DeepEqual(was, is) {
		g.requests().CheckRoute(id)
	}
}

// checkFrontend looks for outages that a created, changed or deleted frontend causes.
func (g *outageGuard) checkFrontend(id string) {
	var specs [2]state.FrontendSpec
	for i, v := range []*state.View{g.before, g.after} {
		if f, ok := v.Frontend(id); ok {
			https := state.HTTPS{Redirect: f.HTTPS.Redirect, Port: f.HTTPS.Port}
			specs[i] = state.FrontendSpec{Hosts: f.Hosts, RequiredTags: f.RequiredTags, HTTPS: https, Auth: state.Auth{Forward: f.Auth.Forward}}
		}
	}
	if reflect.DeepEqual(specs[0], specs[1]) {
		return
	}
	hosts := slices.Concat(specs[0].Hosts, specs[1].Hosts)
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		g.requests().CheckHost(host)
	}
}

// checkBoundRoutes looks for outages of the routes that are bound to listeners, whose requests a changed listener may
// gain or lose.
func (g *outageGuard) checkBoundRoutes() {
	for r := range g.after.Routes() {
		if len(r.Listeners) > 0 {
			g.requests().CheckRoute(r.ID)
		}
	}
}

// reportRequests adds the warnings for the outages that the survey has found.
func (g *outageGuard) reportRequests() {
	if g.survey == nil {
		return
	}
	outages, complete := g.survey.Outages()
	g.stopSurvey()
	var pools []string
	byPool := map[string][]string{}
	for _, o := range outages {
		if o.Cause != exposure.NoBackend || o.Is != o.Was || !g.lost[o.Pool] {
			g.outage("%s", g.describe(o))
			continue
		}
		if byPool[o.Pool] == nil {
			pools = append(pools, o.Pool)
		}
		byPool[o.Pool] = append(byPool[o.Pool], fmt.Sprintf("%s (route %q)", o.Place, g.names.Route(o.Was)))
	}
	for _, pool := range pools {
		places := byPool[pool]
		if len(places) > maxPlaces {
			places = append(places[:maxPlaces], "others")
		}
		g.poolOutage(pool, "requests for "+strings.Join(places, ", "))
	}
	if !complete && len(outages) == 0 {
		g.addFirst("only part of this change was checked for requests that are no longer served; verify the important URLs with `lbctl explain`")
	}
}

// describe returns the warning for an outage.
func (g *outageGuard) describe(o exposure.Outage) string {
	text := fmt.Sprintf("requests for %s are no longer served; ", o.Place)
	if o.Partial {
		text = "some " + text
	}
	redirected := "they are redirected to " + o.Target
	switch {
	case o.Cause == exposure.Loop:
		return text + "they are redirected in a loop"
	case o.Cause == exposure.NoPort:
		return text + redirected + ", but no port serves that URL"
	case o.Cause == exposure.NoCertificate:
		return text + redirected + ", which has no certificate"
	case o.Target != "" && o.Cause == exposure.NoRoute:
		return text + redirected + ", which no route serves"
	case o.Cause == exposure.NoRoute:
		return text + fmt.Sprintf("route %q served them", g.names.Route(o.Was))
	}
	problem := "responds with an error"
	switch {
	case o.Cause == exposure.OtherSite:
		problem = "serves all hosts from another pool"
	case o.Cause == exposure.NoBackend && len(o.Tags) > 0 && g.works(o.Pool, nil):
		problem = fmt.Sprintf("has no working backend with the tags %s in pool %q", strings.Join(o.Tags, ","), g.names.Pool(o.Pool))
	case o.Cause == exposure.NoBackend:
		problem = fmt.Sprintf("has no working backend in pool %q", g.names.Pool(o.Pool))
	}
	switch {
	case o.Target != "":
		return text + fmt.Sprintf("%s, where route %q %s", redirected, g.names.Route(o.Is), problem)
	case o.Diverted:
		return text + fmt.Sprintf("route %q takes them from route %q, and %s", g.names.Route(o.Is), g.names.Route(o.Was), problem)
	case o.Is != o.Was:
		return text + fmt.Sprintf("route %q served them, and route %q %s", g.names.Route(o.Was), g.names.Route(o.Is), problem)
	}
	return text + fmt.Sprintf("route %q %s", g.names.Route(o.Is), problem)
}
