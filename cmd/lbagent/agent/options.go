package agent

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/textfile"
)

const envPrefix = "LBAGENT_"

// fallbacks maps flag names to the environment variables of b3scale's agent. Such a variable is used if the flag's own
// LBAGENT_ variable is unset.
func fallbacks() map[string]string {
	return map[string]string{"api": "B3SCALE_API_URL", "load-factor": "B3SCALE_LOAD_FACTOR", "properties": "BBB_CONFIG"}
}

// flags declares a flag for every setting, with c's current values as the defaults.
func (c *Config) flags(fs *flag.FlagSet) {
	fs.Var(lister{&c.API}, "api", "comma-separated API `addresses` of nodes; if one fails, the next is tried")
	fs.StringVar(&c.TokenFile, "token-file", c.TokenFile, "`FILE` with the agent's token: an lbnode token with the operator role, or a b3scale JWT with scope b3scale:node")
	fs.StringVar(&c.JWTSecret, "jwt-secret-file", c.JWTSecret, "`FILE` with b3scale's shared secret; the agent creates its own JWT and uses /api/v1")
	fs.StringVar(&c.Ref, "ref", c.Ref, "agent `NAME` to use in the JWT created with --jwt-secret-file (default: the host name)")
	fs.StringVar(&c.CAFile, "ca-file", c.CAFile, "PEM `FILE` with the CAs used to verify the nodes (default: the system's CAs)")
	fs.BoolVar(&c.Register, "register", c.Register, "create the backend if it does not exist (short form -a)")
	fs.BoolVar(&c.Register, "a", c.Register, "same as --register")
	fs.StringVar(&c.Backend, "backend", c.Backend, "`ID or address` of this server's backend (default: the address from BigBlueButton's properties)")
	fs.StringVar(&c.ID, "id", c.ID, "`ID` for a new backend (default: random)")
	fs.StringVar(&c.Pool, "pool", c.Pool, "`POOL` for a new backend (default: bbb for BigBlueButton, otherwise default)")
	fs.Var(lister{&c.Tags}, "tag", "comma-separated `TAGS` for a new backend")
	fs.IntVar(&c.Weight, "weight", c.Weight, "weight of a new backend")
	fs.Float64Var(&c.LoadFactor, "load-factor", c.LoadFactor, "multiplier for the backend's reported load; a backend with a higher value gets less traffic")
	fs.StringVar(&c.AdminState, "admin-state", c.AdminState, "initial state of a new backend: init (an operator must enable it) or ready")
	fs.Var(lister{&c.Properties}, "properties", "BigBlueButton properties `FILES`; later files override earlier ones, and missing files are skipped")
	fs.StringVar((*string)(&c.BBB), "bbb", string(c.BBB), "whether this is a BigBlueButton server: on, off, or auto (detect it from the properties files)")
	fs.StringVar(&c.Redis, "redis", c.Redis, "`HOST:PORT` of BigBlueButton's Redis (default: from the properties)")
	fs.StringVar(&c.LoadURL, "load-url", c.LoadURL, "`URL` that returns the load of a non-BigBlueButton service: a number, or JSON with \"load\"")
	fs.BoolVar(&c.LoadAverage, "load-average", c.LoadAverage, "report the host's load average per CPU (Linux)")
	fs.DurationVar(&c.Interval, "interval", c.Interval, "time between load reports")
	fs.DurationVar(&c.Poll, "poll", c.Poll, "time between calls to BigBlueButton's getMeetings; Redis events update the counts in between")
	fs.StringVar((*string)(&c.OnStop), "on-stop", string(c.OnStop), "what to do on SIGTERM: drain (always drain the server), shutdown (drain only on system shutdown) or leave (keep it in service)")
	fs.DurationVar(&c.DrainTimeout, "drain-timeout", c.DrainTimeout, "maximum time to wait for the server to become idle")
	fs.StringVar(&c.StateDir, "state-dir", c.StateDir, "`DIR` in which the agent records that it has disabled the server (env STATE_DIRECTORY; default: none)")
	fs.TextVar(&c.LogLevel, "log-level", c.LogLevel, "debug, info, warn or error")
	fs.StringVar(&c.LogFormat, "log-format", c.LogFormat, "text or json")
}

// Load reads the settings from the defaults, environ (in the form of [os.Environ]) and args, in increasing precedence.
// If args ask for help, it prints the usage to out and returns [flag.ErrHelp].
func Load(args, environ []string, out io.Writer) (Config, error) {
	c := Default()
	fs := flag.NewFlagSet("lbagent", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	c.flags(fs)
	env := variables(environ)
	if err := applyVariables(fs, env); err != nil {
		return c, err
	}
	if err := fs.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			usage(out, fs)
		}
		return c, err
	}
	if fs.NArg() > 0 {
		return c, fmt.Errorf("unexpected argument %q; see lbagent --help", fs.Arg(0))
	}
	c.Warnings = repeatedFlags(fs, args)
	return c, c.complete(env)
}

// applyVariables sets each flag that has an environment variable.
func applyVariables(fs *flag.FlagSet, env map[string]string) error {
	var errs []error
	fs.VisitAll(func(f *flag.Flag) {
		name := envPrefix + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		v, ok := env[name]
		if old := fallbacks()[f.Name]; !ok && old != "" {
			name = old
			v, ok = env[name]
		}
		if ok && len(f.Name) > 1 {
			if err := f.Value.Set(v); err != nil {
				errs = append(errs, fmt.Errorf("%s=%q: %w", name, v, err))
			}
		}
	})
	return errors.Join(errs...)
}

// givenValues is a flag.Value that collects the distinct values of a flag.
type givenValues struct {
	values map[string]bool
	isBool bool
}

func (g givenValues) String() string     { return "" }
func (g givenValues) Set(s string) error { g.values[s] = true; return nil }
func (g givenValues) IsBoolFlag() bool   { return g.isBool }

// repeatedFlags returns a warning for each flag that has several different values in args. fs must have accepted args.
func repeatedFlags(fs *flag.FlagSet, args []string) (warnings []string) {
	counting := flag.NewFlagSet("", flag.ContinueOnError)
	fs.VisitAll(func(f *flag.Flag) {
		b, ok := f.Value.(interface{ IsBoolFlag() bool })
		counting.Var(givenValues{map[string]bool{}, ok && b.IsBoolFlag()}, f.Name, "")
	})
	_ = counting.Parse(args) // cannot fail, because fs has the same flags
	counting.Visit(func(f *flag.Flag) {
		if len(f.Value.(givenValues).values) == 1 {
			return
		}
		text := "--" + f.Name + " is repeated, and only its last value is used"
		if _, isList := fs.Lookup(f.Name).Value.(lister); isList {
			text += "; separate the values with commas"
		}
		warnings = append(warnings, text)
	})
	return warnings
}

// complete fills in derived settings, reads the token and validates the result.
func (c *Config) complete(env map[string]string) (err error) {
	if c.API, err = client.ParseURLs(strings.Join(c.API, ",")); err != nil {
		return fmt.Errorf("--api: %w", err)
	}
	if c.StateDir == "" {
		c.StateDir, _, _ = strings.Cut(env["STATE_DIRECTORY"], ":")
	}
	if c.Ref == "" {
		c.Ref, _ = os.Hostname()
	}
	if err := c.Validate(); err != nil {
		return err
	}
	c.Token = env[envPrefix+"TOKEN"]
	if c.Token == "" {
		c.Token = env["B3SCALE_API_ACCESS_TOKEN"]
	}
	if c.TokenFile != "" {
		var err error
		if c.Token, err = textfile.Secret(c.TokenFile); err != nil {
			return fmt.Errorf("--token-file: %w", err)
		}
	}
	return c.Validate()
}

func variables(environ []string) map[string]string {
	env := make(map[string]string, len(environ))
	for _, kv := range environ {
		if k, v, ok := strings.Cut(kv, "="); ok {
			env[k] = v
		}
	}
	return env
}

// lister is a [flag.Value] for a comma-separated list.
type lister struct{ p *[]string }

func (l lister) String() string {
	if l.p == nil {
		return ""
	}
	return strings.Join(*l.p, ",")
}

func (l lister) Set(s string) error {
	*l.p = nil
	for part := range strings.SplitSeq(s, ",") {
		if part = strings.TrimSpace(part); part != "" {
			*l.p = append(*l.p, part)
		}
	}
	return nil
}

func usage(w io.Writer, fs *flag.FlagSet) {
	fmt.Fprint(w, `Usage: lbagent [flags]

lbagent runs on a backend server of an lbnode cluster. It registers the server, reports its load, and drains it before
it stops. SIGTERM starts the drain, and a second SIGTERM stops the agent immediately.

Commands for containers, each with its own --help:
  lbagent docker   turn the labels of Docker or Podman containers into routes, pools and backends
  lbagent stop     drain a container, and then stop it
  lbagent drain    take a container out of service and wait for its requests to finish

Each flag also has an environment variable, such as LBAGENT_API for --api. Flags take precedence. LBAGENT_TOKEN holds a token.
B3SCALE_API_URL, B3SCALE_API_ACCESS_TOKEN, B3SCALE_LOAD_FACTOR and BBB_CONFIG are used if the LBAGENT_ variables are unset.

Exit codes: 0 stopped (and drained, if required), 1 other error, 2 usage, 7 the drain timed out.

Flags:
`)
	printFlags(w, fs)
}

func printFlags(w io.Writer, fs *flag.FlagSet) {
	fs.VisitAll(func(f *flag.Flag) {
		if len(f.Name) == 1 {
			return
		}
		arg, text := flag.UnquoteUsage(f)
		head := "--" + f.Name
		if arg != "" {
			head += " " + strings.ToUpper(arg)
		}
		if f.DefValue != "" && f.DefValue != "false" {
			text += " (default " + f.DefValue + ")"
		}
		fmt.Fprintf(w, "  %s\n        %s\n", head, text)
	})
}
