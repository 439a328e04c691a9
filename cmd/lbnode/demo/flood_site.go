package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/flood"
	"github.com/lbnode/lbnode/internal/traffic"
)

// floodSite is a site that exists for one flood. Its backend runs in this process, so each flood starts without a backlog.
type floodSite struct {
	host        string
	unprotected bool

	backend flood.Backend
	server  *http.Server // nil until create
	exposed bool
	tally   flood.Tally

	mu            sync.Mutex
	served, ended int // the visitors' requests since the last call of lastSecond
}

// create starts the backend, exposes the site and waits until it is ready. The caller must call remove even if it fails.
func (s *floodSite) create(ctx context.Context, c *client.Client) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s.server = &http.Server{ReadHeaderTimeout: 5 * time.Second, Handler: traffic.App{Name: s.host, Work: s.backend.Work}}
	go func() { _ = s.server.Serve(l) }() // ends when remove closes the server
	in := api.ExposeInput{Hosts: []string{s.host}, Backends: []string{l.Addr().String()}, HTTPS: new(false)}
	in.Pool = json.RawMessage(`{"overload_protection":"on"}`)
	if s.unprotected {
		in.Pool = json.RawMessage(`{"overload_protection":"off"}`)
	}
	ctx, cancel := context.WithTimeout(ctx, upTimeout)
	defer cancel()
	if _, err := c.Expose(ctx, in, client.Write{}); err != nil {
		return err
	}
	s.exposed = true
	return poll(ctx, "its backend", func() bool {
		status, err := c.SiteStatus(ctx, s.host)
		return err == nil && status.Ready
	})
}

// remove removes the site and stops its backend.
func (s *floodSite) remove(ctx context.Context, c *client.Client) error {
	if s.server != nil {
		defer s.server.Close()
	}
	if !s.exposed {
		return nil
	}
	if _, err := c.Unexpose(ctx, s.host, client.Write{}); err != nil {
		return fmt.Errorf("remove the site %s: %w", s.host, err)
	}
	return nil
}

func (s *floodSite) observe(r flood.Result) {
	s.tally.Add(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended++
	if r.Served {
		s.served++
	}
}

// lastSecond describes the visitors' requests that have ended since the last call, and the backend's backlog.
func (s *floodSite) lastSecond() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	const width = 10
	bar := ""
	share := "-"
	if s.ended > 0 {
		bar = strings.Repeat("#", width*s.served/s.ended)
		share = fmt.Sprintf("%d%%", 100*s.served/s.ended)
	}
	s.served = 0
	s.ended = 0
	return fmt.Sprintf("%-*s %4s %9.1fs", width, bar, share, s.backend.Backlog().Seconds())
}
