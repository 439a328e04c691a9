package service

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/instance"
	"github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/bbb/move"
	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// Timeout and concurrency limit for the server queries that Forecast makes.
const (
	forecastWithin = 5 * time.Second
	forecastAt     = 64
)

// Forecast fetches the meetings of all servers and predicts what happens to each after a migration. It changes nothing.
func (s *Service) Forecast(ctx context.Context) api.Forecast {
	ctx, cancel := context.WithTimeout(ctx, forecastWithin)
	defer cancel()
	v := s.cfg.Store.View()
	out := api.Forecast{Watching: place.Watched(v), Silent: []api.SilentServer{}}
	var (
		mu      sync.Mutex
		running []*instance.Instance
		work    sync.WaitGroup
		slots   = make(chan struct{}, forecastAt)
	)
	for b := range place.Backends(v, "") {
		slots <- struct{}{}
		work.Go(func() {
			var list []load.Running
			err := contain.Err(s.cfg.Log, "BigBlueButton forecast", func() (err error) {
				list, err = s.meetingsOn(ctx, b)
				return err
			})
			<-slots
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.Silent = append(out.Silent, api.SilentServer{Backend: b.ID, Error: err.Error()})
			}
			for _, on := range list {
				running = append(running, &instance.Instance{Backend: b.ID, Running: on})
			}
		})
	}
	work.Wait()
	slices.SortFunc(out.Silent, func(a, b api.SilentServer) int { return cmp.Compare(a.Backend, b.Backend) })
	out.Meetings = move.Forecast(s.cfg.Store.View(), running)
	return out
}

func (s *Service) meetingsOn(ctx context.Context, b *state.Backend) ([]load.Running, error) {
	doc, err := s.callServer(ctx, &b.BackendSpec, "getMeetings", nil)
	if err != nil {
		return nil, err
	}
	return load.Parse(doc)
}
