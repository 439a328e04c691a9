//go:build linux

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// The exit codes of lbctl. The reply to an API call gets the closest one.
const (
	exitOther     = 1
	exitUsage     = 2
	exitNoLeader  = 6
	exitUnknown   = 7
	exitInvalid   = 8
	exitUnchanged = 64
)

// A reply is the result of a command or an API call.
type reply struct {
	code     int
	stdout   string // or the body
	text     string // everything that the operator sees
	warnings []string
	status   int
	header   http.Header
}

func (r reply) accepted() bool { return r.code == 0 || r.code == exitUnchanged }

// isReminder reports whether a warning announces no harm. --fail-on-warning ignores those (docs/guides/change-sites.md), and
// they excuse nothing.
func isReminder(warning string) bool {
	return hasPhrase(warning, "comes from a file", "does not change the paths", "requests still go elsewhere")
}

// mayPass reports whether --fail-on-warning may accept a change with a warning that is no reminder
// (docs/reference/warnings.md, docs/guides/sites.md).
func mayPass(warning string) bool {
	return hasPhrase(warning, "lets more clients into the paths that inherit", "by applying a file", "may undo a change")
}

func hasPhrase(text string, phrases ...string) bool {
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(text, phrase) })
}

// unsure reports whether the change may or may not have been made.
func (r reply) unsure() bool {
	return r.code == exitOther || r.code == exitNoLeader || r.code == exitUnknown
}

// then returns the reply of a later command of the same step.
func (r reply) then(next reply) reply {
	next.warnings = append(r.warnings, next.warnings...)
	next.text = r.text + next.text
	return next
}

func decodeReply[T any](r reply) (value T, ok bool) {
	return value, json.Unmarshal([]byte(r.stdout), &value) == nil
}

type apiCall struct {
	method, path, body string
	token              string // the default is the admin's
	note               string
	ifMatch            uint64
}

// apiClient closes an unused connection before the node does.
var apiClient = &http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 8, IdleConnTimeout: 2 * time.Second}}

func (n *node) call(c apiCall) reply {
	req, err := http.NewRequestWithContext(n.lab.ctx, c.method, "http://"+n.address+":9080"+c.path, strings.NewReader(c.body))
	n.lab.must(err)
	req.Header.Set("Authorization", "Bearer "+cmp.Or(c.token, n.lab.secrets.adminToken))
	req.Header.Set("Content-Type", "application/json")
	if c.ifMatch != 0 {
		req.Header.Set("If-Match", fmt.Sprintf(`"%d"`, c.ifMatch))
	}
	if c.note != "" {
		req.Header.Set(api.HeaderChangeNote, c.note)
		req.Header.Set(api.HeaderIdempotencyKey, c.note)
	}
	resp, err := apiClient.Do(req)
	if err != nil {
		return reply{code: exitUnknown, text: err.Error()}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	r := reply{stdout: string(body), status: resp.StatusCode, header: resp.Header, warnings: api.Warnings(resp.Header)}
	r.text = strings.Join(append([]string{resp.Status}, r.warnings...), "\nwarning: ") + "\n"
	r.warnings = slices.DeleteFunc(r.warnings, isReminder)
	switch {
	case err != nil, r.status > http.StatusInternalServerError:
		r.code = exitUnknown
	case r.status == http.StatusInternalServerError:
		r.code = exitOther
	case r.status >= http.StatusBadRequest:
		r.code = exitInvalid
	}
	if r.code != 0 {
		r.text += r.stdout
	}
	return r
}

// get reads a document from a node's API.
func get[T any](n *node, path string) (value T, ok bool) {
	r := n.call(apiCall{method: http.MethodGet, path: path})
	if !r.accepted() {
		return value, false
	}
	return decodeReply[T](r)
}

// An operator sends the commands of one step.
type operator struct {
	lab   *lab
	lane  plan.Lane
	step  plan.Step
	token string
	fill  *strings.Replacer // the step's placeholders
	note  string            // of the last write
}

func (l *lab) operator(lane plan.Lane, s plan.Step, placeholders ...string) *operator {
	return &operator{lab: l, lane: lane, step: s, fill: strings.NewReplacer(placeholders...), note: l.newID(lane)}
}

// read runs lbctl once.
func (o *operator) read(args ...string) reply {
	l := o.lab
	shown := strings.Join(args, " ")
	args = slices.Clone(args)
	for i := range args {
		args[i] = l.secrets.placeholder.Replace(args[i])
	}
	cmd := exec.CommandContext(l.ctx, l.binary(l.release(), "lbctl"), args...)
	address := l.calmNode(o.step.Node).address
	cmd.Env = append(os.Environ(), "GOGC=off", "GOMAXPROCS=1", "HOME="+l.dir, "LBCTL_API=http://"+address+":9080", "LBCTL_TOKEN="+cmp.Or(o.token, l.secrets.adminToken))
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	l.logf(o.lane, "$ lbctl %s", shown)
	var exit *exec.ExitError
	if err := cmd.Run(); !errors.As(err, &exit) && l.ctx.Err() == nil {
		l.must(err)
	}
	r := reply{code: cmd.ProcessState.ExitCode(), stdout: stdout.String(), text: stderr.String()}
	if !json.Valid(stdout.Bytes()) && args[0] != "export" && args[0] != "keygen" && args[0] != "token" {
		r.text += r.stdout
	}
	for line := range strings.Lines(stderr.String()) {
		if _, warning, ok := strings.Cut(line, "warning: "); ok && !isReminder(warning) {
			r.warnings = append(r.warnings, strings.TrimSpace(warning))
		}
	}
	if r.code != 0 {
		l.logf(o.lane, "%sexit code %d", r.text, r.code)
	} else if r.text != "" && o.lane != "" {
		l.logf(o.lane, "%s", r.text)
	}
	return r
}

// write runs lbctl for a change, until its outcome is known.
func (o *operator) write(args ...string) reply {
	o.note = o.lab.newID(o.lane)
	severalBackends := len(args) > 3 && args[1] == "backend" && strings.Contains(args[3], "10.1.")
	args = append(slices.Clone(args), "--note", o.note)
	if !severalBackends { // each would be a change of its own
		args = append(args, "--request-id", o.note)
	}
	return o.insist(func() reply { return o.read(args...) })
}

// line runs a command line with placeholders.
func (o *operator) line(text string) reply { return o.write(plan.Words(o.fill.Replace(text))...) }

// lines runs command lines until one is not accepted.
func (o *operator) lines(lines ...string) (r reply) {
	for _, line := range lines {
		r = r.then(o.line(line))
		if !r.accepted() {
			break
		}
	}
	return r
}

// ask makes an API call that changes nothing.
func (o *operator) ask(method, path, body string) reply {
	return o.insist(func() reply { return o.call(apiCall{method: method, path: path, body: body}) })
}

// send makes an API call for a change, until its outcome is known.
func (o *operator) send(method, path, body string) reply {
	return o.sendCall(apiCall{method: method, path: path, body: body})
}

func (o *operator) sendCall(c apiCall) reply {
	o.note = o.lab.newID(o.lane)
	c.note = o.note
	return o.insist(func() reply { return o.call(c) })
}

func (o *operator) call(c apiCall) reply {
	o.lab.logf(o.lane, "%s %s %s", c.method, c.path, c.body)
	c.body = o.lab.secrets.placeholder.Replace(c.body)
	c.token = o.token
	r := o.lab.calmNode(o.step.Node).call(c)
	if r.code != 0 || len(r.warnings) > 0 {
		o.lab.logf(o.lane, "%s", r.text)
	}
	return r
}

// insist repeats a command whose outcome is unknown while nodes have troubles, as the manual advises
// (docs/reference/errors.md, outcome_unknown).
func (o *operator) insist(attempt func() reply) (r reply) {
	for range 20 {
		began := time.Now()
		r = r.then(attempt())
		if !r.unsure() || !o.lab.troubles.any(since(began), nodeFault|nodeStopping|nodeReloading|electing|stalled) || o.lab.ctx.Err() != nil {
			break
		}
		o.lab.sleep(2 * time.Second)
	}
	return r
}

// change returns the history's entry for the last write, if it has changed something.
func (o *operator) change() (api.Change, bool) {
	h := &o.lab.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, ok := h.byNote[o.note]; !ok {
		o.insist(func() reply { return h.update(o.lab.calmNode(o.step.Node)) })
	}
	c, ok := h.byNote[o.note]
	return c, ok
}

// A history is a copy of the cluster's history. Listing a change takes the node more CPU time than making it.
type history struct {
	mu     sync.Mutex
	byNote map[string]api.Change
	newest uint64
}

func (h *history) update(n *node) reply {
	var added []api.Change
	query := "&consistency=linearizable"
	for {
		r := n.call(apiCall{method: http.MethodGet, path: "/history?limit=1" + query})
		if !r.accepted() {
			return r
		}
		page, _ := decodeReply[[]api.Change](r)
		if len(page) == 0 || page[0].Index <= h.newest {
			break
		}
		added = append(added, page[0])
		query = fmt.Sprint("&before=", page[0].Index)
	}
	for _, c := range slices.Backward(added) {
		h.byNote[c.Note] = c
		h.newest = c.Index
	}
	return reply{}
}

// logIn gets the credentials that the step asks for. It keeps the admin's if the cluster refuses.
func (o *operator) logIn(site string) {
	switch o.step.As {
	case plan.OperatorToken:
		o.token = o.newToken("--role", "operator")
	case plan.SiteToken:
		o.token = o.newToken("--site", site)
	case plan.CompanyLogin:
		o.token = o.companyToken()
	}
}

func (o *operator) newToken(flags ...string) string {
	r := o.lab.operator(o.lane, o.step).write(append([]string{"token", "create", o.lab.newID(o.lane)}, flags...)...)
	if !r.accepted() {
		return ""
	}
	return strings.TrimSpace(r.stdout)
}

// companyToken signs in to the dashboard as its script does.
func (o *operator) companyToken() string {
	const page = "http://localhost:9080/ui/"
	login, _ := decodeReply[map[string]string](o.ask(http.MethodPost, "/dashboard/login", fmt.Sprintf(`{"provider": "company", "redirect_uri": %q}`, page)))
	back, err := authorize(login["url"], plan.Alice, o.lab.ordinaryDialect())
	if err != nil || login["url"] == "" {
		return ""
	}
	body := fmt.Sprintf(`{"redirect_uri": %q, "query": %q, "secret": %q}`, page, back.RawQuery, login["secret"])
	session, _ := decodeReply[struct {
		Token string `json:"token"`
	}](o.ask(http.MethodPost, "/dashboard/session", body))
	return session.Token
}
