package main

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/atomicfile"
)

// debugArchive is the content of the archive that lbctl debug writes.
type debugArchive struct {
	files    []api.DebugFile
	versions []string // one line for lbctl and for each node
	missing  []string // one line for each part that could not be collected
}

func (a *app) debugCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "debug [FILE]", Short: "Write an archive for a bug report", Args: wantArgs(0, 1, "[FILE]"),
		Long: `Write a zip archive with the cluster's status, configuration and history, and each node's version, settings, recent log and profiles.
Passwords, keys and tokens are left out, but host names, IP addresses and header values are not, so look through the archive before you share it.
The command needs the admin role, and works without a leader. FILE defaults to lbnode-debug-TIME.zip, and must not exist.`,
	}
	seconds := cmd.Flags().Uint("cpu-seconds", 3, fmt.Sprintf("length of the CPU profile, at most %d; 0 omits it", api.MaxProfileSeconds))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path := firstOf(strings.Join(args, ""), a.now().UTC().Format("lbnode-debug-20060102-150405.zip"))
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s already exists; choose another name", path)
		}
		d := &debugArchive{versions: []string{versionText()}}
		if err := d.addNodes(cmd.Context(), a, *seconds); err != nil {
			return err
		}
		if err := d.addCluster(cmd.Context(), a); err != nil {
			return err
		}
		if err := atomicfile.Write(path, atomicfile.Options{NoReplace: true}, func(f *os.File) error { return d.write(f, a.now()) }); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
		for _, line := range d.missing {
			a.notef("warning: missing from the archive: %s", sanitize(line))
		}
		fmt.Fprintf(a.stdout, "wrote %s with the diagnostics of %s\n", path, count(len(d.versions)-1, "node"))
		return nil
	}
	return cmd
}

// addNodes adds the diagnostics of each node.
func (d *debugArchive) addNodes(ctx context.Context, a *app, seconds uint) error {
	resp, err := a.get(ctx, "/debug", url.Values{"cpu_seconds": {strconv.FormatUint(uint64(seconds), 10)}})
	if e, ok := errors.AsType[*client.Error](err); ok && errors.Is(err, client.ErrNotFound) {
		d.missing = append(d.missing, "all logs and profiles: the node at "+e.Node+" runs an older version; choose an upgraded node with --api")
		return nil
	} else if err != nil {
		return err
	}
	all, err := client.Decode[api.Debug](resp)
	for _, n := range all.Nodes {
		d.versions = append(d.versions, fmt.Sprintf("node %s: lbnode %s, at %s", n.Node, n.Version, n.Time.Format(time.RFC3339Nano)))
		for _, f := range n.Files {
			f.Name = "nodes/" + url.PathEscape(n.Node) + "/" + url.PathEscape(f.Name)
			d.add(f)
		}
	}
	for _, n := range all.Missing {
		d.missing = append(d.missing, "node "+n.Node+": "+n.Reason)
	}
	return err
}

// addCluster adds what the API reports about the whole cluster. It asks concurrently, because each request may wait
// for a node that does not respond.
func (d *debugArchive) addCluster(ctx context.Context, a *app) error {
	c, err := a.connect()
	if err != nil {
		return err
	}
	parts := []struct{ name, path string }{
		{"status", "/health"}, {"cluster", "/cluster"}, {"config", "/apply"}, {"history", "/history"}, {"health", "/backends/health"}, {"stats", "/stats"},
	}
	files := make([]api.DebugFile, len(parts))
	var wg sync.WaitGroup
	for i, p := range parts {
		wg.Go(func() {
			var b bytes.Buffer
			resp, err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: p.path})
			if err == nil {
				err = printJSON(&b, resp.Body)
			}
			if files[i] = (api.DebugFile{Name: p.name + ".json", Data: b.Bytes()}); err != nil {
				files[i].Error = err.Error()
			}
		})
	}
	wg.Wait()
	for _, f := range files {
		d.add(f)
	}
	return nil
}

func (d *debugArchive) add(f api.DebugFile) {
	if f.Error != "" {
		d.missing = append(d.missing, f.Name+": "+f.Error)
	} else {
		d.files = append(d.files, f)
	}
}

func (d *debugArchive) write(out io.Writer, now time.Time) error {
	d.add(api.DebugFile{Name: "versions.txt", Data: []byte(strings.Join(d.versions, "\n") + "\n")})
	if len(d.missing) > 0 {
		d.add(api.DebugFile{Name: "missing.txt", Data: []byte(strings.Join(d.missing, "\n") + "\n")})
	}
	z := zip.NewWriter(out)
	for _, f := range d.files {
		h := &zip.FileHeader{Name: "lbnode-debug/" + f.Name, Method: zip.Deflate, Modified: now}
		h.SetMode(0o600)
		w, err := z.CreateHeader(h)
		if err != nil {
			return err
		}
		if _, err := w.Write(f.Data); err != nil {
			return err
		}
	}
	return z.Close()
}
