package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/lbnode/lbnode/bbb/b3api"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/internal/textfile"
)

// goodJWTSecret is how long the secret should be that tokens of b3scale are signed with, in bytes: whoever sees a token can try
// secrets. b3scale took any.
const goodJWTSecret = 16

// b3CommandsMethod asks a node for the commands of b3scale's API that it works on.
const b3CommandsMethod = "b3-commands"

// buildB3API makes what answers b3scale's API.
func (n *Node) buildB3API(access httpapi.Access) (http.Handler, error) {
	if path := n.cfg.B3scaleJWTSecretFile; path != "" {
		err := n.watch("--b3scale-jwt-secret-file", func() error {
			secret, err := readJWTSecret(path)
			if err != nil {
				return err
			}
			if n.b3Secret.Store(&secret); len(secret) < goodJWTSecret {
				n.log.Warn("--b3scale-jwt-secret-file holds a short secret: whoever sees a token can find it by trying, and administer the cluster; change it once b3scale is gone (`openssl rand -hex 32` makes one)", "bytes", len(secret))
			}
			return err
		}, path)
		if err != nil {
			return nil, err
		}
	}
	cfg := b3api.DefaultConfig()
	cfg.NodeID, cfg.Version, cfg.Logger, cfg.NewID = n.ID(), n.opts.Version, n.log, httpapi.DefaultConfig().NewID
	cfg.Store, cfg.Table, cfg.Tokens, cfg.Limiter = n.store, n.bbb.Loads, b3Tokens{n.admin}, access.Limiter
	cfg.Meetings, cfg.Recordings, cfg.Callbacks = n.bbb.Control, n.bbb.Recordings, n.bbb.Callbacks
	cfg.CatchUp = n.catchUp
	cfg.Remote = n.b3Commands
	cfg.Secret = func() []byte {
		if s := n.b3Secret.Load(); s != nil {
			return *s
		}
		return nil
	}
	b3, err := b3api.New(cfg)
	if err != nil {
		return nil, err
	}
	n.cleanup.push(func() error { b3.Close(); return nil })
	n.cluster.Handle(b3CommandsMethod, func(context.Context, transport.Peer, []byte) ([]byte, error) { return b3.Commands(), nil })
	return b3, n.listenBBB(b3)
}

// b3Commands are the commands that the other nodes work on.
func (n *Node) b3Commands(ctx context.Context) (out [][]byte) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	for _, r := range n.cluster.Ask(ctx, b3CommandsMethod, nil, cluster.Others) {
		if r.Err != nil {
			n.log.Debug("a node does not say which commands it works on", "node", r.Member.ID, "error", r.Err)
			continue
		}
		out = append(out, r.Body)
	}
	return out
}

// serveTenant answers a tenant's call that has not come through the proxy core: at --bbb-addr, or at the operators' API, where
// b3scalectl makes meetings. Only trusted proxies vouch for forwarding fields.
func (n *Node) serveTenant(w http.ResponseWriter, r *http.Request) {
	r = r.Clone(r.Context())
	if path, twice := strings.CutPrefix(r.URL.Path, "//"); twice {
		r.URL.Path, r.URL.RawPath = "/"+path, strings.TrimPrefix(r.URL.RawPath, "/")
	}
	for name := range r.Header {
		if (name == "Forwarded" || strings.HasPrefix(name, "X-Forwarded-")) && !n.trusted(r) {
			delete(r.Header, name)
		}
	}
	n.bbb.ServeHTTP(w, r)
}

// readJWTSecret reads the bytes that sign. Like lbagent it takes no blanks around them.
func readJWTSecret(path string) ([]byte, error) {
	text, err := textfile.Secret(path)
	if errors.Is(err, textfile.ErrEmpty) {
		return nil, fmt.Errorf("%s must hold a secret, as B3SCALE_API_JWT_SECRET has it; `openssl rand -hex 32` makes one", path)
	}
	return []byte(text), err
}

// b3Tokens lets the bearers of our own tokens in.
type b3Tokens struct{ s *httpapi.Server }

func (t b3Tokens) Identify(r *http.Request) (b3api.Identity, int) {
	who, status := t.s.Identify(r)
	if who.Open && r.Context().Value(publicRequest{}) != nil { // a proxy on loopback speaks for the whole world
		return b3api.Identity{}, http.StatusUnauthorized
	}
	return b3api.Identity(who), status
}
