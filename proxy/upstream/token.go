package upstream

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"

	"github.com/lbnode/lbnode/proxy/admission"
)

// tokenSize is the number of MAC bytes in a sticky cookie. 128 bits cannot be guessed.
const tokenSize = 16

// stickyKeys is an immutable, non-empty list of keys. The first is used for new cookies.
type stickyKeys struct {
	keys   [][]byte
	passes admission.Keys // derived from keys
}

// tokens caches a backend's sticky cookie values for one list of keys.
type tokens struct {
	by   *stickyKeys
	list []string
}

// SetStickyKeys replaces the keys for sticky cookies. Callers that index backends by token must rebuild the index; see
// StickyGen.
func (s *Set) SetStickyKeys(keys [][]byte) {
	if len(keys) == 0 {
		keys = [][]byte{nil}
	}
	s.sticky.Store(&stickyKeys{keys, admission.DeriveKeys(keys)})
	s.stickyGen.Add(1)
}

// StickyGen returns a number that changes whenever the sticky cookie keys change.
func (s *Set) StickyGen() uint64 { return s.stickyGen.Load() }

// Tokens returns the sticky cookie values that identify this backend, one per key. New cookies use the first. A token
// is an HMAC of the backend's id, so it cannot be forged, reveals nothing about the backend, and is the same on every
// node.
func (u *Upstream) Tokens() []string {
	by := u.set.sticky.Load()
	if t := u.tokens.Load(); t != nil && t.by == by {
		return t.list
	}
	t := &tokens{by: by}
	for _, key := range by.keys {
		m := hmac.New(sha256.New, key)
		m.Write([]byte(u.id))
		t.list = append(t.list, base64.RawURLEncoding.EncodeToString(m.Sum(nil)[:tokenSize]))
	}
	u.forgetTokens()
	u.tokens.Store(t)
	for _, token := range t.list {
		u.set.byToken.Store(token, u)
	}
	return t.list
}

func (u *Upstream) forgetTokens() {
	if t := u.tokens.Load(); t != nil {
		for _, token := range t.list {
			u.set.byToken.CompareAndDelete(token, u)
		}
	}
}

// CookiePath returns the path of the sticky cookie of the backend's pool.
func (u *Upstream) CookiePath() string {
	return u.currentPool.Load().conf.Load().Sticky.WithDefaults().Path
}

// ByToken returns the backend of a pool with sticky sessions that a token identifies, or nil.
func (s *Set) ByToken(token string) *Upstream {
	found, _ := s.byToken.Load(token)
	u, _ := found.(*Upstream)
	return u
}
