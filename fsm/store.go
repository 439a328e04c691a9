package fsm

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Proposer commits an encoded command through the current leader and returns its response and log index. It may block
// until ctx is done. Its errors wrap [state.ErrNoLeader] if the command was definitely not applied, and
// [state.ErrOutcomeUnknown] otherwise.
type Proposer interface {
	Propose(ctx context.Context, cmd []byte) (resp []byte, index uint64, err error)
}

// Store provides read and write access to the replicated state. It is safe for concurrent use.
type Store struct {
	fsm *FSM
	p   Proposer
	now func() time.Time

	// Admit, if not nil, can reject a command before it is proposed. It must be set before the Store is used.
	Admit func(*state.View, state.Command) error
}

// NewStore returns a Store that reads from f and writes through p. The now function provides the timestamps of
// commands.
func NewStore(f *FSM, p Proposer, now func() time.Time) *Store { return &Store{fsm: f, p: p, now: now} }

// View returns the newest view that this node has applied.
func (s *Store) View() *state.View { return s.fsm.View() }

// Wait blocks until this node has applied the log up to index, or until ctx is done.
func (s *Store) Wait(ctx context.Context, index uint64) error { return s.fsm.Wait(ctx, index) }

// Do commits a command and waits until this node has applied it, so that the next view includes its effect. It fills in
// RequestID and At if they are empty, and retries a transaction with an unknown outcome under the same request id. If
// the command is rejected, Do returns the result and its [*state.Refusal] as the error. Other errors come from the
// [Proposer].
func (s *Store) Do(ctx context.Context, c state.Command) (state.Result, error) {
	if why := s.fsm.Suspension(); why != nil {
		return state.Result{}, why
	}
	if s.Admit != nil {
		if err := s.Admit(s.View(), c); err != nil {
			return state.Result{}, err
		}
	}
	if c.RequestID == "" && (c.Type == state.TypeTxn || c.Type == state.TypeRestore) {
		c.RequestID = rand.Text()
	}
	if c.At.IsZero() {
		c.At = s.now().UTC()
	}
	res, index, err := s.send(ctx, c)
	if err != nil {
		if why := s.fsm.Suspension(); why != nil { // the entry may be in the log, where a fixed version would apply it
			err = fmt.Errorf("%w: %w", state.ErrOutcomeUnknown, why)
		}
		return res, err
	}
	if err := s.fsm.Wait(ctx, index); err != nil {
		return res, fmt.Errorf("%w: the cluster applied the change at index %d, but this node has not caught up yet: %w", state.ErrOutcomeUnknown, index, err)
	}
	if res.Refusal != nil {
		return res, res.Refusal
	}
	return res, nil
}

// send proposes a command, splitting it into parts if it is large.
func (s *Store) send(ctx context.Context, c state.Command) (state.Result, uint64, error) {
	b, err := state.Encode(c)
	if err != nil {
		return state.Result{}, 0, err
	}
	if len(b) <= maxPreparedBytes { // a trial of a larger command would cost too much time and memory
		if err := s.fsm.try(b); err != nil {
			return state.Result{}, 0, err
		}
	}
	if len(b) <= state.MaxEntry || c.Type != state.TypeTxn && c.Type != state.TypeRestore {
		return s.sendOne(ctx, c, b)
	}
	parts, err := state.Split(c, b)
	if err != nil {
		return state.Result{}, 0, err
	}
	for tries := 1; ; tries++ {
		res, index, err := s.sendParts(ctx, parts)
		// The cluster discards the buffered parts of a split command if other large commands arrive before its last
		// part. In that case, send the whole command again.
		if err != nil || res.Refusal == nil || res.Refusal.Code != state.CodeIncomplete {
			return res, index, err
		}
		if tries == maxSends {
			return res, 0, fmt.Errorf("%w: %s", state.ErrNoLeader, res.Refusal.Message)
		}
	}
}

func (s *Store) sendParts(ctx context.Context, parts []state.Command) (state.Result, uint64, error) {
	last := len(parts) - 1
	for i, p := range parts {
		b, err := state.Encode(p)
		if err != nil {
			return state.Result{}, 0, err
		}
		res, index, err := s.sendOne(ctx, p, b)
		if i == last {
			return res, index, err
		}
		if errors.Is(err, state.ErrOutcomeUnknown) { // the last part was not sent, so the command was definitely not applied
			err = fmt.Errorf("%w: part %d of %d: %v", state.ErrNoLeader, i+1, len(parts), err) //nolint:errorlint // must not wrap ErrOutcomeUnknown
		}
		if err != nil || res.Refusal != nil {
			return res, index, err
		}
	}
	return state.Result{}, 0, nil
}

// sendOne proposes one log entry.
func (s *Store) sendOne(ctx context.Context, c state.Command, b []byte) (state.Result, uint64, error) {
	repeatable := c.RequestID != "" || c.Type == state.TypeBBB || c.Type == state.TypePart
	resp, index, err := s.propose(ctx, repeatable, b)
	if err != nil {
		return state.Result{}, 0, err
	}
	if res, ok := s.View().ResultOf(c.RequestID); ok && res.Index == index && len(res.Ops) > 0 { // the result is already in the local view, so skip decoding the leader's response
		res.Ops = slices.Clone(res.Ops)
		return res, index, nil
	}
	res, err := state.DecodeResult(resp)
	if err != nil {
		return res, index, fmt.Errorf("%w: %w", state.ErrOutcomeUnknown, err)
	}
	return res, index, nil
}

// maxSends is the maximum number of attempts to send a command.
const maxSends = 3

// propose proposes a command. If the outcome is unknown, for example because the leader failed, it retries a repeatable
// command. A command is repeatable if it has a request id or is idempotent.
func (s *Store) propose(ctx context.Context, repeatable bool, cmd []byte) (resp []byte, index uint64, err error) {
	for sent := 1; ; sent++ {
		resp, index, err = s.p.Propose(ctx, cmd)
		switch {
		case err == nil:
			return resp, index, nil
		case repeatable && errors.Is(err, state.ErrOutcomeUnknown) && sent < maxSends && ctx.Err() == nil:
		case sent > 1 && !errors.Is(err, state.ErrOutcomeUnknown): // this attempt was not applied, but an earlier one may have been
			return nil, 0, fmt.Errorf("%w: sent %d times: %w", state.ErrOutcomeUnknown, sent, err)
		default:
			return nil, 0, err
		}
	}
}
