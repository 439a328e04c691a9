package sourcesync

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"time"
)

const (
	awaitTimeout = 5 * time.Second
	firstPoll    = 20 * time.Millisecond
)

// report sets the status of the group content e, unless newer content has replaced e.
func (s *Syncer) report(name string, e *entry, st Status) {
	s.update(name, e, func(old *Status) { *old = st })
}

// update is like report, but lets change modify the current status.
func (s *Syncer) update(name string, e *entry, change func(*Status)) {
	s.notifying.Lock()
	defer s.notifying.Unlock()
	s.mu.Lock()
	if s.wanted[name] != e {
		s.mu.Unlock()
		return
	}
	old := e.status
	st := old
	change(&st)
	inForce := st.Written && e.Objects != nil && len(st.Group.Conflicts) == 0
	st.Serving = inForce && st.Group.Index <= s.served && len(st.Group.Waiting) == 0
	e.status = st
	if !inForce || st.Serving {
		delete(s.unserved, name)
	} else if s.unserved[name] != e {
		s.unserved[name] = e
		wake(s.wakeWatcher)
	}
	s.mu.Unlock()
	same := old.Written == st.Written && old.Serving == st.Serving && fmt.Sprint(old.Err) == fmt.Sprint(st.Err) && reflect.DeepEqual(old.Group, st.Group)
	if !same && s.cfg.OnStatus != nil {
		s.cfg.OnStatus(name, st)
	}
}

// watch follows the written groups until the nodes serve them.
func (s *Syncer) watch(ctx context.Context) {
	for pause := firstPoll; ; pause = min(2*pause, longestPause) {
		progress, err := s.checkUnserved(ctx)
		if err != nil && ctx.Err() == nil {
			s.cfg.Logger.Debug("cannot check whether the nodes serve the groups", "error", err)
		}
		if progress {
			pause = firstPoll
		}
		if !sleep(ctx, pause, s.wakeWatcher) {
			return
		}
	}
}

// checkUnserved updates the status of the groups that are not served yet. It reports whether the nodes have reached a
// new log index.
func (s *Syncer) checkUnserved(ctx context.Context) (progress bool, _ error) {
	s.mu.Lock()
	unserved, index := maps.Clone(s.unserved), s.served
	var waiting []string
	for name, e := range unserved {
		progress, index = progress || e.status.Group.Index > s.served, max(index, e.status.Group.Index)
		if len(e.status.Group.Waiting) > 0 {
			waiting = append(waiting, name)
		}
	}
	s.mu.Unlock()
	if progress {
		res, err := s.cfg.Client.AwaitSource(ctx, s.cfg.Source, index, awaitTimeout)
		if err != nil || !res.Reached {
			return false, err
		}
		s.mu.Lock()
		s.served = index
		s.mu.Unlock()
		for name, e := range unserved {
			s.update(name, e, func(*Status) {})
		}
	}
	for _, name := range waiting {
		g, err := s.cfg.Client.Group(ctx, s.cfg.Source, name)
		if err != nil {
			return progress, err
		}
		s.update(name, unserved[name], func(st *Status) {
			if st.Written && st.Group.Index == g.Index {
				st.Group = g
			}
		})
	}
	return progress, nil
}
