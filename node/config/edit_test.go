package config

import (
	"slices"
	"testing"
)

func TestEdit(t *testing.T) {
	t.Parallel()
	const old = "# mine\nproxy_addr:\n  - :81\n- :82\nproxy-tls-addr: [\n  :443\n]\n#cluster-addr: x\nlog-level: debug"
	const want = "# mine\nproxy-addr: ['0.0.0.0:80', '[::1]:80']\nproxy-tls-addr: []\n#cluster-addr: x\nlog-level: debug\ncluster-addr: '[fd00::1]:7946'\nname: \"12\"\n"
	got, c, err := Edit(old, map[string][]string{"proxy-addr": {"0.0.0.0:80", "[::1]:80"}, "proxy-tls-addr": nil, "cluster-addr": {"[fd00::1]:7946"}, "name": {"12"}})
	if err != nil || got != want || c.ClusterAddr != "[fd00::1]:7946" || len(c.ProxyAddrs) != 2 {
		t.Errorf("Edit returned %v and\n%s\nwant\n%s", err, got, want)
	}
	if _, _, err := Edit("", map[string][]string{"name": {"a\ninsecure: true"}}); err == nil {
		t.Error("Edit accepted a name with a line break")
	}
}

func TestShared(t *testing.T) {
	t.Parallel()
	c, err := Load([]string{"--name=n1", "--proxy-tls-addr=:443", "--http3", "--allowed-ports=none", "--trusted-proxies=10.0.0.0/8", "--vip-hook=/bin/hook"}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	values, omitted := c.Shared()
	_, copied, err := Edit("proxy-addr: [0.0.0.0:80]\n", values)
	if differ := c.Changed(copied); err != nil || !slices.Equal(differ, []string{"name", "data-dir", "vip-hook", "cluster-key-file"}) || !slices.Equal(omitted, []string{"vip-hook"}) {
		t.Errorf("the copy differs in %v, with %v omitted: %v", differ, omitted, err)
	}
}
