package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// maxConns is the client connection limit of every benchmarked proxy.
const maxConns = 20000

// lab owns the processes of a benchmark run and their shared resources.
type lab struct {
	cfg     Config
	dir     string // absolute path
	log     io.Writer
	cert    certificate
	rsaCert certificate // created on first use
	issuer  *issuer     // created on first use
	root    string      // the document root; created on first use
	files   int         // limit of open files
	withTLS bool
	withH2  bool // h2load is installed

	peers []installedPeer

	origin     *child
	originPort int // port of the origin server on 127.0.0.1 to 127.0.0.3
	origin2    *child
	origin2At  int // port of the HTTP/2 origin server
	up         []*running
}

// installedPeer is a proxy that is installed on this machine and will be benchmarked.
type installedPeer struct {
	peer
	installedVersion string
}

// newLab builds the tools, finds the installed peers and starts the origin.
func newLab(ctx context.Context, cfg Config, log io.Writer) (*lab, error) {
	dir, err := filepath.Abs(cfg.Dir)
	if err != nil {
		return nil, err
	}
	l := &lab{cfg: cfg, dir: dir, log: log}
	l.cfg.Dir = dir
	if l.cfg.Node, err = filepath.Abs(cfg.Node); err != nil {
		return nil, err
	}
	if l.files, err = raiseFileLimit(); err != nil {
		return nil, err
	}
	l.logf("building the origin, the load generator and the relay")
	if l.withTLS, err = compile(ctx, "test/bench/csrc", dir); err != nil {
		return nil, err
	}
	if !l.withTLS {
		l.skip("TLS: the load generator needs OpenSSL's headers (libssl-dev)")
	}
	if _, err := exec.LookPath("h2load"); err != nil {
		l.skip("HTTP/2: h2load is not installed (package nghttp2-client)")
	} else {
		l.withH2 = true
	}
	if l.cert, err = makeCertificate(dir); err != nil {
		return nil, err
	}
	if err := pinSelf(cfg.LoadCPUs); err != nil {
		return nil, err
	}
	for _, name := range cfg.Peers {
		p, _ := peerNamed(name, l.cfg)
		says, err := p.find(ctx)
		if err != nil {
			l.skip("%v", err)
			continue
		}
		l.peers = append(l.peers, installedPeer{p, says})
	}
	if len(l.peers) == 0 {
		return nil, errors.New("none of the peers is installed")
	}
	return l, l.startOrigin()
}

func (l *lab) startOrigin() error {
	ports, err := freePorts(2)
	if err != nil {
		return err
	}
	l.originPort, l.origin2At = ports[0], ports[1]
	l.origin, err = spawn(l.dir, "origin", l.cfg.LoadCPUs, filepath.Join(l.dir, "bin", "origin"),
		fmt.Sprintf("127.0.0.1:%d", l.originPort), fmt.Sprintf("127.0.0.2:%d", l.originPort), fmt.Sprintf("127.0.0.3:%d", l.originPort))
	if err != nil {
		return err
	}
	l.origin2, err = spawn(l.dir, "origin2", l.cfg.LoadCPUs, l.bin("origin2"), fmt.Sprint(l.origin2At))
	return err
}

// close stops all remaining processes.
func (l *lab) close() {
	l.stopAll()
	if err := os.RemoveAll(l.root); err != nil {
		l.logf("%v", err)
	}
	if l.issuer != nil {
		l.issuer.server.Close()
	}
	for _, c := range []*child{l.origin, l.origin2} {
		if c != nil {
			c.stop()
		}
	}
}

func (l *lab) stopAll() {
	for _, r := range l.up {
		r.stop()
	}
	l.up = nil
}

func (l *lab) logf(format string, args ...any) {
	fmt.Fprintf(l.log, time.Now().Format("15:04:05 ")+format+"\n", args...)
}

func (l *lab) skip(format string, args ...any) {
	l.logf("skipped: "+format, args...)
}

// startPeer starts one proxy, configured for workload w.
func (l *lab) startPeer(ctx context.Context, p installedPeer, w workload) (*running, error) {
	ports, err := freePorts(8)
	if err != nil {
		return nil, err
	}
	s := site{
		HTTP: ports[0], HTTPS: ports[1], API: ports[2], Node: ports[3], H2C: ports[4], Stream: ports[6], DNS: ports[7],
		Threads: max(1, len(l.cfg.ProxyCPUs)), Conns: min(l.files/5*4, maxConns), Files: l.files,
		Dir: filepath.Join(l.dir, p.name), certificate: l.cert, Routes: w.Routes, Feature: w.Feature,
	}
	for i := range 3 {
		s.Servers = append(s.Servers, fmt.Sprintf("127.0.0.%d:%d", i+1, l.originPort))
	}
	if w.scaled() {
		s.Dir += "-" + w.ID
	} else {
		s.Behind = local(l.origin2At)
	}
	if err := l.prepare(&s); err != nil {
		return nil, err
	}
	if p.floor {
		s.Stream = s.HTTP
	}
	var origin *child
	if w.Servers > 0 {
		// Give each proxy its own origin server, because a shared one would exceed the open file limit.
		origin, err = spawn(l.dir, "origin-"+filepath.Base(s.Dir), l.cfg.LoadCPUs, l.bin("origin"), fmt.Sprintf("*:%d", ports[5]))
		if err != nil {
			return nil, err
		}
		s.Servers = manyServers(w.Servers, ports[5])
	}
	r, err := p.start(ctx, s, l.cfg.ProxyCPUs)
	if err != nil {
		if origin != nil {
			origin.stop()
		}
		return nil, err
	}
	r.origin = origin
	l.up = append(l.up, r)
	return r, nil
}

// startAll starts every proxy that supports workload w, and skips those that fail to start.
func (l *lab) startAll(ctx context.Context, w workload) error {
	for _, p := range l.peers {
		scales := !p.floor && !p.brief
		lacksSize := w.scaled() && !scales && !p.untuned
		lacksFeature := w.Feature != "" && !slices.Contains(p.features, w.Feature)
		if lacksSize || lacksFeature {
			continue
		}
		if _, err := l.startPeer(ctx, p, w); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			where := ""
			if w.scaled() {
				where = " (" + w.Name + ")"
			}
			l.skip("%s%s: %v", p.name, where, err)
		}
	}
	if len(l.up) == 0 && !w.scaled() && w.Feature == "" {
		return errors.New("no peer is up")
	}
	return nil
}

// bin returns the path of a tool that this run has built.
func (l *lab) bin(name string) string { return filepath.Join(l.dir, "bin", name) }

// recordRaw appends one sample to samples.jsonl.
func (l *lab) recordRaw(line []byte) error {
	f, err := os.OpenFile(filepath.Join(l.dir, "samples.jsonl"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.Write(append(line, '\n'))
	return err
}
