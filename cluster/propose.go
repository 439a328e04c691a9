package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/transport"
)

// errNotAccepted means that a request had no effect on the node that received it, so it is safe to retry on the next
// leader. Exported methods convert it to ErrNoLeader.
var errNotAccepted = errors.New("not accepted")

// Propose commits cmd through the current leader and returns the state machine's response and the entry's index. The
// local state machine may apply the entry slightly later. The caller must not modify cmd afterward.
//
// Propose waits up to Timing.NoLeaderWait for a leader. If ctx has no deadline, Timing.ApplyTimeout is used. Errors
// include ErrNoLeader, ErrOutcomeUnknown, ErrTooLarge and *ApplyError; see the package comment.
func (n *Node) Propose(ctx context.Context, cmd []byte) (resp []byte, index uint64, err error) {
	if len(cmd) > MaxCommand {
		return nil, 0, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, len(cmd), MaxCommand)
	}
	err = n.onLeader(ctx,
		func(ctx context.Context) error {
			o := n.applyAsLeader(ctx, cmd)[0]
			resp, index = o.response, o.index
			return o.err
		},
		func(ctx context.Context, addr string) (err error) {
			id, now := n.leader()
			if now != addr {
				return fmt.Errorf("%w: the leader has changed", errNotAccepted)
			}
			if err := n.checkLeaderProtocol(id, cmd); err != nil {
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

// onLeader calls local if this node is the leader, and otherwise calls remote with the leader's address. It retries on
// errNotAccepted until Timing.NoLeaderWait has elapsed.
func (n *Node) onLeader(ctx context.Context, local func(context.Context) error, remote func(context.Context, string) error) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, n.timing.ApplyTimeout)
		defer cancel()
	}
	giveUp := time.Now().Add(n.timing.NoLeaderWait)
	for {
		changed := n.raftChanged.wait()
		err := n.leaderOnce(ctx, local, remote)
		if !errors.Is(err, errNotAccepted) {
			return err
		}
		if n.stopping.Load() || n.halted() {
			return fmt.Errorf("%w: %w", ErrNoLeader, ErrStopped)
		}
		if f := n.store.Fault(); f != nil && f.Kind != disk.Stalled { // only a stall is likely to end soon
			return fmt.Errorf("%w: %w", ErrNoLeader, err)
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
	if n.stopping.Load() || n.halted() {
		return errNotAccepted
	}
	if err := n.diskError(); err != nil {
		return fmt.Errorf("%w: %w", errNotAccepted, err)
	}
	switch id, addr := n.leader(); {
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", errNotAccepted, ctx.Err())
	case id == "":
		return fmt.Errorf("%w: no leader is known", errNotAccepted)
	case id == n.ID():
		return local(ctx)
	default:
		return remote(ctx, addr)
	}
}

// forward sends a command to the leader. The request body is the command, and the response is the 8-byte log index
// followed by the state machine's result.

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
		return nil, 0, fmt.Errorf("%w: the leader's response is truncated", ErrOutcomeUnknown)
	}
	return b[8:], binary.BigEndian.Uint64(b), nil
}

func (n *Node) servePropose(ctx context.Context, _ transport.Peer, cmd []byte) ([]byte, error) {
	return n.applyAsLeader(ctx, cmd)[0].encode()
}

// encode returns the result as the response to a propose RPC.
func (o result) encode() ([]byte, error) {
	if ae, ok := errors.AsType[*ApplyError](o.err); ok {
		return nil, &transport.RemoteError{Code: codeApply, Msg: string(binary.BigEndian.AppendUint64(nil, ae.Index)) + ae.Msg}
	}
	if o.err != nil {
		return nil, toRemote(o.err)
	}
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(o.response)), o.index), o.response...), nil
}
