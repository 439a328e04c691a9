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
	"github.com/lbnode/lbnode/state"
)

// callTimeout bounds what this node asks servers on its own account.
const callTimeout = 10 * time.Second

// Store is the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config is what a service needs. What says nothing else is required.
type Config struct {
	Cluster *cluster.Node
	Store   Store
	Log     *slog.Logger

	Dial              func(d *net.Dialer) func(ctx context.Context, network, addr string) (net.Conn, error) // resolves names
	ClientCertificate func(id string) (*tls.Certificate, error)
	Availability      func(backendID string) state.Availability // what this node makes of a backend
	CatchUp           func(context.Context) error               // waits for what the leader has
	Stale             func() bool                               // nobody vouches for the state

	CallbackNetworks []netip.Prefix // private ones that callbacks may go to
	Files            recording.Files
	MaxUpload        int64
	OwnDir           string // --recordings-dir, if no other node uses it; "" = none
	SecretsFile      string // keeps the secrets that tenants and servers had
}

// Service is what a node does for BigBlueButton servers and their tenants.
type Service struct {
	cfg       Config
	client    *server.Client
	transport *http.Transport // of callbacks
	former    former.Secrets

	Loads      *load.Table
	Control    *control.Control
	Gateway    *bbb.Gateway
	Sender     *callback.Sender
	Recordings *recording.Service

	poller    *load.Poller
	Callbacks *callback.Proxy
}

// New makes the service of a node that does not run yet.
func New(cfg Config) (*Service, error) {
	s := &Service{cfg: cfg}
	if err := s.former.Load(cfg.SecretsFile); err != nil {
		cfg.Log.Warn("old secrets are known only as far as the history goes", "file", cfg.SecretsFile, "error", err)
	}
	for _, build := range []func() error{s.buildClient, s.buildCallbacks, s.buildRecordings, s.buildControl, s.buildGateway} {
		if err := build(); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	cfg.Cluster.Handle(recordingMethod, s.serveRecording)
	cfg.Cluster.Handle(updatesMethod, s.serveUpdates)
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
	s.Callbacks = &callback.Proxy{Store: s.cfg.Store, Log: s.cfg.Log, Now: time.Now, Transport: s.transport, Former: &s.former}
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

// Own says that a path is one of callbacks or recordings, and no tenant's.
func Own(path string) bool {
	return strings.HasPrefix(path, callback.Path) || recording.Serves(path)
}

// ServeHTTP answers tenants, what servers call of callbacks and recordings, and browsers that play recordings.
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

// Run watches the servers until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var work sync.WaitGroup
	work.Go(func() { s.poller.Run(ctx) })
	work.Go(func() { s.broadcastUpdates(ctx) })
	work.Go(func() { s.keepSecrets(ctx) })
	work.Go(func() { s.sweepRecordings(ctx) })
	work.Wait()
}

// keepSecrets notes old secrets before the history forgets them, until ctx ends.
func (s *Service) keepSecrets(ctx context.Context) {
	for v := range s.cfg.Store.Watch(ctx) {
		if v.ClusterID == "" { // its settings are not known yet
			continue
		}
		if err := s.former.Save(s.cfg.SecretsFile, v, time.Now()); err != nil {
			s.cfg.Log.Warn("old secrets cannot be saved for a restart", "error", err)
		}
	}
}

// Lead delivers callbacks and keeps servers and state together, as long as this node leads.
func (s *Service) Lead(term context.Context) {
	var work sync.WaitGroup
	work.Go(func() { s.Sender.Lead(term) })
	work.Go(func() { s.Control.Lead(term) })
	work.Wait()
}

// Close closes the connections to servers and to receivers of callbacks.
func (s *Service) Close() error {
	if s.client != nil {
		s.client.Close()
	}
	if s.transport != nil {
		s.transport.CloseIdleConnections()
	}
	return nil
}
