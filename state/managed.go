package state

// Sources and DNS discovery both manage backends on behalf of the operator. This file holds the rules that they share.

// Managed reports whether a source or DNS discovery manages an object. Export and prune leave managed objects alone. The
// pools in planned, which may be nil, take precedence over the stored pools.
func (v *View) Managed(o Object, planned map[string]*PoolSpec) bool {
	b, ok := o.(*Backend)
	if ownerOf(o) != nil || !ok {
		return ownerOf(o) != nil
	}
	if p := planned[b.Pool]; p != nil {
		return p.Finds(b)
	}
	p, ok := v.Pool(b.Pool)
	return ok && p.Finds(b)
}

// Listing holds the fields of a backend that a source or DNS sets, and that an operator may override.
type Listing struct {
	Weight int
	Backup bool
}

// Relisted returns the spec of a managed backend whose listing has changed from was to now. A field that differs from was
// is an operator's override and keeps its value. If the backend has returned after an absence, its pending removal is
// canceled.
func (s BackendSpec) Relisted(was, now Listing, returned bool) BackendSpec {
	if s.Weight == was.Weight {
		s.Weight = now.Weight
	}
	if s.Backup == was.Backup {
		s.Backup = now.Backup
	}
	if returned && s.AdminState == AdminDecommissioned {
		s.AdminState = AdminReady
	}
	return s
}
