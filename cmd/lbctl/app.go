package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/buildinfo"
)

// Environment variables that lbctl reads.
const (
	envAPI       = "LBCTL_API"
	envToken     = "LBCTL_TOKEN"
	envTokenFile = "LBCTL_TOKEN_FILE"
	envCACert    = "LBCTL_CACERT"
	envContext   = "LBCTL_CONTEXT"
	envConfig    = "LBCTL_CONFIG"
)

const defaultAPI = "http://127.0.0.1:9080"

// app holds the state of one lbctl invocation.
type app struct {
	stdin     io.Reader
	stdout    *printer
	stderr    io.Writer
	env       map[string]string
	tty       bool // whether stderr is a terminal
	now       func() time.Time
	page      int             // number of objects to request per page
	pollPause time.Duration   // polling interval for --wait
	transport *http.Transport // nil means the client's default transport

	// Global flags, shared by all commands.
	api, token, output, requestID, note, consistency, context, colour string

	ifMatch   uint64 // modify_index that the object must have for a write to succeed; 0 means any
	files     connFiles
	timeout   time.Duration
	json, dry bool

	confirmWithin time.Duration // time after which the cluster rolls back an unconfirmed "set"; 0 means never

	keyNotice string // the line that shows the key that --add-key generated, or ""

	args   []string           // the command line, with the flags last
	cmd    *cobra.Command     // the command that ran; nil before execution
	client *client.Client     // created on first use; see connect
	cancel context.CancelFunc // cancels the command's context; nil until the flags are parsed
}

// run executes one command line and returns the exit code.
func (a *app) run(ctx context.Context, args []string) int {
	root := a.root()
	a.args = append([]string{}, arrange(root, args)...)
	root.SetArgs(a.args) // pass a non-nil slice, or cobra would fall back to os.Args
	if completing(args) {
		a.addCompletions(root)
	}
	var err error
	a.cmd, err = root.ExecuteContextC(ctx)
	err = a.withNearestID(ctx, err)
	if a.cancel != nil {
		a.cancel()
	}
	if a.client != nil {
		a.client.Close()
	}
	a.printNewKey(exitCode(err))
	a.report(err)
	return exitCode(err)
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:     "lbctl",
		Version: versionText(),
		Short:   "Manage an lbnode cluster",
		Long: `lbctl manages a cluster of lbnode load balancers through the admin API of any node.

  lbctl add backend 10.0.1.15:8080 --id users-v1 --pool users
  lbctl add route --path /users --method GET --pool users --algorithm least_connections
  lbctl show backends
  lbctl disable backend users-v1 --wait
  lbctl status

Nouns can be singular or plural, flags can appear anywhere, and a backend can be identified by its id or its address.

Exit codes: 0 success, 1 other error, 2 usage, 3 not found, 4 conflict, 5 not authorized, 6 no leader,
7 outcome unknown or wait incomplete, 8 invalid input, 64 nothing to change.`,
		SilenceErrors: true, SilenceUsage: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		Args:              cobra.ArbitraryArgs,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if !completing(a.args) {
				if err := a.checkRepeatedFlags(cmd, a.args); err != nil {
					return err
				}
			}
			if err := a.checkFlags(); err != nil {
				return err
			}
			var ctx context.Context
			prompts := cmd.Flags().Changed("add-user")
			if (cmd.Annotations[noOverallTimeout] != "" || prompts) && !cmd.Flags().Changed("timeout") {
				ctx, a.cancel = context.WithCancel(cmd.Context())
			} else {
				ctx, a.cancel = context.WithTimeout(cmd.Context(), a.timeout)
			}
			cmd.SetContext(ctx)
			return nil
		},
		RunE: requireSubcommand,
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(a.stdin)
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SetFlagErrorFunc(flagError)
	root.SetUsageFunc(a.printUsage)
	f := root.PersistentFlags()
	f.StringVarP(&a.api, "api", "b", "", "comma-separated API addresses of nodes; if one fails, the next is tried (env "+envAPI+", default "+defaultAPI+")")
	f.StringVar(&a.context, "context", "", "name of the cluster to use; see lbctl context --help (env "+envContext+")")
	f.StringVar(&a.colour, "color", "auto", "when to use color: always, never or auto (on a terminal, unless NO_COLOR is set)")
	f.StringVar(&a.token, "token", "", "API token; other users can see it in the process list, so prefer "+envToken+" or --token-file")
	f.StringVar(&a.files.token, "token-file", "", "file that contains the API token (env "+envTokenFile+")")
	f.StringVar(&a.files.ca, "ca-file", "", "PEM file with the CA certificates used to verify the nodes (env "+envCACert+", default: the system's CAs)")
	f.StringVar(&a.files.cert, "client-cert-file", "", "PEM file with a client certificate, for nodes that require one")
	f.StringVar(&a.files.key, "client-key-file", "", "PEM file with the client certificate's private key")
	f.DurationVar(&a.timeout, "timeout", 30*time.Second, "time limit for the whole command, including --wait")
	f.StringVarP(&a.output, "output", "o", "", "output format: table, wide, json, yaml or name; json prints the API response")
	f.StringVar(&a.consistency, "consistency", "", "read consistency: stale (the node's local state, the default), leader or linearizable")
	f.BoolVar(&a.json, "json", false, "same as -o json")
	f.BoolVar(&a.dry, "dry", false, "print the request instead of sending it")
	f.StringVar(&a.requestID, "request-id", "", "Idempotency-Key for a write; a retry with the same key is applied only once")
	f.StringVar(&a.note, "note", "", "one-line reason for the change, shown by lbctl history")
	root.AddCommand(a.addCmd(), a.setCmd(), a.showCmd(), a.switchCmd(true), a.switchCmd(false), a.deleteCmd(), a.moveCmd(), a.renewCmd(), a.endCmd(),
		a.statusCmd(), a.clusterCmd(), a.callbackCmd(), a.nodeCmd(), a.tokenCmd(), a.applyCmd(false), a.applyCmd(true), a.exportCmd(), a.importCmd(), a.confirmCmd(), a.historyCmd(), a.explainCmd(), a.watchCmd(), a.topCmd(), a.rollbackCmd(), a.maintenanceCmd(), a.snapshotCmd(), a.keygenCmd(), a.hashCmd(), a.versionCmd(), a.completionCmd())
	root.AddCommand(a.exposeCmd(), a.unexposeCmd(), a.contextCmd(), a.exampleCmd())
	eachCommand(root, a.addViewFlags)
	addExamples(root)
	return root
}

// checkFlags validates the global flags and translates --json to -o json.
func (a *app) checkFlags() error {
	if a.json {
		if a.output != "" && a.output != formatJSON {
			return usagef("--json conflicts with -o %s; use one of them", a.output)
		}
		a.output = formatJSON
	}
	switch a.output {
	case "", formatTable, formatWide, formatJSON, formatYAML, formatName:
	default:
		return usagef("unknown output format %q: use table, wide, json, yaml or name", a.output)
	}
	switch a.consistency {
	case "", api.ReadStale, api.ReadLeader, api.ReadLinearizable:
	default:
		return usagef("--consistency must be stale, leader or linearizable, got %q", a.consistency)
	}
	if a.timeout <= 0 {
		return usagef("--timeout must be positive, got %s", a.timeout)
	}
	return a.chooseColour()
}

// connect returns the API client, creating it on first use.
func (a *app) connect() (*client.Client, error) {
	if a.client != nil {
		return a.client, nil
	}
	if err := a.useContext(); err != nil {
		return nil, err
	}
	list := firstOf(a.api, a.env[envAPI], defaultAPI)
	urls, err := client.ParseURLs(list)
	if err != nil {
		return nil, usagef("%w (--api or %s)", err, envAPI)
	}
	cfg := client.DefaultConfig()
	cfg.URLs, cfg.Timeout = urls, a.timeout
	if cfg.Token, err = a.bearer(); err != nil {
		return nil, err
	}
	cfg.Local, cfg.Consistency = true, a.consistency
	cfg.MaxAnswer = 1 << 30 // the /stats response is 80 MB with 100,000 backends
	cfg.UserAgent = "lbctl/" + buildinfo.Version()
	var warned sync.Map // warnings already printed; a dry run and the real write return the same ones
	cfg.Warn = func(text string) {
		if _, repeated := warned.LoadOrStore(text, true); !repeated {
			a.notef("warning: %s", sanitize(text))
		}
	}
	cfg.Progress = func(text string) { a.notef("%s", sanitize(text)) }
	if a.transport != nil {
		cfg.Transport = a.transport
	}
	if err := a.configureTLS(cfg.Transport); err != nil {
		return nil, err
	}
	if a.client, err = client.New(cfg); err != nil {
		return nil, usagef("%w", err)
	}
	return a.client, nil
}

func firstOf(s ...string) string {
	for _, v := range s {
		if v != "" {
			return v
		}
	}
	return ""
}

// notef prints a note to standard error, separate from the command's output.
func (a *app) notef(format string, args ...any) {
	fmt.Fprintf(a.stderr, "lbctl: "+format+"\n", args...)
}
