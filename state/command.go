package state

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"time"
)

// Command is one entry of the replicated log. Its Type determines which payload fields are used.
type Command struct {
	Type      CommandType `json:"-"`
	RequestID string      `json:"request_id,omitempty"` // a retry with the same id returns the original result
	Actor     string      `json:"actor,omitempty"`      // the requester, as shown in the history
	At        time.Time   `json:"at"`                   // the proposer's clock, in UTC
	Note      string      `json:"note,omitempty"`       // context for the change, as shown in the history

	// Protocol is the command protocol version whose rules Apply uses. Zero selects the rules of the first release.
	// [Decode] sets it if the command requires a newer protocol. See protocol.go.
	Protocol uint8 `json:"-"`

	// ConfirmWithin, if not zero, reverts a TypeTxn command this long after At unless it is confirmed. See [Pending].
	ConfirmWithin Duration `json:"confirm_within,omitzero"`
	// Confirm confirms or reverts an earlier pending change. A TypeTxn command may have both Confirm and Ops.
	Confirm *Confirmation `json:"settle,omitempty"`
	// UndoOnFailure lets the leader undo a TypeTxn command if clients then get much worse responses. See [Judgment].
	UndoOnFailure bool `json:"undo_on_failure,omitempty" since:"7"`
	// Judgments records verdicts on earlier changes. A TypeTxn command that undoes those changes also has Ops.
	Judgments []Judgment `json:"judgments,omitempty" since:"7"`
	// Undelete makes a TypeTxn command that recreates a decommissioned backend cancel that backend's pending removal;
	// see [Undeletes]. Older log entries lack this field, so replaying them still removes the backend.
	Undelete bool `json:"revive,omitempty" since:"3"`
	// CheckPorts makes Apply reject a TypeTxn command whose result has a new port conflict; see [View.NewPortConflicts].
	CheckPorts bool `json:"check_ports,omitempty" since:"6"`
	// Recheck makes Apply reject a TypeTxn command for which [View.IssuerErrors] or [View.FallbackErrors] reports an error.
	Recheck bool `json:"recheck,omitempty" since:"6"`

	// Adopt lists the sites that a TypeTxn command adopts before its operations.
	Adopt []Adoption `json:"adopt,omitempty" since:"7"`
	// KeepGuards makes each adopted path whose parent is the route for / override its guards, also those that equal the parent's.
	KeepGuards bool `json:"keep_guards,omitempty" since:"8"`
	// Claims take effect after the operations of a TypeTxn command.
	Claims []GuardClaim `json:"claims,omitempty" since:"8"`
	// Applied takes effect after the operations of a TypeTxn command, which may have none.
	Applied *AppliedFile `json:"applied,omitempty" since:"8"`

	// SiteToken is the id of the token that sent a TypeTxn command, if that token is bound to a site. Apply restricts the
	// command to the site that the token has then.
	SiteToken string `json:"site_token,omitempty" since:"7"`

	// Open marks a command that came from an unauthenticated request. Apply rejects the command if the cluster has any
	// API tokens. Older versions that do not support tokens ignore this field.
	Open bool `json:"open,omitempty"`

	ClusterID string        `json:"cluster_id,omitempty"`      // for TypeInit
	Ops       []Op          `json:"ops,omitempty"`             // for TypeTxn; applied atomically and in order
	Scope     []string      `json:"scope,omitempty"`           // for TypeTxn; if not empty, the only pools that may be changed
	Changes   []StateChange `json:"changes,omitempty"`         // for TypeStates; each change is applied independently
	VIPs      []VIPChange   `json:"vips,omitempty" since:"4"`  // for TypeStates
	Nodes     []NodeChange  `json:"nodes,omitempty" since:"4"` // for TypeStates

	Certificates []IssuanceChange `json:"certificates,omitempty" since:"4"` // for TypeStates
	Accounts     []AccountChange  `json:"accounts,omitempty" since:"4"`     // for TypeStates

	Discoveries []DiscoveryChange `json:"discoveries,omitempty" since:"4"` // for TypeStates

	// Source changes the groups or writers of a source. It appears in TypeTxn, and in TypeStates for leases, whose
	// results are not worth caching.
	Source *SourceChange `json:"source,omitempty" since:"5"`

	Restore *Restoration `json:"restore,omitempty"`        // for TypeRestore
	BBB     []BBBOp      `json:"bbb,omitempty"`            // for TypeBBB; applied atomically and in order
	Reseal  []Reseal     `json:"reseal,omitempty"`         // for TypeReseal; each entry is applied independently
	Part    *Part        `json:"part,omitempty" since:"3"` // for TypePart
	Event   string       `json:"event,omitempty"`          // for TypeEvent; describes an operator's action on the cluster
}

// CommandType identifies what a command does. The values are part of the log format and must never be reused.
type CommandType uint8

// The command types.
const (
	TypeInit   CommandType = 1 // sets the cluster id; the first entry of every log
	TypeTxn    CommandType = 2 // changes the configuration
	TypeStates CommandType = 3 // records the leader's observations of backends and nodes, and assigns virtual IPs

	TypeRestore CommandType = 4 // replaces the configuration with a backup

	// TypeEvent only adds an entry to the history. Older nodes skip it, so it requires no new protocol.
	TypeEvent CommandType = 8
)

// ignorable is a flag in the type byte. It marks commands that older nodes may safely skip.
const ignorable = 0x80

// Verb is the action that an operation performs.
type Verb string

// The verbs.
const (
	VerbCreate Verb = "create" // create the object; fails if a different object with the same id exists
	VerbPut    Verb = "put"    // create or replace
	VerbPatch  Verb = "patch"  // RFC 7396 merge into the stored object
	VerbDelete Verb = "delete" // without Force, a backend drains first and is then removed
)

// Op is one operation of a transaction.
type Op struct {
	Verb    Verb            `json:"verb"`
	Kind    Kind            `json:"kind"`
	ID      string          `json:"id"`
	Value   json.RawMessage `json:"value,omitempty"`
	IfMatch uint64          `json:"if_match,omitempty"` // required modify_index of the object; 0 disables the check
	Force   bool            `json:"force,omitempty"`
}

// StateChange is an observed change of a backend's verdict or drain. Both updates are compare-and-set, so a leader with
// outdated information changes nothing.
type StateChange struct {
	ID      string  `json:"id"`
	Gen     uint64  `json:"gen,omitempty"`  // the health verdict applies only if BackendStatus.Gen still has this value
	From    Verdict `json:"from,omitempty"` // the expected current verdict
	To      Verdict `json:"to,omitempty"`   // the new verdict; empty leaves it unchanged
	Text    string  `json:"text,omitempty"`
	Drained uint64  `json:"drained,omitempty"` // marks the backend as drained if nonzero and equal to BackendStatus.AdminIndex
}

// Errors returned by Decode.
var (
	// ErrCorrupt indicates that the data is not a valid encoded command.
	ErrCorrupt = errors.New("command is damaged")
	// ErrUnknownCommand indicates a command from a newer version of lbnode that must not be skipped.
	ErrUnknownCommand = errors.New("the command was written by a newer lbnode: upgrade this node")
	// ErrIgnorable indicates a command from a newer version of lbnode that may be skipped.
	ErrIgnorable = errors.New("the command was written by a newer lbnode and is safe to skip")
)

const (
	envelopeFormat = 1
	envelopeLen    = 8
)

// oldVersion returns 2 if the command uses a feature introduced in protocol 2, and 1 otherwise.
func (c Command) oldVersion() byte {
	if c.ConfirmWithin != 0 || c.Confirm != nil || len(c.Scope) > 0 {
		return 2
	}
	for _, op := range c.Ops {
		if op.Kind == KindToken || op.Kind == KindCertificate {
			return 2
		}
	}
	return 1
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode returns the log representation of a command. It consists of one byte each for format, type, version and flags;
// a big-endian CRC-32C of those four bytes and the payload; and the JSON payload. The version is the oldest protocol
// that supports everything in the command. A node that does not support that protocol stops instead of applying the
// command partially. See [Requires].
func Encode(c Command) ([]byte, error) {
	for i, op := range c.Ops {
		if len(op.Value) > 0 && !json.Valid(op.Value) { // invalid JSON in the log would halt every node
			return nil, fmt.Errorf("encode command: the value of operation %d is not valid JSON", i)
		}
	}
	b, err := c.appendJSON(make([]byte, envelopeLen))
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	b[0], b[1], b[2] = envelopeFormat, byte(c.Type), c.needs(b[envelopeLen:], newerFields())
	if c.Type == TypeEvent {
		b[1] |= ignorable
	}
	binary.BigEndian.PutUint32(b[4:], checksum(b))
	return b, nil
}

func checksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:4], castagnoli), castagnoli, b[envelopeLen:])
}

// TypeOf returns the type of an encoded command, or 0 if b is too short. It does not validate the command.
func TypeOf(b []byte) CommandType {
	if len(b) < envelopeLen {
		return 0
	}
	return CommandType(b[1] &^ ignorable)
}

// Decode parses a command that was encoded by this or any older version.
func Decode(b []byte) (Command, error) {
	var c Command
	if len(b) < envelopeLen {
		return c, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	if got, want := checksum(b), binary.BigEndian.Uint32(b[4:]); got != want {
		return c, fmt.Errorf("%w: checksum %08x, want %08x", ErrCorrupt, got, want)
	}
	c.Type = CommandType(b[1] &^ ignorable)
	known := b[0] == envelopeFormat && b[2] <= CommandProtocol && c.Type >= TypeInit && c.Type <= TypeEvent
	if !known {
		err := ErrUnknownCommand
		if b[1]&ignorable != 0 {
			err = ErrIgnorable
		}
		return c, fmt.Errorf("%w (format %d, type %d, version %d)", err, b[0], c.Type, b[2])
	}
	if b[2] > FirstProtocol {
		c.Protocol = b[2]
	}
	if err := json.Unmarshal(b[envelopeLen:], &c); err != nil {
		return c, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return c, nil
}

// Code is a stable, machine-readable reason for rejecting a command.
type Code string

// The refusal codes.
const (
	CodeInvalid   Code = "invalid"           // a value is invalid; see Refusal.Errors
	CodeNotFound  Code = "not_found"         // the object does not exist
	CodeExists    Code = "already_exists"    // create found a different object with the same id
	CodeMismatch  Code = "index_mismatch"    // if_match does not equal the object's modify_index
	CodeInUse     Code = "in_use"            // other objects depend on the object
	CodeReused    Code = "request_id_reused" // the request id was already used for a different command
	CodeForbidden Code = "forbidden"         // the caller's token does not permit the change
	CodeCluster   Code = "wrong_cluster"     // the log belongs to another cluster

	CodeIncomplete Code = "incomplete" // some parts of the command are missing; resend all parts

	CodeOwned     Code = "owned"      // the object or group belongs to another owner
	CodeLeaseHeld Code = "lease_held" // another process holds the writer's lease
	CodeLeaseLost Code = "lease_lost" // the writer's epoch is outdated
)

// A Refusal explains why a command was rejected. A rejected command changes no objects.
//
// Refusals are part of the stored format: Apply caches them for retries, so their messages appear in snapshots and in
// [Hash], and golden files record some of them. [Digest], which nodes compare, omits the messages.
type Refusal struct {
	Code    Code         `json:"code"`
	Message string       `json:"message"`
	Op      int          `json:"op"` // index of the rejected operation, or -1 for the whole command
	Errors  []FieldError `json:"errors,omitempty"`
	Refs    []string     `json:"refs,omitempty"` // conflicting objects, as kind/id
}

// Error implements error.
func (r *Refusal) Error() string { return string(r.Code) + ": " + r.Message }

// Effect describes what an operation did to its object.
type Effect string

// The effects.
const (
	EffectCreated   Effect = "created"
	EffectUpdated   Effect = "updated"
	EffectUnchanged Effect = "unchanged" // the object already matched, so its modify_index is unchanged
	EffectDeleted   Effect = "deleted"
)

// OpResult is the result of one operation.
type OpResult struct {
	Kind        Kind   `json:"kind"`
	ID          string `json:"id"`
	Effect      Effect `json:"effect"`
	ModifyIndex uint64 `json:"modify_index"`
}

// Result is the outcome of applying a command. It is cached in the replicated state and returned again for retries with
// the same request id.
type Result struct {
	Index   uint64      `json:"index"` // log index at which the command was first applied
	Refusal *Refusal    `json:"refusal,omitempty"`
	Ops     []OpResult  `json:"ops,omitempty"`
	BBB     []BBBResult `json:"bbb,omitempty"`
}

// EncodeResult encodes a result so that the leader can return it to a follower.
func EncodeResult(r Result) ([]byte, error) {
	b, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode result: %w", err)
	}
	return b, nil
}

// DecodeResult parses a result encoded by [EncodeResult].
func DecodeResult(b []byte) (Result, error) {
	var r Result
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("decode result: %w", err)
	}
	return r, nil
}
