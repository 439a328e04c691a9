package recording

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/state"
)

func TestAllows(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.uploaded(recordID)
	w.uploaded(another)
	w.call("uni", "updateRecordings", "protect=true&recordID="+another)
	open, closed, unknown := mediaPath+recordID, mediaPath+another, "3"+recordID[1:]
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.AddCookie(&http.Cookie{Name: cookieName, Value: grant(useCookie, recordID, w.now.Add(time.Hour), "tenant")})
	for target, want := range map[string]bool{
		open + "/presentation/" + unknown + "/slide-1.png": true,
		playerPath + recordID + "?t=1m":                    true,
		playerPath + "static/js/main.js":                   true,
		"/download/" + recordID + ".mp4":                   true,

		"":                                     false,
		mediaPath:                              false,
		mediaPath + unknown + "/a":             false,
		playerPath + another:                   false,
		closed + "/a?/" + recordID:             false,
		mediaPath + "%32" + another[1:] + "/a": false,
		open + "/../" + another + "/a":         false,
		open + "/%2e%2e%2f" + another + "/a":   false,
		playerPath + "../../../etc":            false,
		open + "/%zz":                          false,
	} {
		if got := w.s.Allows(r, target); got != want {
			t.Errorf("Allows(%q) = %t, want %t", target, got, want)
		}
	}
}

func TestSharedDomain(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to, want string
		ok             bool
	}{
		{"a.example.org", "A.example.org", "", true},
		{"api.bbb.example.org", "play.bbb.example.org", "bbb.example.org", true},
		{"example.org", "play.example.org", "example.org", true},
		{"example.org", "myexample.org", "", false},
		{"192.0.2.1", "10.0.2.1", "", false},
	} {
		if got, ok := sharedDomain(c.from, c.to); got != c.want || ok != c.ok {
			t.Errorf("%+v: %q, %t", c, got, ok)
		}
	}
}

func TestPlayer(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.upload(recordID, "server", archive("metadata.xml", document(recordID, ids.Encode("uni-key", "room"))))
	wants := func(target string, status int, location string) {
		t.Helper()
		if got := w.get(target); got.Code != status || got.Header().Get("Location") != location {
			t.Errorf("GET %s = %d to %q, want %d to %q", target, got.Code, got.Header().Get("Location"), status, location)
		}
	}
	link := Path + "play/" + recordID + "/presentation/"
	wants(link, 404, "")
	os.Mkdir(filepath.Join(w.dir, playerFolder), 0o700)
	os.WriteFile(filepath.Join(w.dir, playerFolder, indexName), []byte("player"), 0o600)
	w.now = w.now.Add(2 * sweepGrace)
	if err := w.s.Sweep(t.Context()); err != nil {
		t.Fatal(err)
	}
	wants(link+"?t=1m", 302, playerPath+recordID+"?t=1m")
	wants(playerPath+recordID, 200, "")
	wants(playerPath+another, 404, "")
	wants(playerPath+"../"+recordID+"/presentation/metadata.xml", 404, "")
	wants(mediaPath+recordID+"/metadata.xml", 200, "")
	wants(mediaPath+recordID+"/deskshare.xml", 404, "")
	op := state.Op{Verb: state.VerbPut, Kind: state.KindSettings, ID: state.SettingsID, Value: []byte(`{"player_url":"https://play.example.org/p/"}`)}
	if _, err := w.m.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{op}}); err != nil {
		t.Fatal(err)
	}
	wants(link, 302, "https://play.example.org/p/"+recordID)
	w.call("uni", "updateRecordings", "protect=true&recordID="+recordID)
	wants(mediaPath+recordID+"/metadata.xml", 403, "")
}
