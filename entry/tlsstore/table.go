package tlsstore

import (
	"crypto/tls"
	"maps"
	"slices"

	"github.com/lbnode/lbnode/internal/btree"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// entry is a parsed certificate from the replicated state.
type entry struct {
	id      string
	version version

	cert      *tls.Certificate
	names     []string
	hostsOnly bool
	listeners []string
	fallback  bool
	owner     string
}

// servesOn reports whether a listener may present the certificate. l is nil for a port without a listener. A source
// cannot put a certificate on the listener of another owner.
func (e *entry) servesOn(l *state.Listener) bool {
	return len(e.listeners) == 0 || l != nil && slices.Contains(e.listeners, l.ID) && (e.owner == "" || e.owner == l.OwnedBy())
}

// version identifies a revision of a certificate, so that unchanged certificates are not parsed again.
type version struct{ modified, pair uint64 }

func versionOf(c *state.Certificate) version {
	if c.Issuance == nil {
		return version{modified: c.ModifyIndex}
	}
	return version{c.ModifyIndex, c.Issuance.Pair}
}

// table is an immutable index of the certificates in a view. Names are exact or *.suffix.
type table struct {
	view      *state.View
	byID      btree.Map[string, *entry]
	byName    btree.Map[string, []*entry]           // in order of preference
	byIP      []*entry                              // certificates with IP addresses, in order of preference
	fallbacks []*entry                              // in order of preference
	ordered   btree.Map[string, *state.Certificate] // certificates that have issuers, by name and ID; see orderKey
	unusable  map[string]error                      // why certificates could not be loaded, by ID
}

// Update loads the certificates that have changed in v. A certificate that cannot be loaded is skipped and logged once,
// and tried again by each Update.
func (s *Store) Update(v *state.View) {
	s.updateClientAuth(v)
	defer s.wakeWaiters()
	old := s.table.Load()
	t, batch := *old, new(btree.Batch)
	t.view, t.unusable = v, map[string]error{}
	ids := slices.AppendSeq(v.Changed(old.view, state.KindCertificate), maps.Keys(old.unusable))
	challenges := false
	for _, id := range ids {
		before, _ := old.view.Certificate(id)
		c, _ := v.Certificate(id)
		challenges = challenges || hasChallenge(before) || hasChallenge(c)
		t.replaceOrders(batch, before, c)

		issued := c != nil && c.PrivateKey != ""
		if e, ok := t.byID.Get(id); ok && issued && e.version == versionOf(c) {
			continue
		} else if ok {
			t.remove(batch, e)
		}
		if !issued {
			continue
		}
		keyring, _ := s.cfg.Box()
		if e, err := read(c, keyring); err != nil {
			t.unusable[id] = err
			s.report(c, err)
		} else {
			t.add(batch, e)
		}
	}
	if challenges {
		s.challenges.Store(challengesOf(v))
	}
	s.table.Store(&t)
}

func (t *table) add(batch *btree.Batch, e *entry) {
	with := func(list []*entry, name string) []*entry {
		list = append(slices.Clip(list), e)
		sortByPreference(list, name)
		return list
	}
	t.byID.Set(batch, e.id, e)
	for _, name := range e.names {
		list, _ := t.byName.Get(name)
		t.byName.Set(batch, name, with(list, name))
	}
	if len(e.cert.Leaf.IPAddresses) > 0 && !e.hostsOnly {
		t.byIP = with(t.byIP, "")
	}
	if e.fallback {
		t.fallbacks = with(t.fallbacks, "")
	}
}

func (t *table) remove(batch *btree.Batch, e *entry) {
	without := func(list []*entry) []*entry {
		return slices.DeleteFunc(slices.Clone(list), func(o *entry) bool { return o == e })
	}
	t.byID.Delete(batch, e.id)
	for _, name := range e.names {
		if list, _ := t.byName.Get(name); len(list) > 1 {
			t.byName.Set(batch, name, without(list))
		} else {
			t.byName.Delete(batch, name)
		}
	}
	t.byIP, t.fallbacks = without(t.byIP), without(t.fallbacks)
}

// named returns the certificates for name, followed by the wildcards that match it.
func (t *table) named(name string) []*entry {
	exact, _ := t.byName.Get(name)
	wild, _ := t.byName.Get(hostname.Wildcard(name))
	return slices.Concat(exact, wild)
}
