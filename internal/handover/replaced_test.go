package handover

import "testing"

func TestReplace(t *testing.T) {
	tests := []struct {
		name    string
		changes []Replacements
		want    Running
	}{
		{"once", []Replacements{{"b": {"a"}}}, Running{"b": 3, "other": 1}},
		{"twice", []Replacements{{"b": {"a"}}, {"c": {"b"}}}, Running{"c": 3}},
		{"unrelated change", []Replacements{{"b": {"a"}}, {"c": nil}}, Running{"b": 3, "c": 0}},
		{"split and joined", []Replacements{{"b": {"a"}, "c": {"a"}}, {"d": {"b", "c"}}}, Running{"d": 3}},
		{"rolled back", []Replacements{{"b": {"a"}}, {"a": {"b"}}}, Running{"a": 3}},
		{"added again", []Replacements{{"b": {"a"}}, {"a": nil}}, Running{"a": 3, "b": 0}},
		{"deleted and restored", []Replacements{{"b": {"a"}}, {}, {"b": nil}}, Running{"b": 3}},
	}
	for _, tt := range tests {
		p := &Predecessor{old: []*oldProcess{{running: Running{"a": 3, "other": 1}, quiet: true}}}
		for _, change := range tt.changes {
			p.Replace(change)
		}
		for backend, want := range tt.want {
			if got := p.InFlight(backend); got != want {
				t.Errorf("%s: InFlight(%q) = %d, want %d", tt.name, backend, got, want)
			}
		}
	}
}
