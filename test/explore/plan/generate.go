package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	siteLanes = 5
	rounds    = 2 // the steps of Everyone come between the rounds
	roundTime = 24 * time.Second
)

// generator makes one plan. It assumes that each edit is accepted, and ignores the effects of most other steps.
type generator struct {
	rng    *rand.Rand
	plan   Plan
	faults bool
	// calm leaves the nodes alone. Most claims and findings are judged only while no node has had a trouble.
	calm  bool
	hurry bool // see OptionHurry
	sites map[Lane]Site
	// liked holds the weights of operations and of families of settings in the current lane. Each lane leaves some out
	// and prefers others, so that related steps meet ("swarm testing").
	liked map[string]int

	stories int             // the number of lanes that start with one
	told    int             // the position in the list of stories
	cluster []Step          // the steps that this round's stories have for the cluster
	alone   *Step           // the step that one of them has for the end of the round
	sequels map[Lane][]Step // what follows that step
}

// The kind of a plan depends only on its seed modulo kinds.
const kinds = 24

func hasFaults(seed uint64) bool { return seed%2 == 1 }

func isCalm(seed uint64) bool { return seed%4 == 1 }

func hurries(seed uint64) bool { return seed%6 == 4 }

func upgrades(seed uint64) bool { return seed/2%4 == 3 }

// Generate returns the plan of a seed.
func Generate(seed uint64) Plan {
	g := &generator{rng: rand.New(rand.NewPCG(seed, 0)), sites: map[Lane]Site{}, sequels: map[Lane][]Step{}}
	g.faults = hasFaults(seed)
	g.calm = isCalm(seed)
	g.hurry = hurries(seed)
	g.stories = storiesOf(seed)
	g.told = storiesBefore(seed)
	g.plan.Upgrade = upgrades(seed)
	g.plan.Nodes = pick(g.rng, []int{1, 3})
	g.plan.VIPs = g.rng.IntN(2)
	if g.plan.Nodes > 1 {
		g.plan.VIPs = pick(g.rng, []int{0, 1, 2, 3, 4})
	}
	if g.hurry {
		g.plan.Nodes = 1
		g.plan.VIPs = 0
		g.plan.Options = []string{OptionHurry}
	}
	for _, option := range slices.Sorted(maps.Keys(NodeOptions)) {
		chance := 4
		if option == "short-drain" {
			chance = 2
		}
		secondEngine := option == "portable" && slices.Contains(g.plan.Options, "epoll")
		conflicts := option == OptionHurry || secondEngine
		if g.rng.IntN(chance) == 0 && !conflicts {
			g.plan.Options = append(g.plan.Options, option)
		}
	}
	tastes := map[Lane]map[string]int{}
	alike := g.rng.IntN(2) == 0 // the same things then happen to several sites at once
	for round := range rounds {
		for n := range siteLanes {
			lane := siteLane(n)
			if round == 0 {
				g.sites[lane] = NewSite(lane)
				tastes[lane] = map[string]int{}
			}
			if alike {
				tastes[lane] = tastes["s1"]
			}
			g.liked = tastes[lane]
			g.fillSite(lane, round)
		}
		g.liked = map[string]int{}
		g.fillCluster(round)
		g.addAlone(round)
	}
	for _, lane := range slices.Sorted(maps.Keys(g.sequels)) {
		g.tell(lane, g.sequels[lane])
	}
	return g.plan
}

func siteLane(i int) Lane { return Lane(fmt.Sprint("s", i+1)) }

func pick[T any](rng *rand.Rand, values []T) T { return values[rng.IntN(len(values))] }

// liking returns the factor by which the current lane weighs an operation or a family of settings.
func (g *generator) liking(name string) int {
	if _, ok := g.liked[name]; !ok {
		g.liked[name] = pick(g.rng, []int{0, 0, 1, 1, 2, 6})
	}
	return g.liked[name]
}

// weighted returns an index with a probability that is proportional to its weight, or -1 if all are zero.
func (g *generator) weighted(count int, weight func(int) int) int {
	sums := make([]int, count)
	total := 0
	for i := range count {
		total += weight(i)
		sums[i] = total
	}
	if total == 0 {
		return -1
	}
	i, _ := slices.BinarySearch(sums, g.rng.IntN(total)+1)
	return i
}

// familyWeights makes the settings that clients notice most more frequent. The default is 1.
var familyWeights = map[string]int{"allow": 3, "deny": 2, "users": 4, "sticky": 6, "rewrite": 3, "files": 3, "auth": 2, "rate": 2, "keys": 2, "jwt": 2, "forward": 2}

func (g *generator) setting() Variant {
	i := g.weighted(len(Settings), func(i int) int {
		family, _, _ := strings.Cut(Settings[i].Name, "-")
		return g.liking(family+"-") * max(familyWeights[family], 1)
	})
	return Settings[max(i, 0)]
}

// allows reports whether the plan may have an operation.
func (g *generator) allows(op *Op) bool {
	switch {
	case op.Fault && !g.faults, op.Nodes > g.plan.Nodes:
		return false
	case g.calm && op.Scope == OnCluster:
		return op.Name == "chore" || op.Name == "rotate-key"
	case g.hurry && op.Scope == OnSite:
		return op.Takes <= 3*time.Second
	}
	return !g.hurry || op.Name != "restart"
}

func (g *generator) op(scope Scope) *Op {
	i := g.weighted(len(Ops), func(i int) int {
		op := Ops[i]
		if op.Scope != scope || !g.allows(op) {
			return 0
		}
		if op.Name == "set" || op.Name == "create" || scope != OnSite {
			return op.Weight * max(g.liking(op.Name), 2)
		}
		return op.Weight * g.liking(op.Name)
	})
	return Ops[i]
}

func (g *generator) step(lane Lane, op *Op) Step {
	s := Step{Lane: lane, Op: op.Name, Node: g.rng.IntN(g.plan.Nodes)}
	if len(op.Variants) > 0 {
		s.With = pick(g.rng, op.Variants).Name
	}
	return s
}

func (g *generator) add(s Step) time.Duration {
	g.plan.Steps = append(g.plan.Steps, s)
	takes := FindOp(s.Op).Takes + s.Variant().Lasts
	if g.hurry && s.Lane.IsSite() {
		takes /= 3
	}
	switch s.Safety {
	case UndoOnFailure:
		takes += 15 * time.Second
	case Unconfirmed:
		takes += 6 * time.Second
	}
	return takes
}

func (g *generator) fillSite(lane Lane, round int) {
	story := g.sequels[lane]
	delete(g.sequels, lane)
	if round == 0 && lane.Number() <= g.stories {
		story = g.nextStory()
	}
	used := g.tell(lane, story)
	for used < roundTime && g.sequels[lane] == nil {
		op := g.op(OnSite)
		if !g.sites[lane].Exists() {
			op = FindOp("create")
		}
		used += g.tryOp(lane, op)
	}
}

// tryOp adds a random step of an operation, if it finds one that applies. Rare conditions need several tries.
func (g *generator) tryOp(lane Lane, op *Op) time.Duration {
	for range 8 {
		if s, ok := g.siteStep(lane, op); ok && g.fit(&s) {
			return g.add(s)
		}
	}
	return 0
}

// siteStep returns a random step. It reports false if the lane's site has no path for it.
func (g *generator) siteStep(lane Lane, op *Op) (Step, bool) {
	site := g.sites[lane]
	s := g.step(lane, op)
	if op.Paths != nil {
		paths := op.Paths(site)
		if len(paths) == 0 {
			return s, false
		}
		s.Path = pick(g.rng, paths)
	}
	switch op.Name {
	case "set":
		s.With = g.setting().Name
	case "create":
		if i := g.weighted(len(targets), func(i int) int { return g.liking("target " + targets[i].Name) }); i >= 0 {
			s.With = pick(g.rng, []string{targets[i].Name, targets[i].Name, targets[i].Name, "backends", "inherit", "inherit"})
		}
		s.And = pick(g.rng, []string{"", g.setting().Name, g.setting().Name})
	}
	return s, true
}

// fit reports whether a step applies to its lane's site. If so, it gives an edit a way, and applies it.
func (g *generator) fit(s *Step) bool {
	site := g.sites[s.Lane]
	op := FindOp(s.Op)
	if s.Op == "stream" {
		if site.Paths[s.Path] != nil || !s.Variant().Fits(s.Path) {
			return false
		}
		site.Paths[s.Path] = &Path{Fields: Fields{}, Backends: []Backend{{}}}
	}
	if op.Edit == nil {
		return true
	}
	e, ok := op.Edit(site, *s, s.Variant())
	if !ok {
		return false
	}
	if s.Way == "" {
		g.chooseWay(s, site, e)
	}
	if s.Safety != Unconfirmed {
		g.sites[s.Lane] = site.Apply(e)
	}
	return true
}

// Fits reports whether a variant of the operation "stream" works for a protocol.
func (v Variant) Fits(protocol string) bool { return v.Needs == "" || v.Needs == protocol }

func (g *generator) chooseWay(s *Step, site Site, e Edit) {
	s.Way = site.WayFor(e, pick(g.rng, []Way{Command, Keys, Expose, Object, Object, File, File, API, Dashboard, Dashboard}))
	s.As = pick(g.rng, []Login{"", "", "", OperatorToken})
	switch {
	case s.Way == Dashboard:
		s.As = pick(g.rng, []Login{"", OperatorToken, CompanyLogin})
	case site.Exists() && g.rng.IntN(10) == 0:
		s.As = SiteToken
	}
	if s.Way != API && s.Way != Dashboard && g.rng.IntN(8) == 0 {
		s.Safety = FailOnWarning
		return
	}
	if g.hurry || s.As == SiteToken || !site.Exists() || e.ByHand || g.rng.IntN(12) > 0 {
		return
	}
	switch s.Way {
	case File, Object, Command, Keys, Expose:
		s.Safety = pick(g.rng, []Safety{UndoOnFailure, Confirmed, Unconfirmed})
	}
}

// fillCluster adds one lane of cluster steps, and a second one in some plans with faults, so that faults overlap.
func (g *generator) fillCluster(round int) {
	lanes := []Lane{"c1"}
	if g.faults && !g.calm && g.rng.IntN(4) > 0 {
		lanes = append(lanes, "c2")
	}
	for _, lane := range lanes {
		used := g.add(Step{Lane: lane, Op: "wait"})
		if g.plan.Upgrade && round == 0 && lane == "c1" {
			used += g.add(Step{Lane: lane, Op: "wait"})
			used += g.add(Step{Lane: lane, Op: "upgrade", With: "rolling"})
		}
		for _, s := range g.cluster {
			used += g.add(s)
		}
		g.cluster = nil
		for used < roundTime {
			s := g.step(lane, g.op(OnCluster))
			conflicts := s.Op == "chore" && lane != "c1" // two chores could want the same host or port
			if !conflicts && (!g.calm || s.With != "leader") {
				used += g.add(s)
			}
		}
	}
}

func (g *generator) addAlone(round int) {
	s := g.step(Everyone, g.op(Alone))
	if g.alone != nil {
		s = *g.alone
		g.alone = nil
	}
	if round == 0 {
		g.add(g.step(Everyone, FindOp("backup")))
	}
	if round > 0 || s.Op != "restore" {
		g.add(s)
	}
}
