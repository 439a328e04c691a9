// Package change checks and commits changes of the configuration, and warns about their effects.
//
// A writer fills in a [Change] and calls [Change.Commit], or only [Change.Check] for a dry run. Every check is a row of
// the table in rules.go, which states whether the check rejects or warns for each kind of [Writer]. The rules of
// state.Apply are part of the log format and cannot be made stricter, so new checks belong in that table.
//
// The checks run ahead of Raft and cannot stop a race between two writers. An invariant that must hold in spite of
// races is also enforced by state.Apply.
package change

import (
	"context"
	"errors"
	"net/netip"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// Store reads and writes the replicated state, like fsm.Store.
type Store interface {
	View() *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Member holds the addresses of a cluster member.
type Member struct {
	ID, Addr, API, Proxy string
	Self                 bool
}

// Cluster provides the state and the facts about the nodes that the rules need. All fields but APIAddr, Visible and CheckFiles are required.
type Cluster struct {
	Store      Store
	Latest     func() *state.View // returns the view after catching up with the leader; it may block
	Members    func() []Member
	Served     func(node string) *api.Served // returns a node's proxy addresses, or nil if they are unknown
	Listeners  func() []netip.AddrPort       // returns the addresses on which this node's proxy listens
	FixedPorts func() []int                  // returns the ports that this node's own settings open
	Supports   func(protocol uint8) bool     // reports whether all members support a command protocol
	// APIAddr is the address on which this node's admin API listens.
	APIAddr string
	// Visible returns the part of a view from which the writer's warnings are derived. If it is nil, they cover everything.
	Visible func(*state.View) *state.View
	// Probe runs a pool's health check against a backend once.
	Probe func(context.Context, *state.Backend, *state.Pool) (status int, err error)
	// CheckFiles returns, for each node that responds, why it cannot serve some of the directories. Each text continues the
	// sentence "node lb1 ...".
	CheckFiles func(context.Context, []state.Files) map[string][]string
	// NotifierURL returns the decrypted URL of a notifier.
	NotifierURL func(*state.Notifier) (string, error)

	OwnProxies []netip.Prefix // the trusted proxies in the node's own settings; may be empty

	BehindProxy        bool // the node trusts another proxy, which may terminate TLS
	DefaultCertificate bool // the node's own settings have a certificate for all hosts
}

// Change is one change of the configuration. It is not safe for concurrent use.
type Change struct {
	Cluster
	Writer   Writer
	Command  state.Command
	Pointers []string  // the JSON pointer of each operation's value in the request body
	Warnings *Warnings // receives the warnings
	// Refs lists the objects to warn about. The default is the objects that the command writes.
	Refs []Ref
	// Base is the view from which the writer planned the command. If it is set, Check makes a trial run and adds the
	// warnings. Otherwise a trial run, which doubles the work, is made only if a rule needs it, and Commit adds the warnings.
	Base *state.View
	// FailOn, if set, is api.FailOnWarning or api.FailOnOutage. Check then works as if Base were set, and rejects a
	// change that has such a warning with [ErrWarnings].
	FailOn string
	// File is set for a Document. It has all sites that the document states in full.
	File state.AppliedFile

	checked, advised bool
	outage           bool        // the change stops serving something
	from, next       *state.View // the views before and after the trial run
	result           state.Result
}

// ErrWarnings means that a change was rejected because of [Change.FailOn].
var ErrWarnings = errors.New("the change has warnings")

// Try applies a command to a copy of v, as if it were the next log entry.
func Try(v *state.View, cmd state.Command) (*state.View, state.Result) {
	cmd.Protocol = state.CommandProtocol
	return state.Apply(v, v.Index+1, v.Term, cmd)
}

// Trial returns the view and the result that the command would produce. Only the first call makes a trial run.
func (c *Change) Trial() (*state.View, state.Result) {
	if c.from != nil {
		return c.next, c.result
	}
	if c.from = c.Base; c.from == nil {
		c.from = c.Latest()
	}
	if c.writesPaths() {
		c.tryWithGuards()
	} else {
		c.try()
	}
	return c.next, c.result
}

// TrialBase returns the view on which [Change.Trial] runs the command.
func (c *Change) TrialBase() *state.View {
	c.Trial()
	return c.from
}

func (c *Change) try() {
	cmd := c.Command
	cmd.RequestID, cmd.Undelete = "", cmd.Source == nil
	if cmd.Type == state.TypeRestore {
		c.next, _, c.result.Refusal = state.Preview(c.from, cmd)
	} else {
		c.next, c.result = Try(c.from, cmd)
	}
}

// Check returns the error of the first rule that rejects the change. If Base is set, it also returns the refusal of the
// trial run, or adds the warnings.
func (c *Change) Check(ctx context.Context) error {
	for _, r := range rules() {
		if r.rejects&c.Writer != 0 {
			if err := r.check(c); err != nil {
				return err
			}
		}
	}
	if c.Base != nil || c.FailOn != "" {
		next, res := c.Trial()
		_, retry := c.from.ResultOf(c.Command.RequestID) // the first attempt has decided the outcome
		if c.Base != nil || !retry {
			if res.Refusal != nil {
				return res.Refusal
			}
			c.advise(ctx, c.from, next)
		}
		if !retry && c.fails() {
			return ErrWarnings
		}
	}
	c.checked = true
	return nil
}

// Commit checks the change unless Check has already accepted it, commits it, and waits until this node has applied it.
func (c *Change) Commit(ctx context.Context) (state.Result, error) {
	if !c.checked {
		if err := c.Check(ctx); err != nil {
			return state.Result{}, err
		}
	}
	before := c.Store.View()
	res, err := c.do(ctx)
	if err == nil && res.Refusal != nil {
		err = res.Refusal
	}
	if err == nil && !c.advised {
		c.advise(ctx, before, c.Store.View())
	}
	return res, err
}

func (c *Change) do(ctx context.Context) (state.Result, error) {
	if c.writesPaths() {
		c.Trial()
		if prior, ok := c.from.ResultOf(c.Command.RequestID); ok && c.repeats(prior) {
			return withoutPatches(prior, len(c.Command.Ops)), nil
		}
	}
	if (c.Command.KeepGuards || len(c.Command.Claims) > 0) && !c.Supports(GuardsProtocol) {
		return c.commitWithOldMember(ctx)
	}
	return c.Store.Do(ctx, c.Command)
}
