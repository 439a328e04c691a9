package clientid_test

import (
	"io/fs"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/internal/auth"
	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/top"
	"github.com/lbnode/lbnode/stats/visits"
)

// users has a function for each mechanism that tells clients apart. It reports whether the mechanism takes two addresses
// for one client.
var users = map[string]func(a, b netip.Addr) bool{
	"rate limits and splits": func(a, b netip.Addr) bool {
		return (&route.Request{Client: a}).Part(state.HashKey{}) == (&route.Request{Client: b}).Part(state.HashKey{})
	},
	"connections of a node": func(a, b netip.Addr) bool {
		l := connlimit.New(10, 1)
		l.Acquire(a)
		return l.Acquire(b) != connlimit.Open
	},
	"connections of a stream": func(a, b netip.Addr) bool {
		var l route.StreamLoad
		l.Acquire(a, netip.Addr{}, 0, 1)
		return l.Acquire(b, netip.Addr{}, 0, 1) == route.ClientFull
	},
	"overload protection": func(a, b netip.Addr) bool {
		s := admission.NewSenders()
		s.Rank(&admission.Sender{Addr: a}, time.Second)
		return s.Rank(&admission.Sender{Addr: b}, time.Second) != admission.Stranger
	},
	"failed logins": func(a, b netip.Addr) bool {
		cfg := auth.DefaultLimiter()
		cfg.ClientBurst, cfg.ClientEvery = 1, time.Hour
		l := auth.NewLimiter(cfg)
		l.Fail(a)
		return l.Fail(b) > 0
	},
	"verdicts": func(a, b netip.Addr) bool { return visits.Group(a) == visits.Group(b) },
	"excused failures": func(a, b netip.Addr) bool {
		r, _ := stats.New(stats.Config{Now: time.Now, Shards: 1})
		h := r.Total()
		failure := stats.Outcome{Status: 502, Class: stats.BackendFailed, Client: a}
		h.Add(failure)
		h.Add(stats.Outcome{Status: 200, Client: b})
		return !h.Add(failure)
	},
	"busiest clients": func(a, b netip.Addr) bool { return len(busiest(a, b)[top.Clients]) == 1 },
}

// busiest returns the lists of `lbctl top` after one request from each client.
func busiest(clients ...netip.Addr) [][]top.Entry {
	now := time.Now()
	log := top.New(now)
	for _, a := range clients {
		log.Add(top.Request{Host: "shop.example", Client: a, Path: "/"}, 1, now)
	}
	report := log.Read(top.Query{}, top.Env{Redact: strings.Clone}, now)
	lists := top.Merge([]top.Report{report}, top.MaxEntries).Lists
	return lists[:]
}

var pairs = []struct {
	a, b string
	same bool
}{
	{"192.0.2.1", "::ffff:192.0.2.1", true},
	{"192.0.2.1", "192.0.2.2", false},
	{"2001:db8::1", "2001:db8::ffff:0:0:2", true},
	{"2001:db8::1", "2001:db8:0:1::1", false},
	{"64:ff9b::192.0.2.1", "64:ff9b::192.0.2.1", true},
	{"64:ff9b::192.0.2.1", "64:ff9b::192.0.2.2", false},
	{"64:ff9b:1::192.0.2.1", "64:ff9b:1::192.0.2.2", false},
}

func TestUsers_agree(t *testing.T) {
	t.Parallel()
	for name, same := range users {
		for _, p := range pairs {
			if got := same(netip.MustParseAddr(p.a), netip.MustParseAddr(p.b)); got != p.same {
				t.Errorf("%s: %s and %s are one client: %t, want %t", name, p.a, p.b, got, p.same)
			}
		}
	}
}

// A block of a listed client stops that client and no other.
func TestUsers_listedClientsCanBeBlocked(t *testing.T) {
	t.Parallel()
	for _, p := range pairs {
		a, b := netip.MustParseAddr(p.a), netip.MustParseAddr(p.b)
		block := state.BlockSpec{Address: busiest(a)[top.Clients][0].Name}
		block.Normalize()
		if blocked := block.Prefix(); !blocked.Contains(a) || blocked.Contains(b.Unmap()) != p.same {
			t.Errorf("the block of %s is %s, which is wrong for it or for %s", a, blocked, b)
		}
	}
}

func TestUsers_haveNoDefinitionOfTheirOwn(t *testing.T) {
	t.Parallel()
	masks := regexp.MustCompile(`\.Prefix\(64\)|PrefixFrom\(.*, 64\)|CIDRMask\(64,|clear\(\w+\[8:\]\)|(?s:As16\(\).{0,200}\[:8\])`)
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(path string, _ fs.DirEntry, err error) error {
		isProduct := strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
		if err != nil || !isProduct || strings.HasPrefix(path, "internal/clientid/") {
			return err
		}
		text, err := fs.ReadFile(root, path)
		if masks.Match(text) {
			t.Errorf("%s groups addresses by /64; use package clientid", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
