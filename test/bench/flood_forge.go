package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
)

const (
	cgitProgram = "/usr/lib/cgit/cgit.cgi"
	// cgitSlowdown limits cgit to a tenth of a core, so that several sites can be flooded at once.
	cgitSlowdown = 10
	// diffLines is the size of the commit that crawlers request.
	diffLines      = 5000
	repositoryPath = "/project/.git"
)

// forge serves a repository with cgit and git-http-backend. Like fcgiwrap, it runs one process at a time.
type forge struct {
	cgitrc string
	git    http.Handler

	worker  sync.Mutex
	waiting atomic.Int64
	stopped atomic.Bool
}

// startForge starts a forge, which stops with the cell, and returns its address.
func (c *floodCell) startForge(ctx context.Context) (string, error) {
	program, errFind := exec.LookPath("git")
	dir, errDir := os.MkdirTemp(c.dir, "forge")
	if err := errors.Join(errFind, errDir); err != nil {
		return "", err
	}
	cgitrc, errRender := site{Dir: dir}.render("cgitrc")
	if err := errors.Join(errRender, runGit(ctx, dir, "init", "project")); err != nil {
		return "", err
	}
	if err := commitLines(ctx, filepath.Join(dir, "project"), diffLines); err != nil {
		return "", err
	}
	env := []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=bench"}
	f := &forge{cgitrc: cgitrc, git: &cgi.Handler{Path: program, Args: []string{"http-backend"}, Env: env}}
	server := httptest.NewServer(f)
	c.cleanup = append(c.cleanup, server.Close, func() { f.stopped.Store(true) })
	return server.Listener.Addr().String(), nil
}

func (f *forge) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/static/") {
		return
	}
	defer f.waiting.Add(-1)
	if f.waiting.Add(1) > maxProcesses {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	f.worker.Lock()
	defer f.worker.Unlock()
	switch {
	case f.stopped.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case strings.HasPrefix(r.URL.Path, repositoryPath):
		f.git.ServeHTTP(w, r)
	case strings.HasPrefix(r.URL.Path, flood.DiffPath):
		f.runCgit(w, "commit")
	default:
		f.runCgit(w, "log")
	}
}

// runCgit responds with a page of the repository. Unlike cgi.Handler, it knows the CPU time of the process.
func (f *forge) runCgit(w http.ResponseWriter, page string) {
	began := time.Now()
	cmd := exec.Command(cgitProgram)
	cmd.Env = []string{"CGIT_CONFIG=" + f.cgitrc, "PATH_INFO=/project/" + page + "/"}
	out, err := cmd.Output()
	header, body, _ := bytes.Cut(out, []byte("\n\n"))
	if err != nil || bytes.Contains(header, []byte("Status:")) {
		http.Error(w, fmt.Sprintf("cgit failed: %v: %s", err, header), http.StatusInternalServerError)
		return
	}
	used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	time.Sleep(cgitSlowdown*used - time.Since(began))
	_, _ = w.Write(body) // fails only if the client has left
}

func visitWithGit(ctx context.Context, c *floodCell) error {
	return c.collectStories(ctx, c.cloneAndPush)
}

// cloneAndPush clones the repository from a new address, pushes a new branch, and describes what happened.
func (c *floodCell) cloneAndPush(ctx context.Context) (string, error) {
	dir, err := os.MkdirTemp(c.dir, "clone")
	if err != nil {
		return "", err
	}
	relay := httptest.NewServer(c.newRelay())
	defer relay.Close()
	defer relay.CloseClientConnections()
	works := func(args ...string) bool { return runGit(ctx, dir, args...) == nil }
	began := time.Now()
	if !works("clone", relay.URL+repositoryPath, ".") {
		return "`git clone` failed", nil
	}
	if err := commitLines(ctx, dir, 1); err != nil {
		return "", err
	}
	if !works("push", "origin", "HEAD:refs/heads/"+filepath.Base(dir)) {
		return "`git push` failed", nil
	}
	return fmt.Sprintf("cloned and pushed in %.0f s", time.Since(began).Seconds()), nil
}

// commitLines commits a file of random lines.
func commitLines(ctx context.Context, dir string, lines int) error {
	var text []byte
	for range lines {
		text = fmt.Appendln(text, rand.Text())
	}
	if err := os.WriteFile(filepath.Join(dir, "text"), text, 0o600); err != nil {
		return err
	}
	if err := runGit(ctx, dir, "add", "text"); err != nil {
		return err
	}
	return runGit(ctx, dir, "-c", "user.name=bench", "-c", "user.email=bench@example.com", "commit", "-m", "Change the text")
}

// runGit runs git without the user's configuration and proxies.
func runGit(ctx context.Context, dir string, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, crawlerPatience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}
