package proxy

import (
	"time"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/stats/top"
)

// BeginSample offers a request to the sample behind [Proxy.Top]. Call it after [Proxy.Route].
func (p *Proxy) BeginSample(x *Exchange, r *route.Request, head *http1.Head, now time.Time) top.Sample {
	routed := x.Target != nil
	weight := p.top.Pick(r.Host, routed, now)
	if weight == 0 || isSiteCheck(r, head) {
		return top.Sample{}
	}
	sampled := top.Request{Host: r.HostName(), Path: r.Path, UserAgent: head.Lookup("User-Agent"), Client: r.Client}
	if routed {
		sampled.Route = x.Target.RouteID
		sampled.Pool = x.Group.Pool
		sampled.FallbackFrom = x.FallbackFrom()
	}
	return p.top.Add(sampled, weight, now)
}

// isSiteCheck reports whether a request is this node's check of a site. The user agent alone would let any client hide.
func isSiteCheck(r *route.Request, head *http1.Head) bool {
	isLocal := r.Client.IsLoopback() && !r.Relayed && head.Lookup("X-Forwarded-For") == nil
	return isLocal && string(head.Lookup("User-Agent")) == top.SiteCheckAgent
}

// Top returns this node's busiest hosts, clients, networks, user agents and paths.
func (p *Proxy) Top(q top.Query) top.Report {
	view := p.inEffect.Load()
	frontend := func(host string) string {
		if view == nil {
			return ""
		}
		if f, ok := view.FrontendForHost(host); ok {
			return f.ID
		}
		return ""
	}
	return p.top.Read(q, top.Env{Frontend: frontend, Redact: LoggedPath}, time.Now())
}
