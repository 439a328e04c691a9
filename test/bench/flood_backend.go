package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
	"github.com/lbnode/lbnode/internal/traffic"
)

// The real application servers.
const (
	phpFPM   = "php-fpm"
	gunicorn = "gunicorn"
	cgit     = "cgit"
)

// backendShape describes how a simulated backend differs from the zero flood.Backend.
type backendShape struct {
	workers int
	refuses bool // see flood.Backend.RefusesWhenBusy
	shared  bool // the workers are sharedCores
	cancels bool // see sharedCores
}

// floodBackend is a simulated backend that listens on loopback.
type floodBackend struct {
	flood.Backend
	server *httptest.Server
}

func (b *floodBackend) addr() string { return b.server.Listener.Addr().String() }

// stop closes the backend's port and connections.
func (b *floodBackend) stop() {
	_ = b.server.Config.Close() // fails only if the backend has been stopped before
}

// warmUp halves the backend's speed for 10 s.
func (b *floodBackend) warmUp(ctx context.Context) error {
	b.Set(flood.Condition{Slowdown: 1})
	defer b.Set(flood.Condition{})
	return sleep(ctx, 10*time.Second)
}

// startBackend starts a simulated backend, which stops with the cell.
func (c *floodCell) startBackend() *floodBackend {
	shape := c.row.shape
	b := &floodBackend{Backend: flood.Backend{Workers: shape.workers, RefusesWhenBusy: shape.refuses}}
	cores := &sharedCores{count: shape.workers, cancels: shape.cancels}
	c.cleanup = append(c.cleanup, cores.stop)
	work := func(r *http.Request) int {
		if shape.shared {
			return cores.work(r)
		}
		needsPart := c.row.callsItself && strings.HasPrefix(r.URL.Path, flood.PagePath)
		if needsPart && c.get(http.DefaultClient, c.proxies[0].String(), "/part?ms=20") != nil {
			return http.StatusInternalServerError
		}
		return b.Work(r)
	}
	app := serveArticle(b, traffic.App{Name: c.host, Work: work})
	b.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c.row.hasReaders() && r.URL.Path == "/" { // a health check needs a worker too
			w.WriteHeader(work(r))
			return
		}
		app(w, r)
	}))
	c.cleanup = append(c.cleanup, b.stop)
	return b
}

// get requests a path of the cell's site from addr, and returns an error unless the status is 200.
func (c *floodCell) get(client *http.Client, addr, path string) error {
	ctx, cancel := context.WithTimeout(context.Background(), flood.Patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	if err != nil {
		return err
	}
	req.Host = c.host
	req.Close = true
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responds with %s", addr, resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// findProgram returns the path of a program that a row needs.
func findProgram(name string) (string, error) {
	if name == cgit {
		return exec.LookPath(cgitProgram)
	}
	if name != phpFPM {
		return exec.LookPath(name)
	}
	if _, err := exec.LookPath("nginx"); err != nil {
		return "", err
	}
	if versioned, _ := filepath.Glob("/usr/sbin/php-fpm[0-9]*"); len(versioned) > 0 { // Debian's name
		return versioned[0], nil
	}
	return exec.LookPath(name)
}

// startServer starts the row's application server with four workers and a script that sleeps, and returns its address.
func (c *floodCell) startServer(ctx context.Context, l *controlLab) (string, error) {
	program, errFind := findProgram(c.row.server)
	dir, ports, errDir := l.allocate(1)
	if err := errors.Join(errFind, errDir); err != nil {
		return "", err
	}
	s := site{HTTP: ports[0], Dir: dir}
	addr := local(s.HTTP)
	var commands [][]string
	if c.row.server == gunicorn {
		if _, err := s.render("sleeper.py"); err != nil {
			return "", err
		}
		commands = [][]string{{program, "--workers", fmt.Sprint(flood.Workers), "--bind", addr, "--chdir", dir, "sleeper:application"}}
	} else {
		// The path of a unix socket must be short, and nginx's workers must be able to reach it.
		socketDir, err := os.MkdirTemp("", "fpm")
		if err != nil {
			return "", err
		}
		c.cleanup = append(c.cleanup, func() { os.RemoveAll(socketDir) })
		s.Servers = []string{filepath.Join(socketDir, "socket")}
		_, errScript := s.render("sleeper.php")
		pool, errPool := s.render("php-fpm.conf")
		front, errFront := s.render("php-nginx.conf")
		if err := errors.Join(errScript, errPool, errFront, os.Chmod(socketDir, 0o711)); err != nil {
			return "", err
		}
		commands = [][]string{
			{program, "--nodaemonize", "--allow-to-run-as-root", "--no-php-ini", "--fpm-config", pool},
			nginxCommand(dir, front),
		}
	}
	for _, argv := range commands {
		if err := c.spawn(dir, argv); err != nil {
			return "", err
		}
	}
	return addr, c.awaitSite(ctx, addr)
}

func nginxCommand(dir, conf string) []string {
	return []string{"nginx", "-p", dir, "-e", filepath.Join(dir, "error.log"), "-c", conf}
}
