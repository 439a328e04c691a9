package plan

import (
	"slices"
	"strings"
	"time"
)

// stories lists sequences of steps that chance would rarely produce, although operators often do. Consecutive seeds
// take turns through the list. Each step gets a random node, and a random way unless it names one, and random steps come between.
var stories = []string{
	// Guards, and other names for what they protect.
	"create path=/ with=backend; create path=/admin with=inherit and=users-alice; set path=/ with=rewrite-admin",
	"create path=/ with=backend; create path=/admin with=backend and=rewrite-links; create path=/admin/up with=inherit and=allow-office",
	"create path=/ with=backend and=allow-office; rebuild",
	"create path=/ with=backend; set path=/ with=certificate-required; omit",
	"create path=/ with=backend; hosts with=scheme; set path=/ with=users-alice way=expose safety=fail-on-warning",
	"create path=/ with=backend and=login-group; reach with=name; end-sessions with=undone",
	"create path=/ with=files; create path=/admin with=inherit and=login-group; second with=files",
	"create path=/ with=backend and=response-cache; create path=/admin with=inherit and=login-group; set path=/ with=login-group",
	"create path=/ with=backend and=users-both way=file; account path=/ with=remove-user way=dashboard; reapply",
	"create path=/ with=backend; create path=/admin with=inherit and=rate-client; create path=/admin/up with=inherit",
	"create path=/ with=backend and=login-comma; set path=/ with=login-split way=command; claims with=unverified; claims with=needed-userinfo",
	"create path=/ with=files and=login-email; set path=/ with=pages; claims with=zitadel; claims with=group-paths; claims with=too-many-groups",

	// Paths and files.
	"create path=/ with=backend and=rewrite-regex; create path=/api with=inherit and=rewrite-links",
	"create path=/ with=backend and=host-backend; create path=/api with=inherit; hosts with=move; hosts with=redirect",
	"create path=/ with=files and=files-fallback; create path=/static with=inherit and=response-cache; release path=/",
	"create path=/ with=files and=files-extension; create path=/admin with=inherit and=keys; create path=/v2 with=inherit and=rewrite-strip",
	"create path=/ with=backend; serve-files path=/; deploy-unused path=/ with=plain; shut-down path=/",
	"create path=/ with=backend; redirect path=/; deploy-unused path=/ with=plain",

	// Backends.
	"create path=/ with=backends and=sticky-cookie; drain path=/ with=wait; canary path=/ with=good",
	"create path=/ with=backends and=queue; crowd path=/ with=once; deploy path=/ with=empty",
	"create path=/ with=backend and=queue-plain; crowd path=/ with=lasting",
	"create path=/ with=tls; misconfigure path=/ with=tls",
	"create path=/ with=backend; deploy path=/ with=keep; misconfigure path=/ with=proxy",
	"create path=/ with=backends way=file; deploy path=/ with=close; deploy path=/ with=close; rebuild-cluster with=from-backup; reapply",
	"create path=/ with=backend; crowd path=/ with=once; rebuild; deploy path=/ with=close",

	// Faults.
	"create path=/ with=backends; outage path=/ with=fails",
	"create path=/ with=backend; outage path=/ with=hangs",
	"create path=/ with=backend; outage path=/ with=restart; outage path=/ with=restart; outage path=/ with=restart",
	"create path=/ with=backend; mistake path=/ with=twice",
	"create path=/ with=backend; abort path=/ with=old-down",
	"create path=/ with=files; lose-files path=/ with=emptied",

	// Nodes.
	"reload with=wrong-network; reload with=wrong-directory; lone-vip with=typo",
}

// parseStory returns the steps of a story. Those for a site have the lane s1.
func parseStory(text string) (steps []Step) {
	lanes := map[Scope]Lane{OnSite: "s1", OnCluster: "c1", Alone: Everyone}
	for line := range strings.SplitSeq(text, ";") {
		words := strings.Fields(line)
		s, err := parseStep(slices.Insert(words, 0, string(lanes[FindOp(words[0]).Scope])))
		if err != nil {
			panic("plan: the story " + text + " is wrong: " + err.Error())
		}
		steps = append(steps, s)
	}
	return steps
}

func hasFault(story []Step) bool {
	return slices.ContainsFunc(story, func(s Step) bool { return FindOp(s.Op).Fault })
}

// Stories returns plans that tell all stories, with nothing in between.
func Stories() (plans []Plan) {
	const lanes = 9
	var ofSites [][]Step
	for _, text := range stories {
		story := parseStory(text)
		if story[0].Lane.IsSite() {
			ofSites = append(ofSites, story)
			continue
		}
		site := parseStory("create path=/ with=backend")
		plans = append(plans, Plan{Nodes: 3, VIPs: 1, Options: []string{"short-drain"}, Steps: slices.Concat(site, story)})
	}
	for chunk := range slices.Chunk(ofSites, lanes) {
		plans = append(plans, sideBySide(chunk))
	}
	return plans
}

// sideBySide returns a plan with a lane for each story.
func sideBySide(stories [][]Step) Plan {
	var first, later []Step
	for i, story := range stories {
		steps := &first
		for _, s := range story {
			if s.Lane == Everyone {
				steps = &later
			} else {
				s.Lane = siteLane(i)
			}
			*steps = append(*steps, s)
		}
	}
	return Plan{Nodes: 1, Steps: slices.Concat(first, later)}
}

// storiesOf returns the number of lanes that start with a story.
func storiesOf(seed uint64) int {
	switch {
	case hurries(seed), upgrades(seed): // the previous release is not judged
		return 0
	case isCalm(seed):
		return 3
	}
	return siteLanes
}

// storiesBefore returns the number of stories that the earlier seeds have taken from the same list.
func storiesBefore(seed uint64) int {
	var perCycle, inCycle int
	for other := range uint64(kinds) {
		if isCalm(other) != isCalm(seed) {
			continue
		}
		perCycle += storiesOf(other)
		if other < seed%kinds {
			inCycle += storiesOf(other)
		}
	}
	return int(seed/kinds%1e6)*perCycle + inCycle
}

// nextStory returns the next story. The plans with calm nodes tell those with faults, and the other plans the rest.
func (g *generator) nextStory() []Step {
	var choice [][]Step
	for _, text := range stories {
		steps := parseStory(text)
		if hasFault(steps) == g.calm {
			choice = append(choice, steps)
		}
	}
	g.told++
	return choice[g.told%len(choice)]
}

// tell adds the steps of a story that apply, and returns the time that they take.
func (g *generator) tell(lane Lane, story []Step) (used time.Duration) {
	for i, s := range story {
		op := FindOp(s.Op)
		s.Node = g.rng.IntN(g.plan.Nodes)
		switch {
		case !g.allows(op):
		case op.Scope == OnCluster:
			g.cluster = append(g.cluster, s)
		case op.Scope == Alone:
			g.alone = &s
			g.sequels[lane] = story[i+1:]
			return used
		default:
			used += g.tellStep(lane, s)
		}
	}
	return used
}

func (g *generator) tellStep(lane Lane, s Step) (used time.Duration) {
	if g.sites[lane].Exists() && g.rng.IntN(5) == 0 {
		used = g.tryOp(lane, FindOp("set"))
	}
	s.Lane = lane
	if g.fit(&s) {
		used += g.add(s)
	}
	return used
}
