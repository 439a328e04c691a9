package state

// Rebase carries over the backend changes that turned base into fork, and returns next with those changes. A node
// without a leader makes such changes in memory. next is a later version of base, and takes precedence wherever it has
// changed too. Rebase returns next itself if no change is left.
func Rebase(base, fork, next *View) *View {
	var t *txn
	for _, id := range fork.Changed(base, KindBackend) {
		own, ok := fork.Backend(id)
		if !ok || !sameDiscovery(base, next, own.Pool) {
			continue
		}
		old, _ := base.Backend(id)
		stored, _ := next.Backend(id)
		if b := rebaseBackend(old, own, stored); b != nil {
			if t == nil {
				t = next.txn()
			}
			t.put(b)
		}
	}
	if t == nil {
		return next
	}
	return t.commit()
}

// sameDiscovery reports whether a pool exists in both views with the same DNS discovery settings.
func sameDiscovery(a, b *View, pool string) bool {
	p, inA := a.Pool(pool)
	q, inB := b.Pool(pool)
	return inA && inB && p.Discover == q.Discover
}

// rebaseBackend merges a node's own version of a backend with the stored one. old is their common ancestor. old and
// stored are nil if the backend does not exist. The result is nil if the stored version applies.
func rebaseBackend(old, own, stored *Backend) *Backend {
	switch {
	case old == nil && stored == nil:
		return own
	case stored == nil || stored.Address != own.Address || stored.Pool != own.Pool:
		return nil
	}
	merged := *stored
	keepsSpec := old != nil && old.ModifyIndex == stored.ModifyIndex && own.ModifyIndex != old.ModifyIndex
	if keepsSpec {
		merged = *own
	}
	// A backend that the leader has only just discovered has no verdict yet, and must not lose its traffic meanwhile.
	merged.Verdict, merged.VerdictText = own.Verdict, own.VerdictText
	if stored.Verdict != VerdictUnknown && (old == nil || old.Verdict != stored.Verdict) {
		merged.Verdict, merged.VerdictText = stored.Verdict, stored.VerdictText
	}
	if !keepsSpec && merged.Verdict == stored.Verdict {
		return nil
	}
	return &merged
}
