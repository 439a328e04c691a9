package route

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/balance"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// canary is the new version of a group during a rollout.
type canary struct {
	group *Group
	rollout
	share uint64 // in percent
	salt  uint64 // varies the clients that hashing algorithms move first from one rollout to the next
}

// rollout holds the properties of a rollout that never change.
type rollout struct {
	index uint64 // its create_index
	marks bool   // see state.RolloutSpec.MarksSessions
}

func rolloutOf(v *state.View, b *state.Backend) rollout {
	if b.Canary.Rollout == "" {
		return rollout{}
	}
	r, ok := v.Rollout(b.Canary.Rollout)
	if !ok {
		return rollout{}
	}
	return rollout{index: r.CreateIndex, marks: r.MarksSessions}
}

// addCanary attaches the new version's backends to g, which holds the old version. Each version is the first reserve of
// the other, so that a request fails only if neither version can serve it. one is any backend of the new version.
func (g *Group) addCanary(alg state.Algorithm, members []balance.Member, one *tagged) {
	g.reserve = true
	oldLast, newLast := *g, *g
	newLast.members, newLast.picker, newLast.isCanary = members, balance.New(alg, members), true
	newFirst := newLast
	g.backups, newFirst.backups = &newLast, &oldLast
	g.canary = &canary{group: &newFirst, rollout: one.rollout, share: uint64(one.canary.Share), salt: xxhash.Sum64String(one.canary.Rollout)}
}

// Canary reports whether the group consists of the new version's backends in a rollout.
func (g *Group) Canary() bool { return g.isCanary }

// InRollout reports whether the group's pool has a rollout, so that the request needs [Match.ChooseVersion].
func (g *Group) InRollout() bool { return g.canary != nil }

// sessionSeparator divides the value of a sticky cookie into the backend's token and an optional session.
const sessionSeparator = "."

// Session is the session that a request belongs to or begins during a rollout. A rollout compares only the sessions that
// began in the same step, because new visitors ask for other things than regular ones.
type Session struct {
	Client   upstream.Client // 0 if the session began before the rollout
	inCookie bool
}

// Append appends the session's part of a sticky cookie's value, if it has one.
func (s Session) Append(dst []byte) []byte {
	if !s.inCookie {
		return dst
	}
	return strconv.AppendUint(append(dst, sessionSeparator...), uint64(s.Client), 16)
}

func (s Session) text() string { return string(s.Append(nil)) }

// sessionIn returns the session in an entry of a sticky cookie. It is empty if there is none.
func sessionIn(entry string) Session {
	_, text, found := strings.Cut(entry, sessionSeparator)
	if !found {
		return Session{}
	}
	n, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return Session{}
	}
	return Session{Client: upstream.Client(n), inCookie: true}
}

// sessionOf returns the session that the request's sticky cookie has for a backend, or 0 if there is none.
func (s *Sticky) sessionOf(r *Request, home *upstream.Upstream) upstream.Client {
	var buf [maxEntries]string
	for _, entry := range s.entries(&buf, r.Header.Values("Cookie")) {
		if token, _, _ := strings.Cut(entry, sessionSeparator); slices.Contains(home.Tokens(), token) {
			return sessionIn(entry).Client
		}
	}
	return 0
}

// ChooseVersion switches m to the new version for the rollout's share of requests, and identifies the request's client
// and session. A sticky session, whose backend is home, stays on its version. With a hashing algorithm, the key selects
// the version, so that a rising share moves clients only from the old version to the new version.
func (m *Match) ChooseVersion(r *Request, home *upstream.Upstream) (upstream.Client, Session) {
	c := m.Group.canary
	key := m.Target.Key(r)
	address := clientid.Of(r.Client).As16()
	sender := upstream.NewClient(xxhash.Sum64(address[:]), false)
	id := action.RandomNumber()
	number := action.RandomNumber()
	if key != 0 {
		sender = upstream.NewClient(key, true)
		id = key
		number = (key ^ c.salt) * 0x9E3779B97F4A7C15 >> 32
	}
	begun := upstream.NewSession(id, c.index, int(c.share))
	if home == nil {
		if number%100 < c.share {
			m.Group = c.group
		}
		return sender, Session{Client: begun, inCookie: c.marks && c.share > 0}
	}
	if home.Canary() {
		m.Group = c.group
	}
	if session := m.Target.Sticky.sessionOf(r, home); session.SameRollout(begun) {
		return session, Session{Client: session, inCookie: c.marks}
	}
	return sender.AsRegular(), Session{}
}
