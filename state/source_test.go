package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestSourceSpec_Shadows(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		granted, host, other string
		want                 bool
	}{
		{"*", "a.example", "a.example", true},
		{"*", "a.example", "b.example", false},
		{"*", "a.example", "*.example", true},
		{"*.example", "a.example", "*.example", true},
		{"*.apps.example", "a.apps.example", "*.example", false},
		{"a.example", "a.example", "*.example", false},
		{"*.example", "*.example", "a.b.example", true},
		{"*", "*.example", "xexample", false},
	} {
		s := SourceSpec{Hosts: []string{tt.granted}}
		if got := s.Shadows(tt.host, tt.other); got != tt.want {
			t.Errorf("with hosts %s, Shadows(%s, %s) = %v", tt.granted, tt.host, tt.other, got)
		}
	}
}

// BenchmarkWriteGroup replaces one of five backends of a group, among groups that each have one route.
func BenchmarkWriteGroup(b *testing.B) {
	for _, groups := range []int{100, 1000} {
		b.Run(fmt.Sprint(groups), func(b *testing.B) {
			v := NewView()
			apply := func(ch *SourceChange, ops ...Op) {
				var res Result
				if v, res = Apply(v, v.Index+1, 1, Command{Type: TypeTxn, At: time.Unix(0, 0), Protocol: 5, Source: ch, Ops: ops}); res.Refusal != nil {
					b.Fatal(res.Refusal)
				}
			}
			apply(nil, Op{Verb: VerbPut, Kind: KindSource, ID: "s", Value: []byte(`{"hosts":["*"]}`)})
			apply(&SourceChange{Source: "s", Action: SourceLease, Writer: "w", TTL: Duration(time.Minute)})
			epoch := v.Index
			write := func(group, first int) {
				pool := fmt.Sprint("p", group)
				ops := []Op{{Verb: VerbPut, Kind: KindRoute, ID: pool, Value: fmt.Appendf(nil, `{"match":{"host":"%s.example"},"backend_pool":%[1]q}`, pool)}}
				digests := []string{pool}
				for _, n := range []int{first, 3, 4, 5, 6} {
					ops = append(ops, Op{Verb: VerbPut, Kind: KindBackend, ID: fmt.Sprint(pool, "-", n), Value: fmt.Appendf(nil, `{"address":"10.1.0.1:%d","pool":%q}`, n, pool)})
					digests = append(digests, fmt.Sprint(n))
				}
				apply(&SourceChange{Source: "s", Action: SourceWrite, Writer: "w", Epoch: epoch, Group: pool, Digests: digests}, ops...)
			}
			for group := range groups {
				write(group, 1)
			}
			for i := 0; b.Loop(); i++ {
				write(0, 2-i%2)
			}
		})
	}
}

func TestSourceSpec_sortsByNumber(t *testing.T) {
	t.Parallel()
	s := SourceSpec{
		Ports:            []string{"5000-5999", "443", "80-90", "80", "10000", "443"},
		Addresses:        []string{"2001:db8::1", "10.0.0.100", "10.0.0.20-10.0.0.30", "9.0.0.0/8"},
		BackendAddresses: []string{"id.example", "10.10.0.0/16", "*.example", "10.9.0.0/16"},
	}
	s.Normalize()
	want := [][]string{
		{"80", "80-90", "443", "5000-5999", "10000"},
		{"9.0.0.0/8", "10.0.0.20-10.0.0.30", "10.0.0.100", "2001:db8::1"},
		{"*.example", "id.example", "10.9.0.0/16", "10.10.0.0/16"},
	}
	if diff := cmp.Diff(want, [][]string{s.Ports, s.Addresses, s.BackendAddresses}); diff != "" {
		t.Errorf("ports, addresses and backend addresses (-want +got):\n%s", diff)
	}
}
