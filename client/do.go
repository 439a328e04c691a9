package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/api"
)

const paramConsistency = "consistency"

// retryPause is the delay before a call tries all nodes again, unless a response has a Retry-After header.
const retryPause = 500 * time.Millisecond

// Do sends one request, trying several nodes if necessary. Any error is an *Error.
//
// Do moves on to the next node if a node is unreachable, has not joined yet, has no leader, or reports an unknown
// outcome. A write keeps its Idempotency-Key across attempts. After a missing leader or an unknown outcome, Do retries
// all nodes for up to LeaderWait. A node that has not accepted the connection after 200 ms is skipped as soon as
// another node responds.
func (c *Client) Do(ctx context.Context, r Request) (*Response, error) {
	if send, _ := ctx.Value(senderKey{}).(Sender); send != nil {
		return send(WithSender(ctx, nil), r)
	}
	if err := r.check(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	if r.isWrite() && r.Key == "" {
		r.Key = c.cfg.NewKey()
	}
	call := call{c: c, r: r, began: time.Now()}
	for {
		resp, again := call.round(ctx)
		if !again {
			if resp != nil {
				c.warn(resp)
				return resp, nil
			}
			return nil, call.failure(ctx)
		}
		t := time.NewTimer(call.pause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return nil, call.failure(ctx)
		}
	}
}

func (c *Client) warn(resp *Response) {
	if c.cfg.Warn == nil {
		return
	}
	for _, text := range api.Warnings(resp.Header) {
		c.cfg.Warn(text)
	}
}

// call holds the state of one call to Do.
type call struct {
	c     *Client
	r     Request
	began time.Time

	last         *Error        // the last error response in the current pass through the node list, if any
	noReply      attemptErrors // one error for each node that did not respond in this pass over the nodes
	maybeApplied bool          // an attempt may have taken effect, or may still do so
	pause        time.Duration // the delay before all nodes are tried again
}

// round sends the request to each node in turn until one gives a final response. It reports whether the caller should
// pause and try all nodes again.
func (k *call) round(ctx context.Context) (_ *Response, again bool) {
	order := k.c.nodesFrom(int(k.c.current.Load()))
	nodes := len(order) // order grows during the loop, as nodes that are slow to connect are appended for a retry
	k.last, k.noReply, k.pause = nil, nil, 0
	started := time.Now()
	for i := 0; i < len(order); i++ {
		at := order[i]
		attempt, stop := k.c.fallback(ctx, order[min(i+1, nodes):nodes])
		resp, verdict := k.try(attempt, k.c.cfg.URLs[at], max(nodes-i-1, 0))
		faster := stop()
		if verdict == final {
			k.c.current.Store(int32(at))
			return resp, false
		}
		if faster >= 0 {
			order[slices.Index(order, faster)], order[i+1] = order[i+1], faster
			order = append(order, at)
		}
		again = again || verdict == waitAndRetry
		if ctx.Err() != nil {
			return nil, false
		}
	}
	if k.pause == 0 {
		k.pause = retryPause
	}
	// The write is known not to have been applied. Do not start a retry that the deadline could interrupt, because the
	// write's outcome would then be unknown.
	if deadline, ok := ctx.Deadline(); ok && k.r.isWrite() && !k.maybeApplied && time.Until(deadline) < k.pause+time.Since(started) {
		return nil, false
	}
	return nil, again && time.Since(k.began)+k.pause <= k.c.cfg.LeaderWait
}

// verdict is the action to take after an attempt.
type verdict int

const (
	final        verdict = iota
	tryNext              // another node may succeed
	waitAndRetry         // the same or another node may succeed after a pause
)

// try sends the request to one node. others is the number of nodes left to try. If it is positive, this attempt is
// limited to half of the time until ctx's deadline.
func (k *call) try(ctx context.Context, node string, others int) (*Response, verdict) {
	if deadline, ok := ctx.Deadline(); ok && others > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var sent atomic.Bool // set once connected; before that, no part of the request has been sent
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent.Store(true) }})
	req, err := k.request(ctx, node)
	if err == nil {
		var resp *Response
		if resp, err = k.send(req, node); resp != nil {
			if resp.Status < 300 {
				return resp, final
			}
			return nil, k.classify(resp)
		}
	}
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		err = errors.New("timed out waiting for a response")
	}
	if k.last == nil || k.last.Status == 0 { // do not overwrite an earlier HTTP error response, which is more informative
		k.last = &Error{Method: k.r.Method, Path: k.r.Path, Node: node}
	}
	k.noReply = append(k.noReply, fmt.Errorf("%s: %w", node, err))
	if sent.Load() && k.r.isWrite() {
		k.maybeApplied = true
		return nil, waitAndRetry
	}
	return nil, tryNext
}

// query returns the request's query, with the configured consistency level added for reads.
func (k *call) query() url.Values {
	level := k.c.cfg.Consistency
	if k.r.Method != http.MethodGet || level == "" || k.r.Query.Has(paramConsistency) {
		return k.r.Query
	}
	q := url.Values{paramConsistency: {level}}
	maps.Copy(q, k.r.Query)
	return q
}

func (k *call) request(ctx context.Context, node string) (*http.Request, error) {
	target := node + k.r.Path
	if q := k.query(); len(q) > 0 {
		target += "?" + q.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, k.r.Method, target, bytes.NewReader(k.r.Body))
	if err != nil {
		return nil, err
	}
	accept := api.ContentJSON
	switch {
	case len(k.r.Body) > 0 && k.r.ContentType != "":
		req.Header.Set("Content-Type", k.r.ContentType)
	case len(k.r.Body) > 0:
		req.Header.Set("Content-Type", api.ContentJSON)
	case k.r.ContentType != "":
		accept = k.r.ContentType
	}
	req.Header.Set("Accept", accept)
	req.Header.Set("User-Agent", k.c.cfg.UserAgent)
	if token := k.c.token(); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if k.r.isWrite() || k.r.Path == "/snapshot" || k.r.Path == "/apply" { // the protocol also selects the format of a backup or an export
		req.Header.Set(api.HeaderProtocol, strconv.Itoa(api.Protocol))
	}
	if k.r.isWrite() {
		req.Header.Set(api.HeaderIdempotencyKey, k.r.Key)
		if k.r.File != "" {
			req.Header.Set(api.HeaderFile, url.QueryEscape(k.r.File))
		}
		if k.r.Note != "" {
			req.Header.Set(api.HeaderChangeNote, k.r.Note)
		}
	}
	if k.c.cfg.Progress != nil && k.r.isWrite() {
		req.Header.Set("Prefer", api.PreferProgress)
		req = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: func(_ int, h textproto.MIMEHeader) error {
			if text := h.Get(api.HeaderProgress); text != "" {
				k.c.cfg.Progress(text)
			}
			return nil
		}}))
	}
	if k.r.IfMatch != 0 {
		req.Header.Set("If-Match", api.ETag(k.r.IfMatch))
	}
	return req, nil
}

// send performs an HTTP request and reads the whole response.
func (k *call) send(req *http.Request, node string) (*Response, error) {
	resp, err := k.c.http.Do(req)
	if err != nil {
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err // the url.Error only repeats the method and URL
		}
		return nil, err
	}
	defer resp.Body.Close()
	limit := k.c.cfg.MaxAnswer
	body, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the response: %w", err)
	case int64(len(body)) > limit:
		return nil, fmt.Errorf("the response is larger than %d bytes", limit)
	case resp.StatusCode < 300 && req.Header.Get("Accept") != api.ContentJSON:
		if ct := resp.Header.Get("Content-Type"); ct != req.Header.Get("Accept") {
			return nil, fmt.Errorf("the response is %s, not %s; check that this is the API address of a node", ct, req.Header.Get("Accept"))
		}
	case resp.StatusCode < 300 && len(body) > 0 && !json.Valid(body):
		return nil, errors.New("the response is not JSON; check that this is the API address of a node")
	}
	return &Response{Status: resp.StatusCode, Header: resp.Header, Body: body, Node: node, Key: k.r.Key}, nil
}

// classify records an error response and decides whether to retry.
func (k *call) classify(resp *Response) verdict {
	e := &Error{Method: k.r.Method, Path: k.r.Path, Node: resp.Node, Status: resp.Status, Problem: problemOf(resp)}
	if e.Problem.RequestID == "" {
		e.Problem.RequestID = k.r.Key
	}
	e.kind = kindOf(resp.Status, e.Problem)
	k.last = e
	if s, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && s > 0 && s < 3600 {
		k.pause = max(k.pause, time.Duration(s)*time.Second)
	}
	gateway := e.Problem.Code == "" && (resp.Status == http.StatusBadGateway || resp.Status == http.StatusGatewayTimeout)
	switch {
	case errors.Is(e, ErrOutcomeUnknown) || gateway && k.r.isWrite():
		e.kind, k.maybeApplied = ErrOutcomeUnknown, true
		return waitAndRetry
	case errors.Is(e, ErrNoLeader), e.Problem.Code == api.CodeBusy:
		return waitAndRetry
	case e.Problem.Code == "no_route", e.Problem.Code == "no_backend": // only the proxy returns these codes
		e.kind = ErrUnreachable
		e.Problem.Detail = fmt.Sprintf("%s is a node's proxy, not its admin API (port %s by default): %s", resp.Node, DefaultPort, e.Problem.Detail)
		return tryNext
	case gateway:
		e.kind = ErrUnreachable
		return tryNext
	case predatesRequests(e):
		return tryNext
	case errors.Is(e, ErrUnreachable), e.Problem.Code == api.CodeIndexNotReached, e.Problem.Code == api.CodeNotReady:
		return tryNext
	}
	return final
}

// problemOf parses the problem details in a response. If the response does not come from the API, it builds them from
// the status.
func problemOf(resp *Response) api.Problem {
	ct, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	var p api.Problem
	if (ct == api.ContentProblem || ct == api.ContentJSON) && json.Unmarshal(resp.Body, &p) == nil && p.Code != "" {
		return p
	}
	p = api.Problem{Title: http.StatusText(resp.Status), Status: resp.Status}
	if to := resp.Header.Get("Location"); resp.Status < 400 && to != "" {
		p.Detail = fmt.Sprintf("%s redirects to %s: use that as the API address", resp.Node, to)
		return p
	}
	p.Detail = fmt.Sprintf("%s responded with %d %s", resp.Node, resp.Status, p.Title)
	if text := strings.TrimSpace(string(resp.Body)); ct == "text/plain" && text != "" && len(text) <= 200 && !strings.Contains(text, "\n") {
		p.Detail += ": " + text
	}
	return p
}

// failure returns the final error of a call that did not succeed.
func (k *call) failure(ctx context.Context) error {
	e := k.last
	if e == nil {
		e = &Error{Method: k.r.Method, Path: k.r.Path, Node: k.c.Node()}
	}
	decided := errors.Is(e, ErrNotFound) || errors.Is(e, ErrConflict) && e.Problem.Code != api.CodeBusy || errors.Is(e, ErrInvalid)
	switch {
	case k.maybeApplied && !decided && k.r.Query.Get("dry_run") != "true":
		// An earlier attempt may have taken effect, so report an unknown outcome instead of the error from the last
		// node that was tried.
		e.kind = ErrOutcomeUnknown
		e.Problem = api.Problem{
			Type: "about:blank", Title: "Outcome Unknown", Status: http.StatusGatewayTimeout, Code: api.CodeOutcomeUnknown, Outcome: api.OutcomeUnknown,
			Detail: "the change may have been applied, or may still be applied later", RequestID: k.r.Key,
		}
		e.cause = cause(ctx, k.noReply)
	case e.Status == 0:
		e.kind = ErrUnreachable
		e.Problem = api.Problem{Title: "Unreachable", Detail: "no node responded", RequestID: k.r.Key, Outcome: api.OutcomeNotApplied}
		if e.cause = cause(ctx, k.noReply); errors.Is(e.cause, context.Canceled) {
			e.kind, e.Problem.Detail = nil, "interrupted"
		}
	}
	return e
}

func cause(ctx context.Context, noReply attemptErrors) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	if len(noReply) == 0 {
		return ctx.Err() // nil unless the deadline was exceeded
	}
	return noReply
}
