package route

// Order lists the ids of the routes in the order in which they are tried.
func (t *Table) Order() []string {
	ids := make([]string, 0, t.Len())
	for _, e := range t.entries.Ascend(0) {
		ids = append(ids, e.rule.route.ID)
	}
	return ids
}
