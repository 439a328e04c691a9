//go:build linux

package engine

import (
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/enginetest"
)

func newH3Engine(t testing.TB, p *proxy.Proxy, s enginetest.Settings) proxy.Engine {
	t.Helper()
	return makeEngine(t, p, s, enableH3)
}

func enableH3(c *Config) {
	c.HTTP3, c.HTTP3Secret = true, func() []byte { return []byte("the cluster key") }
}

func TestEngine_behavesByH3(t *testing.T) {
	t.Parallel()
	enginetest.RunH3(t, newH3Engine)
}

func TestEngine_http3(t *testing.T) {
	t.Parallel()
	enginetest.HTTP3(t, newH3Engine)
}

func TestPortable_http3(t *testing.T) {
	t.Parallel()
	enginetest.HTTP3(t, func(t testing.TB, p *proxy.Proxy, s enginetest.Settings) proxy.Engine {
		return makeEngine(t, p, s, func(c *Config) { enableH3(c); portable(c) })
	})
}
