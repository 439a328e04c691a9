package admission

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// authTimeout is the default time limit of a request to an auth service.
const authTimeout = 10 * time.Second

// The requests to an auth service are protected by default, so a rush must not lose more of them than without a gate.
func TestOverload_rushAtAuthService(t *testing.T) {
	t.Parallel()
	for _, s := range []scenario{
		{name: "twice the capacity", crowd: 2},
		{name: "one and a half times the capacity", crowd: 1.5},
		{name: "a large service", crowd: 2, workers: 20},
		{name: "with probes", crowd: 1.8, workers: 20, flood: flood{load: 0.1, patience: time.Second}},
	} {
		s.auth = true
		s.programs = true
		s.patience = authTimeout
		s.duration = 8 * time.Second
		s.aftermath = 20 * time.Second
		simulate(t, s, func(t *testing.T, run runner) error {
			with, _ := served(run(true))
			without, _ := served(run(false))
			t.Logf("%.1f %% served, and %.1f %% without a gate", with, without)
			if with < without-1 {
				return errors.New("the gate loses requests")
			}
			return nil
		})
	}
}

func TestOverload_lastingAtAuthService(t *testing.T) {
	t.Parallel()
	for _, s := range []scenario{
		{name: "slight", crowd: 1.2, patience: 3 * time.Second},
		{name: "twice", crowd: 2, patience: 3 * time.Second},
		{name: "twice, and abandoned work is dropped", crowd: 2, patience: 3 * time.Second, aborts: true},
		{name: "fivefold", crowd: 5, patience: 3 * time.Second},
		{name: "twice and patient", crowd: 2, patience: authTimeout},
	} {
		s.auth = true
		s.programs = true
		s.duration = 2 * time.Minute
		simulate(t, s, func(t *testing.T, run runner) error {
			mean, _ := served(run(true))
			t.Logf("%.0f %% of the capacity", mean*s.crowd)
			want := 80.0
			if s.aborts { // no capacity is spent on the backlog
				want = 86
			}
			if mean*s.crowd < want {
				return fmt.Errorf("want at least %g %%", want)
			}
			return nil
		})
	}
}
