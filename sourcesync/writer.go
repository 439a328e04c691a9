package sourcesync

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

// quickRetries is how often a rejected or conflicting group is retried directly after another group has changed. After
// that it is retried only periodically, so that invalid groups do not slow down every change.
const quickRetries = 3

// writer compares the wanted groups with the cluster and writes the differences, under one epoch.
type writer struct {
	s     *Syncer
	epoch uint64

	remote  map[string]api.Group // the writer's groups in the cluster
	failing map[string]int       // the number of consecutive failed writes of each rejected or conflicting group
	changed bool                 // a group has changed since the failing groups were last queued
	relist  time.Time            // when to list the groups again
	retry   time.Time            // when to retry all failing groups
	resolve time.Time            // when to retry the conflicting groups
}

// run returns the first error that is not caused by the content of a single group.
func (w *writer) run(ctx context.Context) error {
	for ctx.Err() == nil {
		var err error
		if w.remote == nil {
			err = w.list(ctx)
		} else if name, e, deleted := w.next(); e != nil {
			err = w.put(ctx, name, e)
		} else if deleted {
			err = w.delete(ctx, name)
		} else if name == "" {
			err = w.idle(ctx)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// next takes a group from the queue. It returns the group's wanted content, or reports that it must be deleted. The name
// is empty if the queue is empty.
func (w *writer) next() (name string, e *entry, deleted bool) {
	s := w.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		if s.complete && len(s.deleted) > 0 {
			return s.deleted[0], nil, true
		}
		return "", nil, false
	}
	name, s.queue = s.queue[0], s.queue[1:]
	delete(s.queued, name)
	if s.wanted[name] == nil {
		delete(w.failing, name)
	}
	return name, s.wanted[name], false
}

// idle does the work that waits for an empty queue: pruning, retrying and listing. If there is none, it sleeps.
func (w *writer) idle(ctx context.Context) error {
	if err := w.prune(ctx); err != nil {
		return err
	}
	now := time.Now()
	if !now.Before(w.relist) {
		return w.list(ctx)
	}
	due, conflictsDue := !now.Before(w.retry), !now.Before(w.resolve)
	w.s.mu.Lock()
	for _, name := range slices.Sorted(maps.Keys(w.failing)) {
		if due || conflictsDue && w.remote[name].Error == "" || w.changed && w.failing[name] <= quickRetries {
			w.s.enqueue(name)
		}
	}
	w.s.mu.Unlock()
	if w.changed = false; due {
		w.retry = now.Add(w.s.cfg.TTL / 3)
	}
	if conflictsDue {
		w.resolve = now.Add(w.s.cfg.Retry)
	}
	pause := w.retry.Sub(now)
	if len(w.failing) > 0 {
		pause = min(pause, w.resolve.Sub(now))
	}
	sleep(ctx, pause, w.s.wakeWriter)
	return nil
}

// list reads the writer's groups and queues all wanted groups for comparison. This repairs changes by others, such as an
// operator's deletion of a group.
func (w *writer) list(ctx context.Context) error {
	s := w.s
	groups, err := s.cfg.Client.Groups(ctx, s.cfg.Source, s.cfg.Writer)
	if err != nil {
		return err
	}
	w.resolve = time.Now().Add(s.cfg.Retry)
	w.remote = make(map[string]api.Group, len(groups))
	w.relist, w.retry = time.Now().Add(2*s.cfg.TTL), time.Now().Add(s.cfg.TTL/3)
	for _, g := range groups {
		w.remote[g.Name] = g
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range writeOrder(s.wanted) {
		s.enqueue(name)
	}
	s.sortQueue()
	s.prune = true
	return nil
}

// upToDate reports whether the cluster's group g has the content e.
func (w *writer) upToDate(g api.Group, e *entry) bool {
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	switch {
	case g.HeldSince != nil, e.status.Err != nil, e.Objects != nil && (g.Version != e.version || len(g.Conflicts) > 0):
		return false
	case e.Error != "": // the cluster may shorten the error, so compare it with the cluster's earlier response
		return e.status.Written && g.Error == e.status.Group.Error
	}
	return g.Error == ""
}

func (w *writer) put(ctx context.Context, name string, e *entry) error {
	s := w.s
	old, exists := w.remote[name]
	if exists && w.upToDate(old, e) {
		delete(w.failing, name)
		s.report(name, e, Status{Group: old, Written: true})
		return nil
	}
	g, err := s.cfg.Client.PutGroup(ctx, s.cfg.Source, name, api.GroupWrite{
		Writer: s.cfg.Writer, Epoch: w.epoch, Version: e.version, Objects: e.Objects, Error: e.Error, FieldNames: e.FieldNames,
	})
	if isRejection(err) {
		if w.failing[name]++; w.failing[name] == 1 {
			s.cfg.Logger.Warn("the cluster rejected a group", "group", name, "error", err)
		}
		old.Name, old.Error = name, err.Error() // the cluster has stored the error, so the next content must be written
		w.remote[name] = old
		s.report(name, e, Status{Group: old, Err: err})
		return nil
	}
	if err != nil {
		return err
	}
	if w.failing[name]++; len(g.Conflicts) == 0 || e.Objects == nil {
		delete(w.failing, name)
	}
	w.replaced(old, g)
	w.remote[name] = g
	s.report(name, e, Status{Group: g, Written: true})
	return nil
}

// isRejection reports whether err concerns only the content of one group.
func isRejection(err error) bool {
	return errors.Is(err, client.ErrInvalid) || slices.ContainsFunc([]string{api.CodeForbidden, api.CodeOwned, api.CodeInUse}, func(code string) bool { return hasCode(err, code) })
}

// replaced notes that a group has changed from old to now, which is zero after a removal.
func (w *writer) replaced(old, now api.Group) {
	w.changed = w.changed || old.Index != now.Index
	for _, object := range old.Objects {
		if strings.HasPrefix(object, "listener/") && !slices.Contains(now.Objects, object) {
			w.relist = time.Time{} // the cluster has unbound the routes of other groups from the listener
		}
	}
}

func (w *writer) delete(ctx context.Context, name string) error {
	s := w.s
	if old, exists := w.remote[name]; exists {
		if err := s.cfg.Client.DeleteGroup(ctx, s.cfg.Source, name, s.cfg.Writer, w.epoch); err != nil && !isRejection(err) {
			return err
		}
		w.replaced(old, api.Group{})
		delete(w.remote, name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelDeletion(name)
	return nil
}

// prune asks the cluster to remove the groups that are not wanted, provided that the wanted groups are a complete list.
func (w *writer) prune(ctx context.Context) error {
	s := w.s
	s.mu.Lock()
	if !s.prune || !s.complete || s.failure != "" || len(s.queue) > 0 {
		s.mu.Unlock()
		return nil
	}
	keep := []string{}
	for name := range w.remote {
		if s.wanted[name] != nil {
			keep = append(keep, name)
		}
	}
	s.prune = false
	s.mu.Unlock()
	if len(keep) == len(w.remote) {
		return nil
	}
	res, err := s.cfg.Client.PruneGroups(ctx, s.cfg.Source, s.cfg.Writer, api.GroupList{Epoch: w.epoch, Keep: keep})
	if err != nil {
		return err
	}
	held, now := map[string]bool{}, time.Now()
	for _, name := range res.Held {
		held[name] = true
	}
	slices.Sort(keep)
	for name, g := range w.remote {
		if _, kept := slices.BinarySearch(keep, name); !kept && !held[name] {
			w.replaced(g, api.Group{})
			delete(w.remote, name)
		} else if !kept && g.HeldSince == nil {
			s.cfg.Logger.Warn("the removal of a group is held back, because most groups went missing at once", "group", name)
			g.HeldSince = &now
			w.remote[name] = g
		}
	}
	return nil
}
