package jwks

import (
	"sync"
	"weak"
)

// Store shares the keys of an issuer among all who name its URL, for as long as somebody does. The zero value is ready.
type Store struct {
	mu   sync.Mutex // guards keys
	keys map[string]weak.Pointer[Keys]
}

// Of gives the keys of a URL.
func (s *Store) Of(url string) *Keys {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.keys[url].Value(); k != nil {
		return k
	}
	next := make(map[string]weak.Pointer[Keys], len(s.keys)+1)
	for url, p := range s.keys {
		if p.Value() != nil {
			next[url] = p
		}
	}
	k := New(url)
	next[url], s.keys = weak.Make(k), next
	return k
}
