package recording

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// RemoveDeleted removes this node's files of the recordings that have left the index since the last call. It leaves
// shared storage to the node that handles the deletion.
func (s *Service) RemoveDeleted(ctx context.Context) {
	if s.cfg.Files.Shared() {
		return
	}
	s.mu.Lock()
	v := s.cfg.Store.View()
	old := cmp.Or(s.seen, v)
	s.seen = v
	s.mu.Unlock()
	if _, err := s.removeFiles(ctx, old, v.DeletedRecordings(old)); err != nil {
		s.cfg.Log.Warn("cannot remove the files of deleted recordings; the next sweep will retry", "error", err)
	}
}

// sweepGrace is the minimum age of files that Sweep removes. It protects uploads in progress, which are not in the
// index yet.
const sweepGrace = time.Hour

// Sweep removes the files of recordings that are not in the index.
func (s *Service) Sweep(ctx context.Context) error {
	stored, err := s.cfg.Files.IDs(ctx)
	if err != nil {
		return fmt.Errorf("list the files of recordings: %w", err)
	}
	v := s.cfg.Store.View()
	var ids []string
	for id, changed := range stored {
		if _, known := v.Recording(id); !known && s.cfg.Now().Sub(changed) >= sweepGrace {
			ids = append(ids, id)
		}
	}
	removed, err := s.removeFiles(ctx, v, ids)
	for _, id := range removed {
		s.cfg.Log.Info("removed the files of a deleted recording", "recording", path.Base(id))
	}
	return err
}

// removeFiles removes the files of recordings that were deleted from the cluster of the view from.
//
// The files on this node's disk can be newer than the deletion, because the node may lag, or apply its log again after
// a crash. So the leader's index decides, and no upload may finish in the meantime.
func (s *Service) removeFiles(ctx context.Context, from *state.View, ids []string) (removed []string, _ error) {
	if len(ids) == 0 {
		return nil, nil
	}
	if !s.cfg.Files.Shared() {
		s.storing.Lock()
		defer s.storing.Unlock()
		v, err := s.latestView(ctx)
		if err != nil {
			return nil, fmt.Errorf("catch up with the leader: %w", err)
		}
		if v.ClusterID != from.ClusterID {
			return nil, nil // keep the files: the state was replaced with a backup of another cluster
		}
		ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
			_, known := v.Recording(id)
			return known
		})
	}
	var errs []error
	for _, id := range ids {
		if err := s.cfg.Files.Remove(ctx, id); err != nil {
			errs = append(errs, fmt.Errorf("recording %s: %w", path.Base(id), err))
			continue
		}
		removed = append(removed, id)
	}
	return removed, errors.Join(errs...)
}
