package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/stats"
)

// errUnexpectedHeader reports a PROXY header from a peer that is not allowed to send one.
var errUnexpectedHeader = errors.New("the peer sent a PROXY header, but its address is not in --proxy-protocol-from")

// proxyHeaderErrors limits the rate of log messages about invalid PROXY headers.
type proxyHeaderErrors struct {
	last atomic.Int64 // minute of the last log message, counted from Proxy.start; 0 if none yet
	logs sync.WaitGroup
}

// BadProxyHeader counts a connection whose PROXY header is missing, invalid or unexpected, and logs at most one per
// minute without blocking. It ignores peers that disconnect without sending anything, as the TCP health checks of load
// balancers do.
func (p *Proxy) BadProxyHeader(peer netip.Addr, err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return
	}
	p.cfg.Stats.Total().Count(stats.BadProxyHeader)
	now := int64(time.Since(p.start)/time.Minute) + 1
	if last := p.headerErrors.last.Load(); now == last || !p.headerErrors.last.CompareAndSwap(last, now) {
		return
	}
	p.headerErrors.logs.Go(func() {
		p.cfg.Logger.Warn("rejected a connection with a missing, invalid or unexpected PROXY header; check --proxy-protocol-from", "peer", peer.String(), "error", err)
	})
}

// RefuseHead returns the response to a malformed HTTP/1.1 request, and reports an unexpected PROXY header to
// BadProxyHeader.
func (p *Proxy) RefuseHead(why http1.Reason, peer netip.Addr) *Refusal {
	if why == http1.ProxyHeader {
		p.BadProxyHeader(peer, errUnexpectedHeader)
	}
	return refuseReason(why)
}

// HandshakeFailed calls BadProxyHeader if a TLS handshake failed because the peer sent a PROXY header instead.
func (p *Proxy) HandshakeFailed(peer netip.Addr, err error) {
	if r, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		if s := string(r.RecordHeader[:]); s == "PROXY" || s == "\r\n\r\n\x00" {
			p.BadProxyHeader(peer, errUnexpectedHeader)
		}
	}
}
