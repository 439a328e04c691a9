package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/state/backup"
)

const (
	paramOtherCluster = "other_cluster"
	paramKeep         = "keep"
)

// Backups provides the keys and status for backups. Its methods are safe for concurrent use, and only Statuses blocks.
type Backups interface {
	// Box returns the current cluster keys. The open result reports whether the active key is the built-in, publicly
	// known key that is meant for test setups.
	Box() (keyring *seal.Keyring, open bool)
	// Status returns the status of this node's scheduled backups.
	Status() api.BackupStatus
}

func snapshotEndpoints() []endpoint {
	return []endpoint{
		{method: http.MethodGet, path: "/snapshot", params: []string{paramMinIndex}, handle: getSnapshot},
		{method: http.MethodPut, path: "/snapshot", params: []string{paramDryRun, paramForce, paramOtherCluster, paramKeep}, handle: putSnapshot},
		{method: http.MethodGet, path: "/snapshot/schedule", allowUnjoined: true, handle: getSchedule},
	}
}

// getSnapshot handles GET /snapshot. It returns a backup of this node's current state.
func getSnapshot(c *call) (response, error) {
	v := c.s.cfg.Store.View()
	keyring, open := c.s.cfg.Backups.Box()
	var buf bytes.Buffer
	h := backup.Header{Lbnode: c.s.cfg.Version, Node: c.s.cfg.NodeID, Time: c.now(), OpenKey: open}
	reader, err := c.lbctlProtocol()
	if err != nil {
		return response{}, err
	}
	if reader == 0 { // the lbctl that will restore the backup is unknown
		h.Reader = backup.LastStrictReader
	} else if backup.Wraps(v, reader) {
		h.Reader = reader
		c.warnings.add("the backup is complete, but this lbctl is older than some of its objects and counts them as tokens; restoring it needs nodes of version %s or later", c.s.cfg.Version)
	}
	if fix := c.whyNotDeployed(reader, h); fix != "" && len(v.DeployedPools()) > 0 {
		h.OmitDeployed = true
		c.warnings.add("the backup omits the addresses that deployments have replaced, so after a restore, applying a file that lists them would undo the deployments; %s", fix)
	}
	if err := backup.Write(&buf, h, v, keyring); err != nil {
		return response{}, err
	}
	name := fmt.Sprintf("lbnode-%s-%d.lbbackup", c.now().Format("20060102T150405Z"), v.Index)
	return response{body: buf.Bytes(), view: v, contentType: api.ContentBackup, header: http.Header{
		"Content-Disposition": {`attachment; filename="` + name + `"`},
	}}, nil
}

// whyNotDeployed returns what the caller must do before a backup with the header h can hold the pools' deployments, or "".
func (c *call) whyNotDeployed(lbctl uint8, h backup.Header) string {
	// Wrapping only the deployments would keep the nodes of that lbctl's version from restoring the backup.
	if lbctl != 0 && lbctl < state.DeployedProtocol && h.Reader == 0 {
		return "upgrade lbctl"
	}
	if !c.supportsProtocol(state.DeployedProtocol) {
		return "upgrade all nodes, and save another backup"
	}
	return ""
}

// getSchedule handles GET /snapshot/schedule.
func getSchedule(c *call) (response, error) { return response{body: c.s.cfg.Backups.Status()}, nil }

// putSnapshot handles PUT /snapshot. It restores a backup in a single change.
func putSnapshot(c *call) (response, error) {
	dry, err := c.params.flag(paramDryRun)
	if err != nil {
		return response{}, err
	}
	if undo, _ := c.params.flag(paramUndoOnFailure); undo { // Server.run has rejected an invalid value
		return response{}, badParam(paramUndoOnFailure, "does not apply to a restore; use `lbctl rollback` to undo one")
	}
	r, b, err := c.readRestoration()
	if err != nil {
		return response{}, err
	}
	v := c.s.cfg.Store.View()
	if err := c.s.revoked(c.r, c.caller); err != nil { // access may have been revoked during a slow upload
		return response{}, err
	}
	out := api.RestoreResult{DryRun: dry, Index: v.Index, Objects: []api.ObjectChange{}, Backup: api.BackupInfo{
		ClusterID: b.ClusterID, Index: b.Index, Time: b.Time, Node: b.Node, Version: b.Lbnode, Objects: b.Len(), Size: b.Size, SHA256: b.SHA256,
	}}
	part := fmt.Sprintf("%s of %s from index %d", state.RestoreNote, b.Time.UTC().Format(time.RFC3339), b.Index)
	write := c.newChange(change.Restore, &document.Batch{}, v)
	if res, ok := c.priorResult(v, part); ok && !dry { // this request is a retry, and its first attempt restored the backup
		if ch, ok := v.Change(res.Index); ok {
			out.Applied, out.Index, out.Objects = true, res.Index, objectChanges(ch.Names().Objects)
		}
		return response{body: out}, c.check(write) // repeat the warnings
	}
	write.Command = state.Command{Type: state.TypeRestore, RequestID: c.requestID(), Actor: c.actor(), At: c.now(), Restore: r, Open: c.caller.open, Note: changeNote(c.r, part)}
	if err := c.check(write); err != nil {
		return response{}, err
	}
	next, _ := write.Trial()
	ch, ok := next.Change(next.Index)
	if !ok {
		return response{body: out, view: v}, nil
	}
	out.Objects = objectChanges(ch.Names().Objects)
	if dry {
		return response{body: out, view: v}, nil
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.writeTimeoutFor(b.Len()))
	defer cancel()
	res, err := write.Commit(ctx)
	if err != nil {
		return response{}, err
	}
	out.Applied, out.Index = true, res.Index
	return response{body: out}, nil
}

// readRestoration reads the backup in the request body, catches up with the leader, and prepares the objects for restoring.
func (c *call) readRestoration() (*state.Restoration, *backup.Backup, error) {
	force, err := c.params.flag(paramForce)
	if err != nil {
		return nil, nil, err
	}
	other, err := c.params.flag(paramOtherCluster)
	if err != nil {
		return nil, nil, err
	}
	keep, err := c.keepParam()
	if err != nil {
		return nil, nil, err
	}
	b, err := c.readBackup()
	if err != nil {
		return nil, nil, err
	}
	if v := c.s.cfg.Store.View(); !b.Of(v) && !other {
		return nil, nil, &failure{
			status: http.StatusConflict, code: api.CodeOtherCluster,
			detail: fmt.Sprintf("the backup belongs to cluster %s, but this is cluster %s; use ?other_cluster=true to restore it anyway", b.ClusterID, v.ClusterID),
		}
	}
	keyring, _ := c.s.cfg.Backups.Box()
	contents, err := b.Open(keyring)
	if err != nil {
		return nil, nil, badBackup(err)
	}
	contents.KeepCiphertexts(c.latestView(), keyring)
	r, err := state.NewRestoration(slices.Values(contents.Specs))
	if err != nil {
		return nil, nil, err
	}
	r.Settled = contents.Settled
	r.Force, r.Keep = force, keep
	r.Deployed = contents.Deployed
	return r, b, nil
}

// keepParam parses the keep parameter, which lists the kinds that a restore leaves unchanged.
func (c *call) keepParam() ([]state.Kind, error) {
	var out []state.Kind
	for k := range strings.SplitSeq(c.params.get(paramKeep), ",") {
		switch k := state.Kind(k); k {
		case "":
		case state.KindToken, state.KindCertificate:
			out = append(out, k)
		default:
			return nil, badParam(paramKeep, "must be token, certificate, or both separated by a comma, got %q", k)
		}
	}
	return out, nil
}

func (c *call) readBackup() (*backup.Backup, error) {
	c.setReadDeadline(time.Now().Add(api.RestoreTime(api.MaxBackup)))
	defer c.setReadDeadline(time.Time{})
	raw, err := io.ReadAll(http.MaxBytesReader(c.w, c.r.Body, api.MaxBackup))
	if err != nil {
		var limit *http.MaxBytesError
		if errors.As(err, &limit) {
			return nil, &failure{status: http.StatusRequestEntityTooLarge, code: api.CodeTooLarge, detail: fmt.Sprintf("a backup must be at most %d bytes", api.MaxBackup)}
		}
		return nil, invalid("the body could not be read: " + err.Error())
	}
	b, err := backup.Read(bytes.NewReader(raw))
	if err != nil {
		return nil, badBackup(err)
	}
	return b, nil
}

func badBackup(err error) error {
	switch {
	case errors.Is(err, backup.ErrKey):
		return invalid("the backup's secrets are " + err.Error() + "; pass the original key to `lbctl snapshot restore --key-file`")
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrNewer):
		return invalid(err.Error())
	}
	return err
}
