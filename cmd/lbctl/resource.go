package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/manifest"
	"github.com/lbnode/lbnode/state"
)

// resource describes a kind of object that the add, set, show and delete commands work on.
type resource struct {
	name, path string       // singular name, and plural name as used in the API path
	args       string       // positional argument of "add", as shown in the usage
	needs      []string     // "add" requires one of these fields if it has no positional argument
	ref        string       // alternative to the id for identifying an object, as shown in the usage; may be empty
	input      reflect.Type // API input type, which defines the writable fields
	fields     []field
	filters    []field // flags of the "show" command, sent as query parameters

	// place stores add's positional argument in the request document. It is nil if add takes no argument.
	place func(doc map[string]any, arg string) error
	// translate, if set, renames fields that other tools spell differently, and reports whether it renamed any.
	translate func(doc map[string]any) bool
	// find, if set, replaces the default lookup by id.
	find func(ctx context.Context, a *app, ref string) (*client.Response, error)

	// moreFlags, if set, adds flags to add or set that are not fields. prepare carries them out before the write, for the
	// object with the given id, which is empty for add.
	moreFlags func(cmd *cobra.Command, verb string)
	prepare   func(a *app, cmd *cobra.Command, id string, doc map[string]any) error

	// advise, if set, prints advice about an object that add has created from doc.
	advise func(a *app, id string, doc map[string]any)
	// created, if set, prints more about an object that add has created, in the default format.
	created func(a *app, body []byte) error

	// settle, if set, waits until a write has taken effect. Setting it adds a --wait flag to the commands, with the
	// until field as its help text.
	settle func(ctx context.Context, a *app, id string) error
	until  string

	// overview, if set, prints the list as a table that includes data from related objects. It overrides the list and
	// table functions.
	overview func(ctx context.Context, a *app, body []byte) error

	list     func(a *app, body []byte) error // prints a list in the default format; if nil, the table function is used
	describe func(a *app, body []byte) error // prints one object in the default format
	table    func(a *app, body []byte) error // prints a list as a table
}

// resources returns all kinds of objects, in the order in which the help lists them.
func (a *app) resources() []*resource {
	return []*resource{backendResource(), poolResource(), routeResource(), frontendResource(), listenerResource(), streamResource(), certificateResource(), issuerResource(), networkResource(), vipResource(), zoneResource(), sourceResource(), notifierResource(), providerResource()}
}

// kindList returns the names of all kinds of objects.
func kindList() []string {
	var names []string
	for _, k := range state.Kinds() {
		names = append(names, string(k))
	}
	return names
}

// withArticle returns the resource's name with its indefinite article.
func (n *resource) withArticle() string {
	if strings.ContainsAny(n.name[:1], "aeiou") {
		return "an " + n.name
	}
	return "a " + n.name
}

// command returns the resource's subcommand for a verb, such as "backend" under "add".
func (n *resource) command(short, args string) *cobra.Command {
	use := n.name
	if args != "" {
		use += " " + args
	}
	return &cobra.Command{Use: use, Aliases: []string{n.path}, Short: short, Args: cobra.ArbitraryArgs}
}

// objectMeta holds the fields common to API objects that lbctl's own logic uses.
type objectMeta struct {
	ID          string `json:"id"`
	Address     string `json:"address"`
	Key         string `json:"key"`
	AdminState  string `json:"admin_state"`
	InFlight    int64  `json:"in_flight"`
	ModifyIndex uint64 `json:"modify_index"`
}

// do sends one request. With --dry it prints a write request instead and returns errDry.
func (a *app) do(ctx context.Context, r client.Request) (*client.Response, error) {
	c, err := a.connect()
	if err != nil {
		return nil, err
	}
	if a.asked {
		ctx = a.untimed
	}
	if r.Method != http.MethodGet {
		r = a.verdicts.request(r)
		if a.dry {
			return nil, a.printDry(r)
		}
		r.Key, r.IfMatch, r.Note = a.requestID, a.ifMatch, a.note
		resp, err := a.write(ctx, c, r)
		a.verdicts.note(r, resp)
		return resp, err
	}
	return c.Do(ctx, r)
}

func (a *app) printDry(r client.Request) error {
	query := ""
	if len(r.Query) > 0 {
		query = "?" + r.Query.Encode()
	}
	fmt.Fprintf(a.stdout, "%s %s%s\n", r.Method, r.Path, query)
	if len(r.Body) > 0 {
		if err := printJSON(a.stdout, r.Body); err != nil {
			return err
		}
	}
	return errDry
}

func (a *app) get(ctx context.Context, path string, query url.Values) (*client.Response, error) {
	return a.do(ctx, client.Request{Method: http.MethodGet, Path: path, Query: query})
}

// send sends one request with doc as its JSON body.
func (a *app) send(ctx context.Context, method, path string, doc map[string]any) (*client.Response, error) {
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(doc); err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	return a.do(ctx, client.Request{Method: method, Path: path, Body: bytes.TrimSpace(buf.Bytes())})
}

// lookup fetches the object identified by ref.
func (n *resource) lookup(ctx context.Context, a *app, ref string) (*client.Response, objectMeta, error) {
	find := n.find
	if find == nil {
		find = n.getByPath
	}
	resp, err := find(ctx, a, ref)
	if err != nil {
		return nil, objectMeta{}, err
	}
	h, err := client.Decode[objectMeta](resp)
	return resp, h, err
}

func (n *resource) getByPath(ctx context.Context, a *app, ref string) (*client.Response, error) {
	return a.get(ctx, client.Path(n.path, ref), nil)
}

// result prints the outcome of a write: text by default, or the resulting object in the format selected by -o.
func (a *app) result(n *resource, body []byte, text string) error {
	if a.output == "" || len(body) == 0 {
		fmt.Fprintln(a.stdout, sanitize(text))
		return nil
	}
	return a.emit(n, body)
}

// emit prints an object or a list in the format selected by -o.
func (a *app) emit(n *resource, body []byte) error {
	one := !bytes.HasPrefix(bytes.TrimSpace(body), []byte("["))
	all := body
	if one {
		all = asList(body)
	}
	switch a.output {
	case formatJSON:
		return printJSON(a.stdout, body)
	case formatYAML:
		return manifest.WriteYAML(a.stdout, body)
	case formatName:
		return printIDs(a.stdout, all)
	case formatTable, formatWide:
		return n.table(a, all)
	}
	switch {
	case one:
		return n.describe(a, body)
	case n.list != nil:
		return n.list(a, body)
	}
	return n.table(a, body)
}

func asList(objects ...[]byte) []byte {
	return append(append([]byte("["), bytes.Join(objects, []byte(","))...), ']')
}

func printIDs(w io.Writer, list []byte) error {
	var heads []objectMeta
	if err := json.Unmarshal(list, &heads); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	for _, h := range heads {
		fmt.Fprintln(w, sanitize(h.ID))
	}
	return nil
}

// tableOf returns a function that decodes a list of T and prints it with the given columns.
func tableOf[T any](columns func(*app) []column[T]) func(*app, []byte) error {
	return func(a *app, body []byte) error {
		var items []T
		if err := json.Unmarshal(body, &items); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		printTable(a.stdout, columns(a), items, a.output == formatWide)
		return nil
	}
}

// textOf returns a function that decodes a response body into a T and passes it to write.
func textOf[T any](write func(*app, T)) func(*app, []byte) error {
	return func(a *app, body []byte) error {
		var v T
		if err := json.Unmarshal(body, &v); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		write(a, v)
		return nil
	}
}

// each calls f for every ref, continuing after failures, and returns the combined errors.
func each(refs []string, f func(ref string) error) error {
	var all multiError
	for _, ref := range refs {
		all = append(all, f(ref))
	}
	if len(all) == 1 {
		return all[0]
	}
	if errors.Join(all...) == nil {
		return nil
	}
	return all
}
