package site_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
)

const (
	office  = `"access":{"allow":["10.0.0.1"]}`
	partner = `"access":{"allow":["10.0.0.1","10.0.0.2"]}`

	rootID  = "site-a.test"
	staffID = "site-a.test_staff"
	payID   = "site-a.test_staff.pay"
)

// staffSite returns a file with the given fields for /staff and /staff/pay.
func staffSite(staff, pay string) string {
	return `{"sites":{"a.test":{"backends":"h:1","paths":{"/staff":{` + staff + `},"/staff/pay":{` + pay + `}}}}}`
}

func users(names ...string) string {
	var list []string
	for _, name := range names {
		list = append(list, fmt.Sprintf(`{"name":%q,"password_hash":"{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}`, name))
	}
	return `"auth":{"basic":{"users":[` + strings.Join(list, ",") + `]}}`
}

// withCopies returns a cluster that has stored a file as version 0.4.0 did, followed by a patch of one route.
func withCopies(t *testing.T, file, id, patch string) *changetest.Cluster {
	t.Helper()
	c := changetest.New(t)
	c.OldMember = true
	c.Apply(file).OK()
	c.Patch(state.KindRoute, id, `{`+patch+`}`).OK()
	c.OldMember = false
	return c
}

// migrate adopts the site as version 0.5.0 does.
func migrate(t *testing.T, c *changetest.Cluster) {
	t.Helper()
	adopt := site.Adoptions(c.View(), []state.Op{{Kind: state.KindRoute, ID: rootID}})
	if _, err := c.Do(t.Context(), state.Command{Type: state.TypeTxn, Adopt: adopt}); err != nil {
		t.Fatal(err)
	}
}

func wantAllowed(t *testing.T, c *changetest.Cluster, id string, want int) {
	t.Helper()
	if r := route(t, c, id); len(r.Access.Allow) != want {
		t.Errorf("%s allows %q, want %d addresses", id, r.Access.Allow, want)
	}
}

func TestGuards_statedStaysOwn(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*changetest.Cluster){
		"file": func(c *changetest.Cluster) { c.Apply(staffSite(office, office)).OK() },
		"patch": func(c *changetest.Cluster) {
			c.Apply(staffSite(office, "")).OK()
			c.Patch(state.KindRoute, payID, `{`+office+`}`).OK()
		},
		"both in one transaction": func(c *changetest.Cluster) {
			c.Apply(staffSite("", "")).OK()
			c.Txn(fmt.Sprintf(`[{"op":"patch","kind":"route","id":%q,"value":{%s}},{"op":"patch","kind":"route","id":%q,"value":{%[2]s}}]`, staffID, office, payID)).OK()
		},
		"stored by 0.4.0, and changed by the file": func(c *changetest.Cluster) {
			c.OldMember = true
			c.Apply(staffSite(office, office)).OK()
			c.OldMember = false
			c.Apply(staffSite(office+`,"retries":1`, office)).OK()
		},
	} {
		for _, protocol := range []uint8{7, 8} {
			t.Run(fmt.Sprint(name, "/", protocol), func(t *testing.T) {
				c := changetest.New(t)
				c.Protocol = protocol
				store(c)
				if out := c.Patch(state.KindRoute, staffID, `{`+partner+`}`).OK(); out.Warns("inherit") {
					t.Errorf("got the warnings %q", out.Warnings)
				}
				wantAllowed(t, c, staffID, 2)
				wantAllowed(t, c, payID, 1)
			})
		}
	}
}

// Version 0.4.0 copied no guard from the route for /, so an equal one below it was stated.
func TestGuards_storedBelowRootStaysOwn(t *testing.T) {
	t.Parallel()
	for _, protocol := range []uint8{7, 8} {
		c := withCopies(t, staffSite(office, ""), rootID, office)
		c.Protocol = protocol
		c.Patch(state.KindRoute, rootID, `{`+partner+`}`).OK()
		wantAllowed(t, c, staffID, 1)
		wantAllowed(t, c, payID, 1)
	}
}

// An equal guard below another path may be a copy. It follows that path as in version 0.5.0, but not silently.
func TestGuards_storedCopyFollowsAndIsNamed(t *testing.T) {
	t.Parallel()
	c := withCopies(t, staffSite(office, ""), rootID, "")
	wantDoubts(t, c, "/staff/pay lost [access]")
	if out := c.Patch(state.KindRoute, staffID, `{`+partner+`}`).OK(); !out.Warns("access list: a.test/staff/pay;") {
		t.Errorf("got the warnings %q", out.Warnings)
	}
	wantAllowed(t, c, payID, 2)
	wantDoubts(t, c, "/staff/pay lost [access]")
}

func TestGuards_adoptionKeepsPreconditions(t *testing.T) {
	t.Parallel()
	for _, protocol := range []uint8{7, 8} {
		c := withCopies(t, staffSite(office, ""), rootID, office)
		c.Protocol = protocol
		index := route(t, c, staffID).ModifyIndex
		c.Txn(fmt.Sprintf(`[{"op":"patch","kind":"route","id":%q,"value":{"access":null}},{"op":"patch","kind":"route","id":%q,"if_match":%d,"value":{"retries":1}}]`, rootID, staffID, index)).OK()
		wantAllowed(t, c, staffID, 1)
	}
}

func TestGuards_writtenBack(t *testing.T) {
	t.Parallel()
	for own, want := range map[string]int{office: 1, "": 2} {
		for _, verb := range []string{"put", "patch"} {
			for _, knowsSites := range []bool{true, false} {
				c := changetest.New(t)
				c.Apply(staffSite(office, own)).OK()
				read := route(t, c, payID).RouteSpec
				read.Retries = 1
				if !knowsSites {
					read.Site = ""
					read.Overrides = nil
				}
				value, err := json.Marshal(read)
				if err != nil {
					t.Fatal(err)
				}
				c.Txn(fmt.Sprintf(`[{"op":%q,"kind":"route","id":%q,"value":%s}]`, verb, payID, value)).OK()
				c.Patch(state.KindRoute, staffID, `{`+partner+`}`).OK()
				wantAllowed(t, c, payID, want)
			}
		}
	}
}

func TestGuards_fileDecidesForStoredCopies(t *testing.T) {
	t.Parallel()
	for own, want := range map[string]int{office: 1, "": 2} {
		c := withCopies(t, staffSite(office, own), rootID, "")
		c.Apply(staffSite(office, own)).WantChanges()
		if route(t, c, payID).Site != "" {
			t.Error("an unchanged file has adopted the site")
		}
		c.Apply(staffSite(partner, own)).OK()
		wantAllowed(t, c, payID, want)
		c.Apply(staffSite(partner, own)).WantChanges()
		if own != "" {
			wantDoubts(t, c, "")
		}
	}
}

func wantDoubts(t *testing.T, c *changetest.Cluster, want string) {
	t.Helper()
	var got []string
	for _, p := range change.DoubtfulPaths(site.GuardedAdopted(c.View())) {
		doubt := []string{change.MayHaveLost: "lost", change.AdmitsMore: "wider", change.LacksGuard: "lacks"}[p.Doubt]
		got = append(got, fmt.Sprint(p.Route.Match.Path, " ", doubt, " ", p.Guards))
	}
	if strings.Join(got, ", ") != want {
		t.Errorf("the doubts are %q, want %q", got, want)
	}
}

func TestDoubtfulPaths(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, staff, pay, patch string
		migrated                bool
		want                    string
	}{
		{"left open", "", "", office, false, "/staff/pay lacks [access]"},
		{"left open and migrated", "", "", users("olga"), true, "/staff/pay lacks [auth]"},
		{"removed user", users("bob", "olga"), "", users("olga"), true, "/staff/pay wider [auth]"},
		{"outdated list", partner, "", office, false, "/staff/pay wider [access]"},
		{"taken", office + "," + users("olga"), office, "", true, "/staff/pay lost [access auth]"},
		{"equal", office, office, "", false, "/staff/pay lost [access]"},
		{"stricter", partner, office, "", true, ""},
		{"public", users("olga"), `"auth":{"none":true}`, "", true, ""},
	} {
		for _, changesOwner := range []bool{false, true} {
			t.Run(fmt.Sprint(tc.name, "/", changesOwner), func(t *testing.T) {
				c := withCopies(t, staffSite(tc.staff, tc.pay), staffID, tc.patch)
				if tc.migrated {
					migrate(t, c)
				}
				wantDoubts(t, c, tc.want)
				c.Patch(state.KindRoute, payID, `{"retries":1}`).OK()
				c.Patch(state.KindRoute, rootID, `{"retries":4}`).OK()
				wantDoubts(t, c, tc.want)
				overrides := `["retries"]`
				if own := route(t, c, payID).Overrides; !changesOwner {
					overrides = `["` + strings.Join(own, `","`) + `"]`
				} else if strings.Contains(tc.want, "lost") {
					overrides = `["access","auth","retries"]`
				}
				c.Patch(state.KindRoute, payID, `{"overrides":`+overrides+`}`).OK()
				c.Patch(state.KindRoute, payID, `{"retries":3}`).OK()
				wantDoubts(t, c, "")
			})
		}
	}
}

// A path's origin leaves the history, so what this version stores must be settled from the start.
func TestDoubtfulPaths_newPathsAreSettled(t *testing.T) {
	t.Parallel()
	c := changetest.New(t)
	c.Apply(staffSite("", `"auth":null`)).OK()
	c.Patch(state.KindRoute, rootID, `{`+office+`}`).OK()
	c.Apply(staffSite(office+","+users("olga"), partner)).OK()
	var snapshot strings.Builder
	if err := state.WriteSnapshot(&snapshot, c.View()); err != nil {
		t.Fatal(err)
	}
	v, err := state.ReadSnapshot(strings.NewReader(snapshot.String()))
	if err != nil {
		t.Fatal(err)
	}
	if r, _ := v.Route(payID); !slices.Equal(r.Settled, []string{"access", "auth"}) {
		t.Errorf("the path has settled %q", r.Settled)
	}
}

func TestWarnings_widerGuardNamesPaths(t *testing.T) {
	t.Parallel()
	jwt := func(fields string) string { return `"auth":{"jwt":{"jwks_url":"https://id.test/keys",` + fields + `}}` }
	for _, tc := range []struct{ strict, wide string }{
		{office, partner},
		{office, `"access":null`},
		{`"access":{"allow":["@office"]}`, `"access":{"allow":["@office","10.0.0.2"]}`},
		{`"access":{"deny":["10.0.0.8","10.0.0.9"]}`, `"access":{"deny":["10.0.0.9"]}`},
		{users("olga"), users("bob", "olga")},
		{users("olga"), `"auth":null`},
		{strings.Replace(users("olga"), "{", `{"trusted_clients":null,`, 1), `"auth":{"trusted_clients":["10.0.0.2"]}`},
		{jwt(`"audience":["a"]`), jwt(`"audience":["a","b"]`)},
		{jwt(`"claims":{"role":"admin"}`), jwt(`"claims":{"role":"*"}`)},
	} {
		for _, kind := range []state.Kind{state.KindRoute, state.KindFrontend} {
			c := changetest.New(t)
			c.Put(state.KindNetwork, "office", `{"addresses":["10.0.0.1"]}`).OK()
			c.Apply(staffSite("", "")).OK()
			c.Patch(kind, rootID, `{`+tc.strict+`}`).OK()
			if out := c.Patch(kind, rootID, `{`+tc.wide+`}`).OK(); !out.Warns("more clients into the paths") || !out.Warns(": a.test/staff, a.test/staff/pay;") {
				t.Errorf("%s: %s after %s warns %q", kind, tc.wide, tc.strict, out.Warnings)
			}
			if out := c.Patch(kind, rootID, `{`+tc.strict+`}`).OK(); out.Warns("more clients") || out.Warns("does not reach") {
				t.Errorf("%s: %s after %s warns %q", kind, tc.strict, tc.wide, out.Warnings)
			}
		}
	}
	c := changetest.New(t)
	c.Put(state.KindNetwork, "office", `{"addresses":["10.0.0.1"]}`).OK()
	c.Apply(staffSite(`"access":{"allow":["@office"]}`, "")).OK()
	if out := c.Put(state.KindNetwork, "office", `{"addresses":["10.0.0.0/24"]}`).OK(); !out.Warns("access list: a.test/staff/pay;") {
		t.Errorf("a wider network warns %q", out.Warnings)
	}
	if out := c.Delete(state.KindRoute, staffID).OK(); !out.Warns("access list: a.test/staff/pay;") {
		t.Errorf("deleting the parent warns %q", out.Warnings)
	}
}

func TestWarnings_pathThatStopsInheriting(t *testing.T) {
	t.Parallel()
	c := changetest.New(t)
	c.Apply(staffSite(office, "")).OK()
	if out := c.Apply(staffSite(office, `"access":null`)).OK(); out.Warns("paths that inherit") {
		t.Errorf("got the warnings %q", out.Warnings)
	}
}

func TestWarnings_stricterGuardNamesPaths(t *testing.T) {
	t.Parallel()
	for _, oldMember := range []bool{false, true} {
		c := withCopies(t, staffSite("", ""), rootID, partner)
		c.OldMember = oldMember
		if out := c.Patch(state.KindRoute, rootID, `{`+office+`}`).OK(); !out.Warns("does not reach the paths that replace it: a.test/staff, a.test/staff/pay;") {
			t.Errorf("a new list warns %q", out.Warnings)
		}
	}
	c := changetest.New(t)
	c.Apply(staffSite(users("olga"), users("olga"))).OK()
	if out := c.Patch(state.KindRoute, staffID, `{`+strings.Replace(users("olga"), "W6", "X7", 1)+`}`).OK(); !out.Warns("stricter login does not reach") {
		t.Errorf("a new password warns %q", out.Warnings)
	}
	c.Apply(staffSite("", `"auth":{"none":true}`)).OK()
	for _, tc := range []struct {
		login string
		warns bool
	}{{users("bob", "olga"), true}, {users("olga"), false}} {
		if out := c.Patch(state.KindRoute, staffID, `{`+tc.login+`}`).OK(); out.Warns("a.test/staff/pay") != tc.warns {
			t.Errorf("%s above a public path warns %q", tc.login, out.Warnings)
		}
	}
}

func TestGuards_onlyNewPathsShareALimit(t *testing.T) {
	t.Parallel()
	const limit = `"rate_limit":{"requests_per_second":1}`
	wantShared := func(c *changetest.Cluster, want bool) {
		t.Helper()
		shared := slices.Contains(route(t, c, payID).Settled, state.SettingRateLimit)
		listed := len(change.DoubtfulPaths(c.View())) > 0
		if shared != want || listed == want {
			t.Errorf("shared = %t and listed = %t, want %t and the opposite", shared, listed, want)
		}
	}
	old := withCopies(t, staffSite(limit, limit), rootID, "")
	migrate(t, old)
	old.Patch(state.KindRoute, staffID, `{"max_body":1000}`).OK()
	wantShared(old, false)
	old.Apply(staffSite(limit, `"retries":1`)).OK()
	old.Apply(staffSite(limit, "")).OK()
	wantShared(old, false)
	old.Patch(state.KindRoute, payID, `{"overrides":[]}`).OK()
	wantShared(old, true)

	for _, first := range []string{limit, ""} {
		c := changetest.New(t)
		c.Apply(staffSite(first, "")).OK()
		c.Apply(staffSite(limit, "")).OK()
		wantShared(c, true)
	}
}

func TestWarnings_widerGuardFailsOnlyIfLost(t *testing.T) {
	t.Parallel()
	bcrypt := strings.NewReplacer("{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", "$2y$10$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a")
	for _, tc := range []struct {
		strict, wide string
		want         error
	}{
		{office, partner, nil},
		{users("olga"), users("bob", "olga"), nil},
		{office, `"access":{"allow":["0.0.0.0/0"]}`, change.ErrWarnings},
		{office, "", change.ErrWarnings},
		{users("olga"), "", change.ErrWarnings},
	} {
		c := changetest.New(t)
		c.Apply(staffSite(bcrypt.Replace(tc.strict), "")).OK()
		c.FailOn = api.FailOnWarning
		out := c.Apply(staffSite(bcrypt.Replace(tc.wide), ""))
		if !errors.Is(out.Err, tc.want) || !out.Warns("more clients into the paths") {
			t.Errorf("%q after %s: got %v with %q, want %v", tc.wide, tc.strict, out.Err, out.Warnings, tc.want)
		}
	}
}

func TestWarnings_revokedAddress(t *testing.T) {
	t.Parallel()
	for allowed, want := range map[string]bool{"198.51.100.0/24": false, "10.0.0.0/31": false, "10.0.0.0/24": true} {
		own := `"access":{"allow":["` + allowed + `"]}`
		c := changetest.New(t)
		c.Apply(staffSite(partner, own)).OK()
		if out := c.Apply(staffSite(office, own)).OK(); out.Warns("a.test/staff/pay") != want {
			t.Errorf("a path that allows %s gets the warnings %q", allowed, out.Warnings)
		}
	}
}

// Version 0.5.0 stored a new path in this way even if its file stated the parent's guard.
func TestDoubtfulPaths_createdWithoutClaims(t *testing.T) {
	t.Parallel()
	for own, want := range map[string]string{"": "/staff/pay lost [access]", partner: ""} {
		c := changetest.New(t)
		c.Protocol = 7
		c.Apply(staffSite(office, own)).OK()
		wantDoubts(t, c, want)
	}
}

func TestGuards_claimIsPartOfTheChange(t *testing.T) {
	t.Parallel()
	for _, patch := range []string{`{` + office + `}`, `{` + office + `,"retries":1}`} {
		c := changetest.New(t)
		c.Protocol = 7
		c.Apply(staffSite(office, "")).OK()
		index := c.View().Index + 1
		c.RequestID = "retried"
		for range 2 {
			c.Patch(state.KindRoute, payID, patch).OK()
			if r := route(t, c, payID); r.ModifyIndex != index || !r.Overridden(state.SettingAccess) {
				t.Errorf("%s: the path overrides %q at index %d, want access at %d", patch, r.Overrides, r.ModifyIndex, index)
			}
		}
		if out := c.Patch(state.KindRoute, payID, `{"retries":4}`); out.Err == nil {
			t.Errorf("%s: a different request may use the same ID", patch)
		}
	}
}
