package clientid

import (
	"net/netip"
	"testing"
)

// The keys and hashes are those of version 0.5.0, with which nodes exchange them.
func TestOf(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		addr, key, client, network string
		hash                       uint64
	}{
		{"192.0.2.1", "\xc0\x00\x02\x01", "192.0.2.1/32", "192.0.2.0/24", 0x1ffff80000403},
		{"::ffff:192.0.2.1", "\xc0\x00\x02\x01", "192.0.2.1/32", "192.0.2.0/24", 0x1ffff80000403},
		{"64:ff9b::192.0.2.1", "\xc0\x00\x02\x01", "64:ff9b::c000:201/128", "64:ff9b::c000:200/120", 0x1ffff80000403},
		{"0:0:0:1::9%eth0", "\x00\x00\x00\x00\x00\x00\x00\x01", "0:0:0:1::/64", "::/48", 0x3c6ef372fe94f82b},
		{"::1", "\x00\x00\x00\x00\x00\x00\x00\x00", "::1/128", "::1/128", 1},
	} {
		a := netip.MustParseAddr(tc.addr)
		if id := Of(a); id.Key() != tc.key || id.Hash() != tc.hash {
			t.Errorf("%s has the key %q and the hash %#x, want %q and %#x", a, id.Key(), id.Hash(), tc.key, tc.hash)
		}
		if Range(a).String() != tc.client || Network(a).String() != tc.network {
			t.Errorf("%s is in %s and %s, want %s and %s", a, Range(a), Network(a), tc.client, tc.network)
		}
	}
	local := netip.MustParseAddr("64:ff9b:1::192.0.2.1")
	if key := Of(local).Key(); key != string(local.AsSlice()) {
		t.Errorf("%s has the key %q, want the whole address", local, key)
	}
	if id := Of(netip.Addr{}); id != (ID{}) || id.Key() != "" || id.Hash() != 0 {
		t.Errorf("the zero Addr has the key %q and the hash %d", id.Key(), id.Hash())
	}
}

func TestOf_doesNotAllocate(t *testing.T) {
	for _, addr := range []string{"192.0.2.1", "2001:db8::1", "fe80::1%eth0", "64:ff9b::192.0.2.1", "64:ff9b:1::1"} {
		a := netip.MustParseAddr(addr)
		if n := testing.AllocsPerRun(10, func() { _ = Of(a).Hash() }); n > 0 {
			t.Errorf("%s: %v allocations", a, n)
		}
	}
}

func TestCoversTranslator(t *testing.T) {
	t.Parallel()
	for prefix, want := range map[string]bool{
		"64:ff9b::/96": true, "64:ff9b::/64": true, "64:ff9b::/32": true, "64:ff9b:1::/48": true, "64:ff9b:1:2::/96": true,
		"64:ff9b::c000:200/120": false, "64:ff9b:1::1/128": false, "64:ff9b:2::/48": false, "2001:db8::/64": false, "0.0.0.0/0": false,
	} {
		if got := CoversTranslator(netip.MustParsePrefix(prefix)); got != want {
			t.Errorf("CoversTranslator(%s) = %t", prefix, got)
		}
	}
}
