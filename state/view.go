package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/btree"
)

// View is an immutable picture of everything replicated, as of one log index. All methods may be called
// by any number of goroutines; nothing reached through a view may be changed.
type View struct {
	Index     uint64 // last applied log index
	Term      uint64 // its term
	ClusterID string // "" until the first entry
	// FormerIDs are those that the cluster had before it was recovered from the loss of its quorum, the oldest first.
	FormerIDs []string
	ConfigGen uint64 // index of the last change an operator made: routing must be compiled again when it moves
	StateGen  uint64 // index of the last change of a verdict or drain

	trees    map[Kind]btree.Map[string, Object] // by id
	index    index
	results  btree.Map[string, *kept]    // by request id
	byResult btree.Map[uint64, string]   // log index → request id
	history  btree.Map[uint64, *Change]  // by log index
	pending  btree.Map[uint64, *Pending] // by log index
	bbb      bbbTrees
	nodes    []Node // by id

	protocol    uint8  // see Protocol
	historyBase uint64 // see HistoryBase
	historySize int    // bytes, by Change.weight
	largeChange uint64 // index of the newest large one
	incoming    []incoming
}

// kept is a remembered result.
type kept struct {
	RequestID   string `json:"request_id"`
	Fingerprint string `json:"fingerprint"` // hash of what the command asked for
	Result      Result `json:"result"`
}

// NewView returns the empty view.
func NewView() *View {
	return &View{trees: map[Kind]btree.Map[string, Object]{}}
}

// Protocol is the lowest command protocol of which a program understands all that is in the view, and all that the log
// which led to it says.
func (v *View) Protocol() uint8 { return max(v.protocol, FirstProtocol) }

// Get returns an object by kind and id, or nil.
func (v *View) Get(k Kind, id string) Object {
	o, _ := v.trees[k].Get(id)
	return o
}

// All goes through the objects of a kind in the order of their ids.
func (v *View) All(k Kind) iter.Seq[Object] { return btree.Values(v.trees[k].Ascend("")) }

// Len returns how many objects of a kind there are.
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

// Backends goes through all backends by id.
func (v *View) Backends() iter.Seq[*Backend] { return all[*Backend](v, KindBackend) }

// Pools goes through all pools by id.
func (v *View) Pools() iter.Seq[*Pool] { return all[*Pool](v, KindPool) }

// Routes goes through all routes by id.
func (v *View) Routes() iter.Seq[*Route] { return all[*Route](v, KindRoute) }

// Frontends goes through all frontends by id.
func (v *View) Frontends() iter.Seq[*Frontend] { return all[*Frontend](v, KindFrontend) }

// Tokens goes through all tokens by id.
func (v *View) Tokens() iter.Seq[*Token] { return all[*Token](v, KindToken) }

// Certificates goes through all certificates by id.
func (v *View) Certificates() iter.Seq[*Certificate] { return all[*Certificate](v, KindCertificate) }

// FindBackends resolves what an operator typed for a backend: an id, else an address. An address matches
// exactly (but for case, default port and trailing slashes), else, if it has no path of its own, every
// backend on that host and port, so that https://node23.example.org finds
// https://node23.example.org/bigbluebutton/api/, and the other way round.
func (v *View) FindBackends(ref string) []*Backend {
	if b, ok := v.Backend(ref); ok {
		return []*Backend{b}
	}
	key := addressKey(ref)
	if key == "" {
		return nil
	}
	if found := v.addressed(key + "\x00"); len(found) > 0 {
		return found
	}
	if a, _ := ParseAddress(ref); a.Base == "" {
		return v.addressed(key + "/")
	}
	if host, ok := strings.CutSuffix(key, "/bigbluebutton/api"); ok {
		return v.addressed(host + "\x00")
	}
	return nil
}

func (v *View) addressed(prefix string) []*Backend {
	return slices.Collect(indexed[*Backend](v, KindBackend, backendsByAddress+prefix))
}

// Changed returns the ids of the objects of a kind that are not the same in another view: new ones, those that are gone
// and those that have changed, in the order of their ids. Views of which one came from the other share what has not
// changed, and only what they do not share is looked at.
func (v *View) Changed(old *View, k Kind) []string { return btree.Diff(old.trees[k], v.trees[k]) }

// maxResults bounds the remembered results: by position in the log, so that every node forgets alike.
const maxResults = 4096

func (v *View) remember(batch *btree.Batch, requestID, fingerprint string, r Result) {
	if requestID == "" {
		return
	}
	v.results.Set(batch, requestID, &kept{RequestID: requestID, Fingerprint: fingerprint, Result: r})
	v.byResult.Set(batch, r.Index, requestID)
	for v.byResult.Len() > maxResults {
		at, oldest := v.byResult.Min()
		v.byResult.Delete(batch, at)
		v.results.Delete(batch, oldest)
	}
}
