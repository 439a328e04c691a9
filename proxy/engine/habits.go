package engine

import (
	"bytes"
	"cmp"
	"sync/atomic"
	"time"
)

// A route mixes pages with long polls, event streams and exports, so no one rule fits all of its requests. This file
// remembers how the requests to each endpoint usually go. A habit follows the majority of an endpoint's requests, so one
// odd request changes nothing.

// endpointKey identifies the requests that a backend probably handles alike.
type endpointKey uint64

// newEndpointKey returns the key of a request. It depends on the route, the method, the path and the names of the query's
// parameters. Words that contain a digit are usually ids, so they are all alike.
func newEndpointKey(route string, head []byte) endpointKey {
	const offset, prime = 14695981039346656037, 1099511628211 // FNV-1a
	const maxLine = 200
	h := uint64(offset)
	for i := range len(route) {
		h = (h ^ uint64(route[i])) * prime
	}
	line := head[:min(len(head), maxLine)]
	if end := bytes.Index(line, []byte(" HTTP/")); end >= 0 {
		line = line[:end]
	}
	beforeWord := h
	var inID, inValue bool
	for _, c := range line {
		switch {
		case c == '&', !inValue && (c == '/' || c == '?'):
			h = (h ^ uint64(c)) * prime
			beforeWord = h
			inID = false
			inValue = false
		case inValue:
		case c == '=':
			inValue = true
		case inID:
		case '0' <= c && c <= '9':
			h = (beforeWord ^ '0') * prime
			inID = true
		default:
			h = (h ^ uint64(c)) * prime
		}
	}
	return endpointKey(h ^ h>>32)
}

// habit is how the requests to an endpoint have gone. The zero value is an unknown endpoint.
type habit struct {
	promptness int8   // rises with each response that began within overdueAfter, and falls with each later one
	staying    int8   // rises with each request that stayed open for overdueAfter, and falls with each shorter one
	longest    uint16 // the longest wait for a response since the endpoint last was prompt, in seconds
	leftBy     uint8  // see noteLeft; 0 if none
}

const (
	// A late response outweighs several prompt ones, so an endpoint is prompt only if nearly all of its responses are.
	lateWeight    = 4
	minPromptness = -16
	barelyPrompt  = 3
	maxPromptness = 32
	maxStaying    = 8
)

// prompt reports whether the endpoint responds at once, so that a long wait is a sign of trouble.
func (h habit) prompt() bool { return h.promptness >= barelyPrompt }

// slow reports whether the endpoint usually takes several seconds to respond.
func (h habit) slow() bool { return h.promptness < -lateWeight }

// lasting reports whether the endpoint's requests usually stay open for several seconds.
func (h habit) lasting() bool { return h.staying >= 2 }

// noteResponse records that a backend began a successful response after the given time.
func (h *habit) noteResponse(wait time.Duration, backend uint8) {
	switch {
	case wait >= overdueAfter:
		h.longest = max(h.longest, uint16(min(wait, time.Hour)/time.Second)+1)
		h.promptness = max(h.promptness-lateWeight, minPromptness)
	case h.leftBy == backend:
		h.leftBy = 0
		h.promptness = max(h.promptness-lateWeight, minPromptness)
	default:
		h.promptness = min(h.promptness+1, maxPromptness)
	}
	if h.prompt() {
		h.longest = 0
	}
}

// noteStall records a late response from a backend that sent no other response in the meantime. It lowers the score but
// keeps the endpoint classified as prompt. Otherwise, one stall would reclassify it as a long poll and hide a later hang.
// Real long polls are reclassified when they are late again.
func (h *habit) noteStall() {
	if h.prompt() {
		h.promptness = max(h.promptness-lateWeight, barelyPrompt)
	}
}

// noteLeft records that a client has stopped waiting for a backend. If that backend goes on to respond to others, it was
// not hung, and the wait counts like a late response.
func (h *habit) noteLeft(backend uint8) { h.leftBy = backend }

func (h *habit) noteStayed() { h.staying = min(h.staying+1, maxStaying) }

func (h *habit) noteEnded() { h.staying = max(h.staying-1, -maxStaying) }

// habits is a fixed-size table of habits that all event loops share. An endpoint whose requests keep going the same way
// causes no writes.
type habits [1 << 15]atomic.Uint64

// tagShift is the position of the key's highest bits in a slot. They tell apart the endpoints that share the slot.
const tagShift = 40

func (h habit) pack(key endpointKey) uint64 {
	return uint64(key)>>tagShift<<tagShift | uint64(h.leftBy)<<32 | uint64(h.longest)<<16 | uint64(uint8(h.staying))<<8 | uint64(uint8(h.promptness))
}

func unpackHabit(slot uint64) habit {
	return habit{promptness: int8(slot), staying: int8(slot >> 8), longest: uint16(slot >> 16), leftBy: uint8(slot >> 32)}
}

func (t *habits) slot(key endpointKey) *atomic.Uint64 { return &t[uint64(key)%uint64(len(t))] }

func (t *habits) get(key endpointKey) habit { return habitIn(t.slot(key).Load(), key) }

// habitIn returns an endpoint's habit, which is unknown if another endpoint has the slot.
func habitIn(slot uint64, key endpointKey) habit {
	if slot>>tagShift != uint64(key)>>tagShift {
		return habit{}
	}
	return unpackHabit(slot)
}

// update replaces a habit with the result of change, which it may call more than once. Long polls often end together
// on several loops, and each of them must count.
func (t *habits) update(key endpointKey, change func(habit) habit) {
	slot := t.slot(key)
	for {
		old := slot.Load()
		next := displace(old, change(habitIn(old, key)).pack(key))
		if next == old || slot.CompareAndSwap(old, next) {
			return
		}
	}
}

// displace returns the new content of a slot. If another endpoint has the slot, its habit only weakens until it has faded,
// so that a crawler with endless new paths does not displace the endpoints that are in use.
func displace(old, next uint64) uint64 {
	other := unpackHabit(old)
	hasFaded := other.promptness == 0 && other.staying == 0
	if hasFaded || old>>tagShift == next>>tagShift {
		return next
	}
	other.promptness -= int8(cmp.Compare(other.promptness, 0))
	other.staying -= int8(cmp.Compare(other.staying, 0))
	return other.pack(endpointKey(old))
}
