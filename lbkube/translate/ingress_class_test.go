package translate_test

import (
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/lbkube/translate"
)

func TestIngressClass(t *testing.T) {
	public, private := ingress("a/i", "/"), class("private", "")+inClass("private", ingress("a/j", "/"))
	ids := map[string]string{} // by group
	for _, g := range translate.Translate(config(), load(t, ingressBase()+private)).Groups {
		for _, vip := range g.VIPs {
			ids[g.Name] = vip.ID
		}
	}
	// running returns a cluster in which the given groups have the addresses that follow them.
	running := func(groups ...string) func(*translate.Config) {
		return func(c *translate.Config) {
			c.Started, c.Limits.VIPs = time.Unix(1, 0), map[string]string{"other": "10.0.0.9"}
			for i := 0; i < len(groups); i += 2 {
				c.Limits.VIPs[ids[groups[i]]] = groups[i+1]
			}
		}
	}
	const (
		separate = "!... event ...\ningressclass:private:a.test route ...listeners:[k8s-private-http,k8s-private-https],...\n"
		shared   = "!ingressclass...\nIngress a/j address 10.0.0.1\n"
		warned   = "Ingress a/j event the classes lb, private share one address...\n"
	)
	sharing := published(public, "10.0.0.1") + published(private, "10.0.0.1")
	upgraded := running("ingress", "10.0.0.1")
	runCases(t, ingressBase(), []testCase{
		{name: "new", manifests: public + private, want: separate + "Ingress a/i ports\ningress:a.test route ...listeners:[k8s-ingress-http,k8s-ingress-https],..."},
		{name: "upgrade", manifests: sharing, configure: upgraded, want: shared + warned + "!... ports"},
		{name: "rebuild while sharing", manifests: sharing, configure: running(), want: shared + warned},
		{name: "sharing on request", manifests: sharing + class("private", "lbnode.io/addresses: 10.0.0.1"), configure: upgraded, want: shared + "!...share one address..."},
		{name: "separation", manifests: sharing + class("private", "lbnode.io/addresses: 10.0.0.2"), configure: upgraded, want: separate + "Ingress a/i address 10.0.0.1\nIngress a/j address 10.0.0.2"},
		{name: "move to a new class", manifests: sharing + class("private, creationTimestamp: '2026-01-01T00:00:00Z'", ""), configure: upgraded, want: separate + "Ingress a/j address 192.0.2.1"},
		{name: "move while lbkube is down", manifests: public + published(private, "10.0.0.1, ports: [{port: 80, protocol: TCP}]"), configure: upgraded, want: separate + "Ingress a/j address 192.0.2.1"},
		{name: "move to an old class", manifests: sharing, configure: running("ingress", "10.0.0.1", "ingressclass:private", "10.0.0.2"), want: separate + "Ingress a/j address 10.0.0.2"},
		{name: "rebuild", manifests: published(public, "10.0.0.2") + published(private, "10.0.0.1"), configure: running(), want: separate + "Ingress a/i address 10.0.0.2\nIngress a/j address 10.0.0.1"},
		{
			name: "first class deleted", manifests: private + object("IngressClass", "lb", "spec: {controller: other}"),
			configure: running("ingress", "10.0.0.1", "ingressclass:private", "10.0.0.2"), want: separate + "!ingress vip ...\nIngress a/j address 10.0.0.2",
		},
		{
			name: "leaving a shared address", manifests: public + private + class("lb", "lbnode.io/addresses: 10.0.0.2") + class("private", "lbnode.io/addresses: 10.0.0.3"),
			configure: running("ingressclass:private", "10.0.0.2"), want: separate + "Ingress a/i address 10.0.0.2\nIngress a/j address 10.0.0.3",
		},
		{name: "stale status", manifests: published(public, "10.0.0.5"), configure: upgraded, want: "Ingress a/i address 10.0.0.1"},
		{name: "address of a Service", manifests: published(public, "10.0.0.5") + published(service("a/nginx"), "10.0.0.5"), want: "Ingress a/i address 192.0.2.1"},
		{name: "address of another owner", manifests: published(public, "10.0.0.9"), configure: running(), want: "Ingress a/i address 192.0.2.1"},
		{name: "request in use", manifests: public + class("lb", "lbnode.io/addresses: 10.0.0.9"), configure: upgraded, want: "Ingress a/i address 10.0.0.1\n... event ...10.0.0.9 is in use..."},
		{name: "flag", manifests: public + private, configure: func(c *translate.Config) { c.IngressAddress = "10.0.0.1" }, want: shared + warned},
	})
}

func TestIngress_namedCertificate(t *testing.T) {
	site := func(namespace, host string, names ...string) string {
		manifest := strings.Replace(ingress(namespace+"/i", "/"), "spec: {", "spec: {tls: [{hosts: [a.test], secretName: cert}], ", 1)
		return tlsSecret(t, namespace+"/cert", names...) + service(namespace+"/web") + strings.ReplaceAll(manifest, "a.test", host)
	}
	wildcards := site("a", "www.a.test", "*.a.test") + site("b", "lab.a.test", "*.a.test")
	private := class("private", "") + inClass("private", site("b", "lab.a.test", "*.a.test"))
	runCases(t, ingressBase(), []testCase{
		{name: "two wildcards", manifests: wildcards, want: `
			secret-hosts:a:cert certificate ...hosts:[www.a.test],hosts_only:true}
			secret-hosts:b:cert certificate ...hosts:[lab.a.test],hosts_only:true}
			!... event ...`},
		{name: "older nodes", manifests: wildcards, configure: func(c *translate.Config) { c.Limits.Protocol = 5 }, want: "secret-hosts:a:cert certificate ...hosts:[www.a.test]}"},
		{name: "exact rival", manifests: site("a", "www.a.test", "*.a.test") + site("b", "lab.a.test", "lab.a.test", "www.a.test"), want: "secret-hosts:a:cert ...\n!secret-hosts:b:cert ..."},
		{name: "no rival", manifests: site("a", "www.a.test", "*.a.test") + site("b", "lab.a.test", "lab.a.test"), want: "!secret-hosts:...\nsecret:b:cert ..."},
		{name: "other class", manifests: site("a", "a.test") + class("private", "") + inClass("private", site("b", "a.test")), want: "!secret:b:cert ...\nIngress b/i event ...older Ingress..."},
		{name: "private class", manifests: site("a", "www.a.test", "www.a.test") + private, want: `
			secret:b:cert certificate ...listeners:[k8s-private-https]}
			!secret:a:cert ...listeners...`},
		{name: "private class and older nodes", manifests: private, configure: func(c *translate.Config) { c.Limits.Protocol = 5 }, want: "!secret:b:cert ...listeners..."},
		{name: "public host needs a private wildcard", manifests: strings.Replace(ingress("a/i", "/"), "a.test", "www.a.test", 1) + private, want: "!secret:b:cert ...listeners..."},
		{name: "private pin", manifests: site("a", "www.a.test", "*.a.test") + private, want: "secret-hosts:b:cert certificate ...listeners:[k8s-private-https]}"},
		{name: "name outside the source", manifests: site("a", "www.a.test", "a.test", "*.a.test"), configure: func(c *translate.Config) { c.Limits.Hosts = []string{"*.a.test"} }, want: `
			secret-hosts:a:cert certificate ...hosts:[www.a.test],hosts_only:true}
			!secret:...
			!... event ...`},
	})
}
