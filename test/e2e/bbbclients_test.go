package e2e

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/b3api/b3test"
	"github.com/lbnode/lbnode/bbb/bbbtest"
	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/bbb/sign"
)

// fetch sends a request and returns the response status and body.
func fetch(t *testing.T, c *http.Client, method, target, body string, headers ...string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// metadataOf returns the metadata.xml of a recording in presentation format.
func metadataOf(id, room string) string {
	return fmt.Sprintf(`<recording><id>%s</id><state>published</state><meta><meetingId>%s</meetingId></meta><playback><format>presentation</format>
		<link>https://node23.bbb.example.org/playback/presentation/2.3/%[1]s</link></playback></recording>`, id, ids.Encode("uni", room))
}

// The test creates one meeting for each of Greenlight 3, Moodle and Nextcloud, sending that client's style of API calls
// to the --bbb-addr listener. Recordings become ready only after the BigBlueButton server has been removed and the
// tenant's secret has changed.
func TestBBB_clients(t *testing.T) {
	t.Parallel()
	const shortSecret = "thirteen-long"
	addr, secretFile := freeAddr(t), filepath.Join(t.TempDir(), "secret")
	writeFile(t, secretFile, shortSecret)
	n := newNode(t, "n1", "--bbb-addr", addr, "--b3scale-jwt-secret-file", secretFile, "--callback-networks", "127.0.0.0/8")
	n.client.Transport = n.socket()
	m := newMoveOf(t, &cluster{t: t, nodes: []*node{n}}, 1)
	n.start()
	m.formed(n)
	n.logged(formTime, "WARN", "short secret")
	n.must(2, http.MethodPut, "/pools/bbb", map[string]any{"type": "bbb", "health": map[string]any{"rise": 1, "timeout": "10s"}, "bbb": map[string]any{"poll": "10m"}})
	n.must(2, http.MethodPut, "/backends/bbb0", map[string]any{"address": m.urls[0], "pool": "bbb", "bbb": map[string]any{"secrets": []string{serverSecret}}})
	n.must(2, http.MethodPut, "/frontends/uni", map[string]any{"key": "uni", "secret": tenantSecret, "bbb": map[string]any{"default_presentation": map[string]any{"url": "https://uni.example.org/a b.pdf"}}})
	m.health(formTime, "bbb0", api.Healthy)
	told := make(chan string, 16)
	lms := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { told <- r.FormValue("signed_parameters") }))
	t.Cleanup(lms.Close)
	ready, server := url.QueryEscape(lms.URL+"/broker.php?action=recording_ready&bigbluebuttonbn=3"), m.servers[0]
	admin := []string{"Authorization", "Bearer " + b3test.Token(shortSecret, "operator", "b3scale:admin")}
	browser := &http.Client{Transport: n.plain.Transport, Timeout: time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

	clients := []struct {
		room               string
		hash               sign.Algorithm
		create, body, join string
		slides             string // the slides that the server must receive
		takes              time.Duration
	}{
		{
			room: "greenlight", hash: sign.SHA1, takes: 12 * time.Second, slides: "a=1%26b",
			create: "guestPolicy=ALWAYS_ACCEPT&meetingID=greenlight&meta_bbb-origin=greenlight&meta_bbb-recording-ready-url=" + ready + "&name=Maths+%26+more&record=true",
			body:   `<?xml version="1.0" encoding="UTF-8"?><modules><module name="presentation"><document url="https://gl.example.org/s.pdf?a=1%26b" /></module></modules>`,
			join:   "password=&role=Moderator",
		},
		{
			room: "moodle-2-3[0]", hash: sign.SHA256, slides: "/a%20b.pdf",
			create: "meetingID=moodle-2-3%5B0%5D&name=Maths%20%26%20more&record=true&meta_bbb-origin=Moodle&meta_bn-recording-ready-url=" + ready,
			join:   "role=VIEWER&userID=2",
		},
		{
			room: "nextcloud", hash: sign.SHA512, slides: "JVBERi0=",
			create: "name=Maths%20%26%20more&meetingID=nextcloud&record=true&meta_bbb-origin=Nextcloud&meta_bbb-recording-ready-url=" + ready,
			body:   `<?xml version="1.0" encoding="UTF-8"?>` + "\n" + `<modules><module name="presentation"><document name="s.pdf">JVBERi0=</document></module></modules>`,
			join:   "role=VIEWER&redirect=true&userdata-bbb_custom_style=" + strings.Repeat("x", 4600),
		},
	}
	var held []bbbtest.Meeting
	for _, c := range clients {
		call := func(name, query, body string, want ...string) {
			t.Helper()
			method := map[bool]string{true: http.MethodPost}[body != ""]
			target := "http://" + addr + "/bbb/uni/bigbluebutton/api/" + name + "?" + query + "&checksum=" + c.hash.Sum(name, query, tenantSecret)
			if _, doc := fetch(t, browser, cmp.Or(method, http.MethodGet), target, body, "Content-Type", "application/xml"); !containsAll(doc, want) {
				t.Fatalf("%s: %s = %s, want %q", c.room, name, doc, want)
			}
		}
		room, named := "meetingID="+url.QueryEscape(c.room), "<meetingID>"+c.room+"<"
		call("isMeetingRunning", room, "", "<running>false<")
		server.Inject(bbbtest.Fault{Call: "create", Times: 1, Slow: c.takes})
		call("create", c.create, c.body, "SUCCESS", named)
		class, _ := server.Meeting(ids.Encode("uni", c.room))
		held = append(held, class)
		if creates := len(server.Calls("create")); creates != len(held) || class.Name != "Maths & more" || !strings.Contains(class.Body, c.slides) {
			t.Errorf("%s: after %d creates the server has %+v", c.room, creates, class)
		}
		if _, doc := fetch(t, browser, http.MethodGet, "http://"+addr+"/api/v1/backends", "", admin...); !strings.Contains(doc, fmt.Sprintf(`"meetings_count":%d,`, len(held))) {
			t.Errorf("%s is not counted at once: %s", c.room, doc)
		}
		call("join", "fullName=Ada+L.&"+room+"&"+c.join, "", m.urls[0]+"/bigbluebutton/api/join?")
		call("getMeetings", "", "", named) // an empty query yields "?&checksum=", as Moodle sends it

		fetch(t, browser, http.MethodPost, "http://"+addr+"/api/v1/recordings-import", metadataOf(class.InternalID, c.room), admin...)
		record := "recordID=" + class.InternalID
		call("getRecordings", room, "", named, "<published>true<", "<protected>false<")
		call("updateRecordings", "meta_gl-listed=false&protect=true&"+record, "", "SUCCESS")
		call("getRecordings", record+"%2Cother&state=any", "", "<protected>true<", "/bbb/-/recordings/link/")
		call("publishRecordings", "publish=false&"+record, "", "SUCCESS")
		call("updateRecordings", "meta_gl-listed=false&protect=false&"+record, "", "SUCCESS")
		call("getRecordings", record, "", "<published>false<", "<protected>false<")
	}

	n.must(2, http.MethodDelete, "/backends/bbb0?force=true", nil)
	n.must(2, http.MethodPatch, "/frontends/uni", map[string]any{"secret": "the-new-secret"})
	for i, class := range held {
		server.RecordingReady(class)
		select {
		case token := <-told:
			parts := append(strings.Split(token, "."), "", "")
			claims, _ := base64.RawURLEncoding.DecodeString(parts[1])
			mac := hmac.New(sha256.New, []byte("the-new-secret"))
			io.WriteString(mac, parts[0]+"."+parts[1])
			if parts[2] != base64.RawURLEncoding.EncodeToString(mac.Sum(nil)) || !strings.Contains(string(claims), `"`+clients[i].room+`"`) {
				t.Errorf("%s is told %s in %s", clients[i].room, claims, token)
			}
		case <-time.After(formTime):
			t.Fatalf("%s does not hear that its recording is ready", clients[i].room)
		}
	}
}

// A BigBlueButton server is added with the commands in b3scale's manual. It starts to receive meetings once the
// operator moves it to a pool of type bbb, as lbctl suggests. The pool's health check type does not matter.
func TestBBB_poolType(t *testing.T) {
	t.Parallel()
	m := newMoveOf(t, newCluster(t, 1), 1)
	n := m.nodes[0]
	if _, says := m.ctl.run(0, "--api", "http://"+n.api, "add", "backend", "--id", "bbb0", m.urls[0]+"/bigbluebutton/api/"); !strings.Contains(says, "lbctl add pool bbb --") {
		t.Errorf("lbctl does not say how the server gets meetings: %s", says)
	}
	m.lbctl("add", "pool", "bbb", "--type", "bbb")
	m.lbctl("set", "backend", "bbb0", "--pool", "bbb", "--secret", serverSecret)
	m.lbctl("add", "frontend", "uni", "--secret", tenantSecret)
	m.creates(map[string]int{"first": 0})
	m.lbctl("set", "pool", "bbb", "--health-type", "tcp")
	m.creates(map[string]int{"first": 0, "second": 0})
}
