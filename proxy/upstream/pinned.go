package upstream

// Pin counts a connection that belongs to one client's connection; Unpin follows when it is closed.
func (s *Set) Pin() { s.pinned.Add(1) }

// Unpin ends what Pin began.
func (s *Set) Unpin() { s.pinned.Add(-1) }

// Pinned is the number of connections to backends that belong to one client's connection each.
func (s *Set) Pinned() int64 { return s.pinned.Load() }
