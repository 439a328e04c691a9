package translate_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
)

func TestSecret_mappedAddress(t *testing.T) {
	leaf := certtest.New(t, "ca").Issue(certtest.Options{Until: time.Hour, Mapped: true}, "a.test", "192.0.2.1")
	secret := object("Secret", "a/cert", fmt.Sprintf("stringData: {tls.crt: %q, tls.key: %q}", leaf.Cert, leaf.Key))
	site := strings.Replace(ingress("a/i", "/"), "spec: {", "spec: {tls: [{hosts: [a.test], secretName: cert}], ", 1)
	runCases(t, ingressBase(), []testCase{
		{name: "served", manifests: site + secret, want: "secret:a:cert certificate ...\n!... event ..."},
	})
}
