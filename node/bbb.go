package node

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/callback"
	bbbload "github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/bbb/recording"
	"github.com/lbnode/lbnode/bbb/service"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status/degraded"
)

// buildBBB creates the BigBlueButton service and mounts it on the proxy. It must run before buildHealth, whose checks
// use the service.
func (n *Node) buildBBB() error {
	files, err := n.recordingFiles()
	if err != nil {
		return err
	}
	cfg := service.Config{
		Cluster: n.cluster, Store: n.store, Log: n.log, Dial: n.names.Dialer, ClientCertificate: n.certs.ByID,
		Availability: n.availability, CatchUp: n.catchUp, Stale: n.apiStore().Stale,
		CallbackNetworks: n.cfg.CallbackNetworks, Files: files, MaxUpload: n.cfg.RecordingsMaxUpload,
		SecretsFile: filepath.Join(n.cfg.DataDir, "old-secrets.json"), CallbacksDir: filepath.Join(n.cfg.DataDir, "callbacks"),
	}
	if n.cfg.RecordingsBucket == "" && !n.cfg.RecordingsShared { // unless storage is shared, each node must clean up its own files
		cfg.OwnDir = n.cfg.RecordingsDir
	}
	if n.bbb, err = service.New(cfg); err != nil {
		return err
	}
	n.dataPath.push(n.bbb.Close)
	degraded.WatchCallbackURLs(&n.conditions, func() []callback.Doubt { return n.bbb.Callbacks.Doubts(n.fsm.View()) })
	handleQuery(n.cluster, callbacksMethod, n.bbb.Sender.Progress)
	n.proxy.Handle(string(state.CheckBBB), n.bbb)
	return nil
}

func (n *Node) recordingFiles() (recording.Files, error) {
	c := n.cfg
	switch {
	case c.RecordingsBucket != "":
		text, err := n.opts.Files.Secret(c.RecordingsKeyFile)
		if err != nil {
			return nil, fmt.Errorf("--recordings-key-file: %w", err)
		}
		keys := strings.Fields(text)
		if len(keys) != 2 {
			return nil, fmt.Errorf("--recordings-key-file %s must contain the access key and the secret key, one per line", c.RecordingsKeyFile)
		}
		bucket, err := recording.OpenBucket(recording.BucketConfig{URL: c.RecordingsBucket, Region: c.RecordingsRegion, AccessKey: keys[0], SecretKey: keys[1]})
		if err != nil {
			return nil, fmt.Errorf("--recordings-bucket: %w", err)
		}
		return bucket, nil
	case c.RecordingsDir != "":
		dir, err := recording.OpenDir(c.RecordingsDir, recording.Sharing(c.RecordingsShared))
		if err != nil {
			return nil, fmt.Errorf("--recordings-dir: %w", err)
		}
		n.dataPath.push(dir.Close)
		return dir, nil
	}
	return recording.NoFiles{}, nil
}

// catchUp waits until this node has applied everything that the leader has committed. It fails immediately if there is
// no leader.
func (n *Node) catchUp(ctx context.Context) error {
	switch n.cluster.Status().LeaderID {
	case "":
		return state.ErrNoLeader
	case n.ID():
		if _, _, established := n.cluster.Progress(); established { // a new leader may still be applying its log
			return nil
		}
	}
	return apiReads{n.cluster}.CatchUp(ctx, api.ReadLeader)
}

// availability returns this node's local view of whether a backend can receive requests.
func (n *Node) availability(backendID string) state.Availability {
	rt, _ := n.proxy.Set().Runtime(backendID)
	s := rt.Availability()
	s.Node, s.Fenced = n.ID(), n.fence.Reason()
	return s
}

// mergeMeetingCounts passes the meeting counts in an agent's load report to the BigBlueButton load table.
func (n *Node) mergeMeetingCounts(id string, r upstream.LoadReport) {
	if r.Counted {
		n.bbb.Loads.Merge(bbbload.Updates{Reports: map[string]bbbload.Report{id: {Counted: true, Meetings: r.Meetings, Attendees: r.Attendees, Load: r.Load}}})
	}
}

// apiMeetings implements [httpapi.Meetings].
type apiMeetings struct{ n *Node }

func (a apiMeetings) Seen(backendID, serverID string) (httpapi.MeetingSeen, bool) {
	m, ok := a.n.bbb.Loads.Meeting(backendID, serverID)
	return httpapi.MeetingSeen{Name: m.Name, Running: m.Running, Attendees: m.Attendees, Moderators: m.Moderators}, ok
}

func (a apiMeetings) End(ctx context.Context, actor string, meetings ...*state.Meeting) (api.MeetingsEnded, error) {
	done, err := a.n.bbb.Control.End(ctx, actor, meetings...)
	out := api.MeetingsEnded{Ended: done.Ended, Later: done.Later}
	if done.Err != nil {
		out.Error = done.Err.Error()
	}
	return out, err
}

func (a apiMeetings) Forecast(ctx context.Context) api.Forecast { return a.n.bbb.Forecast(ctx) }

const callbacksMethod peer.Method[peer.None, map[string]callback.Progress] = "callbacks"

// apiCallbacks implements [httpapi.Callbacks] by querying the leader, which delivers the callbacks.
type apiCallbacks struct{ n *Node }

func (a apiCallbacks) Progress(ctx context.Context) map[string]httpapi.CallbackProgress {
	progress, err := callbacksMethod.Leader(ctx, a.n.cluster, peer.None{})
	if err != nil {
		a.n.log.Debug("cannot get the delivery status of callbacks from the leader", "error", err)
		return nil
	}
	out := map[string]httpapi.CallbackProgress{}
	for id, p := range progress {
		out[id] = httpapi.CallbackProgress(p)
	}
	return out
}
