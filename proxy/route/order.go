package route

// Order returns the route ids in order of precedence. A route with several hosts has the position of its most specific host.
func (t *Table) Order() []string {
	ids := make([]string, 0, t.Len())
	seen := make(map[string]bool, t.Len())
	for _, e := range t.entries.Ascend(0) {
		if id := e.rule.route.ID; !seen[id] {
			ids, seen[id] = append(ids, id), true
		}
	}
	return ids
}
