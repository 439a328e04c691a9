package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/client"
)

// siteTimeout is how long "lbctl expose" waits for a site unless --timeout is given.
const siteTimeout = 2 * time.Minute

// awaitSite polls a site's status until no check is pending, and prints each check when it succeeds. Problems are
// printed last. It returns errIncomplete unless the site is ready.
func (a *app) awaitSite(ctx context.Context, ref site.Ref, index uint64) (*api.SiteStatus, error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, siteTimeout)
		defer cancel()
		a.timeout = siteTimeout
	}
	var status *api.SiteStatus
	printed, began := map[api.SiteCheck]bool{}, a.now()
	for ctx.Err() == nil {
		next, err := fetch[api.SiteStatus](ctx, a, client.Path("expose", ref.String()), minIndex(index))
		if err != nil && ctx.Err() == nil && !a.temporary(err) {
			return nil, err
		}
		if err == nil {
			status = &next
			if !a.printProgress(next.Checks, printed, a.now().Sub(began)) {
				break
			}
		}
		select {
		case <-time.After(a.pollPause):
		case <-ctx.Done():
		}
	}
	a.progress(nil, nil, 0)
	if status == nil {
		a.notef("the change was applied, but no node reported the site's status; run the command again to check")
		return nil, errIncomplete
	}
	return status, a.printSiteOutcome(status)
}

// printProgress prints the checks that have newly succeeded, and reports whether any check is still pending.
func (a *app) printProgress(checks []api.SiteCheck, printed map[api.SiteCheck]bool, elapsed time.Duration) bool {
	var pending []target
	messages := map[string]string{}
	a.progress(nil, nil, 0)
	for _, k := range checks {
		switch {
		case k.State == api.CheckPending:
			pending, messages[k.Subject] = append(pending, target{id: k.Subject}), k.Message
		case k.State == api.CheckOK && !printed[k]:
			printed[k] = true
			a.printCheck(k)
		}
	}
	a.progress(pending, messages, elapsed)
	return len(pending) > 0
}

func (a *app) printCheck(k api.SiteCheck) {
	if !a.wantsDocument() {
		fmt.Fprintf(a.stdout, "%-8s %s %s: %s\n", sanitize(k.State), sanitize(k.Kind), sanitize(a.nameOf(k.Subject)), sanitize(k.Message))
	}
}

func (a *app) printSiteOutcome(s *api.SiteStatus) error {
	for _, k := range slices.DeleteFunc(slices.Clone(s.Checks), func(k api.SiteCheck) bool { return k.State == api.CheckOK }) {
		a.printCheck(k)
	}
	if !s.Ready {
		a.notef("%s is configured but not ready; the cluster keeps trying, and running this command again shows the current state", sanitize(s.URL))
		return errIncomplete
	}
	if a.wantsDocument() {
		return nil
	}
	if s.LocalCA {
		fmt.Fprintf(a.stdout, "clients must trust the local CA; `lbctl show root %s` prints its certificate\n", sanitize(s.Issuer))
	}
	fmt.Fprintln(a.stdout, sanitize(s.URL))
	return nil
}
