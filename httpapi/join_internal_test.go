package httpapi

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

func TestJoinOf(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		address       string
		keyless       bool
		text, command string
	}{
		{"10.0.0.1:7946", false, "copy the cluster key", "lbnode --join 10.0.0.1:7946 --cluster-addr NEW_HOST_IP:7946 --cluster-key-file cluster.key"},
		{"10.0.0.1:7000", true, "run on the new host", "lbnode --join 10.0.0.1:7000 --cluster-addr NEW_HOST_IP:7000 --insecure"},
		{"[::1]:7946", false, "restart n1 with --cluster-addr THIS_HOST_IP:7946, copy", "lbnode --join THIS_HOST_IP:7946 --cluster-addr NEW_HOST_IP:7946 --cluster-key-file cluster.key"},
		{"127.0.0.1:7946", true, "lbnode keygen", "lbnode --join THIS_HOST_IP:7946 --cluster-addr NEW_HOST_IP:7946 --cluster-key-file cluster.key"},
	} {
		got := joinOf(api.Node{ID: "n1", Address: tt.address}, tt.keyless, nil)
		if got.Command != tt.command || !strings.Contains(got.Text, tt.text) || got.Loopback != strings.Contains(tt.command, "THIS_HOST_IP") {
			t.Errorf("joinOf(%s, %t) = %+v, want %q and %q", tt.address, tt.keyless, got, tt.text, tt.command)
		}
	}
}
