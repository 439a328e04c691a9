package httpapi

import (
	"cmp"
	"net/http"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func settings() resource {
	return resource{
		kind: state.KindSettings, path: "/settings", only: state.SettingsID, read: viewer(), write: operator(), config: true, readOnly: stamps(),
		object:    func(_ *converter, o state.Object) any { return settingsAnswer(o.(*state.Settings)) },
		fromSpec:  func(s state.Spec) any { return settingsAnswer(&state.Settings{SettingsSpec: *s.(*state.SettingsSpec)}) },
		endpoints: settingsEndpoints,
	}
}

// settingsEndpoints are those of the one object that holds for the whole cluster.
func settingsEndpoints(res resource) []endpoint {
	return []endpoint{
		{method: http.MethodGet, path: res.path, params: []string{paramMinIndex}, handle: getSettings},
		{method: http.MethodPut, path: res.path, handle: res.put},
		{method: http.MethodPatch, path: res.path, handle: res.patch},
	}
}

// getSettings does GET /settings. Before they are first written they have no ETag.
func getSettings(c *call) (answer, error) {
	v := c.s.cfg.Store.View()
	s := v.Settings()
	if s.ModifyIndex == 0 {
		return answer{body: settingsAnswer(s), view: v}, nil
	}
	return c.object(v, s), nil
}

func settingsAnswer(s *state.Settings) api.Settings {
	return api.Settings{
		ID: s.ID, FenceAfter: s.FenceAfter.String(), Maintenance: maintenanceAnswer(s.Maintenance), PublicURL: s.PublicURL, OldSecretsFor: s.KeepsSecrets().String(),
		PlaybackURL: s.PlaybackURL, PlayerURL: s.PlayerURL, CreateIndex: s.CreateIndex, ModifyIndex: s.ModifyIndex,
	}
}

func drainAnswer(d state.DrainSpec) api.Drain {
	return api.Drain{
		Deadline: d.Deadline, OnDeadline: string(cmp.Or(d.OnDeadline, state.DeadlineKeep)), Sticky: string(cmp.Or(d.Sticky, state.StickyKeep)),
	}
}
