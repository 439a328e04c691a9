package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/lbnode/lbnode/bbb/b3api"
	"github.com/lbnode/lbnode/bbb/recording"
	"github.com/lbnode/lbnode/bbb/service"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
)

// bbbListener serves --bbb-addr, which exposes only the endpoints that b3scale served publicly. The zero value has no
// sockets.
type bbbListener struct {
	sockets []*listen.Listener
	server  http.Server
}

// Read timeouts on --bbb-addr. Uploads of recordings can take hours.
const (
	bbbReadTimeout   = 2 * time.Minute
	bbbUploadTimeout = 6 * time.Hour
)

// publicRequest is the context key that marks requests received on --bbb-addr.
type publicRequest struct{}

func (n *Node) listenBBB(b3scale http.Handler) (err error) {
	if n.cfg.BBBAddr == "" {
		return nil
	}
	l := &n.bbbListener
	if l.sockets, err = (listen.Config{Given: n.opts.Given}).Listen(n.cfg.BBBAddr); err != nil {
		return fmt.Errorf("--bbb-addr: %w", err)
	}
	for _, s := range l.sockets {
		n.cleanup.push(func() error { return ignoreClosed(s.Close()) })
	}
	l.server = http.Server{
		Handler: n.bbbHandler(b3scale), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: bbbReadTimeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		MaxHeaderValueCount: math.MaxInt32, // only their size limits the headers
		ErrorLog:            slog.NewLogLogger(n.log.With("part", "bbb").Handler(), slog.LevelDebug),
	}
	n.dataPath.push(func() error { return ignoreClosed(l.server.Close()) })
	return nil
}

func (n *Node) bbbHandler(b3scale http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case n.proxy.BlockedRequest(r):
			http.Error(w, proxy.RefuseBlocked.Detail, proxy.RefuseBlocked.Status)
		case isUnderPath(path, b3api.Path):
			b3scale.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), publicRequest{}, true)))
		case service.Own(path), isUnderPath(path, "/bigbluebutton/api"), strings.HasPrefix(path, "/bbb/"), strings.HasPrefix(path, "//bbb/"):
			if path == recording.Path+"upload" { // extend the timeout; the body is read only after the signature is verified
				_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bbbUploadTimeout))
			}
			n.serveTenant(w, r)
		default:
			http.NotFound(w, r)
		}
	})
}

// fromTrustedProxy reports whether r comes from a trusted proxy.
func (n *Node) fromTrustedProxy(r *http.Request) bool {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	return n.proxy.Trusts(peer.Addr().Unmap())
}

// serveBBB accepts connections on --bbb-addr until ctx is done. Open connections are served until [Node.finishBBB].
func (n *Node) serveBBB(ctx context.Context) {
	l := &n.bbbListener
	for _, s := range l.sockets {
		n.loops.Go(func() {
			defer context.AfterFunc(ctx, func() {
				l.server.SetKeepAlivesEnabled(false)
				s.Close()
			})()
			if err := l.server.Serve(s); ctx.Err() == nil && !errors.Is(err, http.ErrServerClosed) {
				n.fail(fmt.Errorf("--bbb-addr: %w", err))
			}
		})
	}
}

// finishBBB waits until the in-flight requests on --bbb-addr have finished or ctx is done.
func (n *Node) finishBBB(ctx context.Context) {
	if err := n.bbbListener.server.Shutdown(ctx); errors.Is(err, context.DeadlineExceeded) {
		n.log.Warn("the drain timeout expired; aborting the remaining requests on --bbb-addr")
	}
}
