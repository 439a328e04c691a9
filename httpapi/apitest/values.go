package apitest

import (
	"encoding/base64"
	"fmt"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/state"
)

func constant(v any) func() any { return func() any { return v } }

func shuffled[T any](g *generator, list []T) []T {
	list = slices.Clone(list)
	g.rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// values returns functions that produce candidate values for field f of doc, in the order in which they should be
// tried. For a secret field, each call produces a new secret.
func (g *generator) values(doc Doc, f Field) []func() any {
	var out []func() any
	switch {
	case f.Secret:
		out = g.secrets(f)
	case f.Type.Kind() == reflect.Map:
		for _, key := range shuffled(g, []string{"X-Name", "007", "503"}) {
			for _, v := range g.scalars(f, f.Type.Elem()) {
				out = append(out, constant(map[string]any{key: v}))
			}
		}
	default:
		t := f.Type
		if t.Kind() == reflect.Slice {
			t = t.Elem()
		}
		candidates := g.enum(doc, f, t)
		if candidates == nil {
			candidates = g.scalars(f, t)
		}
		for _, v := range candidates {
			out = append(out, constant(v))
		}
	}
	if f.Type.Kind() == reflect.Slice {
		for i, element := range out {
			out[i] = func() any { return []any{element()} }
		}
	}
	return out
}

var oneOf = regexp.MustCompile(`one of (.*), got`)

// enum returns the allowed values of a field if its validation error lists them.
func (g *generator) enum(doc Doc, f Field, t reflect.Type) (out []any) {
	if t.Kind() != reflect.String {
		return nil
	}
	var wrong any = "?"
	if f.Type.Kind() == reflect.Slice {
		wrong = []any{wrong}
	}
	_, errs := g.decode(doc.With(f, constant(wrong)))
	for _, e := range errs {
		if m := oneOf.FindStringSubmatch(e.Message); m != nil && f.concerns(e) {
			for value := range strings.SplitSeq(m[1], ", ") {
				out = append(out, value)
			}
		}
	}
	return shuffled(g, out)
}

// scalars returns generic values of type t. Numbers are random, so that a test notices swapped fields. Zero is included
// because it must survive a round trip where it is not the default.
func (g *generator) scalars(f Field, t reflect.Type) []any {
	n := 2 + g.rand.IntN(58)
	switch {
	case t == reflect.TypeFor[time.Time]():
		return []any{g.time()}
	case t == reflect.TypeFor[state.Duration]():
		return shuffled(g, []any{"0s", fmt.Sprint(n, "s"), fmt.Sprint(n, "m"), fmt.Sprint(100+n, "ms")})
	case t.Kind() == reflect.Bool:
		return []any{true, false}
	case t.Kind() == reflect.String && strings.HasSuffix(f.Name, ".server"):
		return []any{g.dns}
	case t.Kind() == reflect.String:
		return g.texts()
	case strings.HasSuffix(f.Name, "port"):
		return []any{g.port}
	case t.Kind() == reflect.Float64:
		return shuffled(g, []any{0, float64(n) / 8, 1e-7, n})
	}
	return append(shuffled(g, []any{0, 3 + n%7, n, 1000 + n, 503}), 1)
}

// texts returns generic strings, many of which need escaping in YAML, JSON or HTML.
func (g *generator) texts() []any {
	host, _, _ := net.SplitHostPort(g.server) // Generate has validated the address
	free := []any{`no: "ü" <b>&amp; #1`, `- [a, b] \n 'c' %20`, "*all, &more\u2028\U0001F44B !", "2026-01-15 10:00:00"}
	servers := []any{"https://" + g.server, g.server, host}
	words := []any{"007", "no", "1.10", "null", "word", "pool-0", "X-Name", "/path", "host.example.org", "ops@example.org", "203.0.113.0/24", "text/html", "418", "GET", "HEAD", "client_ip", "cluster", "https"}
	if g.offline {
		return shuffled(g, slices.Concat(free, servers, words))
	}
	// Try the server addresses before the arbitrary words, because an address field would accept any word as a host
	// name.
	return slices.Concat(shuffled(g, free), servers, shuffled(g, words))
}

func (g *generator) time() string {
	return time.Now().Add(time.Duration(2+g.rand.IntN(20)) * time.Hour).UTC().Format(time.RFC3339)
}

// secrets returns one generator for each secret format. Every generated secret contains a unique string, as plain text,
// base64 or hex, that tests can search for.
func (g *generator) secrets(f Field) []func() any {
	encoded := func() string { return base64.StdEncoding.EncodeToString([]byte(g.marker(f))) }
	return []func() any{
		func() any { return g.marker(f) },
		func() any { return encoded() },
		func() any { return "{SHA}" + encoded() },
		func() any { return fmt.Sprintf("%s%x", state.KeyHashPrefix, g.marker(f)+"............") },
		func() any { return "https://" + g.server + "/" + g.marker(f) },
		func() any { return "smtps://user:" + g.marker(f) + "@" + g.server },
		func() any {
			key := g.ca.Leaf("account.example.org").Key
			g.markers[keyLine(key)] = f.Name
			return key
		},
	}
}

// marker returns a new unique string of 20 bytes, which is the size of a SHA-1 hash.
func (g *generator) marker(f Field) string {
	m := fmt.Sprintf("mark%016x", g.rand.Uint64())
	g.markers[m] = f.Name
	return m
}

// keyLine returns the first base64 line of a PEM key.
func keyLine(pem string) string { return strings.Split(pem, "\n")[1] }
