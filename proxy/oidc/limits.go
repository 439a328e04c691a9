package oidc

import (
	"maps"
	"net/http"
	"sync"
	"time"
)

const (
	// maxSlots limits the logins that wait for one provider, so that a hung provider cannot occupy all of the node's workers.
	// maxClientSlots is the same limit for one client.
	maxSlots       = 256
	maxClientSlots = 64
	// maxUsed limits the completed logins that a node remembers.
	maxUsed = 1 << 14
)

func busy() *Error {
	return &Error{Status: http.StatusServiceUnavailable, Code: CodeUnavailable, Text: "Too many logins are waiting for the provider. Please try again in a moment."}
}

// slots counts the logins that wait for a provider.
type slots struct {
	mu       sync.Mutex // guards the fields below
	total    int
	byClient map[string]int
}

// take reserves a slot, and reports whether one was free. An empty client has no limit of its own.
func (s *slots) take(client string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	hasTooMany := client != "" && s.byClient[client] >= maxClientSlots
	if s.total >= maxSlots || hasTooMany {
		return false
	}
	if s.byClient == nil {
		s.byClient = map[string]int{}
	}
	s.total++
	s.byClient[client]++
	return true
}

func (s *slots) release(client string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	s.byClient[client]--
	if s.byClient[client] == 0 {
		delete(s.byClient, client)
	}
}

// usedLogins remembers the logins that this node has completed, until they expire. It is a second defense, because the
// browser forgets a login's secret and the provider accepts each code once.
type usedLogins struct {
	mu    sync.Mutex // guards until
	until map[string]time.Time
}

func (u *usedLogins) has(id string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, ok := u.until[id]
	return ok
}

func (u *usedLogins) add(id string, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.until) >= maxUsed {
		maps.DeleteFunc(u.until, func(_ string, until time.Time) bool { return now.After(until) })
	}
	if u.until == nil || len(u.until) >= maxUsed {
		u.until = map[string]time.Time{}
	}
	u.until[id] = now.Add(LoginLifetime)
}
