package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lbnode/lbnode/state"
)

// completionTimeout limits how long shell completion waits for the cluster.
const completionTimeout = 2 * time.Second

// flagChoices returns the allowed values of enumerated flags, keyed by flag name or by "command flag".
func flagChoices() map[string]string {
	kinds, hmac := strings.Join(changedKinds(), " "), "hmac-sha256 hmac-sha384 hmac-sha512"
	return map[string]string{
		"output": "table wide json yaml name", "consistency": "stale leader linearizable", "color": "auto always never",
		"kind": kinds, "kinds": kinds, "types": "config state", "keep": "token certificate", "scope": "cluster node",
		"fail-on": "critical warning note", "role": "viewer operator admin",
		"admin-state": "init ready stopped decommissioned", "node-state": "init ready error stopped decommissioned",
		"on-deadline": "keep close", "sticky": "keep release", "overload-protection": "cookie on off",
		"disable backend wait": "idle applied committed", "enable backend wait": "ready applied committed", "delete backend wait": "removed applied committed",
		"algorithm": strings.Trim(fmt.Sprint(state.Algorithms()), "[]"), "hash-source": "client_ip header cookie query path",
		"type": "bbb", "health-type": "http tcp udp grpc postgres mysql redis dns bbb none", "health-method": "GET HEAD", "initial": "down up", "on-empty": "panic fail",
		"add pool answers": "lenient strict", "set pool answers": "lenient strict",
		"add stream protocol": "tcp udp", "set stream protocol": "tcp udp", "starttls": "postgres",
		"add listener protocol": "http https", "set listener protocol": "http https",
		"add notifier level": "note warning critical", "set notifier level": "note warning critical",
		"protocol": "auto http1 h2 h2c", "proxy-protocol": "none v1 v2", "sticky-same-site": "lax strict none",
		"retry-on": "connect_failure reset timeout 502 503 504",
		"method":   "GET HEAD POST PUT PATCH DELETE OPTIONS", "path-type": "prefix exact regex", "rewrite-host": "preserve backend",
		"redirect": "301 302 303 307 308", "scheme": "http https", "redirect-scheme": "http https", "split-by": "random client_ip header: cookie:",
		"rate-per": "route client_ip user header:", "rate-scope": "node cluster", "client-certificate": "required optional",
		"recording-visibility": "unpublished published protected public public_protected",
		"challenge":            "http-01 tls-alpn-01 dns-01", "directory": "letsencrypt letsencrypt-staging zerossl google", "key-type": "ecdsa rsa",
		"dns-algorithm": hmac, "update-algorithm": hmac, "mode": "neighbour anycast", "without-quorum": "release keep claim", "point": "nodes vips",
	}
}

// lookups returns the completions that query the cluster, keyed by "--flag" for flag values and by command name for
// arguments.
func (a *app) lookups() map[string]cobra.CompletionFunc {
	out := map[string]cobra.CompletionFunc{}
	for names, f := range map[string]cobra.CompletionFunc{
		"--pool,--fallback,--mirror,--auth-pool": a.listed("/pools", "id", "%v"),
		"--split":                                a.listed("/pools", "id", "%v="),
		"--backend,end meetings":                 a.listed("/backends", "id", "%v"),
		"--tag":                                  a.listed("/backends", "tags", "%v"),
		"--site":                                 a.listed("/sites", "hosts", "%v"),
		"--route":                                a.listed("/routes", "id", "%v"),
		"--frontend":                             a.listed("/frontends", "id", "%v"),
		"--issuer":                               a.listed("/issuers", "id", "%v"),
		"--listener":                             a.listed("/listeners", "id", "%v"),
		"--tls-client-certificate,--certificate": a.listed("/certificates", "id", "%v"),
		"--allow,--deny":                         a.listed("/networks", "id", "@%v"),
		"confirm":                                a.listed("/apply/pending", "index", "%v"),
		"callback retry,callback drop":           a.listed("/callbacks", "id", "%v"),
		"show meetings,end meeting":              a.listed("/meetings", "id", "%v"),
		"cluster key use,cluster key remove":     a.listed("/cluster/keys", "id", "%v"),

		"--context,context use,context set,context delete":   a.completeContexts,
		"--from,--before,rollback,history show,history diff": a.listed("/history", "index", "%v"),

		"--to,--node,--nodes,show nodes,cluster transfer-leader,node drain,node undrain,node leave,node remove,node upgrade": a.listed("/nodes", "id", "%v"),
	} {
		for name := range strings.SplitSeq(names, ",") {
			out[name] = f
		}
	}
	return out
}

// addCompletions registers shell completions for every flag and argument. File names are offered only where a file is
// expected.
func (a *app) addCompletions(root *cobra.Command) {
	choices, lookups := flagChoices(), a.lookups()
	for _, o := range a.flagOffers {
		completeFlag(o.cmd, o.flag, o.complete)
	}
	eachCommand(root, func(cmd *cobra.Command) {
		name := commandName(cmd)
		if f := lookups[name]; f != nil {
			cmd.ValidArgsFunction = f
		} else if cmd.ValidArgsFunction == nil && !strings.Contains(cmd.Use, "FILE") {
			cmd.ValidArgsFunction = cobra.NoFileCompletions
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			switch _, has := cmd.GetFlagCompletionFunc(f.Name); {
			case has, strings.HasSuffix(f.Name, "file"), f.Name == "out":
			case lookups["--"+f.Name] != nil:
				completeFlag(cmd, f.Name, lookups["--"+f.Name])
			default:
				completeFlag(cmd, f.Name, oneOf(strings.Fields(firstOf(choices[name+" "+f.Name], choices[f.Name]))...))
			}
		})
	})
}

// flagOffer is the completion of one flag.
type flagOffer struct {
	cmd      *cobra.Command
	flag     string
	complete cobra.CompletionFunc
}

// offerForFlag leaves a completion for addCompletions to register. Cobra keeps registered functions, and with them all
// commands, in a global map.
func (a *app) offerForFlag(cmd *cobra.Command, flag string, f cobra.CompletionFunc) {
	a.flagOffers = append(a.flagOffers, flagOffer{cmd, flag, f})
}

func completeFlag(cmd *cobra.Command, flag string, f cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, f); err != nil {
		panic(err) // programming error: the flag does not exist
	}
}

func oneOf(values ...string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return offer(values, typed)
	}
}

// offer returns the values that start with the typed prefix. In a comma-separated list it completes the last element.
func offer(values []string, typed string) (out []string, _ cobra.ShellCompDirective) {
	before := typed[:strings.LastIndexByte(typed, ',')+1]
	for _, v := range values {
		if strings.HasPrefix(before+v, typed) {
			out = append(out, before+v)
		}
	}
	if len(out) == 1 && strings.TrimRight(out[0], "=:") != out[0] {
		return out, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	return out, cobra.ShellCompDirectiveNoFileComp
}

func (a *app) completeIDs(n *resource) cobra.CompletionFunc { return a.listed("/"+n.path, "id", "%v") }

// listed returns a completion function that fetches the objects at an API path and offers one field of each, formatted
// with format.
func (a *app) listed(path, field, format string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		var values []string
		for _, o := range a.objectsAt(cmd.Context(), path) {
			list, isList := o[field].([]any)
			for _, v := range list {
				values = append(values, sanitize(fmt.Sprintf(format, v)))
			}
			if !isList && o[field] != nil {
				text := func(name string) string { s, _ := o[name].(string); return sanitize(s) }
				v := sanitize(fmt.Sprintf(format, o[field])) + "\t" + firstOf(text("address"), text("key"), text("summary"))
				values = append(values, strings.TrimSuffix(v, "\t"))
			}
		}
		slices.Sort(values)
		return offer(slices.Compact(values), typed)
	}
}

// objectsAt fetches as much of a list as arrives within completionTimeout. Errors are ignored, because completion
// cannot display them.
func (a *app) objectsAt(ctx context.Context, path string) (objects []map[string]any) {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	add := func(body []byte) {
		var list []json.RawMessage
		var ring struct{ Keys []json.RawMessage } // GET /cluster/keys wraps its list in an object
		if json.Unmarshal(body, &list) != nil && json.Unmarshal(body, &ring) == nil {
			list = ring.Keys
		}
		for _, raw := range list {
			if o, err := decodeObject(raw); err == nil {
				objects = append(objects, o)
			}
		}
	}
	if slices.ContainsFunc(a.resources(), func(n *resource) bool { return "/"+n.path == path }) {
		_, _ = a.eachPage(ctx, path, url.Values{}, add)
	} else if resp, err := a.get(ctx, path, nil); err == nil {
		add(resp.Body)
	}
	return objects
}

func (a *app) completeContexts(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	all, err := a.loadContexts()
	if err != nil {
		return offer(nil, typed)
	}
	return offer(sortedKeys(all.Contexts), typed)
}
