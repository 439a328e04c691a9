package state

// Owner returns the pool that an object belongs to, which decides whether a token that is bound to pools may change it.
// It returns "" if the object belongs to no pool.
func Owner(s Spec) string {
	if s, ok := s.(scoped); ok {
		return s.scope()
	}
	return ""
}

// PoolsOf returns every pool that a spec of any kind refers to. Storing the spec creates those that do not exist.
func PoolsOf(s Spec) []string {
	if s, ok := s.(pooled); ok {
		return s.Pools()
	}
	return nil
}
