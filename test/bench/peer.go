package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// peer is a proxy that takes part in the comparison.
type peer struct {
	name     string
	binary   string    // program name or path
	version  []string  // command-line arguments that print the proxy's version
	floor    bool      // TCP-only baseline; skips workloads that need routing or TLS
	node     bool      // the proxy is lbnode, which is configured through its admin API
	brief    bool      // measure this proxy only in the first round of the benchmark
	untuned  bool      // the proxy keeps its default settings
	behind   bool      // supports cleartext HTTP/2 to backends
	features []feature // the features that the proxy is measured with
	command  func(s site) (argv []string, err error)
}

const (
	ours   = "lbnode"        // the build under test
	before = "lbnode-before" // the last release, or another older build
	relay  = "relay"         // baseline TCP relay, which copies bytes without parsing them
)

// running is a started proxy process and its configuration.
type running struct {
	*child
	origin *child // dedicated origin server, or nil if the proxy uses the shared one
	peer   peer
	site   site
}

func (r *running) stop() {
	r.child.stop()
	if r.origin != nil {
		r.origin.stop()
	}
}

// peers returns all proxies that the benchmark supports.
func peers(cfg Config) []peer {
	node := func(binary, engine string) func(s site) ([]string, error) {
		return func(s site) ([]string, error) {
			log := "off"
			if s.Feature == withLog {
				log = filepath.Join(s.Dir, "access.log")
			}
			argv := []string{
				binary, "--name", "bench", "--data-dir", filepath.Join(s.Dir, "data"), "--engine", engine,
				"--proxy-addr", local(s.HTTP), "--proxy-addr", local(s.H2C), "--proxy-tls-addr", local(s.HTTPS), "--tls-cert-file", s.Cert, "--tls-key-file", s.Key,
				"--api-addr", local(s.API), "--cluster-addr", local(s.Node), "--access-log", log,
			}
			if s.Root != "" {
				argv = append(argv, "--files-dirs", s.Root)
			}
			return argv, nil
		}
	}
	basic := []feature{withRSA, withRegex, withLog, withGzip}
	all := []peer{
		{name: "haproxy", binary: "haproxy", features: featuresExcept(withUDP, withH3, withFiles), behind: true, version: []string{"-v"}, command: func(s site) ([]string, error) {
			file, err := s.render("haproxy.cfg")
			return []string{"haproxy", "-db", "-f", file}, errors.Join(err, s.writeMap())
		}},
		{name: "nginx", binary: "nginx", features: featuresExcept(withJWT, withH3), version: []string{"-v"}, command: func(s site) ([]string, error) {
			file, err := s.render("nginx.conf")
			return []string{"nginx", "-p", s.Dir, "-e", filepath.Join(s.Dir, "error.log"), "-c", file}, err
		}},
		{name: "caddy", binary: "caddy", features: append([]feature{withH3, withFiles}, basic...), brief: true, version: []string{"version"}, command: func(s site) ([]string, error) {
			file, err := s.render("caddy.json")
			return []string{"caddy", "run", "--config", file}, err
		}},
		{name: "traefik", binary: "traefik", features: basic, brief: true, version: []string{"version"}, command: func(s site) ([]string, error) {
			_, routesErr := s.render("traefik-routes.yaml")
			file, err := s.render("traefik.yaml")
			return []string{"traefik", "--configFile", file}, errors.Join(routesErr, err)
		}},
		{name: ours, binary: cfg.Node, features: features, version: []string{"version"}, node: true, behind: true, command: node(cfg.Node, "auto")},
		{name: "lbnode-portable", binary: cfg.Node, version: []string{"version"}, node: true, behind: true, brief: true, command: node(cfg.Node, "portable")},
		{name: relay, binary: filepath.Join(cfg.Dir, "bin", "relay"), floor: true, features: []feature{withTCP}, command: func(s site) ([]string, error) {
			return append([]string{filepath.Join(cfg.Dir, "bin", "relay"), local(s.HTTP)}, s.Servers...), nil
		}},
	}
	all = slices.Insert(all, 2, all[0].withDefaults(), all[1].withDefaults())
	if cfg.Before != "" {
		all = append(all, peer{name: before, binary: cfg.Before, features: features, version: []string{"version"}, node: true, behind: true, command: node(cfg.Before, "auto")})
	}
	return all
}

// withDefaults returns the same proxy without the settings that make it faster.
func (p peer) withDefaults() peer {
	p.name += "-default"
	p.untuned = true
	p.brief = true
	return p
}

func peerNames(cfg Config) []string {
	var names []string
	for _, p := range peers(cfg) {
		names = append(names, p.name)
	}
	return names
}

func peerNamed(name string, cfg Config) (peer, bool) {
	for _, p := range peers(cfg) {
		if p.name == name {
			return p, true
		}
	}
	return peer{}, false
}

func local(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// find returns the peer's version, or an error if it is not installed.
func (p peer) find(ctx context.Context) (string, error) {
	path, err := exec.LookPath(p.binary)
	if err != nil {
		return "", fmt.Errorf("%s is not installed: %w", p.name, err)
	}
	if len(p.version) == 0 {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, p.version...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", path, strings.Join(p.version, " "), err)
	}
	return tidyVersion(string(out)), nil
}

// tidyVersion extracts the version number from the first line of a program's version output. Without a number it
// returns the last word.
func tidyVersion(says string) string {
	first, _, _ := strings.Cut(strings.TrimSpace(says), "\n")
	words := strings.Fields(first)
	for _, w := range words {
		w = strings.TrimPrefix(w, "nginx/")
		if strings.Contains(w, ".") && strings.IndexAny(strings.TrimPrefix(w, "v"), "0123456789") == 0 {
			return w
		}
	}
	if len(words) == 0 {
		return ""
	}
	return words[len(words)-1]
}

// start starts the proxy with the configuration s and waits until it serves requests.
func (p peer) start(ctx context.Context, s site, cpus []int) (*running, error) {
	if err := os.RemoveAll(s.Dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(s.Dir, 0o755); err != nil {
		return nil, err
	}
	s.Untuned = p.untuned
	argv, err := p.command(s)
	if err != nil {
		return nil, err
	}
	c, err := spawn(s.Dir, p.name, cpus, argv...)
	if err != nil {
		return nil, err
	}
	r := &running{child: c, peer: p, site: s}
	if p.node {
		err = configureNode(ctx, s, c.running)
	}
	if err == nil {
		err = poll(ctx, 60*time.Second, r.check)
	}
	if err != nil {
		last := c.logTail()
		c.stop()
		return nil, fmt.Errorf("%s does not serve: %w\n%s", p.name, err, last)
	}
	return r, nil
}

// check verifies that the proxy forwards a request and adds X-Forwarded-For.
func (r *running) check(ctx context.Context) error {
	if !r.child.running() {
		return errors.New("the process has exited")
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+local(r.site.HTTP)+"/v/path", nil)
	if err != nil {
		return err
	}
	tr := &http.Transport{DisableKeepAlives: true}
	resp, err := tr.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	head, err := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("unexpected status %s", resp.Status)
	}
	if r.site.Feature == withLimit && (!strings.Contains(strings.ToLower(string(head)), "\r\nx-tenant: blue\r\n") || resp.Header.Get("X-Frame-Options") == "") {
		return fmt.Errorf("the headers are not changed:\n%s", head)
	}
	if !r.peer.floor && !strings.Contains(strings.ToLower(string(head)), "\r\nx-forwarded-for: 127.0.0.1\r\n") {
		return fmt.Errorf("X-Forwarded-For is not added:\n%s", head)
	}
	return nil
}
