package controller

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/sourcesync"
)

// rejectingSink rejects the forms of one group that contain a text, and remembers the last form that it accepted.
type rejectingSink struct {
	*fakeSink
	group, reject, accepted string
}

func (s *rejectingSink) wanted() string {
	o := s.groups[s.group].Objects
	return fmt.Sprintf("%s", slices.Concat(o.VIPs, o.Routes, o.Streams))
}

func (s *rejectingSink) Status(name string) (sourcesync.Status, bool) {
	st, ok := s.fakeSink.Status(name)
	if !ok || name != s.group {
		return st, ok
	}
	if s.reject != "" && s.wanted() != s.accepted && strings.Contains(s.wanted(), s.reject) {
		return sourcesync.Status{Err: errors.New("rejected"), Group: api.Group{Version: s.accepted, Objects: []string{"route/old"}}}, true
	}
	s.accepted = s.wanted()
	st.Group.Version = s.accepted
	return st, true
}

// outline returns the paths, pools, statuses, access rules and virtual IPs of the accepted form.
func (s *rejectingSink) outline() string {
	return strings.Join(regexp.MustCompile(`/[a-z]"|pool|503|access|a-s-ipv4`).FindAllString(s.accepted, -1), " ")
}

func TestApply_closesRejectedGroups(t *testing.T) {
	open, other := pathManifest("i", "/i", ""), pathManifest("j", "/j", "")
	guarded, third := pathManifest("i", "/i", officeOnly), pathManifest("k", "/k", "")
	service := strings.Replace(serviceManifest("s"), "spec: {", "spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.9, ", 1)
	const host = "ingress:a.test"
	for _, tc := range []struct {
		name, group, before, after string
		restart                    bool // whether the controller restarts after the first form is written
		reject, want               string
	}{
		{name: "new open path", before: open, after: open + other, reject: "match", want: "/i pool"},
		{name: "new open path next to a guard", before: guarded, after: guarded + other, reject: "match", want: "/i pool access"},
		{name: "new access rule", before: open, after: guarded, reject: "access", want: "/i 503"},
		{name: "new access rule next to an open path", before: open + other, after: guarded + other, reject: "access", want: "/i 503 /j pool"},
		{name: "new access rule after a restart", before: open + other, after: guarded + other, restart: true, reject: "access", want: "/i 503 /j pool"},
		{name: "rejected host", before: open, after: guarded, reject: "match"},
		{name: "rejected host with a second Ingress", before: open + other, after: guarded + other, reject: "match"},
		{name: "deleted Ingress", before: open + other, after: open + third, reject: "match"},
		{
			name: "source ranges", group: "loadbalancer:a:s", before: service, after: strings.Replace(service, "spec: {", "spec: {loadBalancerSourceRanges: [10.0.0.0/8], ", 1),
			reject: "192.0.2.9", want: "a-s-ipv4",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c, fake := newController(t, http.NotFound)
			sink := &rejectingSink{fakeSink: fake, group: cmp.Or(tc.group, host)}
			c.sink = sink
			base := ingressClass + serviceManifest("x")
			replaceObjects(t, c, base+tc.before)
			sink.Status(sink.group)
			if sink.reject = tc.reject; tc.restart {
				c, _ = newController(t, http.NotFound)
				c.sink = sink
			}
			replaceObjects(t, c, base+tc.after)
			for range 5 {
				if c.groupState(sink.group).Serving {
					t.Error("the rejected group is reported as served")
				}
				c.apply(nil)
			}
			if got := strings.ReplaceAll(sink.outline(), `"`, ""); got != tc.want {
				t.Errorf("the form in effect has %q, want %q: %s", got, tc.want, sink.accepted)
			}
			if c.groupState(sink.group).Rejected == "" {
				t.Errorf("the sink retries %s, want the rejected form", sink.wanted())
			}
		})
	}
}
