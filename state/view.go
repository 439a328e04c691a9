package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/btree"
)

// View is an immutable snapshot of the replicated state at one log index. It is safe for concurrent use. Callers must
// not modify anything reachable from a View.
type View struct {
	Index     uint64 // last applied log index
	Term      uint64 // Raft term of that entry
	ClusterID string // empty until the first entry is applied
	// FormerIDs lists the ids that the cluster had before each recovery from a lost quorum, oldest first.
	FormerIDs []string
	ConfigGen uint64 // log index of the last configuration change; routes are recompiled when it changes
	StateGen  uint64 // log index of the last change to observed state, such as backend health

	trees    map[Kind]btree.Map[string, Object] // objects by kind and id
	index    index
	results  btree.Map[string, *cachedResult] // cached results by request id
	byResult btree.Map[uint64, string]        // log index → request id
	history  btree.Map[uint64, *Change]       // by log index
	pending  btree.Map[uint64, *Pending]      // by log index
	bbb      bbbTrees
	nodes    []Node // sorted by id

	groups      btree.Map[string, *Group]  // by source/name
	writers     btree.Map[string, *Writer] // by source/name
	owned       btree.Map[string, int]     // number of objects by source; derived, like index
	groupCounts btree.Map[string, int]     // number of groups by source; derived, like index

	protocol    uint8  // highest command protocol version applied so far
	historyBase uint64 // the history has every change made after this log index
	historySize int    // sum of Change.weight over the history, in bytes
	largeChange uint64 // log index of the newest history entry that exceeds the normal size limit
	incoming    []incoming
}

// cachedResult is the result of a command, kept so that retries get the same response.
type cachedResult struct {
	RequestID   string `json:"request_id"`
	Fingerprint string `json:"fingerprint"` // hash of the command's content
	Result      Result `json:"result"`
}

// NewView returns the empty view.
func NewView() *View {
	return &View{trees: map[Kind]btree.Map[string, Object]{}}
}

// Protocol returns the lowest command protocol that supports everything in the view and every log entry that led to it.
func (v *View) Protocol() uint8 { return max(v.protocol, FirstProtocol) }

// Get returns an object by kind and id, or nil.
func (v *View) Get(k Kind, id string) Object {
	o, _ := v.trees[k].Get(id)
	return o
}

// All yields the objects of a kind in id order.
func (v *View) All(k Kind) iter.Seq[Object] { return btree.Values(v.trees[k].Ascend("")) }

// Len returns the number of objects of a kind.
func (v *View) Len(k Kind) int { return v.trees[k].Len() }

func get[T Object](v *View, k Kind, id string) (T, bool) {
	o, ok := v.Get(k, id).(T)
	return o, ok
}

func all[T Object](v *View, k Kind) iter.Seq[T] {
	return func(yield func(T) bool) {
		for o := range v.All(k) {
			if !yield(o.(T)) {
				return
			}
		}
	}
}

// Backend returns a backend by id.
func (v *View) Backend(id string) (*Backend, bool) { return get[*Backend](v, KindBackend, id) }

// Pool returns a pool by id.
func (v *View) Pool(id string) (*Pool, bool) { return get[*Pool](v, KindPool, id) }

// Route returns a route by id.
func (v *View) Route(id string) (*Route, bool) { return get[*Route](v, KindRoute, id) }

// Frontend returns a frontend by id.
func (v *View) Frontend(id string) (*Frontend, bool) { return get[*Frontend](v, KindFrontend, id) }

// Token returns a token by id.
func (v *View) Token(id string) (*Token, bool) { return get[*Token](v, KindToken, id) }

// Certificate returns a certificate by id.
func (v *View) Certificate(id string) (*Certificate, bool) {
	return get[*Certificate](v, KindCertificate, id)
}

// Network returns a network by its id.
func (v *View) Network(id string) (*Network, bool) { return get[*Network](v, KindNetwork, id) }

// Backends yields all backends in id order.
func (v *View) Backends() iter.Seq[*Backend] { return all[*Backend](v, KindBackend) }

// Pools yields all pools in id order.
func (v *View) Pools() iter.Seq[*Pool] { return all[*Pool](v, KindPool) }

// Routes yields all routes in id order.
func (v *View) Routes() iter.Seq[*Route] { return all[*Route](v, KindRoute) }

// Frontends yields all frontends in id order.
func (v *View) Frontends() iter.Seq[*Frontend] { return all[*Frontend](v, KindFrontend) }

// Tokens yields all tokens in id order.
func (v *View) Tokens() iter.Seq[*Token] { return all[*Token](v, KindToken) }

// Certificates yields all certificates in id order.
func (v *View) Certificates() iter.Seq[*Certificate] { return all[*Certificate](v, KindCertificate) }

// FindBackends returns the backends that match ref, which is an id or an address. Addresses are compared ignoring case,
// default ports and trailing slashes. If there is no exact match, an address without a path matches every backend on
// that host and port. For example, https://node23.example.org finds https://node23.example.org/bigbluebutton/api/, and
// vice versa.
func (v *View) FindBackends(ref string) []*Backend {
	if b, ok := v.Backend(ref); ok {
		return []*Backend{b}
	}
	key := addressKey(ref)
	if key == "" {
		return nil
	}
	if found := v.backendsAt(key + "\x00"); len(found) > 0 {
		return found
	}
	if a, _ := ParseAddress(ref); a.Base == "" {
		return v.backendsAt(key + "/")
	}
	if host, ok := strings.CutSuffix(key, "/bigbluebutton/api"); ok {
		return v.backendsAt(host + "\x00")
	}
	return nil
}

func (v *View) backendsAt(prefix string) []*Backend {
	return slices.Collect(indexed[*Backend](v, KindBackend, backendsByAddress+prefix))
}

// Changed returns the sorted ids of the objects of kind k that were added, removed or modified since old. It skips the
// tree nodes that the two views share, so its cost is proportional to the number of changes.
func (v *View) Changed(old *View, k Kind) []string { return btree.Diff(old.trees[k], v.trees[k]) }

// maxResults is the number of cached results. Eviction follows log order, so that every node keeps the same results.
const maxResults = 4096

func (v *View) cacheResult(batch *btree.Batch, requestID, fingerprint string, r Result) {
	if requestID == "" {
		return
	}
	v.results.Set(batch, requestID, &cachedResult{RequestID: requestID, Fingerprint: fingerprint, Result: r})
	v.byResult.Set(batch, r.Index, requestID)
	for v.byResult.Len() > maxResults {
		at, oldest := v.byResult.Min()
		v.byResult.Delete(batch, at)
		v.results.Delete(batch, oldest)
	}
}
