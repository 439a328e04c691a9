package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/move"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// Size limits, in bytes, for the body of a request to import recordings, and for each Raft command that the import is
// split into.
const (
	maxRecordingsBody = 128 << 20
	recordingsBatch   = 256 << 10
)

// forecast handles GET /meeting-forecast.
func forecast(c *call) (response, error) {
	v := c.latestView()
	return response{body: c.s.cfg.Meetings.Forecast(c.r.Context()), view: v}, nil
}

// importRecordings handles POST /recordings/import. A long list is split into several commands, and a retry commits
// only the missing ones.
func importRecordings(c *call) (response, error) {
	dry, err := c.params.flag(paramDryRun)
	if err != nil {
		return response{}, err
	}
	c.setReadDeadline(time.Now().Add(api.RestoreTime(int(max(c.r.ContentLength, 0)))))
	body, err := c.readBodyOf(maxRecordingsBody)
	if err != nil {
		return response{}, err
	}
	if len(body) > api.MaxBody {
		if err := c.acquireLargeBodySlot(); err != nil {
			return response{}, err
		}
		defer func() { <-c.s.largeBody }()
	}
	if err := c.s.cfg.Room(len(body)); err != nil {
		return response{}, err
	}
	var in api.RecordingsInput
	limit := func(string) int { return max(10_000, len(body)/len(`{"id":"a","meeting_id":"b"}`)) } // bound the count by the body size divided by the smallest valid recording
	if _, err := strictjson.Decode(body, &in, strictjson.Options{MaxEntries: limit}); err != nil {
		return response{}, err
	}
	v := c.latestView()
	f := frontendByRef(v, in.Frontend)
	switch {
	case f == nil:
		return response{}, strictjson.Errors{{Pointer: "/frontend", Message: fmt.Sprintf("must be the id or key of a frontend, got %q", in.Frontend)}}
	case in.Recordings == nil:
		return response{}, strictjson.Errors{{Pointer: "/recordings", Message: "must list all recordings of the frontend"}}
	}
	changes, out := move.Recordings(v, f.ID, in)
	if dry {
		return response{body: out, view: v}, nil
	}
	return response{body: out}, c.commitRecordings(changes)
}

// commitRecordings commits changes in batches.
func (c *call) commitRecordings(changes [][]state.BBBOp) error {
	for len(changes) > 0 {
		var ops []state.BBBOp
		for size := 0; size < recordingsBatch && len(changes) > 0; changes = changes[1:] {
			encoded, err := json.Marshal(changes[0])
			if err != nil {
				return err
			}
			ops, size = append(ops, changes[0]...), size+len(encoded)
		}
		cmd := state.BBB(ops...)
		cmd.Actor, cmd.At = c.caller.actor, c.now()
		ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
		_, err := c.s.cfg.Store.Do(ctx, cmd)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
