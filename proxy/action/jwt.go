package action

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

var noKeys = reply.New(503, "auth_unavailable", "the keys by which tokens are checked cannot be fetched from their issuer", stats.NoBackend)

// tokens lets in who has a token of an issuer.
type tokens struct {
	*state.JWTAuth
	want   jwks.Want
	keys   *jwks.Keys
	field  string // in canonical case
	id     string // tells what is wanted from what others want
	user   string // claim
	logins *Logins
	beside func(func(context.Context)) bool
}

func compileTokens(j *state.JWTAuth, env *Env) *tokens {
	t := &tokens{
		JWTAuth: j, want: jwks.Want{Issuer: j.Issuer, Audience: j.Audience, Claims: j.Claims}, keys: env.Keys.Of(j.JWKSURL),
		field: http.CanonicalHeaderKey(j.Field()), user: j.UserClaim, logins: env.Logins, beside: env.Beside,
	}
	if t.user == "" {
		t.user = "sub"
	}
	var id strings.Builder
	add := func(parts ...string) {
		for _, p := range parts {
			id.WriteString(p)
			id.WriteByte(0)
		}
	}
	add("jwt", j.JWKSURL, j.Issuer, t.user)
	add(j.Audience...)
	for _, m := range []map[string]string{j.Claims, j.ClaimHeaders} {
		add("") // or one map could continue the other
		for _, name := range slices.Sorted(maps.Keys(m)) {
			add(name, m[name])
		}
	}
	t.id = id.String()
	return t
}

// token is the one of a request, "" if it has none. It is the message's memory.
func (t *tokens) token(q *Request) string {
	v := q.Parts.Values(t.field)
	if len(v) != 1 {
		return ""
	}
	if t.Header != "" {
		return v[0]
	}
	token, _ := afterScheme(v[0], "Bearer")
	return token
}

// do checks a token, on a worker unless it is known. otherwise is what becomes of a request whose token is not right, and why.
func (t *tokens) do(q *Request, token string, otherwise func(q *Request, why error) *reply.Refusal) *reply.Refusal {
	mark := t.logins.mark(t.id, token)
	if e, ok := t.logins.known(mark); ok && e.gen == t.keys.Gen() {
		e.who.admit(q)
		return nil
	}
	token = strings.Clone(token)
	check := func() (Result, error) {
		gen := t.keys.Gen() // first: what is remembered must not outlive its key
		claims, err := t.keys.Verify(token, &t.want, time.Now())
		if err == nil && strings.ContainsRune(claims.Text(t.user), utf8.RuneError) { // different names may have been decoded to this one
			err = fmt.Errorf("its claim %s is not valid UTF-8", t.user)
		}
		if err != nil {
			return func(q *Request) *reply.Refusal { return otherwise(q, err) }, err
		}
		who := t.visitor(claims)
		t.logins.keep(mark, login{right: true, until: until(claims.Expiry()), who: who, gen: gen})
		return func(q *Request) *reply.Refusal { who.admit(q); return nil }, nil
	}
	return q.Later(func(context.Context) Result {
		result, err := check()
		if t.keys.Gen() != 0 && !errors.Is(err, jwks.ErrUnknownKey) {
			if t.keys.Stale() {
				t.beside(func(ctx context.Context) { _ = t.keys.Fetch(ctx, t.keys.Gen()) }) // the old ones do until then
			}
			return result
		}
		return func(q *Request) *reply.Refusal {
			return q.Await(func(ctx context.Context) Result {
				if t.keys.Fetch(ctx, t.keys.Gen()) != nil {
					return Answer(noKeys)
				}
				result, _ := check()
				return result
			})
		}
	})
}

// until is when a token is forgotten that ends at some time.
func until(end time.Time) time.Time {
	last := time.Now().Add(rightFor)
	if end.IsZero() || end.After(last) {
		return last
	}
	return end
}

// visitor is what a token says of who has it.
type visitor struct {
	user string
	told []reply.Field
}

func (t *tokens) visitor(c jwks.Claims) *visitor {
	who := &visitor{user: c.Text(t.user)}
	for _, name := range slices.Sorted(maps.Keys(t.ClaimHeaders)) {
		if v := c.Text(t.ClaimHeaders[name]); v != "" && http1.ValidValue(v) {
			who.told = append(who.told, reply.Field{Name: name, Value: v})
		}
	}
	return who
}

func (v *visitor) admit(q *Request) { q.User, q.Told = v.user, v.told }
