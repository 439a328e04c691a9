package cluster

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// Survey describes the data directory of a stopped node. After a lost quorum, the survivor with the highest LastTerm,
// and then the highest LastIndex, has the most recent data.
type Survey struct {
	NodeID, ClusterID string
	Phase             string // "new", "forming", "joining", "member" or "removed"
	Term              uint64 // latest Raft term that the node has seen

	LastIndex, LastTerm         uint64 // last log entry, or the end of the snapshot if no entry follows it
	SnapshotIndex, SnapshotTerm uint64 // 0 if there is no snapshot

	QuarantinedAt uint64 // see [Node.Quarantine]

	ConfIndex uint64 // log index of the latest Raft configuration
	Members   []SurveyMember
}

// SurveyMember is one member of the latest configuration in a data directory.
type SurveyMember struct {
	ID, Addr    string
	Voter, Self bool
	Reachable   bool // the member's cluster address accepts TCP connections
}

// surveyDialTimeout limits the connection attempt that checks whether a member is reachable.
const surveyDialTimeout = time.Second

// Inspect validates a data directory and describes its contents without modifying it. It returns ErrStoreInUse if a
// node is running on the directory, and ErrDamagedStore or ErrForeignStore in the same cases as New.
func Inspect(dir string) (Survey, error) {
	d, err := disk.OpenExisting(dir)
	if err != nil {
		return Survey{}, err
	}
	defer d.Close()
	return survey(d)
}

func survey(d *disk.Dir) (Survey, error) {
	id := d.Identity()
	out := Survey{NodeID: id.NodeID, ClusterID: id.ClusterID, Phase: string(id.Phase), QuarantinedAt: id.QuarantinedAt}
	log, found, err := d.Inspect()
	if err != nil || !found {
		return out, err
	}
	out.Term, out.LastIndex, out.LastTerm = log.Term, log.LastIndex, log.LastTerm
	out.SnapshotIndex, out.SnapshotTerm, out.ConfIndex = log.SnapshotIndex, log.SnapshotTerm, log.ConfIndex
	for _, m := range log.Conf.Servers {
		out.Members = append(out.Members, SurveyMember{ID: string(m.ID), Addr: string(m.Address), Voter: m.Suffrage == raft.Voter, Self: string(m.ID) == out.NodeID})
	}
	out.probeMembers(openAddressBook(d.File(peersFile), id.NodeID, slog.Default()))
	return out, nil
}

// probeMembers checks which of the other members accept connections at their last known address.
func (v *Survey) probeMembers(book *addressBook) {
	var wg sync.WaitGroup
	for i := range v.Members {
		m := &v.Members[i]
		if addr, ok := book.claimedAddr(m.ID); ok {
			m.Addr = addr
		}
		if m.Self {
			continue
		}
		wg.Go(func() {
			c, err := net.DialTimeout("tcp", m.Addr, surveyDialTimeout)
			if err == nil {
				m.Reachable = true
				_ = c.Close()
			}
		})
	}
	wg.Wait()
}

// Quorum reports whether this node and the reachable members form a majority of the voters. It also returns the IDs of
// the reachable members.
func (v *Survey) Quorum() (reached bool, answering []string) {
	voters, up := 0, 0
	for _, m := range v.Members {
		if m.Reachable {
			answering = append(answering, m.ID)
		}
		if m.Voter {
			voters++
			if m.Self || m.Reachable {
				up++
			}
		}
	}
	slices.Sort(answering)
	return voters > 0 && up > voters/2, answering
}

func (v *Survey) self() (SurveyMember, bool) {
	for _, m := range v.Members {
		if m.Self {
			return m, true
		}
	}
	return SurveyMember{}, false
}

// String formats the survey for display.
func (v *Survey) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "node        %s\ncluster     %s\nphase       %s\nlast entry  index %d, term %d\n", v.NodeID, firstOf(v.ClusterID, "none yet"), v.Phase, v.LastIndex, v.LastTerm)
	if v.SnapshotIndex > 0 {
		fmt.Fprintf(&b, "snapshot    index %d, term %d\n", v.SnapshotIndex, v.SnapshotTerm)
	} else {
		b.WriteString("snapshot    none\n")
	}
	if v.QuarantinedAt > 0 {
		fmt.Fprintf(&b, "WARNING     this node's state differed from the majority's at index %d; recover another survivor if there is one\n", v.QuarantinedAt)
	}
	fmt.Fprintf(&b, "members     as of entry %d\n", v.ConfIndex)
	for _, m := range v.Members {
		kind, state := "non-voter", "unreachable"
		if m.Voter {
			kind = "voter"
		}
		switch {
		case m.Self:
			state = "this node"
		case m.Reachable:
			state = "ANSWERS"
		}
		fmt.Fprintf(&b, "  %-16s %-22s %-10s %s\n", m.ID, m.Addr, kind, state)
	}
	return b.String()
}

func firstOf(a, b string) string {
	if a != "" {
		return a
	}
	return b
}
