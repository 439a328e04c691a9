package proxy

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"

	"github.com/lbnode/lbnode/proxy/http1"
)

// Span identifies lbnode's span in a sampled trace.
type Span struct {
	Trace  [16]byte
	ID     [8]byte
	Parent [8]byte // all zeros if lbnode started the trace
	HTTPS  bool    // the client used TLS

	header [parentLen]byte // the traceparent value for the backend
}

// Sampler decides which traces are recorded. The decision depends only on the last 56 bits of the trace id, so all nodes
// agree. It is the decision of OpenTelemetry's consistent probability sampling, with the same threshold.
type Sampler struct{ threshold uint64 }

// traceRandomness is the number of values that the random part of a trace id can have (W3C Trace Context Level 2).
const traceRandomness = 1 << 56

// NewSampler returns a Sampler that records the given share of traces, from 0 to 1.
func NewSampler(share float64) *Sampler {
	return &Sampler{threshold: traceRandomness - uint64(share*traceRandomness)}
}

// Bits of the trace-flags field.
const (
	flagSampled = 1
	flagRandom  = 2
)

// Sample starts a span if the request's caller has sampled the trace, or if s selects the trace id. A request without a
// valid traceparent gets a random trace id. Sample allocates only if it starts a span.
func (t *TraceContext) Sample(r *http1.Request, s *Sampler) {
	var span Span
	var flags [1]byte
	if _, parent, _ := traceHeaders(r); parent != nil {
		// Decoding cannot fail, because traceHeaders has validated the digits.
		_, _ = hex.Decode(span.Trace[:], parent[traceAt:traceEnd])
		_, _ = hex.Decode(span.Parent[:], parent[parentAt:parentEnd])
		_, _ = hex.Decode(flags[:], parent[flagsAt:parentLen])
	} else {
		binary.BigEndian.PutUint64(span.Trace[:], rand.Uint64()|1) // an id must not be all zeros
		binary.BigEndian.PutUint64(span.Trace[8:], rand.Uint64())
	}
	if flags[0]&flagSampled == 0 && binary.BigEndian.Uint64(span.Trace[8:])%traceRandomness < s.threshold {
		return
	}
	binary.BigEndian.PutUint64(span.ID[:], rand.Uint64()|1)
	flags[0] = flags[0]&flagRandom | flagSampled
	t.span = new(span)
	h := append(t.span.header[:0], "00-"...)
	h = append(hex.AppendEncode(h, span.Trace[:]), '-')
	h = append(hex.AppendEncode(h, span.ID[:]), '-')
	hex.AppendEncode(h, flags[:])
}

// Span returns the request's span, or nil if the request is not sampled.
func (t *TraceContext) Span() *Span { return t.span }
