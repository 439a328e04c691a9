package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// Overload describes a pool that has a limit because its backends are overloaded.
type Overload struct {
	Since time.Time `json:"since"`
	Limit int       `json:"limit"` // concurrent requests from all nodes together
	// Waiting is the number of requests in the queue.
	Waiting int `json:"waiting"`
	// Arriving and Answering are requests per second.
	Arriving  float64 `json:"arriving"`
	Answering float64 `json:"answering"`
	// Visitors is the number of recent requests from established visitors. Unserved of them got no response.
	Visitors float64 `json:"visitors"`
	Unserved float64 `json:"unserved"`
}

// Overload returns the sum of the nodes' reports on a pool, or nil if it is not overloaded.
func (r Reports) Overload(pool string) (sum *Overload) {
	for _, node := range slices.Sorted(maps.Keys(r.ByNode)) {
		o, ok := r.ByNode[node].Overloads[pool]
		if !ok {
			continue
		}
		if sum == nil {
			sum = &Overload{Since: o.Since}
		}
		sum.Limit = max(sum.Limit, o.Limit)
		sum.Waiting += o.Waiting
		sum.Arriving += o.Arriving
		sum.Answering += o.Answering
		sum.Visitors += o.Visitors
		sum.Unserved += o.Unserved
	}
	return sum
}

// eased reports whether the backends keep up again, so that the limit is about to end.
func (o *Overload) eased() bool { return o.Waiting == 0 && o.Arriving <= 1.05*o.Answering+1 }

// Describe returns the level of the overload, and a text about the pool's traffic, its limit and its visitors.
func (o *Overload) Describe() (level, text string) {
	if o.eased() {
		return api.LevelWarning, fmt.Sprintf("it keeps up again with %.0f requests/s, and its limit ends by itself if that lasts", o.Arriving)
	}
	text = fmt.Sprintf("it gets %.0f requests/s and serves %.0f, so lbnode limits it to %d at a time", o.Arriving, o.Answering, o.Limit)
	if o.Visitors < minFailures {
		return api.LevelWarning, text + "; hardly any of the requests come from established visitors"
	}
	served := max(100-100*o.Unserved/o.Visitors, 0)
	text += fmt.Sprintf("; established visitors go first, and %.0f %% of their requests are served", served)
	if served < criticalPercent {
		return api.LevelCritical, text
	}
	return api.LevelWarning, text
}

// finding returns the finding about an overloaded pool.
func (o *Overload) finding(p Pool, names naming.Names) Finding {
	name := "pool " + names.Pool(p.ID)
	if p.Host != "" && !strings.HasPrefix(p.ID, state.SitePrefix) { // a site's pool is already named after its host
		name = p.Host + " (" + name + ")"
	}
	level, text := o.Describe()
	problem := name + " is overloaded: " + text
	if o.eased() {
		problem = name + " was overloaded: " + text
	}
	fix := p.topAdvice() + "; " + p.capacityAdvice(names)
	return PoolOverloaded.Finding("pool", p.ID, problem, fix).WithLevel(level).WithSince(o.Since)
}

// checksCookies reports whether a pool's cookie check is active on any node.
func (r Reports) checksCookies(pool string) bool {
	for _, report := range r.ByNode {
		if _, ok := report.CookieChecks[pool]; ok {
			return true
		}
	}
	return false
}

func (p Pool) cookieCheckFinding(names naming.Names) Finding {
	problem := "pages of pool " + names.Pool(p.ID) + " were slow or failed, so lbnode asks new browsers to return with a cookie"
	if p.Demand.hasRisen() {
		problem += "; " + p.Demand.riseText()
	}
	return PoolChecksCookies.Finding("pool", p.ID, problem, p.topAdvice()+"; the check ends by itself")
}

func (p Pool) topAdvice() string {
	if p.Host == "" {
		return "run `lbctl top` to see the traffic"
	}
	return "run `lbctl top " + strings.Replace(p.Host, "*", "www", 1) + "` to see who sends the requests"
}

func (p Pool) capacityAdvice(names naming.Names) string {
	return "if the traffic is wanted, add capacity with `lbctl add backend ADDRESS --pool " + names.PoolArg(p.ID) + "`"
}

// protectionAdvice returns the command for the next level of protection. It returns "" if there is none, or if the
// operator has turned the protection off.
func (p Pool) protectionAdvice(names naming.Names) string {
	command := "run `lbctl set pool " + names.PoolArg(p.ID) + " --overload-protection "
	switch p.Protection {
	case "":
		return command + "cookie` against crawlers"
	case state.OverloadProtectionCookie:
		return command + "on` to limit all requests"
	}
	return ""
}

// withOverloadAdvice returns a finding about the pool's failures, with their likely cause if its requests have risen.
// Requests that only wait long add a hint, because a few costly ones can overload a backend without a visible rise.
func (p Pool) withOverloadAdvice(f Finding, names naming.Names) Finding {
	protect := p.protectionAdvice(names)
	requestsWait := p.Traffic.Minute.oftenUnanswered() || p.Traffic.Overdue >= minFailures
	switch {
	case len(p.Routes) == 0:
	case p.Demand.explainsFailures() && f.Kind != "backend": // a flood would affect the other backends too
		f.Text += "; " + p.Demand.riseText() + ", so the backends may be overloaded"
		f.Fix = p.topAdvice() + "; " + p.capacityAdvice(names)
		if protect != "" {
			f.Fix += "; otherwise " + protect
		}
	case requestsWait && protect != "":
		f.Fix += "; if `lbctl top` shows that the backends are overloaded, " + protect
	}
	return f
}

// firstHost returns the first host of the given routes, or "" if they have none.
func firstHost(v *state.View, routes []string) string {
	for _, id := range routes {
		if r, ok := v.Route(id); ok && len(r.Match.AllHosts()) > 0 {
			return r.Match.AllHosts()[0]
		}
	}
	return ""
}
