package telemetry

import "github.com/lbnode/lbnode/stats"

// writeStreams exports the counters of each stream.
func (r requests) writeStreams(w *Writer) {
	family := func(name, help string, t Type, each func(*stats.Handle)) {
		if !w.Family("lb_stream_"+name, help+" per stream.", t) {
			return
		}
		for id, h := range r.reg.Handles(stats.Stream) {
			if !w.Of("stream", id) {
				return
			}
			each(h)
		}
	}
	family("connections_total", "Finished TCP connections and UDP sessions, including rejected ones,", Counter, func(h *stats.Handle) {
		w.Count(stats.Series{Classes: h.Responses()}.Requests())
	})
	kinds := stats.Kinds()
	family("errors_total", "Failed connections and notable events by kind,", Counter, func(h *stats.Handle) {
		for _, k := range kinds {
			// The errors that alerts depend on are exported from the start, because rate() misses the event that creates a series.
			if n := h.Errors(k); n > 0 || k == stats.NoBackend || k == stats.ConnectFailed || k == stats.ConnectTimeout {
				w.Count(n, "kind", k.String())
			}
		}
	})
	family("open_connections", "Open TCP connections and UDP sessions", Gauge, func(h *stats.Handle) { w.Count(uint64(h.Active())) })
	family("received_bytes_total", "Bytes received from clients", Counter, func(h *stats.Handle) {
		in, _ := h.Bytes()
		w.Count(in)
	})
	family("sent_bytes_total", "Bytes sent to clients", Counter, func(h *stats.Handle) {
		_, out := h.Bytes()
		w.Count(out)
	})
}
