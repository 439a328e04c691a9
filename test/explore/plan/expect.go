package plan

import (
	"cmp"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
)

// The users. All passwords are the same.
const (
	Alice = "alice" // in every list of users, and in the group staff
	Bob   = "bob"   // in some lists, and in another domain and group at the provider
)

// A Client is where a request comes from, and the credentials that it carries.
type Client struct {
	Address     netip.Addr
	Password    string // the user
	Session     string // the user of the company login
	SessionsEnd int    // the site's count at the time of the login
	Key         bool
	JWT         bool
	Ticket      bool // for the forward auth service
	Certificate bool
	Guest       bool // the client that blocks apply to
}

// A Request is what a client sends. For a stream, Path is its name, and Method its [Path.StreamMode].
type Request struct {
	Client
	TLS      bool
	Method   string
	Host     string
	Path     string
	BodySize int

	WantsHTML bool // its Accept header names text/html
}

// A Result is the kind of an [Outcome].
type Result int

// The results.
const (
	Unserved Result = iota
	Refused
	InMaintenance
	Redirected
	Responded
	SentFile
	Forwarded
)

func (r Result) String() string {
	return [...]string{"no route", "a refusal", "the maintenance page", "a redirect", "the fixed response", "a file", "a backend's response"}[r]
}

// An Outcome is one thing that may happen to a request.
type Outcome struct {
	Result   Result
	Status   int
	Fields   Fields // the effective settings
	Prefix   string // the path whose backends, files or response serve the request
	Location string // of a redirect, without the query
	File     string // below /srv
	Path     string // the path that a backend gets
}

// Expect returns the outcomes that a request may have. There are several where the manual leaves the choice to lbnode.
// A rate limit can refuse any request, so it is not among them.
func (s Site) Expect(r Request) []Outcome {
	if IsStream(r.Path) {
		return s.expectStream(r)
	}
	outcomes := s.expectRoute(r)
	if !s.Blocked || !r.Guest {
		return outcomes
	}
	blocked := []Outcome{{Result: Refused, Status: http.StatusForbidden}}
	if slices.ContainsFunc(outcomes, func(o Outcome) bool { return o.Result == Unserved }) { // the handshake may fail first
		return append(blocked, Outcome{Result: Unserved})
	}
	return blocked
}

// StreamMode returns how clients reach a stream: "sni", "terminate_tls", or "" for a plain port.
func (p *Path) StreamMode() string {
	for _, mode := range []string{"sni", "terminate_tls"} {
		if p.Fields.Has(mode) {
			return mode
		}
	}
	return ""
}

func (s Site) expectStream(r Request) []Outcome {
	p := s.Paths[r.Path]
	switch {
	case p == nil, r.Method != p.StreamMode():
		return []Outcome{{Result: Unserved}}
	case s.Blocked && r.Guest, !s.allows(p.Fields, r.Address):
		return []Outcome{{Result: Refused}}
	}
	return []Outcome{{Result: Forwarded, Prefix: r.Path, Fields: p.Fields}}
}

func (s Site) expectRoute(r Request) []Outcome {
	target, moved := s.Moved[r.Host]
	second := s.Second != "" && r.Host == s.SecondHost()
	if !moved && !second && !slices.Contains(s.Hosts, r.Host) {
		return []Outcome{{Result: Unserved}}
	}
	if moved {
		return s.expectMoved(r, target)
	}
	if second {
		s = s.secondSite()
	}
	toHTTPS := Outcome{Result: Redirected, Status: http.StatusPermanentRedirect, Location: "https://" + r.Host + r.Path}
	if s.HTTPS && !r.TLS {
		return []Outcome{toHTTPS}
	}

	f := s.Effective(r.Path)
	served := s.serve(r, f)
	outcomes := s.refusals(r, f)
	// A redirect comes before the login (docs/reference/matching.md, "Order of actions").
	if len(outcomes) == 0 || served[0].Result == Redirected {
		outcomes = append(outcomes, served...)
	}
	if r.TLS && !s.HTTPS { // the site may still have a certificate
		outcomes = append(outcomes, Outcome{Result: Unserved})
	}
	for i := range outcomes {
		outcomes[i].Fields = f
	}
	return outcomes
}

// expectMoved returns the outcomes for an old host. It has kept the scheme that the site had at that time.
func (s Site) expectMoved(r Request, target string) []Outcome {
	outcomes := []Outcome{{Result: Redirected, Status: http.StatusPermanentRedirect, Location: target + r.Path}}
	if !r.TLS {
		outcomes = append(outcomes, Outcome{Result: Redirected, Status: http.StatusPermanentRedirect, Location: "https://" + r.Host + r.Path})
	}
	if s.AllInMaintenance {
		outcomes = append(outcomes, Outcome{Result: InMaintenance, Status: http.StatusServiceUnavailable})
	}
	return outcomes
}

// secondSite returns the second site, which has no settings of its own.
func (s Site) secondSite() Site {
	root := &Path{Fields: Fields{"files.root": encode(s.Directory("current"))}}
	if s.Second == "pool" {
		root = &Path{Fields: Fields{}, Backends: s.Paths["/"].Backends}
		for key, value := range s.Paths["/"].Fields {
			if objectOf(key) == "pool" {
				root.Fields[key] = value
			}
		}
	}
	s.Paths = map[string]*Path{"/": root}
	s.HTTPS = true
	return s
}

// Directory returns the path of one of the site's directories.
func (s Site) Directory(name string) string { return "/srv/" + string(s.Lane) + "/" + name }

// refusals returns all reasons to refuse a request.
func (s Site) refusals(r Request, f Fields) (out []Outcome) {
	refuse := func(status int) { out = append(out, Outcome{Result: Refused, Status: status}) }
	if s.inMaintenance(r) {
		out = append(out, Outcome{Result: InMaintenance, Status: http.StatusServiceUnavailable})
	}
	if !s.allows(f, r.Address) {
		refuse(http.StatusForbidden)
	}
	if limit := f.Int("max_body"); limit > 0 && r.BodySize > limit {
		refuse(http.StatusRequestEntityTooLarge)
	}
	if f.Has("client_auth") && f.Text("client_auth.mode") != "optional" && !r.Certificate {
		refuse(http.StatusForbidden)
		out = append(out, Outcome{Result: Unserved}) // the handshake fails
	}
	if !s.authenticates(f, r.Client) {
		refuse(http.StatusUnauthorized)
		if f.Has("auth.login", "auth.forward.sign_in_url") {
			refuse(http.StatusFound)
		}
		if f.Has("auth.login") && r.Session != "" {
			refuse(http.StatusForbidden)
		}
	}
	return out
}

func (s Site) inMaintenance(r Request) bool {
	return s.AllInMaintenance || slices.ContainsFunc(s.chain(r.Path), func(prefix string) bool {
		m := s.Paths[prefix].Maintenance
		if m == ExceptOffice {
			return !s.contains([]string{Office}, r.Address)
		}
		return m == ForEveryone
	})
}

func (s Site) contains(networks []string, address netip.Addr) bool {
	return slices.ContainsFunc(networks, func(network string) bool {
		if strings.HasPrefix(network, "@") {
			return s.Partners && netip.MustParsePrefix(Lab).Contains(address)
		}
		return netip.MustParsePrefix(network).Contains(address)
	})
}

func (s Site) allows(f Fields, address netip.Addr) bool {
	allow := f.List("access.allow")
	return (len(allow) == 0 || s.contains(allow, address)) && !s.contains(f.List("access.deny"), address)
}

// An account is a user or an API key.
type account struct {
	Name         string `json:"name"`
	PasswordHash string `json:"password_hash,omitempty"`
	Hash         string `json:"hash,omitempty"`
}

const (
	usersKey = "auth.basic.users"
	keysKey  = "auth.keys.keys"
)

func (f Fields) lists(key, name string) bool {
	return slices.ContainsFunc(decode[[]account](f, key), func(a account) bool { return a.Name == name })
}

// NeedsLogin reports whether the fields have a method of authentication.
func (f Fields) NeedsLogin() bool {
	return f.Has("auth.basic", "auth.keys", "auth.jwt", "auth.forward", "auth.login")
}

func (s Site) authenticates(f Fields, c Client) bool {
	switch {
	case !f.NeedsLogin(), s.contains(f.List("auth.trusted_clients"), c.Address):
		return true
	case f.lists(usersKey, c.Password), c.Key && f.Has("auth.keys"), c.JWT && f.Has("auth.jwt"), c.Ticket && f.Has("auth.forward"):
		return true
	}
	hasSession := c.Session != "" && c.SessionsEnd == s.SessionsEnd
	return hasSession && f.Has("auth.login") && (c.Session == Alice || f.Bool("auth.login.everyone"))
}

// serve returns what happens to a request that no guard refuses.
func (s Site) serve(r Request, f Fields) []Outcome {
	prefix := s.Target(r.Path)
	p := s.Paths[prefix]
	out := Outcome{Result: Forwarded, Prefix: prefix, Path: s.rewrite(r.Path, f)}
	switch {
	case p.Redirect != "":
		// The URL gets the path after any rewrite (docs/reference/fields.md, redirect.path).
		return []Outcome{
			{Result: Redirected, Status: http.StatusPermanentRedirect, Location: p.Redirect + r.Path},
			{Result: Redirected, Status: http.StatusPermanentRedirect, Location: p.Redirect + out.Path},
		}
	case f.Has("respond"):
		return []Outcome{{Result: Responded, Status: f.Int("respond.status"), Prefix: prefix}}
	}
	outcomes := []Outcome{out}
	if f.Has("files") {
		outcomes = s.serveFile(r, f, out)
	}
	// An open route may not lead to a path that needs a login (docs/reference/actions.md, "Users").
	if f.Bool("auth.none") && out.Path != r.Path {
		outcomes = append(outcomes, Outcome{Result: Refused, Status: http.StatusForbidden})
	}
	return outcomes
}

func (s Site) rewrite(urlPath string, f Fields) string {
	switch {
	case f.Has("rewrite.strip_prefix"):
		return cmp.Or(strings.TrimPrefix(urlPath, f.Text("rewrite.strip_prefix")), "/")
	case f.Has("rewrite.replace_prefix"):
		matched := strings.TrimSuffix(s.Owner(urlPath, "rewrite.replace_prefix"), "/")
		return f.Text("rewrite.replace_prefix") + strings.TrimPrefix(urlPath, matched)
	case f.Has("rewrite.regex"):
		return strings.ReplaceAll(urlPath, f.Text("rewrite.regex"), f.Text("rewrite.replacement")) // the table has only literal expressions
	}
	return urlPath
}

// FileNames lists the files in each directory.
var FileNames = []string{"index.html", "page.html", "other.html", "data.bin"}

func (s Site) serveFile(r Request, f Fields, out Outcome) []Outcome {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return []Outcome{{Result: Refused, Status: http.StatusMethodNotAllowed}}
	}
	prefix := out.Prefix
	if s.Effective(prefix).Has(pathRewrites...) { // a path inherits the prefix with the directory
		prefix = "/"
	}
	prefix = strings.TrimSuffix(cmp.Or(f.Text("files.prefix"), prefix), "/")
	name, inside := strings.CutPrefix(out.Path, prefix)
	if !inside { // a rewrite has led out of the inherited prefix
		return []Outcome{{Result: Refused, Status: http.StatusNotFound}}
	}
	dir, base := path.Split(name)
	if base == "" {
		base, _, _ = strings.Cut(cmp.Or(f.Text("files.index"), "index.html"), ",")
	}
	if longer := base + "." + f.Text("files.extension"); slices.Contains(FileNames, longer) {
		base = longer
	}
	out.Result = SentFile
	out.File = f.Text("files.root") + dir + base
	outcomes := []Outcome{out}
	if !slices.Contains(Prefixes, path.Clean(dir)) || !slices.Contains(FileNames, base) {
		out.File = f.Text("files.root") + "/" + f.Text("files.fallback")
		outcomes = []Outcome{{Result: Refused, Status: http.StatusNotFound}}
		loadsPage := r.WantsHTML || path.Ext(base) != ".bin" // docs/guides/files.md, "Responses"
		if f.Has("files.fallback") && loadsPage {
			outcomes = []Outcome{out}
			if len(s.refusals(r, s.Effective(prefix+"/"+f.Text("files.fallback")))) > 0 { // the guards of its own URL
				outcomes = append(outcomes, Outcome{Result: Refused, Status: http.StatusForbidden})
			}
		}
	}
	// The guards of the file's own URL may apply too (docs/guides/files.md).
	home := s.Effective(strings.TrimPrefix(out.File, f.Text("files.root")))
	guarded := len(s.refusals(r, home)) > 0 || f.Bool("auth.none")
	if guarded && out.File != f.Text("files.root")+r.Path {
		outcomes = append(outcomes, Outcome{Result: Refused, Status: http.StatusForbidden})
		outcomes = append(outcomes, s.refusals(r, home)...)
	}
	return outcomes
}
