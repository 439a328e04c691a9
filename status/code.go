package status

import (
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
)

// Code is a type of finding, with everything that lbnode knows about it apart from the rule that detects it. All codes
// are declared in codes.go.
type Code struct {
	// Name is the code in the API. Programs select findings by it, so a released name never changes.
	Name string
	// Level is the usual severity. A rule may choose another one for a particular finding.
	Level string
	// Summary is the code's entry in the reference.
	Summary string
	// Delay is how long a finding must last before it becomes an event. Zero selects DefaultDelay.
	Delay time.Duration
	// Explains lists the codes that this one replaces on the same object. Their events stay open while it lasts.
	Explains []*Code
	// Requests selects the requests that a finding links to.
	Requests RequestSet
	// Role says how the code relates to what the clients of a site receive.
	Role Role
	// NoEvents is set for states that are part of every installation or upgrade.
	NoEvents bool
	// Down is set if a node or the leader is missing. A process that has just started cannot tell that.
	Down bool
	// FromNodes is set if the findings are about another object than a node, and list their [Finding.Nodes].
	FromNodes bool
	// First lists the finding before all others, because it can affect every site.
	First bool
	// Merged lets the nodes that report the same condition share one finding.
	Merged bool
}

// DefaultDelay is the [Code.Delay] of most codes. Surveys are five seconds apart, so two must agree.
const DefaultDelay = 4 * time.Second

// RequestSet is a selection of an object's recent requests.
type RequestSet uint8

// Values of RequestSet. The zero value means that a finding does not concern requests.
const (
	FailedRequests RequestSet = iota + 1
	AllRequests
)

// Role is a code's part in the outage of a site. The event of a code with a role does not end while the clients of its
// routes and streams still fail.
type Role uint8

// Values of Role. The zero value is for findings that are not about a pool or its traffic.
const (
	Weakness Role = iota + 1 // a pool has lost backends, but can serve its clients
	Outage                   // a pool cannot serve its clients
	Symptom                  // the traffic of the last minutes went wrong
	Cause                    // a change makes the requests to some routes fail
)

// declared holds the codes by name. It does not change after the package has been initialized.
var declared = map[string]*Code{}

func declare(c Code) *Code {
	if c.Delay == 0 {
		c.Delay = DefaultDelay
	}
	declared[c.Name] = &c
	return &c
}

// Codes returns all codes, sorted by name.
func Codes() (all []*Code) {
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		all = append(all, declared[name])
	}
	return all
}

// CodeNamed returns the code with the given name. A name that only a newer version knows gets the defaults.
func CodeNamed(name string) *Code {
	if c := declared[name]; c != nil {
		return c
	}
	return &Code{Name: name, Level: api.LevelWarning, Delay: DefaultDelay}
}

// Finding returns a finding about an object, or about the whole cluster if kind and id are empty.
func (c *Code) Finding(kind, id, problem, fix string) Finding {
	return Finding{Finding: api.Finding{Level: c.Level, Code: c.Name, Kind: kind, ID: id, Text: problem, Fix: fix}}
}

// Finding is a finding of the API, with the details that its events depend on.
type Finding struct {
	api.Finding
	// Nodes lists the nodes whose reports a finding about another object rests on. It cannot end while one is silent.
	Nodes []string
	// Pool is the pool of the backend that the finding is about.
	Pool string
	// Routes lists the routes whose requests a change has made fail.
	Routes []string
	// Hidden is set if a finding about a pool or backend explains this one. It is not shown and starts no event.
	Hidden bool
	// Stale is set if a symptom's latest failure is not recent. It starts no event.
	Stale bool
	// Sparse is set if too few of a symptom's failures are new to make a finding by themselves.
	Sparse bool
	// Stray is set if a symptom is sparse, and most of the latest requests were served.
	Stray bool
	// Quiet is the time for which the counts of a symptom show no new failure.
	Quiet time.Duration
	// Undone is set if a symptom has had at most stray failures since the cluster undid its cause. It starts no event.
	Undone bool
}

// WithLevel returns f with another severity than its code's usual one.
func (f Finding) WithLevel(level string) Finding {
	f.Level = level
	return f
}

// WithSince returns f with the time at which its problem began, unless that is zero.
func (f Finding) WithSince(t time.Time) Finding {
	if !t.IsZero() {
		f.Since = new(t.UTC())
	}
	return f
}

// Rank orders levels by severity. The most severe level has the lowest rank.
func Rank(level string) int {
	return slices.Index([]string{api.LevelCritical, api.LevelWarning, api.LevelNote}, level)
}
