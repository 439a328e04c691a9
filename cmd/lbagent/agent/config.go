package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"
)

// Config holds the agent's settings. See [Default] for the defaults and options.go for the flags.
type Config struct {
	API       []string // node addresses, as returned by client.ParseURLs
	TokenFile string   // file with an lbnode token or a b3scale JWT; overrides the environment
	Token     string   // the token itself; not a flag, because other users could see it
	JWTSecret string   // file with b3scale's shared secret, used to create a JWT
	Ref       string   // subject claim of the JWT that is signed with JWTSecret
	CAFile    string

	Register   bool   // create the backend if it does not exist
	Backend    string // backend ID or address; defaults to the server's URL in the properties files
	ID         string // ID for a new backend; generated if empty
	Pool       string
	Tags       []string
	Weight     int
	LoadFactor float64
	AdminState string // initial admin state of a new backend: "init" or "ready"

	Properties  []string // BigBlueButton properties files; later files override earlier ones
	BBB         Switch   // whether the server is a BigBlueButton server
	Redis       string   // Redis host:port; defaults to the address in the properties files
	LoadURL     string   // URL that returns the load of a non-BigBlueButton service
	LoadAverage bool     // report the host's load average

	Interval     time.Duration // time between reports
	Poll         time.Duration // time between getMeetings calls
	OnStop       OnStop
	DrainTimeout time.Duration // maximum duration of a drain
	StateDir     string        // directory for the file that marks the server as drained by the agent; may be empty

	LogLevel  slog.Level
	LogFormat string

	Warnings []string // problems with the command line that do not prevent a start
}

// Switch is a setting with the value "auto", "on" or "off".
type Switch string

// Values of [Switch].
const (
	Auto Switch = "auto"
	On   Switch = "on"
	Off  Switch = "off"
)

// OnStop selects what happens to the server when the agent stops.
type OnStop string

// Values of [OnStop].
const (
	StopDrain    OnStop = "drain"    // always drain the server
	StopShutdown OnStop = "shutdown" // drain only if the system is shutting down
	StopLeave    OnStop = "leave"    // leave the server in service
)

const (
	modernProperties = "/usr/share/bbb-web/WEB-INF/classes/bigbluebutton.properties"
	localProperties  = "/etc/bigbluebutton/bbb-web.properties"
	bbbPool          = "bbb"
)

// Default returns the default settings.
func Default() Config {
	return Config{
		API: []string{"http://127.0.0.1:9080"}, Weight: 1, LoadFactor: 1, AdminState: "init",
		Properties: []string{modernProperties, localProperties}, BBB: Auto,
		Interval: 5 * time.Second, Poll: 30 * time.Second, OnStop: StopDrain, DrainTimeout: 10 * time.Minute,
		LogFormat: "text",
	}
}

// Validate returns an error that lists every invalid setting.
func (c Config) Validate() error {
	var errs []error
	need := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	need(len(c.API) > 0, "--api must name at least one node")
	need(c.JWTSecret == "" || c.TokenFile == "", "--jwt-secret-file and --token-file cannot be used together, because the secret is used to create the token")
	need(len(c.Ref) <= 64, "--ref must be at most 64 bytes, got %d", len(c.Ref))
	need(c.AdminState == "init" || c.AdminState == "ready", "--admin-state must be init or ready, got %q", c.AdminState)
	need(c.Weight >= 0 && c.Weight <= 1000, "--weight must be between 0 and 1000, got %d", c.Weight)
	need(c.LoadFactor > 0 && c.LoadFactor <= 1000, "--load-factor must be greater than 0 and at most 1000, got %v", c.LoadFactor)
	need(c.BBB == Auto || c.BBB == On || c.BBB == Off, "--bbb must be auto, on or off, got %q", c.BBB)
	need(c.OnStop == StopDrain || c.OnStop == StopShutdown || c.OnStop == StopLeave, "--on-stop must be drain, shutdown or leave, got %q", c.OnStop)
	need(c.Interval >= time.Second && c.Interval <= time.Minute, "--interval must be between 1s and 1m, got %s", c.Interval)
	need(c.Poll >= time.Second && c.Poll <= time.Hour, "--poll must be between 1s and 1h, got %s", c.Poll)
	need(c.DrainTimeout >= 0, "--drain-timeout must not be negative, got %s", c.DrainTimeout)
	need(c.LogFormat == "text" || c.LogFormat == "json", "--log-format must be text or json, got %q", c.LogFormat)
	need(c.LoadURL == "" || !c.LoadAverage, "--load-url and --load-average cannot be used together")
	if c.LoadURL != "" {
		u, err := url.Parse(c.LoadURL)
		need(err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "", "--load-url must be an http or https URL, got %q", c.LoadURL)
	}
	if c.BBB == Off {
		need(c.Backend != "", "--backend is required with --bbb off; set it to this server's backend id or address")
	}
	need(!strings.ContainsFunc(c.Token, func(r rune) bool { return r <= ' ' || r >= 0x7f }), "the token must be a single line of visible ASCII characters")
	return errors.Join(errs...)
}
