package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/hostname"
)

const renewalFraction = 5 // a certificate with less than 1/5 of its lifetime left should have been renewed

func (f Facts) certificates() (out []Finding) {
	for _, c := range f.Certificates {
		if c.Status == api.CertificateFailing {
			out = append(out, f.refusal(c))
		}
		if c.NotAfter == nil || c.NotBefore == nil {
			continue
		}
		fix := "replace it with `lbctl set certificate " + c.ID + " --cert-file FILE --key-file FILE`"
		if len(c.Issuers) > 0 {
			fix = "run `lbctl show certificate " + c.ID + "` for details"
		}
		found := func(code *Code, text string) Finding {
			return code.Finding("certificate", c.ID, "certificate "+f.Names.Certificate(c.ID)+" "+text, fix)
		}
		switch left := c.NotAfter.Sub(f.Now); {
		case left <= 0 && f.replaced(c):
			fix = "renew it, or run `lbctl delete certificate " + c.ID + "`"
			out = append(out, found(CertificateExpired, "has expired, but other valid certificates cover its names").WithLevel(api.LevelWarning).WithSince(*c.NotAfter))
		case left <= 0:
			out = append(out, found(CertificateExpired, "has expired, so clients reject it").WithSince(*c.NotAfter))
		case c.NotBefore.After(f.Now) && !f.replaced(c):
			out = append(out, found(CertificateNotYetValid, "is not valid until "+c.NotBefore.Format(time.RFC3339)+", so clients reject it"))
		case left < c.NotAfter.Sub(*c.NotBefore)/renewalFraction:
			out = append(out, found(CertificateExpires, "expires in "+days(left)))
		}
	}
	return out
}

// nextCertificateChange returns the next time at which a certificate becomes valid or expires, or zero.
func (f Facts) nextCertificateChange() (next time.Time) {
	for _, c := range f.Certificates {
		for _, at := range []*time.Time{c.NotBefore, c.NotAfter} {
			if at == nil || !at.After(f.Now) {
				continue
			}
			if next.IsZero() || at.Before(next) {
				next = *at
			}
		}
	}
	return next
}

// refusal returns the finding about a certificate whose last order failed.
func (f Facts) refusal(c api.Certificate) Finding {
	why := c.LastError
	fix := "run `lbctl show certificate " + c.ID + "` for details"
	if what, advice, ok := splitOrderError(why); ok && len(c.Issuers) < 2 {
		why = what
		fix = advice + "; to retry now, run `lbctl renew certificate " + c.ID + "`"
	}
	return CertificateRefused.Finding("certificate", c.ID, fmt.Sprintf("certificate %s could not be issued: %s", f.Names.Certificate(c.ID), why), fix)
}

// replaced reports whether other, valid certificates cover all the names of c, so that c is never presented to clients.
func (f Facts) replaced(c api.Certificate) bool {
	for _, name := range c.Names {
		covered := slices.ContainsFunc(f.Certificates, func(o api.Certificate) bool {
			valid := o.NotBefore != nil && o.NotAfter != nil && !f.Now.Before(*o.NotBefore) && f.Now.Before(*o.NotAfter)
			return valid && hostname.Certified(o.Names, name)
		})
		if !covered {
			return false
		}
	}
	return len(c.Names) > 0
}

func days(d time.Duration) string {
	if d < 48*time.Hour {
		return count(int(d/time.Hour), "hour")
	}
	return count(int(d/(24*time.Hour)), "day")
}
