package translate

import (
	"cmp"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
)

// Report lists the parts of an Ingress that lbkube cannot translate.
type Report struct {
	Ingress Ref
	// Blockers are the problems that keep the Ingress from being served.
	Blockers []string
	// Warnings are the remaining problems, such as annotations that are ignored.
	Warnings []string
}

// CheckIngresses returns a report for each Ingress of the given class, or of any class if class is empty. The default
// class includes the Ingresses that name no class. See [Config] for defaultCertificate.
func CheckIngresses(objects *Objects, class string, defaultCertificate Ref) []Report {
	cfg := Config{Limits: NoLimits(), DefaultCertificate: defaultCertificate}
	cfg.Limits.Backends = nil
	t := newTranslation(cfg, objects)
	t.checking = true
	classes := map[*networkingv1.Ingress]*ingressClass{}
	for name, ingresses := range ingressesByClass(objects, All[*networkingv1.IngressClass](objects)) {
		o, _ := get[*networkingv1.IngressClass](objects, "", name)
		c := &ingressClass{IngressClass: valueOr(o, networkingv1.IngressClass{}), gateway: t.newClassGateway(name)}
		for _, in := range ingresses {
			if class == "" || name == class {
				classes[in] = c
			}
		}
	}
	var reports []Report
	for _, in := range t.addIngresses(classes) {
		if !in.supported && len(in.paths) > 0 && len(in.Report.Blockers) == 0 {
			in.block("no path is supported")
		}
		reports = append(reports, in.Report)
	}
	slices.SortFunc(reports, func(a, b Report) int { return cmp.Compare(a.Ingress.String(), b.Ingress.String()) })
	return reports
}
