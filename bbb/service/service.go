package service

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/bbb"
	"github.com/lbnode/lbnode/bbb/callback"
	"github.com/lbnode/lbnode/bbb/control"
	"github.com/lbnode/lbnode/bbb/former"
	"github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/bbb/recording"
	"github.com/lbnode/lbnode/bbb/server"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/internal/downgrade"
	"github.com/lbnode/lbnode/state"
)

// callTimeout limits connection attempts and background calls to servers.
const callTimeout = 10 * time.Second

// Store is the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config configures a Service. Fields are required unless noted otherwise.
type Config struct {
	Cluster *cluster.Node
	Store   Store
	Log     *slog.Logger

	Dial              func(d *net.Dialer) func(ctx context.Context, network, addr string) (net.Conn, error) // wraps a dialer with name resolution
	ClientCertificate func(id string) (*tls.Certificate, error)
	Availability      func(backendID string) state.Availability // returns this node's view of a backend's availability
	CatchUp           func(context.Context) error               // waits until this node has caught up with the leader
	Stale             func() bool                               // reports whether the local state may be out of date

	CallbackNetworks []netip.Prefix // private networks that callbacks may be sent to
	CallbacksDir     string         // directory for callbacks that are not replicated yet
	Files            recording.Files
	MaxUpload        int64
	OwnDir           string // the recordings directory if it is local to this node; empty if it is shared
	SecretsFile      string // file that stores the previous secrets of tenants and servers
}

// Service provides a node's BigBlueButton features.
type Service struct {
	cfg       Config
	client    *server.Client
	transport *downgrade.Transport // used for delivering callbacks
	former    former.Secrets

	Loads      *load.Table
	Control    *control.Control
	Gateway    *bbb.Gateway
	Sender     *callback.Sender
	Recordings *recording.Service

	poller    *load.Poller
	Callbacks *callback.Proxy
}

// New returns a Service and registers its cluster RPC handlers. Call it before the node starts.
func New(cfg Config) (*Service, error) {
	s := &Service{cfg: cfg}
	if err := s.former.Load(cfg.SecretsFile); err != nil {
		cfg.Log.Warn("cannot load old secrets; only those in the change history are accepted", "file", cfg.SecretsFile, "error", err)
	}
	for _, build := range []func() error{s.buildClient, s.buildCallbacks, s.buildRecordings, s.buildControl, s.buildGateway} {
		if err := build(); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	recordingMethod.Serve(cfg.Cluster, s.serveRecording)
	updatesMethod.Serve(cfg.Cluster, s.serveUpdates)
	return s, nil
}

func (s *Service) buildClient() (err error) {
	cfg := server.DefaultConfig()
	cfg.ClientCertificate = s.cfg.ClientCertificate
	cfg.Dial = s.cfg.Dial(&net.Dialer{Timeout: callTimeout})
	s.client, err = server.New(cfg)
	return err
}

func (s *Service) buildCallbacks() (err error) {
	s.transport = callback.NewTransport(s.cfg.CallbackNetworks)
	s.Callbacks = &callback.Proxy{Store: s.cfg.Store, Log: s.cfg.Log, Now: time.Now, Transport: s.transport, Former: &s.former, Dir: s.cfg.CallbacksDir}
	cfg := callback.DefaultConfig()
	cfg.Store, cfg.Transport, cfg.Log = s.cfg.Store, s.transport, s.cfg.Log
	s.Sender, err = callback.NewSender(cfg)
	return err
}

func (s *Service) buildRecordings() (err error) {
	s.Recordings, err = recording.New(recording.Config{
		NodeID: s.cfg.Cluster.ID(), Store: s.cfg.Store, Files: s.cfg.Files, Remote: remoteFiles{s.cfg.Cluster}, Log: s.cfg.Log, Now: time.Now,
		MaxUpload: s.cfg.MaxUpload, CatchUp: s.cfg.CatchUp, Former: &s.former,
	})
	return err
}

func (s *Service) buildControl() (err error) {
	s.Loads = load.NewTable(time.Now, s.cfg.Availability)
	cfg := control.DefaultConfig()
	cfg.Store, cfg.Table, cfg.Call, cfg.Logger = s.cfg.Store, s.Loads, s.callServer, s.cfg.Log
	cfg.Subscription = s.Callbacks.Subscription
	if s.Control, err = control.New(cfg); err != nil {
		return err
	}
	s.poller, err = load.NewPoller(load.Config{
		Table: s.Loads, View: s.cfg.Store.View, Call: s.callServer, Root: s.askRoot, Timeout: callTimeout, Logger: s.cfg.Log, Now: time.Now,
		Jitter: rand.Float64, Polled: s.Control.Polled,
	})
	return err
}

func (s *Service) buildGateway() (err error) {
	cfg := bbb.DefaultConfig()
	cfg.Store, cfg.Client, cfg.Loads, cfg.Log = s.cfg.Store, s.client, s.Loads, s.cfg.Log
	cfg.Recordings, cfg.Callbacks, cfg.CatchUp = s.Recordings, s.Callbacks, s.cfg.CatchUp
	s.Gateway, err = bbb.New(cfg)
	return err
}

// Own reports whether a URL path belongs to callbacks or recordings rather than to a tenant's API.
func Own(path string) bool {
	return strings.HasPrefix(path, callback.Path) || recording.Serves(path)
}

// ServeHTTP handles tenant API calls, server callbacks, and recording uploads and playback.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case strings.HasPrefix(r.URL.Path, callback.Path):
		s.Callbacks.ServeHTTP(w, r)
	case recording.Serves(r.URL.Path):
		s.Recordings.ServeHTTP(w, r)
	default:
		s.Gateway.ServeHTTP(w, r)
	}
}

// Run polls the servers and runs the other background tasks until ctx is canceled.
func (s *Service) Run(ctx context.Context) {
	var work sync.WaitGroup
	work.Go(func() { contain.Restart(ctx, s.cfg.Log, "BigBlueButton polls", s.poller.Run) })
	work.Go(func() { contain.Restart(ctx, s.cfg.Log, "BigBlueButton updates", s.broadcastUpdates) })
	work.Go(func() { contain.Restart(ctx, s.cfg.Log, "BigBlueButton secrets", s.keepSecrets) })
	work.Go(func() { contain.Restart(ctx, s.cfg.Log, "BigBlueButton recordings", s.sweepRecordings) })
	work.Go(func() { contain.Restart(ctx, s.cfg.Log, "BigBlueButton held callbacks", s.Callbacks.Run) })
	work.Go(func() { contain.Restart(ctx, s.cfg.Log, "BigBlueButton callback hosts", s.resolveCallbackHosts) })
	work.Wait()
}

// resolveCallbackHosts looks up the hosts of new callback URLs until ctx is canceled.
func (s *Service) resolveCallbackHosts(ctx context.Context) {
	for {
		select {
		case <-time.After(30 * time.Second):
			s.Callbacks.ResolveOrigins(ctx, net.DefaultResolver.LookupNetIP)
		case <-ctx.Done():
			return
		}
	}
}

// keepSecrets saves replaced and deleted secrets to a file before they drop out of the change history. It runs until
// ctx is canceled.
func (s *Service) keepSecrets(ctx context.Context) {
	for v := range s.cfg.Store.Watch(ctx) {
		if v.ClusterID == "" { // the node has not loaded the cluster's state yet
			continue
		}
		if err := s.former.Save(s.cfg.SecretsFile, v, time.Now()); err != nil {
			s.cfg.Log.Warn("cannot save old secrets", "error", err)
		}
	}
}

// Lead delivers callbacks and reconciles meetings until the leadership term ends.
func (s *Service) Lead(term context.Context) {
	var work sync.WaitGroup
	work.Go(func() { contain.Restart(term, s.cfg.Log, "BigBlueButton callbacks", s.Sender.Lead) })
	work.Go(func() { contain.Restart(term, s.cfg.Log, "BigBlueButton control", s.Control.Lead) })
	work.Wait()
}

// Close closes idle connections to servers and callback receivers.
func (s *Service) Close() error {
	if s.client != nil {
		s.client.Close()
	}
	if s.transport != nil {
		s.transport.CloseIdleConnections()
	}
	return nil
}
