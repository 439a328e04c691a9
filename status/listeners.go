package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// AddHTTPSListener is the command that makes every node serve HTTPS.
const AddHTTPSListener = "lbctl add listener https --port 443"

// listeners reports the listeners whose port a node cannot open.
func (f Facts) listeners() (out []Finding) {
	for _, l := range f.Listeners {
		out = append(out, portFindings("listener", l.ID, l.NodeStates)...)
	}
	return out
}

// portFindings returns one finding for each distinct reason why nodes cannot open an object's port. A finding is
// critical if no node has opened the port.
func portFindings(kind, id string, nodes []api.PortState) (out []Finding) {
	level, reasons, byReason := api.LevelCritical, []string{}, map[string][]string{}
	for _, n := range nodes {
		switch n.State {
		case api.PortListening, api.PortPending:
			level = api.LevelWarning
		case api.PortFailed:
			if byReason[n.Why] == nil {
				reasons = append(reasons, n.Why)
			}
			byReason[n.Why] = append(byReason[n.Why], n.Node)
		}
	}
	for _, why := range reasons {
		problem, fix := splitPortError(why)
		problem = fmt.Sprintf("%s %s is not listening on %s: %s", kind, id, strings.Join(byReason[why], ", "), problem)
		o := PortFailed.Finding(kind, id, problem, fix).WithLevel(level)
		o.Nodes = byReason[why]
		out = append(out, o)
	}
	return out
}

// unservedCertificates reports the nodes that have certificates for clients but no HTTPS port.
func (f Facts) unservedCertificates() []Finding {
	i := slices.IndexFunc(f.Certificates, func(c api.Certificate) bool { return !slices.Contains(f.ClientCertificates, c.ID) })
	if i < 0 || slices.ContainsFunc(f.Listeners, func(l api.Listener) bool { return l.Protocol == "https" }) { // a listener that fails to open its port is reported separately
		return nil
	}
	if slices.ContainsFunc(f.Streams, func(s api.Stream) bool { return s.TerminateTLS }) {
		return nil
	}
	var nodes []string
	for _, n := range f.Nodes {
		if n.Serves != nil && len(n.Serves.HTTPS) == 0 {
			nodes = append(nodes, n.ID)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	id := f.Certificates[i].ID
	problem := fmt.Sprintf("certificate %s is not served, because no HTTPS port is open on %s", f.Names.Certificate(id), strings.Join(nodes, ", "))
	return []Finding{NoTLSListener.Finding("certificate", id, problem, "run `"+AddHTTPSListener+"`")}
}
