package action

import (
	"slices"

	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
)

const headerHSTS = "Strict-Transport-Security"

// HTTPS holds a frontend's HTTPS redirect and HSTS header. Package proxy applies both, also to requests that match no route.
type HTTPS struct {
	Redirect bool
	Port     int    // 0 derives the port from the node's listeners
	hsts     string // the header's value, or "" if HSTS is off
}

func compileHTTPS(h state.HTTPS) *HTTPS {
	if !h.Redirect && h.HSTS.MaxAge == 0 {
		return nil
	}
	return &HTTPS{Redirect: h.Redirect, Port: h.Port, hsts: h.HSTS.Header()}
}

// responseAction returns the action that sets the HSTS header on responses to routed requests, or nil if HSTS is off. h may be nil.
func (h *HTTPS) responseAction() Action {
	if h == nil || h.hsts == "" {
		return nil
	}
	return ResponseHook(func(r *Response) {
		if r.Request.Scheme == "https" { // RFC 6797 §7.2 forbids the header over plain HTTP
			r.Header.Remove(headerHSTS)
			r.Header.Add(headerHSTS, h.hsts)
		}
	})
}

// WithHSTS returns a copy of f with the HSTS header, or f itself if HSTS is off.
func (h *HTTPS) WithHSTS(f *reply.Refusal) *reply.Refusal {
	if h.hsts == "" {
		return f
	}
	out := *f
	out.Header = append(slices.Clip(f.Header), reply.Field{Name: headerHSTS, Value: h.hsts})
	return &out
}
