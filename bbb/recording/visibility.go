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

// justMade is how old the files of a recording are at most when its server sends them as soon as it has made them.
const justMade = 15 * time.Minute

// moved says that another balancer had a recording that is new here. b3scale, and a cluster of ours, keep who may see a
// recording to themselves, and its metadata.xml goes on to say that it is published: so it may have been hidden, or
// deleted. What this cluster created is not moved, nor is what its server has only just made.
func (s *Service) moved(v *state.View, r state.Recording, written time.Time) bool {
	mark := r.Metadata[ids.MetaCluster]
	_, _, rewritten := ids.Decode(r.MeetingID)
	if mark == "" && r.Metadata[ids.MetaFrontend] == "" && !rewritten {
		return false // no balancer had it: who may see it is what its server says
	}
	if mark != "" && slices.ContainsFunc(append([]string{v.ClusterID}, v.FormerIDs...), func(id string) bool { return ids.Mark(id) == mark }) {
		return false
	}
	if _, known := v.MeetingByInternal(firstOf(r.InternalMeetingID, r.ID)); known {
		return false
	}
	return written.IsZero() || s.cfg.Now().Sub(written) > justMade
}

// protection is a visibility with the protection that a tenant asks for, "" = the one that it has, and otherwise as it was.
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

// listing is the metadata that tell Greenlight of a visibility which an operator has set.
func listing(visibility string) map[string]string {
	r := state.Recording{Visibility: visibility}
	return map[string]string{state.MetaListed: strconv.FormatBool(r.Listed())}
}

// Metadata are those of a recording as they are shown: b3scale's clients read its protection there.
func Metadata(r *state.Recording) map[string]string {
	if _, said := r.Metadata[state.MetaProtect]; !said && !r.Protected() {
		return r.Metadata
	}
	out := make(map[string]string, len(r.Metadata)+1)
	maps.Copy(out, r.Metadata)
	out[state.MetaProtect] = strconv.FormatBool(r.Protected())
	return out
}

// catchUpWithin bounds how long a change waits for what another node has changed before.
const catchUpWithin = 2 * time.Second

// newest is a view that is as new as the leader's was; the error says that it may be older.
func (s *Service) newest(ctx context.Context) (*state.View, error) {
	if s.cfg.CatchUp == nil {
		return s.cfg.Store.View(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWithin)
	defer cancel()
	err := s.cfg.CatchUp(ctx)
	return s.cfg.Store.View(), err
}
