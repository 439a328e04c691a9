package cluster

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// Survey is what a data directory says of its node, read while the node does not
// run. Of the survivors of a lost quorum, the one whose last entry has the highest
// term, and then the highest index, knows the most.
type Survey struct {
	NodeID, ClusterID string
	Phase             string // new, forming, joining, member, removed
	Term              uint64 // the latest one that the node has seen

	LastIndex, LastTerm         uint64 // of the log, or of the snapshot when there is no entry after it
	SnapshotIndex, SnapshotTerm uint64 // 0 = there is none

	QuarantinedAt uint64 // see [Node.Quarantine]

	ConfIndex uint64 // of the configuration
	Members   []SurveyMember
}

// SurveyMember is one member of the latest configuration in a data directory.
type SurveyMember struct {
	ID, Addr    string
	Voter, Self bool
	Answers     bool // something listens on its cluster address
}

// surveyDial bounds the look whether a member answers.
const surveyDial = time.Second

// Inspect checks a data directory and says what is in it. Nothing is changed. The
// error is ErrStoreInUse while a node runs on it, ErrDamagedStore or
// ErrForeignStore as at a start.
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
	book, err := openAddressBook(d.File(peersFile), id.NodeID)
	if err != nil {
		return out, err
	}
	out.ask(book)
	return out, nil
}

// ask looks which other members are there, where they said last that they are.
func (v *Survey) ask(book *addressBook) {
	var wg sync.WaitGroup
	for i := range v.Members {
		m := &v.Members[i]
		if addr, ok := book.claimed(m.ID); ok {
			m.Addr = addr
		}
		if m.Self {
			continue
		}
		wg.Go(func() {
			c, err := net.DialTimeout("tcp", m.Addr, surveyDial)
			if err == nil {
				m.Answers = true
				_ = c.Close()
			}
		})
	}
	wg.Wait()
}

// Quorum says whether the members that answer would, with this node, be a
// majority of the voters, and who they are.
func (v *Survey) Quorum() (reached bool, answering []string) {
	voters, up := 0, 0
	for _, m := range v.Members {
		if m.Answers {
			answering = append(answering, m.ID)
		}
		if m.Voter {
			voters++
			if m.Self || m.Answers {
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

// String is the survey for people.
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
		kind, state := "non-voter", "does not answer"
		if m.Voter {
			kind = "voter"
		}
		switch {
		case m.Self:
			state = "this one"
		case m.Answers:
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
