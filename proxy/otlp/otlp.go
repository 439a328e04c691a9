// Package otlp exports the spans of sampled requests to an OpenTelemetry collector, using OTLP over HTTP.
//
// An [Exporter] implements proxy.SpanLog and never blocks a request. Spans go into a fixed-size queue, and one goroutine
// sends them in batches. If the queue is full, spans are dropped and counted.
//
// The package encodes the few Protocol Buffers messages itself, because the generated types would add 6 MB to the binary.
// The tests decode its output with the generated types.
package otlp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/internal/downgrade"
	"github.com/lbnode/lbnode/proxy"
)

const (
	queueSize     = 4096
	batchSize     = 512
	batchInterval = 5 * time.Second  // the longest time that a span waits for its batch to fill
	sendTimeout   = 10 * time.Second // the time limit of one HTTP request
	maxAttempts   = 3                // the number of HTTP requests for one batch
	maxRetryAfter = 5 * time.Minute
	closeWait     = 2 * time.Second // how long Close waits for the collector
	maxResponse   = 4096            // the number of bytes that are read from a response
)

// Config configures an Exporter.
type Config struct {
	URL           string            // the complete URL, such as http://collector:4318/v1/traces
	Header        http.Header       // additional request headers, such as an API key; may be nil
	Node, Version string            // the node's id and lbnode's version
	Resource      map[string]string // attributes that extend or replace the default description of the node
	Logger        *slog.Logger
	Transport     http.RoundTripper // if nil, the Exporter creates its own
}

// Exporter sends spans to a collector. It is safe for concurrent use.
type Exporter struct {
	cfg    Config
	client *http.Client
	queue  chan proxy.Entry

	exported, dropped, failed atomic.Uint64
	failing                   atomic.Bool

	closing chan struct{}      // closed by Close
	abort   context.CancelFunc // cancels the request that is in flight
	done    chan struct{}      // closed when run returns

	// The remaining fields are owned by run.
	encoder encoder
	warned  bool // a warning from the collector has been logged
}

var _ proxy.SpanLog = (*Exporter)(nil)

// New starts an Exporter. It does not contact the collector until there is a span to send.
func New(cfg Config) *Exporter {
	if cfg.Transport == nil {
		cfg.Transport = downgrade.New(&http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute})
	}
	ctx, abort := context.WithCancel(context.Background())
	x := &Exporter{cfg: cfg, queue: make(chan proxy.Entry, queueSize), closing: make(chan struct{}), abort: abort, done: make(chan struct{})}
	x.client = &http.Client{
		Transport: cfg.Transport, Timeout: sendTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // a redirect could leak the API key
	}
	go x.run(ctx) // Close waits for this goroutine
	return x
}

// Wants implements proxy.SpanLog.
func (x *Exporter) Wants() bool {
	if len(x.queue) == cap(x.queue) {
		x.dropped.Add(1)
		return false
	}
	return true
}

// Log implements proxy.SpanLog.
func (x *Exporter) Log(e proxy.Entry) {
	select {
	case x.queue <- e:
	default:
		x.dropped.Add(1)
	}
}

// Counters returns the number of spans that the collector accepted, that did not fit in the queue, and that could not be
// delivered.
func (x *Exporter) Counters() (exported, dropped, failed uint64) {
	return x.exported.Load(), x.dropped.Load(), x.failed.Load()
}

// Failing reports whether the last batch lost spans.
func (x *Exporter) Failing() bool { return x.failing.Load() }

// Close sends the queued spans and stops the Exporter. It gives up on an unresponsive collector after two seconds. Close
// must be called only once.
func (x *Exporter) Close() {
	close(x.closing)
	defer x.abort()
	defer time.AfterFunc(closeWait, x.abort).Stop()
	<-x.done
	x.client.CloseIdleConnections()
}

func (x *Exporter) run(ctx context.Context) {
	defer close(x.done)
	tick := time.NewTicker(batchInterval)
	defer tick.Stop()
	batch := make([]proxy.Entry, 0, batchSize)
	flush := func() {
		if len(batch) > 0 {
			contain.Run(x.cfg.Logger, "trace export", func() { x.export(ctx, batch) })
			batch = batch[:0]
		}
	}
	add := func(e proxy.Entry) {
		if batch = append(batch, e); len(batch) == batchSize {
			flush()
		}
	}
	for {
		select {
		case e := <-x.queue:
			add(e)
		case <-tick.C:
			flush()
		case <-x.closing:
			for range len(x.queue) {
				add(<-x.queue)
			}
			flush()
			return
		}
	}
}

// export sends a batch and counts the result. It logs only the start and the end of an outage.
func (x *Exporter) export(ctx context.Context, batch []proxy.Entry) {
	x.encoder.buf = make([]byte, 0, len(x.encoder.buf)) // the transport may still be reading the previous buffer
	x.encoder.request(&x.cfg, batch)
	total := uint64(len(batch))
	lost := total
	response, err := x.sendWithRetries(ctx, x.encoder.buf)
	if err == nil {
		rejected, reason := rejectedSpans(response)
		if lost = min(rejected, total); lost > 0 {
			err = fmt.Errorf("the collector rejected %d of %d spans: %q", lost, total, reason)
		} else if reason != "" && !x.warned {
			x.warned = true
			x.cfg.Logger.Warn("the trace collector accepted the spans with a warning", "warning", reason)
		}
	}
	switch {
	case err != nil && !x.Failing():
		x.cfg.Logger.Warn("cannot export traces; check --trace-endpoint and the collector; further errors are only counted in lb_trace_spans_failed_total", "error", err)
	case err == nil && x.Failing():
		x.cfg.Logger.Info("exporting traces again")
	}
	x.failing.Store(err != nil)
	x.exported.Add(total - lost)
	x.failed.Add(lost)
}

// sendWithRetries sends a request until it succeeds or fails permanently, at most maxAttempts times. It returns the
// response body.
func (x *Exporter) sendWithRetries(ctx context.Context, body []byte) ([]byte, error) {
	for attempt := 1; ; attempt++ {
		response, retryAfter, err := x.send(ctx, body)
		if retryAfter == 0 || attempt == maxAttempts {
			return response, err
		}
		backoff := time.Second << (attempt - 1)
		select {
		case <-time.After(max(retryAfter, backoff) + rand.N(backoff)): // the jitter keeps nodes from retrying together
		case <-x.closing:
			return nil, err
		}
	}
}

// send makes one HTTP request. retryAfter is positive if the request failed and OTLP allows another attempt.
func (x *Exporter) send(ctx context.Context, body []byte) (response []byte, retryAfter time.Duration, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, x.cfg.URL, bytes.NewReader(body))
	if err != nil {
		return nil, 0, err
	}
	req.Header.Set("User-Agent", serviceName+"/"+x.cfg.Version)
	maps.Copy(req.Header, x.cfg.Header)
	req.Header.Set("Content-Type", "application/x-protobuf")
	resp, err := x.client.Do(req)
	if err != nil {
		if wrapped, ok := errors.AsType[*url.Error](err); ok {
			err = wrapped.Err // the URL may contain an API key
		}
		return nil, time.Second, err
	}
	defer resp.Body.Close()
	response, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if resp.StatusCode/100 == 2 {
		if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") && bytes.HasPrefix(bytes.TrimSpace(response), []byte("<")) {
			return nil, 0, errors.New("the response is a web page, so the URL is not an OTLP/HTTP endpoint")
		}
		return response, 0, err
	}
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		retryAfter = min(max(parseRetryAfter(resp.Header.Get("Retry-After")), time.Second), maxRetryAfter)
	}
	err = fmt.Errorf("the collector responded with status %d", resp.StatusCode)
	if message := errorMessage(response); message != "" {
		err = fmt.Errorf("%w: %q", err, message)
	}
	return nil, retryAfter, err
}

// parseRetryAfter returns the delay that a Retry-After header specifies, in seconds or as a date.
func parseRetryAfter(value string) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return time.Until(date)
	}
	seconds, _ := strconv.ParseUint(value, 10, 16) // a missing or invalid header yields 0
	return time.Duration(seconds) * time.Second
}
