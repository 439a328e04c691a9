package telemetry

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metrics "github.com/armon/go-metrics"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

func TestNewLogger_formats(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]string{"text": "msg=hello", "json": `"msg":"hello"`} {
		var b bytes.Buffer
		log := NewLogger(&b, format, slog.LevelInfo)
		log.Debug("hidden")
		log.Info("hello")
		if !strings.Contains(b.String(), want) || strings.Contains(b.String(), "hidden") {
			t.Errorf("%s log = %q", format, b.String())
		}
	}
}

func TestExportLibraries_reachesTheSameRegistry(t *testing.T) {
	reg, err := NewRegistry("v1")
	if err != nil {
		t.Fatal(err)
	}
	if err := ExportLibraries(reg); err != nil {
		t.Fatal(err)
	}
	metrics.IncrCounter([]string{"raft", "apply"}, 1)
	if n, err := testutil.GatherAndCount(reg, "lb_raft_apply"); err != nil || n != 1 {
		t.Errorf("gathered %d of lb_raft_apply, %v; want 1", n, err)
	}
	if err := ExportLibraries(reg); err != nil {
		t.Errorf("a second call: %v", err)
	}
}

// Once Raft or memberlist has reported a metric, it is exported for the life of the process.
func TestLibraries_stay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reg, err := NewRegistry("v1")
		if err != nil {
			t.Fatal(err)
		}
		sink, err := newSink(reg)
		if err != nil {
			t.Fatal(err)
		}
		sink.SetGauge([]string{"raft", "peers"}, 3)
		sink.IncrCounter([]string{"raft", "apply"}, 1)
		sink.AddSample([]string{"raft", "commitTime"}, 1)
		time.Sleep(24 * time.Hour)
		if n, err := testutil.GatherAndCount(reg, "lb_raft_peers", "lb_raft_apply", "lb_raft_commitTime"); err != nil || n != 3 {
			t.Errorf("gathered %d metrics a day later, %v; want 3", n, err)
		}
	})
}
