package engine

import (
	"bytes"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/stats"
)

// rejectEarly is like reject, but also returns rest, the client's unconsumed input. It returns nil if the connection is
// closing.
func (e *exchange) rejectEarly(f *proxy.Refusal, rest []byte) []byte {
	c := e.client
	e.reject(f)
	if c.fd < 0 || c.state == stateClosing || c.state == stateLinger {
		return nil
	}
	return rest
}

// reject sends a locally generated response and ends the exchange.
func (e *exchange) reject(f *proxy.Refusal) {
	defer e.loop.contain(e.client, nil) // the event or timer may belong to a backend connection that is already closed
	if e.class != stats.Aborted {       // the client receives f, whatever the last attempt did
		e.class = 0
	}
	if f.Code == reply.CodeOverloaded {
		e.class = stats.Rejected
	}
	if e.relay != nil {
		e.relay.reject(f)
		return
	}
	l, c := e.loop, e.client
	l.readClock()
	if f.Close && f.Status == http.StatusMisdirectedRequest && c.multiplexed() {
		c.askToReconnect()
	}
	if c.stream != nil {
		e.rejectStream(f)
		return
	}
	conn := http1.Conn(0)
	switch {
	case f.Close || !e.req.keepAlive || !e.req.done || c.draining():
		conn = http1.Close
	case e.req.minor == 0:
		conn = http1.Persist
	}
	if !e.req.done && !f.Close {
		c.expectUnreadBody()
	}
	e.formatRejection(f, conn)
	e.resp.status, e.kind, e.reason, e.resp.bytes = f.Status, f.Kind, f.Code, bodyLength(l.tmp.out)
	e.trimProbe()
	e.complete()
	if conn == http1.Close {
		c.writeAndClose(l.tmp.out)
		return
	}
	c.state = stateIdle
	l.arm(&c.timer, l.limits.IdleTimeout)
	if !c.write(l.tmp.out) {
		c.close()
		return
	}
	if len(c.unsent) > 0 {
		c.armWriteTimeout()
	}
	// Schedule a read for any pipelined request, in case the caller does not process that request.
	if len(c.in) > 0 || c.readable {
		c.readLater()
	}
}

// rejectStream is like reject, but for an HTTP/2 client.
func (e *exchange) rejectStream(f *proxy.Refusal) {
	st, verb := e.client.stream, e.req.verb
	e.formatRejection(f, 0)
	e.resp.status, e.kind, e.reason, e.resp.bytes = f.Status, f.Kind, f.Code, bodyLength(e.loop.tmp.out)
	st.discarding = true
	e.complete()
	st.writeLocalResponse(e.loop.tmp.out, verb)
}

// formatRejection writes a locally generated response to scratch.out, in a format that the client accepts. It
// overwrites scratch.req.
func (e *exchange) formatRejection(f *proxy.Refusal, conn http1.Conn) {
	l := e.loop
	l.tmp.out = l.tmp.out[:0]
	why := e.req.reparse()
	f = e.core.EditRefusal(f, func() string { id, _ := e.trace.RequestOf(&l.tmp.req); return id })
	switch {
	case f.Redirects() || f.Deliberate || why != http1.OK:
		l.tmp.out = f.Append(l.tmp.out, l.proxy.NodeID(), e.req.verb, conn)
	case e.req.verb == http1.POST && proxy.IsGRPC(unsafeString(l.tmp.req.Get(http1.ContentType))): // gRPC calls are always POST requests
		l.tmp.out = f.AppendGRPC(l.tmp.out, l.proxy.NodeID(), conn)
	default:
		to := e.core.Reader(f, &l.tmp.req, &e.trace)
		l.tmp.out = f.AppendTo(l.tmp.out, l.proxy.NodeID(), e.req.verb, conn, &to)
	}
	l.insertDate()
	if e.resp.altSvc != altSvcNone {
		e.insertAltSvc()
	}
}

// rejectHead responds to an invalid request head and closes the connection.
func (c *client) rejectHead(f *proxy.Refusal) {
	c.saveInput(nil)
	c.writeTimeout = 0
	c.recordRejection(f, c.protocol(), http1.Close)
	c.writeAndClose(c.loop.tmp.out)
}

// rejectHead responds to a request head that cannot be served, and ends the stream.
func (st *clientStream) rejectHead(f *proxy.Refusal) {
	st.client.recordRejection(f, protoHTTP2, 0)
	st.writeLocalResponse(st.loop.tmp.out, http1.OtherVerb)
}

// recordRejection counts and logs a request that was rejected before it had an exchange, and puts the response in scratch.out.
func (c *client) recordRejection(f *proxy.Refusal, proto string, conn http1.Conn) {
	l := c.loop
	id := newRequestID()
	l.tmp.out = f.AppendTo(l.tmp.out[:0], l.proxy.NodeID(), http1.OtherVerb, conn, &proxy.Reader{RequestID: id})
	l.insertDate()
	l.total.Begin(l.shard)
	l.total.Record(proxy.Outcome(f.Status, f.Kind, 0, 0, bodyLength(l.tmp.out), l.shard))
	l.engine.recorder.Record(&proxy.Entry{
		Start: time.Now(), Client: c.peer, Proto: proto, Status: f.Status, Result: f.Kind, Reason: f.Code, BytesOut: bodyLength(l.tmp.out), RequestID: id,
	}, nil)
}

// recordMalformed counts and logs a malformed HTTP/2 or HTTP/3 request, whose stream is reset without a response.
func (c *client) recordMalformed() {
	l, proto := c.loop, protoHTTP2
	if c.h3 != nil {
		proto = protoHTTP3
	}
	l.total.Begin(l.shard)
	l.total.Record(proxy.Outcome(0, stats.BadRequest, 0, 0, 0, l.shard))
	l.engine.recorder.Record(&proxy.Entry{Start: time.Now(), Client: c.peer, Proto: proto, Result: stats.BadRequest, Reason: "malformed"}, nil)
}

// bodyLength returns the body size of a complete HTTP/1.1 message.
func bodyLength(message []byte) uint64 {
	return uint64(len(message) - bytes.Index(message, []byte("\r\n\r\n")) - 4)
}

// askToReconnect makes the client of a stream open a new connection for its next requests. Only browsers take 421 as a
// reason to do so.
func (c *client) askToReconnect() {
	if c.h3 != nil {
		c.h3.conn.GoAway()
	} else if h := c.connection().h2; h.goAway == goAwayNone {
		h.sendFirstGoAway()
	}
}
