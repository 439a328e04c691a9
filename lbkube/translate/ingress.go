package translate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/lbnode/lbnode/api"
)

const (
	sharedIngressGroup    = "ingress"
	legacyClassAnnotation = "kubernetes.io/ingress.class"
)

// Report lists the parts of an Ingress that lbkube cannot translate.
type Report struct {
	Ingress Ref
	// Blockers are the problems that keep the Ingress from being served.
	Blockers []string
	// Warnings are the remaining problems, such as annotations that are ignored.
	Warnings []string
}

// CheckIngresses returns a report for each Ingress of the given class, or of any class if class is empty.
func CheckIngresses(objects *Objects, class string) []Report {
	ingresses := slices.DeleteFunc(All[*networkingv1.Ingress](objects), func(o *networkingv1.Ingress) bool { return class != "" && classOf(o) != class })
	return newTranslation(Config{Limits: NoLimits()}, objects).addIngresses(ingresses)
}

func classOf(o *networkingv1.Ingress) string {
	return valueOr(o.Spec.IngressClassName, o.Annotations[legacyClassAnnotation])
}

func (t *translation) ingressID(part string) string { return t.cfg.id("k8s-ingress-"+part, part) }

// servedIngresses returns the Ingresses of lbkube's classes. If there is such a class, it also adds the group that all
// Ingresses share, so that the address stays the same while Ingresses come and go.
func (t *translation) servedIngresses() []*networkingv1.Ingress {
	classes := map[string]bool{}
	for _, class := range All[*networkingv1.IngressClass](t.objects) {
		if class.Spec.Controller == t.cfg.Controller {
			classes[class.Name] = true
			classes[""] = classes[""] || class.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
		}
	}
	if len(classes) > 0 {
		vip := t.ingressID("address")
		t.Groups = append(t.Groups, &Group{
			Name: sharedIngressGroup, VIPs: []api.VIPInput{{ID: vip, Address: t.cfg.IngressAddress}},
			Listeners: []api.ListenerInput{
				{ID: t.ingressID("http"), Address: "vip:" + vip, Port: 80, Protocol: "http"},
				// Without hosts, the listener could present the certificates of other owners, which the cluster forbids.
				{ID: t.ingressID("https"), Address: "vip:" + vip, Port: 443, Protocol: "https", Hosts: t.cfg.restrictedHosts()},
			},
		})
	}
	return slices.DeleteFunc(All[*networkingv1.Ingress](t.objects), func(o *networkingv1.Ingress) bool { return !classes[classOf(o)] })
}

// ingress holds the working state for one Ingress.
type ingress struct {
	*networkingv1.Ingress
	Report Report
	// unread holds the ingress-nginx annotations that have not been translated yet, without their prefix.
	unread map[string]string

	template      api.RouteInput // the fields that all routes of the Ingress have in common
	poolOptions   poolOptions
	authService   Group // the pool and backend of an authorization service outside Kubernetes
	regex         bool  // whether the paths are regular expressions
	rewriteTarget string
	sslRedirect   bool // whether hosts with TLS redirect to HTTPS
	forceSSL      bool // whether all hosts redirect to HTTPS
	passthrough   bool
	canary        bool
}

func (in *ingress) block(format string, args ...any) {
	in.Report.Blockers = appendNew(in.Report.Blockers, fmt.Sprintf(format, args...))
}

func (in *ingress) warn(format string, args ...any) {
	in.Report.Warnings = appendNew(in.Report.Warnings, fmt.Sprintf(format, args...))
}

func (t *translation) addIngresses(objects []*networkingv1.Ingress) []Report {
	var ingresses []*ingress
	regexHosts := map[string]bool{}
	for _, o := range objects {
		in := t.readAnnotations(o)
		ingresses = append(ingresses, in)
		for _, rule := range o.Spec.Rules {
			regexHosts[rule.Host] = regexHosts[rule.Host] || in.regex
		}
	}
	var reports []Report
	for _, in := range ingresses {
		t.addIngress(in, regexHosts)
		reports = append(reports, in.Report)
	}
	return reports
}

// ingressPath is a path of an Ingress, or its default backend.
type ingressPath struct {
	networkingv1.HTTPIngressPath
	position int
}

// pathsByHost returns the paths of an Ingress. The default backend gets the remaining requests for each host of the
// Ingress, or for all hosts if the Ingress has no rules.
func pathsByHost(spec networkingv1.IngressSpec) map[string][]ingressPath {
	hosts := map[string][]ingressPath{}
	for _, rule := range spec.Rules {
		paths := hosts[rule.Host]
		for _, p := range valueOr(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths {
			paths = append(paths, ingressPath{p, len(paths) + 1})
		}
		hosts[rule.Host] = paths
	}
	if spec.DefaultBackend != nil {
		if len(hosts) == 0 {
			hosts[""] = nil
		}
		for host := range hosts {
			hosts[host] = append(hosts[host], ingressPath{HTTPIngressPath: networkingv1.HTTPIngressPath{Backend: *spec.DefaultBackend}})
		}
	}
	return hosts
}

// addIngress adds a group for each host of an Ingress. A host that another owner uses then cannot block changes to
// the other hosts, such as a new access rule.
func (t *translation) addIngress(in *ingress, regexHosts map[string]bool) {
	names := []string{sharedIngressGroup}
	for _, tls := range in.Spec.TLS {
		if secret := (Ref{"Secret", in.Namespace, tls.SecretName}); tls.SecretName != "" && !in.passthrough {
			if _, err := t.useSecret(secret); err != nil {
				in.warn("%s", err)
			} else {
				names = append(names, secret.group())
			}
		}
	}
	var groups []*Group
	hosts := pathsByHost(in.Spec)
	for _, host := range slices.Sorted(maps.Keys(hosts)) {
		if err := t.cfg.checkHost(host); err != nil {
			in.warn("%s", err)
			continue
		}
		g := &Group{Name: groupName("ingress", in.Namespace, in.Name, strings.Replace(cmp.Or(host, "*"), "*", "_", 1)), Pools: in.authService.Pools, Backends: in.authService.Backends}
		for _, p := range hosts[host] {
			g.Routes = append(g.Routes, t.ingressRoute(in, host, p, regexHosts[host]))
		}
		if in.passthrough && len(g.Routes) > 0 {
			t.addPassthrough(in, g, host)
		}
		groups = append(groups, g)
	}
	problems := summarize(in.Report.Warnings)
	if len(in.Report.Blockers) > 0 {
		problems = "the Ingress is not served: " + summarize(in.Report.Blockers)
	}
	for _, g := range groups {
		if len(in.Report.Blockers) > 0 {
			*g = Group{Name: g.Name, Routes: unavailable(g.Routes), Error: problems}
		}
		if !in.canary { // the routes of a canary would compete with the routes of its main Ingress
			t.Groups, names = append(t.Groups, g), append(names, g.Name)
		}
	}
	vip := t.ingressID("address")
	t.setStatus(in.Ingress, names, func(o Object, states States) {
		if states.Of(names...).Serving {
			o.(*networkingv1.Ingress).Status.LoadBalancer.Ingress = []networkingv1.IngressLoadBalancerIngress{{IP: states(sharedIngressGroup).Addresses[vip]}}
		}
	}).Warning = problems
}

// unavailable returns routes that respond with 503 to the requests that the given routes match.
func unavailable(routes []api.RouteInput) []api.RouteInput {
	var out []api.RouteInput
	for _, r := range routes {
		if r = errorRoute(r, http.StatusServiceUnavailable); validateRoute(r) != nil {
			// The path is invalid, but it may be the only guard for a part of the site, so block its literal beginning.
			r.Match.Path, r.Match.PathType = invalidPathFallback(r.Match.Path), "regex"
		}
		out = append(out, r)
	}
	return out
}

// invalidPathFallback returns an expression that matches every path that begins like the invalid expression or path.
func invalidPathFallback(path string) string {
	path = strings.TrimPrefix(path, "(?is:")
	end := strings.IndexFunc(path, func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/_-", r)
	})
	if end >= 0 {
		path = path[:end]
	}
	return regexPath(path[:min(len(path), 200)])
}

// regexPath converts an ingress-nginx expression, which matches the beginning of a path and ignores case.
func regexPath(expr string) string { return "(?is:" + expr + ")(.*)" }

func (t *translation) ingressRoute(in *ingress, host string, p ingressPath, regexHost bool) api.RouteInput {
	r := in.template
	r.Listeners = []string{t.ingressID("http"), t.ingressID("https")}
	r.Match = api.MatchInput{Host: host, Path: cmp.Or(p.Path, "/")}
	isDefault := p.position == 0
	switch {
	case valueOr(p.PathType, "") == networkingv1.PathTypeExact:
		r.Match.PathType = "exact"
	case isDefault:
	case in.regex:
		r.Match.PathType, r.Match.Path = "regex", regexPath(r.Match.Path)
	case regexHost:
		// lbnode prefers any regex to a prefix, and a longer regex to a shorter one. The prefix becomes a regex with
		// the same overhead as regexPath, so that the longest path on the host still wins.
		r.Match.PathType, r.Match.Path = "regex", `\Q`+strings.ReplaceAll(strings.TrimRight(r.Match.Path, "/"), `\E`, `\E\\E\Q`)+`\E(/.*)?`
	}
	r.ID = t.cfg.routeID(in.Ingress, r.Match, p.position, host)
	if isDefault {
		r.ID = t.cfg.id("kz-"+in.Namespace+"."+in.Name, in.Report.Ingress.String(), host) // sorts after all paths
	} else if in.rewriteTarget != "" {
		r.Rewrite = rewriteTo(valueOr(r.Rewrite, api.RewriteInput{}), cmp.Or(p.Path, "/"), in.rewriteTarget)
	}
	hasTLS := slices.ContainsFunc(in.Spec.TLS, func(tls networkingv1.IngressTLS) bool {
		return host != "" && slices.ContainsFunc(tls.Hosts, func(h string) bool { return covers(h, host) })
	})
	if r.Redirect == nil && (in.forceSSL || in.sslRedirect && (hasTLS || in.passthrough)) {
		r.Redirect = &api.RedirectInput{Status: http.StatusPermanentRedirect, Scheme: "https"} // HTTPS requests go to the pool
	}
	var err error
	if r.BackendPool, err = t.ingressBackend(in, p.Backend); err != nil && in.template.Redirect == nil {
		in.warn("%s", err)
		r.Respond, r.Redirect = errorResponse(http.StatusServiceUnavailable), nil
	}
	if err := validateRoute(r); err != nil {
		in.block("path %s: %s", cmp.Or(p.Path, "/"), err)
	}
	return r
}

func (t *translation) ingressBackend(in *ingress, b networkingv1.IngressBackend) (string, error) {
	if b.Service == nil {
		return "", errors.New("resource backends are not supported; use a Service")
	}
	id, f := t.usePort(Ref{"Service", in.Namespace, b.Service.Name}, b.Service.Port.Number, b.Service.Port.Name, in.poolOptions)
	if f != nil {
		return "", f
	}
	return id, nil
}

var nginxGroup = regexp.MustCompile(`\$[1-9]`)

// rewriteTo returns a rewrite that replaces the whole path with target, which may refer to the groups of expr.
func rewriteTo(rewrite api.RewriteInput, expr, target string) *api.RewriteInput {
	groups := 0
	if re, err := regexp.Compile(expr); err == nil { // an invalid expression is reported when the route is validated
		groups = re.NumSubexp()
	}
	rewrite.Regex, rewrite.AllowEncodedSlashes = "^(?is:(?:"+expr+").*)", true
	rewrite.Replacement = nginxGroup.ReplaceAllStringFunc(target, func(ref string) string {
		if n, _ := strconv.Atoi(ref[1:]); n > groups {
			return "" // nginx expands a missing group to nothing
		}
		return "${" + ref[1:] + "}"
	})
	return &rewrite
}

// addPassthrough adds a stream that passes a host's TLS connections to the backend of the host's first path.
func (t *translation) addPassthrough(in *ingress, g *Group, host string) {
	if host == "" || in.template.Auth != nil || in.template.RateLimit != nil {
		in.block("ssl-passthrough requires a host, and cannot be combined with authentication or a rate limit")
	}
	if g.Routes[0].BackendPool == "" || len(in.Report.Blockers) > 0 {
		return
	}
	id := t.cfg.id("k8s-ingress-"+host, host, t.cfg.IngressAddress)
	if holder, ok := t.claim(id, in.Report.Ingress); !ok {
		in.warn("%s already passes through the connections for %s", holder, host)
		return
	}
	// The stream's pool must not encrypt the client's TLS connection a second time.
	raw := *in
	raw.poolOptions = poolOptions{}
	pool, _ := t.ingressBackend(&raw, pathsByHost(in.Spec)[host][0].Backend) // the route has already resolved this backend
	g.Streams = []api.StreamInput{{ID: id, Address: "vip:" + t.ingressID("address"), Port: 443, SNI: []string{host}, BackendPool: pool, Access: in.template.Access}}
}
