package recording

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/state"
)

// justMade is the maximum age of a recording that is treated as newly produced by its server. Older recordings may have
// been migrated from another load balancer.
const justMade = 15 * time.Minute

// moved reports whether a recording was previously managed by another load balancer. Such a recording may have been
// unpublished or deleted there, although its metadata.xml still says "published". Recordings of this cluster's meetings
// and freshly processed recordings do not count as moved.
func (s *Service) moved(v *state.View, r state.Recording, written time.Time) bool {
	mark := r.Metadata[ids.MetaCluster]
	_, _, rewritten := ids.Decode(r.MeetingID)
	if mark == "" && r.Metadata[ids.MetaFrontend] == "" && !rewritten {
		return false // no load balancer managed the recording, so its metadata is accurate
	}
	if mark != "" && slices.ContainsFunc(append([]string{v.ClusterID}, v.FormerIDs...), func(id string) bool { return ids.Mark(id) == mark }) {
		return false
	}
	if _, known := v.MeetingByInternal(firstOf(r.InternalMeetingID, r.ID)); known {
		return false
	}
	return written.IsZero() || s.cfg.Now().Sub(written) > justMade
}

// protection returns a recording's new visibility after applying the protect parameter of updateRecordings. If protect
// is empty, the visibility is unchanged.
func protection(visibility, protect string) string {
	switch {
	case protect == "":
	case protect == "true" && visibility == state.VisibilityPublic:
		return state.VisibilityPublicProtected
	case protect == "true" && visibility != state.VisibilityPublicProtected:
		return state.VisibilityProtected
	case protect != "true" && visibility == state.VisibilityProtected:
		return state.VisibilityPublished
	case protect != "true" && visibility == state.VisibilityPublicProtected:
		return state.VisibilityPublic
	}
	return visibility
}

// listing returns the recording metadata entry that tells Greenlight whether a recording with the given visibility is
// publicly listed.
func listing(visibility string) map[string]string {
	r := state.Recording{Visibility: visibility}
	return map[string]string{state.MetaListed: strconv.FormatBool(r.Listed())}
}

// Metadata returns a recording's metadata for API responses. It adds a key that says whether the recording is
// protected, because b3scale's clients look for it in the metadata.
func Metadata(r *state.Recording) map[string]string {
	if _, said := r.Metadata[state.MetaProtect]; !said && !r.Protected() {
		return r.Metadata
	}
	out := make(map[string]string, len(r.Metadata)+1)
	maps.Copy(out, r.Metadata)
	out[state.MetaProtect] = strconv.FormatBool(r.Protected())
	return out
}

// catchUpWithin limits how long a write waits for this node to catch up with the leader.
const catchUpWithin = 2 * time.Second

// latestView catches up with the leader and returns the current view. If the error is not nil, the view may be stale.
func (s *Service) latestView(ctx context.Context) (*state.View, error) {
	if s.cfg.CatchUp == nil {
		return s.cfg.Store.View(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWithin)
	defer cancel()
	err := s.cfg.CatchUp(ctx)
	return s.cfg.Store.View(), err
}
