package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/client"
)

// b3Recording is a recording as b3scale's API shows it.
type b3Recording struct {
	RecordID, MeetingID, Name, State string
	Published                        bool
	StartTime, EndTime               b3Time
	Participants                     int
	Metadata                         map[string]string
	Formats                          []struct {
		Type, URL      string
		ProcessingTime int64
		Length         int
		Preview        struct {
			Images struct{ All []api.RecordingImage }
		}
	}
}

// b3Time is written as milliseconds since 1970, or as RFC 3339 says.
type b3Time struct{ time.Time }

// UnmarshalJSON implements [json.Unmarshaler].
func (t *b3Time) UnmarshalJSON(b []byte) error {
	var ms float64
	if json.Unmarshal(b, &ms) != nil {
		return t.Time.UnmarshalJSON(b)
	}
	if ms > 0 && ms < 1<<47 { // else it stands for no time
		t.Time = time.UnixMilli(int64(ms)).UTC()
	}
	return nil
}

func (r *b3Recording) input() api.RecordingInput {
	in := api.RecordingInput{
		ID: r.RecordID, MeetingID: r.MeetingID, Name: r.Name, Published: r.Published && (r.State == "" || r.State == "published"),
		Start: r.StartTime.Time, End: r.EndTime.Time, Participants: r.Participants, Metadata: r.Metadata,
	}
	for _, f := range r.Formats {
		in.Formats = append(in.Formats, api.RecordingFormat{Type: f.Type, URL: f.URL, Length: f.Length, Processing: f.ProcessingTime, Preview: f.Preview.Images.All})
	}
	return in
}

// byTenant sorts recordings by the key of their frontend. Its id in b3scale says which that is; where neither the files nor the
// cluster have that id, the meeting's id does.
func (m *b3Import) byTenant() map[string][]b3Object {
	keys := map[string]string{}
	for key, id := range m.have.frontends {
		keys[id] = key
	}
	for _, o := range m.objects {
		if o.BBB.Key != "" {
			keys[strings.ToLower(o.ID)] = o.BBB.Key
		}
	}
	out := map[string][]b3Object{}
	for _, o := range m.recordings {
		inID, _, _ := ids.Decode(o.Recording.MeetingID)
		key := firstOf(keys[strings.ToLower(o.FrontendID)], inID, o.FrontendID)
		out[key] = append(out[key], o)
	}
	return out
}

// importRecordings sends each tenant's recordings, and counts what became of all.
func (a *app) importRecordings(ctx context.Context, m *b3Import) (sum api.RecordingsImported, _ error) {
	sum.Refused = []string{}
	tenants := m.byTenant()
	for _, key := range slices.Sorted(maps.Keys(tenants)) {
		all := tenants[key]
		id, known := m.have.frontends[key]
		imported := slices.IndexFunc(m.objects, func(o b3Object) bool { return key != "" && o.BBB.Key == key })
		switch {
		case known:
		case imported < 0:
			sum.Refused = append(sum.Refused, fmt.Sprintf("%s: %s: there is no frontend %q; import the frontends too", all[0].file, count(len(all), "recording"), key))
			continue
		case m.dry:
			sum.Created += len(all)
			continue
		default:
			id = strings.ToLower(m.objects[imported].ID)
		}
		in := api.RecordingsInput{Frontend: id, Replace: m.replace}
		for _, o := range all {
			in.Recordings = append(in.Recordings, o.Recording.input())
		}
		resp, err := a.postImport(ctx, m, "/recordings/import", in)
		if err != nil {
			return sum, err
		}
		out, err := client.Decode[api.RecordingsImported](resp)
		if err != nil {
			return sum, err
		}
		sum.Created += out.Created
		sum.Updated += out.Updated
		sum.Unchanged += out.Unchanged
		sum.Withdrawn += out.Withdrawn
		sum.KeptHidden += out.KeptHidden
		for _, text := range out.Refused {
			sum.Refused = append(sum.Refused, all[0].file+": "+text)
		}
	}
	return sum, nil
}

// saidRecordings prints what became of recordings. The error is errUnchanged if nothing did.
func (a *app) saidRecordings(m *b3Import, sum api.RecordingsImported) error {
	for _, text := range sum.Refused {
		a.notef("left out: %s", clean(text))
	}
	if sum.KeptHidden > 0 {
		a.notef("more hidden here than in b3scale, and left so: %s; --replace-recordings takes b3scale's word", count(sum.KeptHidden, "recording"))
	}
	if a.output == formatJSON || a.output == formatYAML {
		body, err := json.Marshal(sum)
		if err == nil {
			err = a.emitDocument(body)
		}
		if err != nil {
			return err
		}
	} else {
		text := fmt.Sprintf("recordings: %d created, %d updated, %d unchanged", sum.Created, sum.Updated, sum.Unchanged)
		if sum.Withdrawn > 0 {
			text += fmt.Sprintf(", %d unpublished that b3scale no longer has", sum.Withdrawn)
		}
		if m.dry {
			text += "; nothing was changed"
		}
		fmt.Fprintln(a.stdout, text)
	}
	switch {
	case sum.Created+sum.Updated+sum.Withdrawn > 0:
		return nil
	case sum.Unchanged == 0:
		return invalidError("no recording could be taken over")
	}
	return errUnchanged
}
