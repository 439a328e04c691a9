package node

import (
	"github.com/lbnode/lbnode/fsm"
)

func (n *Node) buildState() error {
	view, err := fsm.ViewFile{Path: n.cfg.ViewFile()}.Load()
	if err != nil {
		return err
	}
	n.fsm = fsm.NewFSM(fsm.Config{Fatal: n.fail, Logger: n.log})
	n.fsm.Seed(view)
	return nil
}
