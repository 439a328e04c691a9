package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/state"
)

// noOverallTimeout is the annotation of commands with no overall time limit, such as watch. Their individual requests still time
// out, and an explicit --timeout limits the whole command.
const noOverallTimeout = "endless"

func (a *app) watchCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "watch", Short: "Stream changes as they happen", Args: noArgs, Annotations: map[string]string{noOverallTimeout: "true"},
		Long: `Stream configuration changes, backend state changes and virtual address moves until you press Ctrl-C. If a node fails, lbctl
resumes on the next address in --api without missing an event. With -o json, each event is one line with the old and new values.`,
	}
	f := cmd.Flags()
	from := f.Uint64("from", 0, "start after this index from lbctl history (default: now)")
	types := f.StringSlice("types", nil, "event types to show: config (configuration changes) or state (backend states and virtual address moves)")
	kinds := f.StringSlice("kinds", nil, "filter by kind of object: "+strings.Join(changedKinds(), ", "))
	limit := f.Int("count", 0, "exit after this many events; 0 means no limit")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch a.output {
		case "", formatWide, formatJSON:
		default:
			return usagef("%s supports -o wide and -o json, got %q", cmd.CommandPath(), a.output)
		}
		o := client.WatchOptions{Types: *types, Kinds: *kinds}
		if f.Changed("from") {
			o.From = from
		}
		return a.watch(cmd, o, *limit)
	}
	return cmd
}

// watch prints events until it is interrupted or has printed limit events.
func (a *app) watch(cmd *cobra.Command, o client.WatchOptions, limit int) error {
	c, err := a.connect()
	if err != nil {
		return err
	}
	w := &watcher{app: a, seen: map[string]string{}, left: limit}
	for {
		err := w.follow(cmd, c, o)
		var gone *client.Error
		if !errors.As(err, &gone) || gone.Problem.Code != api.CodeCompacted {
			return err
		}
		a.notef("%s; restarting from the current index, so some events are missing", sanitize(gone.Problem.Detail))
		o.From = nil
	}
}

// watcher prints the events of a watch stream.
type watcher struct {
	*app
	seen map[string]string // last printed state of each backend
	left int               // events left before exiting; 0 means no limit
	node string            // the node that sends the events, as last reported to the user
	lost bool              // the stream is disconnected, and the user has been told
}

func (w *watcher) follow(cmd *cobra.Command, c *client.Client, o client.WatchOptions) error {
	for e, err := range c.Watch(cmd.Context(), o) {
		if err != nil {
			var problem *client.Error
			if errors.As(err, &problem) && problem.Status >= 300 && problem.Status < 500 {
				return err
			}
			if !w.lost {
				w.notef("%s; trying another node", sanitize(err.Error()))
			}
			w.lost = true
			continue
		}
		shown, err := w.print(e)
		if err != nil {
			return err
		}
		if shown && w.left > 0 {
			if w.left--; w.left == 0 {
				return nil
			}
		}
	}
	return nil
}

// print prints one event and reports whether it produced output.
func (w *watcher) print(e client.Event) (bool, error) {
	if e.Name == api.EventStart {
		if w.node != e.Node || w.lost {
			w.notef("watching %s after index %d", e.Node, e.Index)
		}
		w.node, w.lost = e.Node, false
		return false, nil
	}
	if w.output == formatJSON {
		b, err := json.Marshal(struct {
			Event string          `json:"event"`
			Data  json.RawMessage `json:"data"`
		}{e.Name, e.Data})
		if err != nil {
			return false, fmt.Errorf("decode an event: %w", err)
		}
		fmt.Fprintf(w.stdout, "%s\n", b)
		return true, nil
	}
	switch e.Name {
	case api.EventChange:
		var ch api.Change
		if err := json.Unmarshal(e.Data, &ch); err != nil {
			return false, fmt.Errorf("decode an event: %w", err)
		}
		return true, w.printChange(ch)
	case api.EventState:
		var s api.BackendState
		if err := json.Unmarshal(e.Data, &s); err != nil {
			return false, fmt.Errorf("decode an event: %w", err)
		}
		return w.printState(s), nil
	case api.EventVIP:
		var s api.VIPState
		if err := json.Unmarshal(e.Data, &s); err != nil {
			return false, fmt.Errorf("decode an event: %w", err)
		}
		w.line(s.Time, s.Index, fmt.Sprintf("vip %s: %s -> %s  (%s)", s.ID, firstOf(s.From, "none"), firstOf(s.To, "none"), s.Why))
		return true, nil
	}
	return false, nil // an event type from a newer lbnode
}

func (w *watcher) line(t time.Time, index uint64, text string) {
	fmt.Fprintf(w.stdout, "%s  %6s  %s\n", t.In(w.now().Location()).Format("15:04:05"), strconv.FormatUint(index, 10), sanitize(text))
}

func (w *watcher) printChange(ch api.Change) error {
	w.line(ch.Time, ch.Index, changeSummary(ch)+"  ("+firstOf(ch.Actor, "unknown")+")")
	if w.output == formatWide {
		return printObjectChanges(w.stdout, ch.Objects)
	}
	return nil
}

// printState prints a backend's state if it has changed, and reports whether it did.
func (w *watcher) printState(s api.BackendState) bool {
	now, was := stateText(s), w.seen[s.ID]
	if now == was {
		return false
	}
	w.seen[s.ID] = now
	if was == "" && s.Verdict == "unknown" { // the backend is new, and the event for its creation was already printed
		return false
	}
	text := "backend " + state.BackendLabel(s.ID, s.Address) + ": "
	if was != "" {
		text += was + " -> "
	}
	text += now
	if s.VerdictText != "" {
		text += "  (" + s.VerdictText + ")"
	}
	w.line(s.Since, s.Index, text)
	return true
}

func stateText(s api.BackendState) string {
	if s.Draining {
		return s.NodeState + ", draining"
	}
	return s.NodeState
}
