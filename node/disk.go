package node

import (
	"fmt"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/httpapi/diagnose"
	"github.com/lbnode/lbnode/internal/listen"
)

// watchDisk registers the states in which the node serves its last configuration because it cannot store changes.
func (n *Node) watchDisk() {
	const resumes = "; the node resumes by itself once the disk accepts writes"
	for _, c := range []struct {
		code            string
		kind            disk.FaultKind
		level, has, fix string
	}{
		{"disk_stalled", disk.Stalled, api.LevelWarning, "a stalled disk", "check the storage under " + n.cfg.DataDir + resumes},
		{"disk_failing", disk.Failing, api.LevelCritical, "a failing or read-only disk", "make " + n.cfg.DataDir + " writable, and check the kernel log for disk errors" + resumes},
		{"log_damaged", disk.Damaged, api.LevelCritical, "a damaged Raft log", "stop the node and run `lbnode rejoin --data-dir " + n.cfg.DataDir + " --join HOST:PORT`; " +
			"if a majority of the voters is damaged, stop those nodes and first run `lbnode recover` on an intact node; " +
			"if no node is intact, run `lbctl snapshot save FILE` and restore that backup in a new cluster"},
	} {
		n.conditions.watch(c.code, func() (diagnose.Condition, bool) {
			f := n.cluster.DiskFault()
			if f == nil || f.Kind != c.kind {
				return diagnose.Condition{}, false
			}
			text := "has " + c.has + ", so it serves its last configuration and neither votes nor applies changes: " + f.Err.Error()
			return diagnose.Condition{Level: c.level, Text: text, Fix: c.fix, Since: f.Since}, true
		})
	}
}

// diskFault returns the reason why this node cannot store changes, or nil.
func (n *Node) diskFault() error {
	if f := n.cluster.DiskFault(); f != nil {
		return f.Err
	}
	return nil
}

// createSocket is like [listen.NewUnix], but gives up if the disk is stalled.
func createSocket(path string) (*listen.Unix, error) {
	type result struct {
		s   *listen.Unix
		err error
	}
	created, late := make(chan result), make(chan struct{})
	go func() {
		s, err := listen.NewUnix(path)
		select {
		case created <- result{s, err}:
		case <-late:
			if err == nil {
				s.Close()
			}
		}
	}()
	select {
	case r := <-created:
		return r.s, r.err
	case <-time.After(saveTimeout):
		close(late)
		return nil, fmt.Errorf("create %s: the disk did not respond within %v", path, saveTimeout)
	}
}
