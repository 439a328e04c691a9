package route

import (
	"github.com/cespare/xxhash/v2"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/balance"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// canary is the new version of a group during a rollout.
type canary struct {
	group *Group
	share uint64 // in percent
	salt  uint64 // varies the clients that hashing algorithms move first from one rollout to the next
}

// addCanary attaches the new version's backends to g, which holds the old version. Each version is the first reserve of
// the other, so that a request fails only if neither version can serve it.
func (g *Group) addCanary(alg state.Algorithm, members []balance.Member, mark state.Canary) {
	g.reserve = true
	oldLast, newLast := *g, *g
	newLast.members, newLast.picker, newLast.isCanary = members, balance.New(alg, members), true
	newFirst := newLast
	g.backups, newFirst.backups = &newLast, &oldLast
	g.canary = &canary{group: &newFirst, share: uint64(mark.Share), salt: xxhash.Sum64String(mark.Rollout)}
}

// Canary reports whether the group consists of the new version's backends in a rollout.
func (g *Group) Canary() bool { return g.isCanary }

// InRollout reports whether the group's pool has a rollout, so that the request needs [Match.ChooseVersion].
func (g *Group) InRollout() bool { return g.canary != nil }

// ChooseVersion switches m to the new version for the rollout's share of requests, and identifies the request's client.
// A sticky session, whose backend is home, stays on its version. With a hashing algorithm, the key selects the version,
// so that a rising share moves clients only from the old version to the new version.
func (m *Match) ChooseVersion(r *Request, home *upstream.Upstream) upstream.Client {
	c, key := m.Group.canary, m.Target.Key(r)
	client := key
	if key == 0 {
		address := r.Client.As16()
		client = xxhash.Sum64(address[:])
	}
	number := action.RandomNumber()
	if key != 0 {
		number = (key ^ c.salt) * 0x9E3779B97F4A7C15 >> 32
	}
	if home != nil && home.Canary() || home == nil && number%100 < c.share {
		m.Group = c.group
	}
	return upstream.NewClient(client, key != 0 || home != nil)
}
