//go:build linux

package main

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// A visitKind is a way to use a site.
type visitKind int

const (
	page     visitKind = iota
	call               // gRPC
	download           // a response of unknown length that arrives in parts
	// These stay open.
	eventStream
	webSocket
	connection // to a stream
)

func (k visitKind) String() string {
	return [...]string{"request", "gRPC call", "download", "event stream", "WebSocket", "connection"}[k]
}

// missingName is the name of a page that neither backends nor directories have.
const missingName = "missing"

// A visit is one request or connection, with everything that the client and the backends saw of it.
type visit struct {
	plan.Request
	id     string
	client *client
	kind   visitKind

	size     int           // of the backend's response
	wait     time.Duration // before the backend responds
	rest     time.Duration // before the client reads the body, which the backend then sends in small parts
	patience time.Duration // if set, the client leaves after this time
	from     int           // the start of a range, if not zero
	cached   *cachedFile   // what a conditional request has
	moveTo   string        // the Destination of a WebDAV request
	viaCache bool          // the backend marks its response as cacheable
	flood    bool          // the client may exceed rate limits

	start, end time.Time
	sent       time.Time // when the client last sent it; net/http repeats a request whose connection is reset
	conn       connTimes
	err        error
	status     int
	header     http.Header
	body       []byte // decompressed
	gzipped    bool
	grpcStatus string

	mu        sync.Mutex
	sightings []sighting
}

// connTimes holds the history of the connection that a visit used.
type connTimes struct {
	opened time.Time
	used   time.Time // when its previous request began; zero for a new connection
}

// A cachedFile is a response that a browser has kept.
type cachedFile struct {
	etag string
	body []byte
}

func (l *lab) visit(id string) *visit {
	found, _ := l.visits.Load(id)
	v, _ := found.(*visit)
	return v
}

func (v *visit) saw(s sighting) (index int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.sightings = append(v.sightings, s)
	return len(v.sightings) - 1
}

func (v *visit) sawAltered(index int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.sightings[index].altered = true
}

func (v *visit) seen() []sighting {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.sightings)
}

// lastSeen returns the sighting of the last attempt. Its backend is empty if there is none.
func (v *visit) lastSeen() sighting {
	all := v.seen()
	if len(all) == 0 {
		return sighting{}
	}
	return all[len(all)-1]
}

func (v *visit) requestBody() []byte { return content("request "+v.id, v.BodySize) }

func (v *visit) responseBody() []byte { return content("response "+v.id, v.size) }

// pageStatus returns the status of a good backend's response.
func (v *visit) pageStatus() int {
	switch {
	case v.kind == webSocket:
		return http.StatusSwitchingProtocols
	case path.Base(v.Path) == missingName:
		return http.StatusNotFound
	}
	return http.StatusOK
}

// lasted returns the time from the start of the visit to its end.
func (v *visit) lasted() span { return span{v.start, v.end} }

// connected returns the time from the start of the visit's connection to the end of the visit.
func (v *visit) connected() span { return span{v.conn.opened, v.end} }

// left reports whether the client did not wait for the response, as it had planned.
func (v *visit) left() bool {
	return v.patience > 0 && v.err != nil && v.end.Sub(v.start) >= v.patience
}

// gotFallback reports whether the client got an index page in place of another file.
func (v *visit) gotFallback() bool {
	name, _, _ := strings.Cut(string(v.body), " ")
	return strings.HasSuffix(name, "/index.html") && !strings.HasSuffix(v.Path, "/")
}

// failed reports whether the client got an error that was not its own fault.
func (v *visit) failed() bool { return v.err != nil || v.status >= 500 || v.grpcStatus == "14" }

func (v *visit) url() string {
	switch {
	case plan.IsStream(v.Path):
		return v.Path
	case v.TLS:
		return "https://" + v.Host + v.Path
	}
	return "http://" + v.Host + v.Path
}

func (v *visit) String() string {
	got := fmt.Sprint("status ", v.status)
	switch {
	case v.err != nil:
		got = "the error " + v.err.Error()
	case v.kind == connection:
		got = "an echo"
	case v.status >= 300 && v.status < 400:
		location, _, _ := strings.Cut(v.header.Get("Location"), "?")
		got += " to " + location
	case v.kind == call:
		got += " " + v.grpcStatus + " " + v.header.Get("Grpc-Message")
	default:
		first, _, _ := strings.Cut(string(v.body), "\n")
		got += fmt.Sprintf(" %.200q", first)
	}
	for _, s := range v.seen() {
		got += fmt.Sprintf(", seen by %s as %s%s", s.backend, s.host, s.path)
	}
	return fmt.Sprintf("the %s %s %s of %s (%s) through %s got %s, after %s, %s", v.kind, v.Method, v.url(), v.client.name, v.Address, v.client.entry.address,
		got, v.end.Sub(v.start).Round(time.Millisecond), v.describeConnection())
}

// describeConnection gives the age of the visit's connection, which shows whether an old process may have had it.
func (v *visit) describeConnection() string {
	age := v.start.Sub(v.conn.opened).Round(time.Millisecond)
	switch {
	case !v.conn.opened.Before(v.start):
		return "on a new connection"
	case v.conn.used.IsZero():
		return fmt.Sprintf("on an unused connection from %s before", age)
	}
	return fmt.Sprintf("on a used connection from %s before", age)
}
