package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/cluster/transport"
)

// errNotTaken says that a request certainly had no effect where it was sent, so
// that it may be sent to the next leader. It never leaves the package as such.
var errNotTaken = errors.New("not taken")

// Propose commits cmd on whatever node leads and returns what the state machine
// made of it, with the entry's index. The state machine of this node may apply
// it a little later than the leader's. It waits for a leader for a while
// (Timing.NoLeaderWait) and until ctx ends (Timing.ApplyTimeout without a
// deadline). The error is ErrNoLeader, ErrOutcomeUnknown, ErrTooLarge or an
// *ApplyError; see the package comment. cmd must not be changed afterwards.
func (n *Node) Propose(ctx context.Context, cmd []byte) (resp []byte, index uint64, err error) {
	if len(cmd) > MaxCommand {
		return nil, 0, fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, len(cmd), MaxCommand)
	}
	err = n.onLeader(ctx,
		func(ctx context.Context) error {
			o := n.applyHere(ctx, cmd)[0]
			resp, index = o.answer, o.index
			return o.err
		},
		func(ctx context.Context, addr string) (err error) {
			id, now := n.leader()
			if now != addr {
				return fmt.Errorf("%w: another node leads now", errNotTaken)
			}
			if err := n.leaderUnderstands(id, cmd); err != nil {
				return err
			}
			resp, index, err = n.forward(ctx, addr, cmd)
			return err
		})
	if err != nil {
		return nil, 0, err
	}
	return resp, index, nil
}

// onLeader runs local if this node leads, else remote with the leader's address,
// and again for as long as they answer errNotTaken.
func (n *Node) onLeader(ctx context.Context, local func(context.Context) error, remote func(context.Context, string) error) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, n.timing.ApplyTimeout)
		defer cancel()
	}
	giveUp := time.Now().Add(n.timing.NoLeaderWait)
	for {
		changed := n.news.wait()
		err := n.leaderOnce(ctx, local, remote)
		if !errors.Is(err, errNotTaken) {
			return err
		}
		if n.stopping.Load() || n.dead() {
			return fmt.Errorf("%w: %w", ErrNoLeader, ErrStopped)
		}
		select {
		case <-changed:
		case <-time.After(50 * time.Millisecond):
		case <-time.After(time.Until(giveUp)):
			return fmt.Errorf("%w for %v: %w", ErrNoLeader, n.timing.NoLeaderWait, err)
		case <-ctx.Done():
			return fmt.Errorf("%w: %w: %w", ErrNoLeader, ctx.Err(), err)
		}
	}
}

func (n *Node) leaderOnce(ctx context.Context, local func(context.Context) error, remote func(context.Context, string) error) error {
	if n.stopping.Load() || n.dead() {
		return errNotTaken
	}
	switch id, addr := n.leader(); {
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", errNotTaken, ctx.Err())
	case id == "":
		return fmt.Errorf("%w: no leader is known", errNotTaken)
	case id == n.ID():
		return local(ctx)
	default:
		return remote(ctx, addr)
	}
}

// A propose request is the command; the answer is the index and the result.

func (n *Node) forward(ctx context.Context, addr string, cmd []byte) ([]byte, uint64, error) {
	b, err := n.callPropose(ctx, addr, cmd)
	var remote *transport.RemoteError
	if errors.As(err, &remote) && remote.Code == codeApply {
		ae := &ApplyError{Msg: remote.Msg}
		if len(remote.Msg) >= 8 {
			ae.Index, ae.Msg = binary.BigEndian.Uint64([]byte(remote.Msg)), remote.Msg[8:]
		}
		return nil, ae.Index, ae
	}
	if err != nil {
		return nil, 0, fromRemote(err)
	}
	if len(b) < 8 {
		return nil, 0, fmt.Errorf("%w: the leader's answer is cut short", ErrOutcomeUnknown)
	}
	return b[8:], binary.BigEndian.Uint64(b), nil
}

func (n *Node) servePropose(ctx context.Context, _ transport.Peer, cmd []byte) ([]byte, error) {
	return n.applyHere(ctx, cmd)[0].forFollower()
}

// forFollower is the answer to a propose request.
func (o result) forFollower() ([]byte, error) {
	if ae, ok := errors.AsType[*ApplyError](o.err); ok {
		return nil, &transport.RemoteError{Code: codeApply, Msg: string(binary.BigEndian.AppendUint64(nil, ae.Index)) + ae.Msg}
	}
	if o.err != nil {
		return nil, toRemote(o.err)
	}
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(o.answer)), o.index), o.answer...), nil
}
