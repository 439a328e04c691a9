package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Plan describes a cluster and what happens to it.
type Plan struct {
	Nodes   int
	VIPs    int      // the virtual IPs that clients use
	Upgrade bool     // the nodes start on the previous release
	Options []string // keys of NodeOptions, or OptionManyLoops
	Steps   []Step
}

// NodeOptions holds the lines that an option adds to the settings of each node.
var NodeOptions = map[string]string{
	"portable":    "engine: portable",
	"epoll":       "engine: epoll",
	"short-drain": "drain-timeout: 8s\nupgrade-timeout: 24h",
	"access-log":  "access-log: access.log",
	"backups":     "backup-dir: backups\nbackup-interval: 1m",
	OptionMemory:  "",
	OptionLoops:   "",
	OptionHurry:   "",
}

// The options that are not settings.
const (
	OptionMemory = "memory-limit"
	OptionLoops  = "several-loops"
	// OptionManyLoops is too costly to be generated. A flag adds it to all plans.
	OptionManyLoops = "sixteen-loops"
	// OptionHurry shortens the pauses between steps. Such a plan has few steps that wait, and so many more edits.
	OptionHurry = "hurry"
)

// A Lane is the name of a sequence of steps: s1 to s9 for sites, c1 to c9 for the cluster, or [Everyone].
type Lane string

// Everyone is the lane whose steps wait for all earlier steps, and then run alone.
const Everyone Lane = "all"

// IsSite reports whether the lane owns a site.
func (l Lane) IsSite() bool { return l[0] == 's' }

// Number returns the digit in the lane's name.
func (l Lane) Number() int { return int(l[1] - '0') }

// A Way is an interface through which an edit is sent.
type Way string

// The ways. An edit that a way cannot express is sent as a command.
const (
	Command   Way = "command" // lbctl add site, set site and delete site
	Keys      Way = "keys"    // like Command, with --set instead of other flags
	Expose    Way = "expose"  // lbctl expose and unexpose
	Object    Way = "object"  // lbctl set frontend, set route and set pool
	File      Way = "file"    // lbctl apply
	API       Way = "api"
	Dashboard Way = "dashboard"
)

// A Login is the kind of credentials that a step uses. The zero value is the admin's token.
type Login string

// The other logins.
const (
	OperatorToken Login = "operator"
	SiteToken     Login = "site"
	CompanyLogin  Login = "company"
)

// A Safety is a request to refuse an edit, or to take it back, under some condition.
type Safety string

// The safeties.
const (
	UndoOnFailure Safety = "undo-on-failure"
	FailOnWarning Safety = "fail-on-warning"
	Confirmed     Safety = "confirmed"
	Unconfirmed   Safety = "unconfirmed"
)

// A Step is one operation or fault.
type Step struct {
	Lane   Lane
	Op     string
	Path   string // a path of the site, or one of its streams
	With   string // the variant
	And    string // a setting that a new site or path also gets
	Way    Way
	As     Login
	Safety Safety
	Node   int // counted from 0, modulo the number of nodes
}

func (s Step) String() string {
	text := string(s.Lane) + " " + s.Op
	add := func(key, value string) {
		if value != "" && value != "0" {
			text += " " + key + "=" + value
		}
	}
	add("path", s.Path)
	add("with", s.With)
	add("and", s.And)
	add("way", string(s.Way))
	add("as", string(s.As))
	add("safety", string(s.Safety))
	add("node", strconv.Itoa(s.Node))
	return text
}

// String returns the plan in the format that [Parse] reads.
func (p Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "nodes %d\n", p.Nodes)
	if p.VIPs > 0 {
		fmt.Fprintf(&b, "vips %d\n", p.VIPs)
	}
	if p.Upgrade {
		b.WriteString("start previous\n")
	}
	for _, option := range p.Options {
		fmt.Fprintf(&b, "option %s\n", option)
	}
	for _, s := range p.Steps {
		fmt.Fprintln(&b, s)
	}
	return b.String()
}

// Lanes returns the lanes that have steps, in sorted order.
func (p Plan) Lanes() []Lane {
	var lanes []Lane
	for _, s := range p.Steps {
		lanes = append(lanes, s.Lane)
	}
	slices.Sort(lanes)
	return slices.Compact(lanes)
}

// Parse reads a plan. Lines that start with # are comments.
func Parse(text string) (Plan, error) {
	p := Plan{Nodes: 1}
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if err := p.parseLine(words); err != nil {
			return Plan{}, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return p, nil
}

func (p *Plan) parseLine(words []string) (err error) {
	if len(words) < 2 {
		return fmt.Errorf("%q needs a second word", words[0])
	}
	switch words[0] {
	case "nodes":
		p.Nodes, err = strconv.Atoi(words[1])
		if p.Nodes != 1 && p.Nodes != 3 {
			return fmt.Errorf("nodes must be 1 or 3, got %q", words[1])
		}
	case "vips":
		p.VIPs, err = strconv.Atoi(words[1])
	case "start":
		p.Upgrade = true
	case "option":
		if _, ok := NodeOptions[words[1]]; !ok && words[1] != OptionManyLoops {
			return fmt.Errorf("unknown option %q", words[1])
		}
		p.Options = append(p.Options, words[1])
	default:
		var s Step
		s, err = parseStep(words)
		p.Steps = append(p.Steps, s)
	}
	return err
}

func parseStep(words []string) (s Step, err error) {
	s = Step{Lane: Lane(words[0]), Op: words[1]}
	for _, word := range words[2:] {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "path":
			s.Path = value
		case "with":
			s.With = value
		case "and":
			s.And = value
		case "way":
			s.Way = Way(value)
		case "as":
			s.As = Login(value)
		case "safety":
			s.Safety = Safety(value)
		case "node":
			if s.Node, err = strconv.Atoi(value); err != nil {
				return s, err
			}
		default:
			return s, fmt.Errorf("unknown key %q", key)
		}
	}
	return s, s.check()
}

// check returns an error for a step that could never run as it is written.
func (s Step) check() error {
	op := FindOp(s.Op)
	if op == nil {
		return fmt.Errorf("unknown operation %q; plan/ops.go lists them", s.Op)
	}
	if !op.Scope.allows(s.Lane) {
		return fmt.Errorf("%s cannot run in the lane %q", s.Op, s.Lane)
	}
	if _, ok := find(op.Variants, s.With); !ok {
		return fmt.Errorf("%s has no variant %q; plan/ops.go and plan/settings.go list them", s.Op, s.With)
	}
	if _, ok := find(Settings, s.And); !ok && s.And != "" {
		return fmt.Errorf("unknown setting %q; plan/settings.go lists them", s.And)
	}
	if s.Node < 0 {
		return fmt.Errorf("node must be 0 or more, got %d", s.Node)
	}
	paths := []string{""}
	if op.Paths != nil {
		paths = append([]string{TCP, UDP}, Prefixes...)
	}
	return cmp.Or(
		oneOf("path", s.Path, paths...),
		oneOf("way", s.Way, "", Command, Keys, Expose, Object, File, API, Dashboard),
		oneOf("as", s.As, "", OperatorToken, SiteToken, CompanyLogin),
		oneOf("safety", s.Safety, "", UndoOnFailure, FailOnWarning, Confirmed, Unconfirmed),
	)
}

func oneOf[T ~string](key string, value T, valid ...T) error {
	if !slices.Contains(valid, value) {
		return fmt.Errorf("%s must be one of %q, got %q", key, valid, value)
	}
	return nil
}

// Flags returns the flags of lbctl that ask for a safety.
func (s Safety) Flags(within time.Duration) []string {
	switch s {
	case UndoOnFailure:
		return []string{"--undo-on-failure", "--timeout", "18s"}
	case FailOnWarning:
		return []string{"--fail-on-warning"}
	case Confirmed, Unconfirmed:
		return []string{"--confirm-within", within.String()}
	}
	return nil
}
