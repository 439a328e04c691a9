package portable

import (
	"net/http"

	"github.com/lbnode/lbnode/proxy/http1"
)

// serve serves a request that net/http has read. Those over HTTP/1.1 have come through an http1.Reader.
func (e *Engine) serve(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 2 {
		noteStream(r)
		if why := judge(r, &e.cfg.Limits.Head); why != http1.OK {
			e.Refuse(w, r, why)
			return
		}
	} else {
		awaitAnswer(r)
	}
	e.ServeHTTP(w, r)
}

// judge has the codec of HTTP/1.1 read what a request over HTTP/2 says, so that the same rules and limits hold for both.
func judge(r *http.Request, lim *http1.Limits) http1.Reason {
	b := make([]byte, 0, 1024)
	b = append(append(append(append(b, r.Method...), ' '), r.RequestURI...), " HTTP/1.1\r\n"...)
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	if r.Host != "" { // :authority, or else the first Host
		b = appendField(b, "Host", r.Host)
	}
	for name, values := range r.Header {
		for _, v := range values {
			if name != "Host" || !http1.SameHost(v, r.Host, scheme) { // any other one is one too many: RFC 9113 §8.3.1
				b = appendField(b, name, v)
			}
		}
	}
	var head http1.Request
	_, why := head.Parse(append(b, "\r\n"...), lim)
	return why
}

func appendField(b []byte, name, value string) []byte {
	return append(append(append(append(b, name...), ": "...), value...), "\r\n"...)
}
