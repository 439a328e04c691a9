package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/sourcesync"
)

const (
	// keepCertificates is how long the certificates of a removed container stay. A replacement container can then use
	// them, instead of running into the CA's rate limits with new orders.
	keepCertificates = time.Hour
	// survivalTime is how long after its stop timeout a container that has ignored its stop signal returns to service.
	survivalTime = time.Minute
)

// tracker holds the agent's knowledge of the containers between two lists.
type tracker struct {
	log        *slog.Logger
	containers map[string]*tracked // the containers that opt in, by ID
	removed    map[string]bool     // the short IDs of containers whose removal an event has reported
	published  map[string]*publication
}

type tracked struct {
	container
	listed  string               // the container's state in the last list
	current bool                 // no event has arrived since the container was inspected
	signals map[string]time.Time // when each signal was last sent to the container
}

// publication is a group that the cluster may have.
type publication struct {
	group   sourcesync.Group
	seen    time.Time // when the group's container was last in the list
	retired bool      // the container is gone, and the group has only certificates
}

func newTracker(log *slog.Logger) tracker {
	return tracker{log: log, containers: map[string]*tracked{}, removed: map[string]bool{}, published: map[string]*publication{}}
}

// remember records a group that an earlier run of the agent has written.
func (t *tracker) remember(name string, now time.Time) {
	t.published[name] = &publication{group: sourcesync.Group{Objects: &api.GroupObjects{}}, seen: now}
}

// invalidate makes the next refresh inspect every container.
func (t *tracker) invalidate() {
	for _, c := range t.containers {
		c.current = false
	}
}

// note records an event. Apart from signals and removals, an event only causes the container to be inspected again.
func (t *tracker) note(ev event) {
	if ev.Action == "destroy" || ev.Action == "remove" {
		t.removed[container{ID: ev.Actor.ID}.shortID()] = true
	}
	if c := t.containers[ev.Actor.ID]; c != nil {
		if c.current = false; ev.Action == "kill" {
			c.signals[ev.Actor.Attributes["signal"]] = time.Unix(0, ev.TimeNano)
		}
	}
}

// refresh lists the containers and inspects those that may have changed.
func (t *tracker) refresh(ctx context.Context, e *engine) error {
	list, err := e.list(ctx)
	if err != nil {
		return err
	}
	next := make(map[string]*tracked, len(t.containers))
	for _, s := range list {
		if !optsIn(s.Labels) {
			continue
		}
		c, known := t.containers[s.ID]
		if !known {
			c = &tracked{signals: map[string]time.Time{}}
		}
		if s.State == stateStopping && known { // Podman may block an inspection until the container has stopped
			c.State.Status, c.listed = s.State, s.State
		} else if !c.current || c.listed != s.State {
			details, err := e.inspect(ctx, s.ID)
			switch {
			case errors.Is(err, errNoContainer):
				continue
			case err != nil && (ctx.Err() != nil || !known && s.State == stateRunning):
				return fmt.Errorf("inspect container %s: %w", s.ID, err) // the list would be incomplete without this container
			case err != nil:
				t.log.Warn("cannot inspect a container", "id", s.ID, "error", err)
				if !known {
					continue
				}
				c.State.Status = s.State
			default:
				c.container, c.listed, c.current = details, s.State, true
			}
		}
		next[s.ID] = c
	}
	t.containers = next
	return nil
}

// stopping reports whether the container has been told to exit since its last start. Docker reports such a container as
// running.
func (c *tracked) stopping(now time.Time) bool {
	limit := time.Duration(max(c.Config.StopTimeout, 0))*time.Second + survivalTime
	for signal, sent := range c.signals {
		if c.stopsOn(signal) && sent.After(c.State.StartedAt) && now.Sub(sent) < limit {
			return true
		}
	}
	return false
}

// groups returns the complete list of wanted groups, and the groups whose containers are known to be gone. A container
// that is merely missing from the list is in neither result, so that the cluster can hold back a mass removal.
func (t *tracker) groups(s settings, now time.Time) (wanted map[string]sourcesync.Group, deleted []string) {
	containers := make([]container, 0, len(t.containers))
	names, ids := map[string]bool{}, map[string]bool{}
	for _, c := range t.containers {
		snapshot := c.container
		if c.running() && c.stopping(now) {
			snapshot.State.Status = stateStopping
		}
		containers = append(containers, snapshot)
		names[c.Name], ids[c.shortID()] = true, true
	}
	wanted = translate(containers, s)
	inUse := map[string]bool{}
	for name, g := range wanted {
		for _, raw := range g.Objects.Certificates {
			inUse[certificateID(raw)] = true
		}
		t.logChange(name, g)
		t.published[name] = &publication{group: g, seen: now}
	}
	for name, p := range t.published {
		if _, exists := wanted[name]; exists {
			continue
		}
		containerName, id, _ := strings.Cut(strings.TrimPrefix(name, s.writer+":"), ":")
		gone := p.retired || t.removed[id] || names[containerName] || ids[id] // removed, replaced or renamed
		certificates := slices.DeleteFunc(slices.Clone(p.group.Objects.Certificates), func(raw json.RawMessage) bool { return inUse[certificateID(raw)] })
		expired := now.Sub(p.seen) > keepCertificates
		switch {
		case gone && !expired && len(certificates) > 0:
			p.retired, wanted[name] = true, sourcesync.Group{Objects: &api.GroupObjects{Certificates: certificates}}
		case gone || expired:
			deleted = append(deleted, name)
			delete(t.published, name)
		}
	}
	maps.DeleteFunc(t.removed, func(id string, _ bool) bool { return !ids[id] })
	return wanted, deleted
}

func certificateID(raw json.RawMessage) string {
	var c api.CertificateInput
	_ = json.Unmarshal(raw, &c) // translate has encoded raw from the same type
	return c.ID
}

func (t *tracker) logChange(name string, g sourcesync.Group) {
	old := sourcesync.Group{Objects: &api.GroupObjects{}}
	if p := t.published[name]; p != nil {
		old = p.group
	}
	switch was, is := len(old.Objects.Backends) > 0, len(g.Objects.Backends) > 0; {
	case g.Error != "" && g.Error != old.Error:
		t.log.Warn("cannot serve a container", "group", name, "error", g.Error)
	case is && !was:
		t.log.Info("adding a container's backend", "group", name)
	case was && !is:
		t.log.Info("removing a container's backend", "group", name)
	}
}
