package move

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/bbb/instance"
	"github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/state"
)

func TestForecast(t *testing.T) {
	t.Parallel()
	v := state.NewView()
	v.ClusterID = "c1"
	do := func(c state.Command) {
		var res state.Result
		if v, res = state.Apply(v, v.Index+1, 1, c); res.Refusal != nil {
			t.Fatal(res.Refusal)
		}
	}
	for _, o := range [][3]string{
		{"pool", "bbb", `{"type":"bbb"}`},
		{"backend", "a", `{"address":"a:1","pool":"bbb"}`},
		{"backend", "b", `{"address":"b:1","pool":"bbb","admin_state":"stopped"}`},
		{"backend", "new", `{"address":"c:1","pool":"bbb","admin_state":"init"}`},
		{"frontend", "uni", `{"key":"uni","secret":"s"}`},
		{"frontend", "off", `{"key":"off","secret":"s","bbb":{"disabled":true}}`},
	} {
		do(state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbPut, Kind: state.Kind(o[0]), ID: o[1], Value: []byte(o[2])}}})
	}
	on := func(backend, serverID string, people int) *instance.Instance {
		return &instance.Instance{Backend: backend, Running: load.Running{ServerID: serverID, InternalID: backend + serverID, Attendees: people}}
	}
	room, known := ids.Encode("uni", "room"), ids.Encode("uni", "known")
	do(state.BBB(on("b", known, 1).Adopt(v, "uni", "known")...))
	own, breakout := on("a", room, 0), on("a", "x", 1)
	own.Cluster, breakout.Breakout = ids.Mark("c1"), true
	type running = []*instance.Instance
	for _, c := range []struct {
		running   running
		want, why string
	}{
		{running{on("b", room, 3), breakout}, "kept", ""},
		{running{on("a", room, 0), on("b", room, 3)}, "duplicate kept", "join the meeting on b"},
		{running{on("a", known, 9), on("b", known, 1)}, "duplicate kept", "join the meeting on b"},
		{running{on("a", known, 9), on("b", known, 0)}, "kept duplicate", ""},
		{running{own, on("b", room, 3)}, "ended kept", "empty copy"},
		{running{on("new", room, 3)}, "unreachable", "not enabled"},
		{running{on("a", ids.Encode("off", "room"), 3)}, "unreachable", "disabled"},
		{running{on("a", ids.Encode("my school", "room"), 3)}, "unreachable", `"my school"`},
		{running{on("a", "direct", 3)}, "unreachable", "not created through"},
	} {
		got := Forecast(v, c.running)
		var outcomes []string
		for _, m := range got {
			outcomes = append(outcomes, m.Outcome)
		}
		if strings.Join(outcomes, " ") != c.want || !strings.Contains(got[0].Reason, c.why) {
			t.Errorf("Forecast = %+v, want %s: %s", got, c.want, c.why)
		}
	}
}
