package upstream

// This file wakes queued requests when all regular backends of their pool have become unusable, so that they can move
// to backup backends or a fallback pool.

// wakeStranded makes queued requests pick again if their pool has no usable regular backend but has an alternative. The
// caller must hold s.mu, at least for reading.
func (s *Set) wakeStranded() {
	if s.waiting.Load() == 0 {
		return
	}
	for _, p := range s.pools {
		if p.waiting.Load() == 0 {
			continue
		}
		first, backup := s.usable(p.id)
		if !first && (backup || s.fallsBack(p.id)) {
			p.wake(!backup)
		}
	}
}

// usable reports whether a pool has regular backends, and backup backends, that accept new requests. It ignores
// connection limits.
func (s *Set) usable(pool string) (first, backup bool) {
	for b := range s.view.PoolBackends(pool) {
		if u := s.byID[b.ID]; u != nil && u.Allowed(New) {
			first, backup = first || !u.Backup(), backup || u.Backup()
		}
	}
	return first, backup
}

// fallsBack reports whether a pool has a usable fallback pool.
func (s *Set) fallsBack(pool string) bool {
	pools, _ := s.view.Fallbacks(pool)
	for _, id := range pools[min(1, len(pools)):] {
		if first, backup := s.usable(id); first || backup {
			return true
		}
	}
	return false
}

// wake removes waiting requests from the pool's queue so that they pick a backend again. Requests that are waiting for
// a backup backend are included only if backups is true.
func (p *Pool) wake(backups bool) {
	p.mu.Lock()
	var woken []*Ticket
	for t := range p.line.All {
		if (backups || !t.Backup) && (t.Only == nil || !t.Only.Allowed(t.Mode)) {
			woken = append(woken, t)
		}
	}
	for _, t := range woken {
		p.remove(t)
	}
	p.mu.Unlock()
	for _, t := range woken {
		t.Ready(t, Attempt{})
	}
}
