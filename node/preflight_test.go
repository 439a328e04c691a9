package node

import (
	"testing"

	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/state"
)

func TestBriefing_checkMember(t *testing.T) {
	for _, tt := range []struct {
		b    briefing
		addr string
		ok   bool
	}{
		{briefing{RemotePeer: "b"}, config.Default().ClusterAddr, false},
		{briefing{RemotePeer: "b"}, ":7946", true},
		{briefing{Protocol: state.CommandProtocol}, config.Default().ClusterAddr, true},
		{briefing{Protocol: state.CommandProtocol + 1}, ":7946", false},
	} {
		if err := tt.b.checkMember(config.Config{ClusterAddr: tt.addr}); (err == nil) != tt.ok {
			t.Errorf("checkMember(%s) with %+v = %v, want success: %t", tt.addr, tt.b, err, tt.ok)
		}
	}
}
