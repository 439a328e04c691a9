// Package monitor collects the nodes' reports, turns the changes of the findings into events, and has them sent.
//
// Every node runs a [Monitor]. The leader's makes a survey whenever a node has seen a sign of change, and shares the
// resulting events with the others. Events and notifications need neither the Raft log nor a disk.
package monitor

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
	"github.com/lbnode/lbnode/status"
	"github.com/lbnode/lbnode/status/events"
	"github.com/lbnode/lbnode/status/notify"
)

const (
	queryTimeout  = time.Second
	detailTimeout = 2 * time.Second // for queries that are useless without a particular node's response
)

// Cluster connects the monitors. [cluster.Node] implements it.
type Cluster interface {
	peer.Cluster
	ID() string
	IsLeader() bool
}

// Config holds the dependencies of a [Monitor]. All fields are required.
type Config struct {
	Cluster Cluster
	Leader  func() string // the ID of the leader, or ""
	View    func() *state.View
	// Facts returns the input of the findings about a view. It calls [Monitor.Reports].
	Facts func(context.Context, *state.View) status.Facts
	// Local returns this node's report without its traffic. It must not block.
	Local func() status.Report
	// Signs returns a text that changes with this node's facts that are neither in its report nor in the view.
	Signs    func() string
	History  *timeline.History
	Requests *stats.Registry
	// NotifierURL decrypts a notifier's URL.
	NotifierURL func(*state.Notifier) (string, error)
	UnsentFile  string // where a process leaves its queued notifications to the next
	Started     time.Time
	Stopping    func() bool
	Save        func() // asks for the log to be saved; it must not block
	Log         *slog.Logger
}

// Monitor is one node's part in reporting the cluster's problems. Its methods are safe for concurrent use.
type Monitor struct {
	Log       events.Log
	Notifiers *notify.Service

	cfg       Config
	copies    copies
	diagnosis atomic.Pointer[status.Diagnosis] // of the last survey; nil unless this node makes the surveys
	saved     atomic.Bool                      // Config.UnsentFile may exist
	due       atomic.Bool                      // the findings may have changed since the last survey
	crashed   atomic.Bool                      // the previous process did not shut down, and that has not been reported yet

	// Only Watch uses these fields.
	watcher         events.Watcher
	members, signs  string
	surveyed        time.Time
	surveyedMembers string
	adoptedMembers  string // the members for which no backlog was left to adopt
	shared          bool   // all live nodes have this node's events
}

// New returns a monitor. The caller calls [Monitor.Serve], and runs [Monitor.Watch] and [Monitor.Notify].
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg}
	m.watcher = events.Watcher{Node: cfg.Cluster.ID(), Log: &m.Log}
	m.Notifiers = notify.New(notify.Config{Node: cfg.Cluster.ID(), View: cfg.View, URL: cfg.NotifierURL, StillFails: m.stillFails, Log: cfg.Log.With("part", "notify")})
	if err := m.resumeSaved(); err != nil {
		cfg.Log.Warn("cannot load the unsent notifications of the previous process", "error", err)
	}
	return m
}

// Serve registers the monitor's methods with the cluster. From then on, other nodes cause calls of the functions in [Config].
func (m *Monitor) Serve() {
	m.serveReports()
	m.serveEvents()
	m.serveBacklogs()
}

// Events returns the cluster's events, oldest first. Events before completeSince may have been dropped.
func (m *Monitor) Events() (all []api.Event, completeSince time.Time) {
	return events.Public(m.Log.All()), m.Log.CompleteSince()
}

// NoteCrash reports that the previous process did not shut down.
func (m *Monitor) NoteCrash() { m.crashed.Store(true) }

// stillFails reports whether the last survey found that the clients fail which an event concerns.
func (m *Monitor) stillFails(e api.Event) bool {
	d := m.diagnosis.Load()
	record := events.Record{Event: e}
	if b, ok := m.cfg.View().Backend(e.ID); ok {
		record.Pool = b.Pool
	}
	return d != nil && events.FailureLevel(*d, record) != ""
}

// serve registers a cluster method that cannot fail.
func serve[Request, Response any](c Cluster, method peer.Method[Request, Response], f func(Request) Response) {
	method.Serve(c, func(_ context.Context, _ string, req Request) (Response, error) { return f(req), nil })
}

// otherMembers selects every other member that has not left the cluster, including those that are down.
func otherMembers(m cluster.Member) bool { return !m.Self && m.Status != "left" }

func isDown(m cluster.Member) bool { return m.Status == "dead" || m.Status == "left" }

// delivered reports whether a call has reached all nodes that know the method.
func delivered(missing peer.Missing) bool {
	return !slices.ContainsFunc(missing, func(r cluster.Reply) bool { return !errors.Is(r.Err, transport.ErrNoMethod) })
}
