package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/internal/textfile"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/state/backup"
)

func (a *app) snapshotCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "snapshot", Aliases: []string{"backup"}, Short: "Save, check and restore backups", Args: cobra.ArbitraryArgs, RunE: requireSubcommand,
		Long: `A backup contains the whole configuration: the objects of every kind (` + strings.Join(kindList(), ", ") + `),
including the backends' admin states. Secrets are encrypted with the cluster key. Health, statistics and history are not included.`,
	}
	cmd.AddCommand(a.snapshotSaveCmd(), a.snapshotInspectCmd(), a.snapshotRestoreCmd(), a.snapshotScheduleCmd())
	return cmd
}

func (a *app) snapshotSaveCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "save FILE", Short: "Save a backup", Args: wantArgs(1, 1, "FILE"),
		Long: "Save a backup to a file that only you can read. The file is written atomically. An existing file is replaced only with --force.",
	}
	force := cmd.Flags().BoolP("force", "f", false, "replace an existing file")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path := args[0]
		if _, err := os.Lstat(path); err == nil && !*force {
			return existsError(path)
		}
		resp, err := a.do(cmd.Context(), client.Request{Method: http.MethodGet, Path: "/snapshot", ContentType: api.ContentBackup})
		if err != nil {
			return err
		}
		a.noteStale(resp)
		b, err := backup.WriteFile(path, backup.Overwrite(*force), func(w io.Writer) error { _, err := w.Write(resp.Body); return err })
		if errors.Is(err, backup.ErrExists) {
			return existsError(path)
		}
		if err != nil {
			return err
		}
		if a.output == formatJSON || a.output == formatYAML {
			return a.emitValue(infoOf(b))
		}
		fmt.Fprintf(a.stdout, "saved %s: index %d, %s, %s\nsha256 %s\n", path, b.Index, count(b.Len(), "object"), size(b.Size), b.SHA256)
		return nil
	}
	return cmd
}

func existsError(path string) error {
	return fmt.Errorf("%s already exists; choose another name, or use --force to replace it", path)
}

func infoOf(b *backup.Backup) api.BackupInfo {
	return api.BackupInfo{
		ClusterID: b.ClusterID, Index: b.Index, Time: b.Time, Node: b.Node, Version: b.Lbnode, Objects: b.Len(), Size: b.Size, SHA256: b.SHA256,
	}
}

// size formats a byte count with a binary unit.
func size(n int64) string {
	switch {
	case n < 1<<10:
		return fmt.Sprintf("%d B", n)
	case n < 1<<20:
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

func (a *app) snapshotInspectCmd() *cobra.Command {
	return &cobra.Command{
		Use: "inspect FILE", Short: "Verify a backup and show its contents, without a cluster", Args: wantArgs(1, 1, "FILE"),
		Long: "Verify a backup's format, checksum and objects, and show a summary. This needs neither a cluster nor a key.\nOf a backup in a newer format, only the checksum is verified.",
		RunE: func(_ *cobra.Command, args []string) error {
			b, err := backup.ReadFile(args[0])
			if err != nil {
				return badFile(err)
			}
			if b.Newer != nil {
				a.notef("the backup is from a newer lbnode, so only its checksum was verified; `lbctl snapshot restore FILE --dry` lets a node check its objects")
			}
			if a.output == formatJSON || a.output == formatYAML {
				return a.emitValue(infoOf(b))
			}
			a.printBackup(b)
			return nil
		},
	}
}

// badFile converts errors about a damaged backup to validation errors (exit code 8).
func badFile(err error) error {
	if errors.Is(err, backup.ErrDamaged) {
		return invalidError(err.Error())
	}
	return err
}

func (a *app) printBackup(b *backup.Backup) {
	sealed := "encrypted with cluster key " + b.SealedWith
	switch {
	case b.OpenKey:
		sealed = "encrypted with the public lab key, so anyone can read them"
	case b.SealedWith == "":
		sealed = "not encrypted"
	}
	facts := []fact{
		{"Cluster", b.ClusterID},
		{"Index", strconv.FormatUint(b.Index, 10)},
		{"Time", b.Time.UTC().Format("2006-01-02 15:04:05Z") + " (" + a.ago(b.Time) + ")"},
		{"Node", b.Node},
		{"lbnode", b.Lbnode},
		{"Secrets", sealed},
		{"Size", size(b.Size)},
		{"SHA-256", b.SHA256 + " (verified)"},
		{"Objects", strconv.Itoa(b.Len())},
	}
	counts := b.Counts()
	unknown := slices.DeleteFunc(slices.Sorted(maps.Keys(counts)), func(k state.Kind) bool { return slices.Contains(state.Kinds(), k) })
	for _, k := range slices.Concat(state.Kinds(), unknown) {
		if counts[k] > 0 {
			facts = append(facts, fact{"  " + sanitize(string(k)), strconv.Itoa(counts[k])})
		}
	}
	printFacts(a.stdout, facts)
}

func (a *app) snapshotRestoreCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Restore a backup as one change", Args: wantArgs(1, 1, "FILE"), Annotations: map[string]string{noOverallTimeout: "true"},
		Long: `Replace the whole configuration with a backup, as one change. lbctl shows what would change and asks for confirmation, unless
you use --yes. Objects that are not in the backup are removed immediately, without draining, and identical objects are left
unchanged. "lbctl rollback" undoes a restore like any other change. The exit code is 64 if nothing would change. Unless you
set --timeout, the time limit grows with the backup's size and does not apply to the prompt.`,
	}
	f := cmd.Flags()
	yes := f.BoolP("yes", "y", false, "do not ask for confirmation")
	var o client.RestoreOptions
	f.BoolVarP(&o.Force, "force", "f", false, "restore even if the backup has no admin token and this cluster has one")
	f.BoolVar(&o.OtherCluster, "other-cluster", false, "restore even if the backup is from another cluster")
	f.StringSliceVar(&o.Keep, "keep", nil, "kinds of objects to leave unchanged: token, certificate")
	keyFile := f.String("key-file", "", "file with the cluster key that was in use when the backup was taken, if the key has changed since")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		raw, err := readBackup(args[0], *keyFile)
		if err != nil {
			return badFile(err)
		}
		if !cmd.Flags().Changed("timeout") {
			a.timeout = api.RestoreTime(len(raw))
		}
		return a.restore(cmd.Context(), raw, o, *yes)
	}
	return cmd
}

// readBackup reads and verifies a backup before it is uploaded. If keyFile is set, it decrypts the backup's secrets
// with that key. The node checks the objects of a backup from a newer version.
func readBackup(path, keyFile string) ([]byte, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	b, err := backup.Verify(bytes.NewReader(raw))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if keyFile == "" {
		return raw, nil
	}
	if b.Newer != nil {
		return nil, invalidError(fmt.Sprintf("%s is from lbnode %s, and this lbctl cannot decrypt its secrets; use --key-file with the lbctl of that version", path, sanitize(b.Lbnode)))
	}
	text, err := textfile.ReadASCII(keyFile)
	if err != nil {
		return nil, err
	}
	keys, err := transport.ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", keyFile, err)
	}
	list := make([][]byte, len(keys))
	for i, k := range keys {
		list[i] = k[:]
	}
	keyring, err := seal.New(list...)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := b.WriteOpened(&out, keyring); err != nil {
		return nil, fmt.Errorf("%s with %s: %w", path, keyFile, err)
	}
	return out.Bytes(), nil
}

func (a *app) restore(ctx context.Context, raw []byte, o client.RestoreOptions, sure bool) error {
	c, err := a.connect()
	if err != nil {
		return err
	}
	quiet := a.output == formatJSON || a.output == formatYAML
	plan := o
	plan.DryRun = true
	out, err := c.Restore(ctx, raw, plan)
	if err != nil {
		return withRestoreHint(err)
	}
	if !quiet {
		b := out.Backup
		fmt.Fprintf(a.stdout, "backup of cluster %s at index %d, taken %s by %s\n", sanitize(b.ClusterID), b.Index, b.Time.UTC().Format("2006-01-02 15:04:05Z"), sanitize(b.Node))
		if err := printObjectChanges(a.stdout, out.Objects); err != nil {
			return err
		}
	}
	if len(out.Objects) == 0 || a.dry {
		return a.printRestore(out, quiet)
	}
	if !quiet {
		fmt.Fprintf(a.stdout, "to restore: %s\n", effects(out.Objects))
	}
	if !sure {
		if err := a.ask(ctx, "restore the backup?"); err != nil {
			return err
		}
	}
	a.yes = true // the plan has shown the warnings
	resp, err := a.do(ctx, client.Request{Method: http.MethodPut, Path: "/snapshot", Query: o.Query(), Body: raw, ContentType: api.ContentBackup})
	if err != nil {
		return err
	}
	if out, err = client.Decode[api.RestoreResult](resp); err != nil {
		return err
	}
	return a.printRestore(out, quiet)
}

func withRestoreHint(err error) error {
	var e *client.Error
	if errors.As(err, &e) && e.Problem.Code == api.CodeOtherCluster {
		return &hintedError{err, "use --other-cluster to restore it anyway"}
	}
	return err
}

func effects(objects []api.ObjectChange) string {
	n := map[string]int{}
	for _, o := range objects {
		n[o.Effect]++
	}
	return fmt.Sprintf("%d created, %d updated, %d deleted", n[api.EffectCreated], n[api.EffectUpdated], n[api.EffectDeleted])
}

func (a *app) printRestore(out api.RestoreResult, quiet bool) error {
	switch {
	case quiet:
		if err := a.emitValue(out); err != nil {
			return err
		}
	case len(out.Objects) == 0:
		fmt.Fprintln(a.stdout, "no changes: the configuration already matches the backup")
	case out.DryRun:
		fmt.Fprintf(a.stdout, "plan: %s; nothing was changed\n", effects(out.Objects))
	default:
		fmt.Fprintf(a.stdout, "restored: %s as change %d; undo it with lbctl rollback %d\n", effects(out.Objects), out.Index, out.Index)
	}
	if len(out.Objects) == 0 {
		return errUnchanged
	}
	return nil
}

// ask prompts for confirmation and returns an error unless the answer is yes.
func (a *app) ask(ctx context.Context, question string) error {
	fmt.Fprintf(a.stderr, "%s [y/N] ", question)
	answers := make(chan string, 1)
	go func() { // if there is no input, this goroutine ends with the process
		line, _ := bufio.NewReader(a.stdin).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(a.stderr)
	}
	return errors.New("not confirmed, so nothing was changed; use --yes to skip the prompt")
}

func (a *app) snapshotScheduleCmd() *cobra.Command {
	return &cobra.Command{
		Use: "schedule", Short: "Show the status of the node's scheduled backups", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := a.get(cmd.Context(), "/snapshot/schedule", nil)
			if err != nil {
				return err
			}
			if a.output == formatJSON || a.output == formatYAML {
				return a.emitDocument(resp.Body)
			}
			s, err := client.Decode[api.BackupStatus](resp)
			if err != nil {
				return err
			}
			if !s.Enabled {
				fmt.Fprintf(a.stdout, "scheduled backups are off; start lbnode with --backup-dir DIR to enable them\n")
				return nil
			}
			facts := []fact{
				{"Node", resp.Header.Get(api.HeaderNode)},
				{"Directory", s.Dir},
				{"Interval", s.Interval},
				{"Keep", strconv.Itoa(s.Keep)},
				{"Last success", a.when(s.LastSuccess)},
				{"Newest file", s.LastFile},
				{"Index", strconv.FormatUint(s.LastIndex, 10)},
			}
			if s.LastError != "" {
				facts = append(facts, fact{"FAILING", s.LastError + ", " + a.when(s.LastErrorAt)})
			}
			printFacts(a.stdout, facts)
			return nil
		},
	}
}

func (a *app) when(t *time.Time) string {
	if t == nil {
		return "never"
	}
	return a.ago(*t)
}

// emitValue prints v as JSON or YAML, like an API response.
func (a *app) emitValue(v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return a.emitDocument(b)
}
