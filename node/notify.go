package node

import (
	"fmt"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi/diagnose"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/notify"
	"github.com/lbnode/lbnode/state"
)

func (n *Node) buildNotifiers() {
	n.notifiers = notify.New(notify.Config{
		Node: n.ID(), View: n.fsm.View, Log: n.log.With("part", "notify"),
		URL: func(to *state.Notifier) (string, error) {
			keyring, _ := n.currentKeyring()
			url, err := keyring.Open(seal.NotifierURL(to.ID), to.URL)
			return string(url), err
		},
	})
	n.conditions.watch("notifier_failing", n.checkNotifiers)
}

func (n *Node) checkNotifiers() (diagnose.Condition, bool) {
	failures := n.notifiers.Failures()
	if len(failures) == 0 {
		return diagnose.Condition{}, false
	}
	var ids []string
	for _, f := range failures {
		ids = append(ids, f.Notifier)
	}
	first := failures[0]
	return diagnose.Condition{
		Level: api.LevelWarning, Since: first.Since, Text: fmt.Sprintf("cannot send to notifier %s: %v", someOf(ids), first.Err),
		Fix: "repair the receiver, or run `lbctl set notifier " + first.Notifier + " --url URL`; the node keeps retrying",
	}, true
}
