package action

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"hash"
	"hash/maphash"
	"sync"
	"time"
)

const (
	loginShards = 16
	// MaxLogins is the maximum number of cached password and token checks per node.
	MaxLogins  = 1 << 16
	validTTL   = time.Hour
	invalidTTL = time.Minute
)

// Logins caches valid passwords and tokens, and invalid passwords, because a check can take tens of milliseconds. The
// cache key is an HMAC of the stored hash and the password under a per-process key. The cache therefore reveals
// neither, and changing the hash invalidates the entry.
type Logins struct {
	macs   sync.Pool // holds keyed hash.Hash values
	seed   maphash.Seed
	shards [loginShards]loginShard
	inline inlineGate // shared by all routes, so that more routes do not admit more forged tokens
}

type loginShard struct {
	mu    sync.Mutex // guards known
	known map[loginKey]login
	_     [40]byte
}

type loginKey [16]byte

type login struct {
	right bool
	until time.Time
	who   *tokenIdentity // the token's identity; nil for a password
	gen   uint64         // generation of the keys that verified the token
}

// NewLogins returns an empty cache.
func NewLogins() *Logins {
	var key [sha256.Size]byte
	_, _ = rand.Read(key[:]) // never fails: crypto/rand ends the process instead
	l := &Logins{seed: maphash.MakeSeed()}
	l.macs.New = func() any { return hmac.New(sha256.New, key[:]) }
	return l
}

func (l *Logins) key(stored, password string) loginKey {
	m := l.macs.Get().(hash.Hash)
	defer l.macs.Put(m)
	m.Reset()
	b := make([]byte, 0, 256)
	b = append(append(append(b, stored...), 0), password...) // NUL is a safe separator, because a stored hash never contains it
	_, _ = m.Write(b)                                        // never fails
	return loginKey(m.Sum(b[:0])[:len(loginKey{})])
}

func (l *Logins) shard(m loginKey) *loginShard { return &l.shards[m[0]%loginShards] }

// recall returns the cached result of a password check. ok is false on a cache miss.
func (l *Logins) recall(m loginKey) (right, ok bool) {
	e, ok := l.lookup(m)
	return e.right, ok
}

func (l *Logins) lookup(m loginKey) (login, bool) {
	s := l.shard(m)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.known[m]
	return e, ok && time.Now().Before(e.until)
}

func (l *Logins) remember(m loginKey, right bool) {
	e := login{right: right, until: time.Now().Add(invalidTTL)}
	if right {
		e.until = time.Now().Add(validTTL)
	}
	l.store(m, e)
}

func (l *Logins) store(m loginKey, e login) {
	s := l.shard(m)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = map[loginKey]login{}
	}
	if len(s.known) >= MaxLogins/loginShards {
		s.evict()
	}
	s.known[m] = e
}

// evict samples a few entries and removes the one that expires first. That is usually a wrong password, which has a
// short lifetime.
func (s *loginShard) evict() {
	const few = 8
	var first loginKey
	var until time.Time
	n := 0
	for m, e := range s.known {
		if n == 0 || e.until.Before(until) {
			first, until = m, e.until
		}
		if n++; n == few {
			break
		}
	}
	delete(s.known, first)
}
