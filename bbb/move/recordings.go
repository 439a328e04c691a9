package move

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/state"
)

// Recordings returns the changes that import a tenant's recording list. Each change must be applied atomically.
//
// While the other load balancer is still in control (bbb.watching), the imported visibility is authoritative. After
// that, tenants may have hidden recordings in this cluster, so an import never increases visibility unless Replace is
// set.
func Recordings(v *state.View, frontend string, in api.RecordingsInput) (changes [][]state.BBBOp, out api.RecordingsImported) {
	out.Refused = []string{}
	replace := in.Replace || onlyWatches(v)
	listed := map[string]bool{}
	for _, each := range in.Recordings {
		r := recordingOf(frontend, each)
		old, known := v.Recording(r.ID)
		twice := listed[r.ID]
		listed[r.ID] = true
		var ops []state.BBBOp
		switch fault := r.Check(); {
		case fault != "":
			out.Refused = append(out.Refused, fmt.Sprintf("recording %.140q: its %s", r.ID, fault))
			continue
		case twice:
			out.Refused = append(out.Refused, fmt.Sprintf("recording %q is listed twice; using the first entry", r.ID))
			continue
		case !known:
			out.Created++
			changes = append(changes, []state.BBBOp{put(r)})
			continue
		case old.Frontend != frontend:
			out.Refused = append(out.Refused, fmt.Sprintf("recording %q belongs to frontend %s in this cluster", r.ID, old.Frontend))
			continue
		case replace:
			ops = replaced(old, r)
		default:
			ops = restricted(old, r)
			if r.Published && (!old.Published || old.Protected() && !r.Protected()) {
				out.KeptHidden++
			}
		}
		if len(ops) == 0 {
			out.Unchanged++
			continue
		}
		out.Updated++
		changes = append(changes, ops)
	}
	for r := range v.RecordingsOf(frontend, "") {
		if r.Published && !listed[r.ID] && fromList(r) { // deleted in the other load balancer, although the recording's files may remain
			out.Withdrawn++
			changes = append(changes, []state.BBBOp{unpublish(r.ID)})
		}
	}
	return changes, out
}

// onlyWatches reports whether every BigBlueButton pool still has bbb.watching set, meaning that another load balancer
// manages its servers.
func onlyWatches(v *state.View) (watches bool) {
	for p := range place.Pools(v, "") {
		if watches = p.BBB.Watching; !watches {
			break
		}
	}
	return watches
}

// fromList reports whether a recording was imported from another load balancer's recording list. Unlike recordings sent
// by servers, such recordings have no metadata.xml.
func fromList(r *state.Recording) bool { return r.XML == "" }

func recordingOf(frontend string, in api.RecordingInput) *state.Recording {
	r := &state.Recording{
		ID: in.ID, Frontend: frontend, MeetingID: in.MeetingID, InternalMeetingID: in.ID, Name: in.Name,
		Published: in.Published, Visibility: state.VisibilityOf(in.Metadata),
		Start: in.Start.UTC(), End: in.End.UTC(), Participants: in.Participants, Metadata: maps.Clone(in.Metadata),
	}
	if _, id, ok := ids.Decode(r.MeetingID); ok {
		r.MeetingID = id
	}
	if r.Metadata["meetingId"] != "" {
		r.Metadata["meetingId"] = r.MeetingID
	}
	delete(r.Metadata, ids.MetaFrontend)
	delete(r.Metadata, ids.MetaCluster)
	for _, f := range in.Formats {
		format := state.RecordingFormat{Type: f.Type, URL: f.URL, Length: f.Length, Processing: f.Processing}
		for _, i := range f.Preview {
			format.Preview = append(format.Preview, state.Image(i))
		}
		r.Formats = append(r.Formats, format)
	}
	return r
}

// replaced returns the operations that overwrite an existing recording with the imported version.
func replaced(old, r *state.Recording) (ops []state.BBBOp) {
	newFormat := slices.ContainsFunc(r.Formats, func(f state.RecordingFormat) bool { _, ok := old.Format(f.Type); return !ok })
	if newFormat || old.Name != r.Name || !maps.Equal(old.Metadata, r.Metadata) {
		ops = append(ops, put(r))
	}
	return append(ops, visible(old, r)...)
}

// restricted returns the operations that unpublish or protect the existing recording old if the imported version r is
// unpublished or protected. It never makes a recording more visible.
func restricted(old, r *state.Recording) []state.BBBOp {
	next := *old
	next.Published = old.Published && r.Published
	if r.Protected() && !old.Protected() {
		next.Visibility = state.VisibilityProtected
		if old.Listed() {
			next.Visibility = state.VisibilityPublicProtected
		}
	}
	return visible(old, &next)
}

// visible returns the operations that change a recording's visibility from old to next.
func visible(old, next *state.Recording) (ops []state.BBBOp) {
	if old.Visibility == next.Visibility && old.Published == next.Published {
		return nil
	}
	ops = append(ops, state.BBBOp{PatchRecordings: &state.PatchRecordings{IDs: []string{old.ID}, Visibility: next.Visibility}})
	if !next.Published { // changing the visibility publishes the recording, so unpublish it afterward
		ops = append(ops, unpublish(old.ID))
	}
	return ops
}

func put(r *state.Recording) state.BBBOp {
	return state.BBBOp{PutRecordings: &state.PutRecordings{Recordings: []state.Recording{*r}}}
}

func unpublish(id string) state.BBBOp {
	return state.BBBOp{PatchRecordings: &state.PatchRecordings{IDs: []string{id}, Published: new(false)}}
}
