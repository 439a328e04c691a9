package state

import "testing"

func TestPool_type(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		typ              PoolType
		check, wantCheck CheckType
		bbb, valid       bool
	}{
		{"", "", CheckHTTP, false, true},
		{"", CheckBBB, CheckBBB, true, true},
		{PoolTypeBBB, "", CheckBBB, true, true},
		{PoolTypeBBB, CheckTCP, CheckTCP, true, true},
		{"jitsi", "", CheckHTTP, false, false},
	} {
		s := PoolSpec{ID: "p", Type: c.typ, Health: HealthCheck{Type: c.check}}
		s.Normalize()
		if errs := s.Validate(); s.Health.Type != c.wantCheck || s.IsBBB() != c.bbb || (len(errs) == 0) != c.valid {
			t.Errorf("%+v: check %q, IsBBB %t, %v", c, s.Health.Type, s.IsBBB(), errs)
		}
	}
}

func TestSettings_playback(t *testing.T) {
	t.Parallel()
	for url, wrong := range map[string]int{"": 0, "https://h/": 0, "https://h/2.3/": 1, "h": 2, "https://h/p?id=": 2, "https://u@h": 2, "ftp://h": 2} {
		s := SettingsSpec{PlaybackURL: url, PlayerURL: url}
		s.Normalize()
		if errs := s.Validate(); len(errs) != wrong {
			t.Errorf("Validate(%q) = %v, want %d errors", url, errs, wrong)
		}
	}
}
