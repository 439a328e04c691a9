package main

import (
	"context"
	"flag"
	"fmt"
	"os"

	"github.com/lbnode/lbnode/lbkube/controller"
	"github.com/lbnode/lbnode/lbkube/translate"
)

const checkUsage = `lbkube check lists the parts of Ingresses that would not carry over to lbnode. It changes
nothing, and exits with status 1 if an Ingress would not be served.

Usage:
  lbkube check [flags]            check the Ingresses in the Kubernetes cluster
  lbkube check [flags] FILE...    check manifests, with their Services and Secrets; - reads standard input
`

// controllerDefaults lists the differences that concern every Ingress, and that no manifest shows.
const controllerDefaults = `Unlike ingress-nginx with its default settings, lbnode:
  - sends no Strict-Transport-Security header, unless the IngressClass has the annotation lbnode.io/hsts
  - has no body limit and no read timeout, unless the Ingress sets proxy-body-size or proxy-read-timeout
  - sends X-Forwarded-Port only for hosts that redirect to HTTPS, and no X-Scheme or X-Forwarded-Scheme
  - passes a client's X-Scheme on
  - fails the TLS handshake for a host without a certificate, unless lbkube has --default-ssl-certificate
Unless lbkube has --nginx-compatible, which the Helm chart sets, lbnode also:
  - passes the Authorization header on after auth-type: basic
  - gives the paths that a host lacks to an Ingress with a wildcard host or without a host
The ConfigMap of ingress-nginx was not checked.
`

func (p process) check(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("check", flag.ContinueOnError)
	kubeconfig := flags.String("kubeconfig", "", kubeconfigUsage)
	class := flags.String("class", "", "check only the Ingresses of the class with this `NAME`")
	var defaultCertificate translate.Ref
	defaultCertificateFlag(flags, &defaultCertificate)
	if err := p.parseFlags(flags, args, checkUsage); err != nil {
		return err
	}
	var objects translate.Objects
	for _, name := range flags.Args() {
		if err := p.readManifest(name, &objects); err != nil {
			return usagef("read %s: %w", name, err)
		}
	}
	if flags.NArg() == 0 {
		cfg, err := loadKubeconfig(*kubeconfig)
		if err != nil {
			return err
		}
		if err := controller.List(ctx, cfg, &objects, "IngressClass", "Ingress", "Service", "Secret"); err != nil {
			return err
		}
	}
	reports := translate.CheckIngresses(&objects, *class, defaultCertificate)
	if len(reports) == 0 && *class != "" {
		return usagef("no Ingress has the class %q; check the name, or omit --class", *class)
	}
	fmt.Fprint(p.stdout, controllerDefaults, "\n")
	blocked, partial := 0, 0
	for _, r := range reports {
		switch {
		case len(r.Blockers) > 0:
			blocked++
			fmt.Fprintf(p.stdout, "%s would not be served:\n", r.Ingress)
		case len(r.Warnings) > 0:
			partial++
			fmt.Fprintf(p.stdout, "%s would be served, with warnings:\n", r.Ingress)
		}
		for _, text := range r.Blockers {
			fmt.Fprintln(p.stdout, "  error:", text)
		}
		for _, text := range r.Warnings {
			fmt.Fprintln(p.stdout, "  warning:", text)
		}
	}
	fmt.Fprintf(p.stdout, "Ingresses checked: %d. Without problems: %d. With warnings: %d. Not served: %d.\n", len(reports), len(reports)-partial-blocked, partial, blocked)
	if blocked > 0 {
		return fmt.Errorf("%d of %d Ingresses would not be served; fix the errors above before you move them", blocked, len(reports))
	}
	return nil
}

func (p process) readManifest(name string, into *translate.Objects) error {
	if name == "-" {
		return controller.Decode(p.stdin, into)
	}
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return controller.Decode(f, into)
}
