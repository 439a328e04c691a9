package accesslog

import (
	"strconv"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/lbnode/lbnode/proxy"
)

// appendEntry appends one log line. Every line has all fields in the same order, which keeps parsing simple.
func appendEntry(dst []byte, node string, e *proxy.Entry) []byte {
	client := ""
	if e.Client.IsValid() {
		client = e.Client.String()
	}
	dst = append(dst, `{"time":"`...)
	dst = appendTime(dst, e.Start)
	dst = append(dst, '"')
	for _, f := range [...]struct{ name, value string }{
		{"node", node}, {"client", client}, {"method", e.Method}, {"host", e.Host}, {"path", e.Path}, {"protocol", e.Proto},
	} {
		dst = appendString(dst, f.name, f.value)
	}
	dst = appendNumber(dst, "status", uint64(max(e.Status, 0)))
	dst = appendNumber(dst, "bytes_in", e.BytesIn)
	dst = appendNumber(dst, "bytes_out", e.BytesOut)
	dst = appendMillis(dst, "duration_ms", e.Duration)
	dst = appendString(dst, "route", e.Route)
	dst = appendString(dst, "pool", e.Pool)
	dst = appendString(dst, "frontend", e.Frontend)
	dst = appendString(dst, "backend", e.Backend)
	dst = appendString(dst, "backend_address", e.Address)
	dst = appendMillis(dst, "upstream_ms", e.Upstream)
	dst = appendMillis(dst, "first_byte_ms", e.FirstByte)
	dst = appendNumber(dst, "attempts", uint64(max(e.Attempts, 0)))
	dst = appendNumber(dst, "retries", uint64(max(e.Attempts-1, 0)))
	dst = appendString(dst, "result", e.Result.String())
	dst = appendString(dst, "reason", e.Reason)
	dst = appendString(dst, "request_id", e.RequestID)
	dst = appendString(dst, "trace_id", e.TraceID)
	dst = appendString(dst, "user", e.User)
	dst = appendString(dst, "error", e.Error)
	if e.Stream != "" {
		dst = appendString(dst, "stream", e.Stream)
	}
	if e.Retried.Backend != "" {
		dst = appendString(dst, "retried_backend", e.Retried.Backend)
		dst = appendString(dst, "retried_error", e.Retried.Error)
	}
	return append(dst, "}\n"...)
}

func appendKey(dst []byte, key string) []byte {
	dst = append(dst, ',', '"')
	dst = append(dst, key...)
	return append(dst, '"', ':')
}

func appendNumber(dst []byte, key string, n uint64) []byte {
	return strconv.AppendUint(appendKey(dst, key), n, 10)
}

// appendMillis appends a duration in milliseconds with three decimals.
func appendMillis(dst []byte, key string, d time.Duration) []byte {
	micros := uint64(max(d, 0).Microseconds())
	return appendThousandths(appendNumber(dst, key, micros/1000), micros%1000)
}

// appendTime appends t in UTC with milliseconds. Package time is several times faster for RFC3339 than for other layouts.
func appendTime(dst []byte, t time.Time) []byte {
	dst = t.UTC().AppendFormat(dst, time.RFC3339)
	dst = appendThousandths(dst[:len(dst)-len("Z")], uint64(t.Nanosecond()/1e6))
	return append(dst, 'Z')
}

// appendThousandths appends a decimal point and n, which is below 1000, as three digits.
func appendThousandths(dst []byte, n uint64) []byte {
	return append(dst, '.', byte('0'+n/100), byte('0'+n/10%10), byte('0'+n%10))
}

// plainPrefix returns the length of the prefix of s that needs no escapes.
func plainPrefix(s string) int {
	for i := range len(s) {
		switch c := s[i]; {
		case c < ' ', c > '~', c == '"', c == '\\':
			return i
		}
	}
	return len(s)
}

// appendString appends a key and an untrusted string as JSON (RFC 8259 §7). Invalid UTF-8 is replaced with U+FFFD.
func appendString(dst []byte, key, s string) []byte {
	const hex = "0123456789abcdef"
	dst = append(appendKey(dst, key), '"')
	plain := plainPrefix(s)
	dst = append(dst, s[:plain]...)
	for i := plain; i < len(s); {
		c := s[i]
		if c < utf8.RuneSelf {
			switch {
			case c == '"' || c == '\\':
				dst = append(dst, '\\', c)
			case c < ' ' || c == 0x7f:
				dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
			default:
				dst = append(dst, c)
			}
			i++
			continue
		}
		r, n := utf8.DecodeRuneInString(s[i:])
		if unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) { // a terminal or an editor would act on these
			for _, u := range utf16.AppendRune(make([]uint16, 0, 2), r) {
				dst = append(dst, '\\', 'u', hex[u>>12], hex[u>>8&15], hex[u>>4&15], hex[u&15])
			}
		} else {
			dst = utf8.AppendRune(dst, r)
		}
		i += n
	}
	return append(dst, '"')
}
