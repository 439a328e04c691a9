package plan

import (
	"maps"
	"slices"
	"time"
)

// routine lists the commands that the test runs around the steps.
var routine = []string{
	"add vip ADDRESS --id ID",
	"token create ID --role operator --note TEXT --request-id KEY",
	"token create ID --site HOST",
	"plan --file FILE --output json",
	"set site HOST --wait=false --dry-run",
	"delete site HOST --dry-run",
	"unexpose HOST --dry-run",
	"confirm INDEX",
	"snapshot save FILE",
	"export --consistency linearizable",
}

// EnoughSeeds is the number of plans that together use every variant.
const EnoughSeeds = 1000

// Usage holds what plans do. The tests of lbctl compare it with what the product offers.
type Usage struct {
	Commands [][]string // the arguments of lbctl
	Fields   Fields     // those of sites, with one of their values
	Variants map[string]bool
}

// UsageOf returns what the plans of the first seeds do, if all of their edits are accepted.
func UsageOf(seeds uint64) Usage {
	u := Usage{Fields: Fields{}, Variants: map[string]bool{}}
	u.addLines(slices.Concat(Setup, routine))
	for seed := range seeds {
		sites := map[Lane]Site{}
		for _, s := range Generate(seed).Steps {
			if s.Lane.IsSite() && sites[s.Lane].Lane == "" {
				sites[s.Lane] = NewSite(s.Lane)
			}
			sites[s.Lane] = u.add(sites[s.Lane], s)
		}
	}
	return u
}

func (u *Usage) addLines(lines []string) {
	for _, line := range lines {
		if line != "" {
			u.Commands = append(u.Commands, Words(line))
		}
	}
}

func (u *Usage) add(site Site, s Step) Site {
	name := s.Op + " " + s.With
	op := FindOp(s.Op)
	if op.Edit == nil {
		if !u.Variants[name] {
			u.addLines(s.Variant().Lines())
		}
		if s.Op == "compare" {
			maps.Copy(u.Fields, ParseFields(s.Variant().Fields))
		}
		u.Variants[name] = true
		return site
	}
	e, ok := op.Edit(site, s, s.Variant())
	if !ok {
		return site
	}
	u.Variants[name] = true
	maps.Copy(u.Fields, e.fields())
	safety := s.Safety.Flags(time.Minute)
	switch s.Way {
	case Command, Keys, Expose, Object:
		u.Commands = append(u.Commands, append(site.Command(e, s.Way), safety...))
	case File:
		u.Commands = append(u.Commands, append([]string{"apply", "--file", "FILE"}, safety...))
	}
	if s.Safety == Unconfirmed {
		return site
	}
	return site.Apply(e)
}
