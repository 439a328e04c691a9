package e2e

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/bbb/recording"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/state"
)

const (
	lectureID   = "183f0bf3a0982a127bdb8161e0c44eb696b3e75c-1767323045000"
	lecturePath = recording.Path + "play/" + lectureID + "/video/video/webcams.webm"
)

var lectureVideo = strings.Repeat("0123456789", 100_000)

// newRecordingCluster starts a cluster with a tenant. Node N stores recordings in dir/nN.
func newRecordingCluster(t *testing.T, nodes int, dir string) *cluster {
	t.Helper()
	c := &cluster{t: t}
	for i := range nodes {
		c.add("--recordings-dir", filepath.Join(dir, fmt.Sprintf("n%d", i+1)))
	}
	c.start()
	c.tenant()
	return c
}

// transfer sends a request to the proxy, and returns the status and body of the response. rng is its Range header.
func (n *node) transfer(method, path, rng string, body io.Reader) (int, string) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.proxy+path, body)
	if err != nil {
		n.t.Fatal(err)
	}
	if rng != "" {
		req.Header.Set("Range", rng)
	}
	resp, err := n.plain.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

func (n *node) uploadLecture() {
	n.t.Helper()
	doc := fmt.Sprintf(`<recording><id>%s</id><meta><meetingId>%s</meetingId></meta></recording>`, lectureID, ids.Encode("uni", "room"))
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, text := range map[string]string{"metadata.xml": doc, "video/webcams.webm": lectureVideo} {
		if err := w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text)), Mode: 0o644, Typeflag: tar.TypeReg}); err != nil {
			n.t.Fatal(err)
		}
		_, _ = io.WriteString(w, text)
	}
	_ = w.Close()
	p := sign.Params{{Name: "recordID", Value: lectureID}, {Name: "format", Value: "video"}, {Name: "expires", Value: fmt.Sprint(time.Now().Add(time.Hour).Unix())}}
	q := sign.Query(recording.UploadCall, p, serverSecret, sign.SHA256)
	if status, b := n.transfer(http.MethodPost, recording.Path+"upload?"+q, "", &archive); status != http.StatusCreated {
		n.t.Fatalf("upload: %d %s", status, b)
	}
}

// callLecture makes a call of the tenant about the lecture. The response must contain want.
func (n *node) callLecture(call, want string) {
	n.t.Helper()
	q := sign.Query(call, sign.Params{{Name: "recordID", Value: lectureID}}, tenantSecret, sign.SHA1)
	if _, got := n.transfer(http.MethodGet, "/bbb/uni/api/"+call+"?"+q, "", nil); !strings.Contains(got, want) {
		n.t.Fatalf("%s: %s", call, got)
	}
}

func (n *node) playLecture() error {
	n.t.Helper()
	if status, b := n.transfer(http.MethodGet, lecturePath, "", nil); status != http.StatusOK || b != lectureVideo {
		return fmt.Errorf("%d with %d bytes", status, len(b))
	}
	return nil
}

// A recording uploaded to one node can be played through a second node and deleted from disk through a third.
func TestRecordings_anyNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := newRecordingCluster(t, 3, dir)
	c.nodes[0].uploadLecture()
	kept := filepath.Join(dir, "n1", lectureID)
	if _, err := os.Stat(kept); err != nil {
		t.Fatalf("the files are not where they are said to be: %v", err)
	}
	eventually(t, time.Minute, "another node plays it", c.nodes[1].playLecture)
	if status, b := c.nodes[1].transfer(http.MethodGet, lecturePath, "bytes=500003-500007", nil); status != http.StatusPartialContent || b != "34567" {
		t.Errorf("a range: %d %q", status, b)
	}
	c.nodes[1].callLecture("getRecordings", "<meetingID>room<")
	c.nodes[2].callLecture("deleteRecordings", "<deleted>true<")
	eventually(t, time.Minute, "the files are gone from the node that had them", func() error {
		if _, err := os.Stat(kept); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s: %v", kept, err)
		}
		return nil
	})
	c.same()
}

// After a crash, a node applies the log again from its saved view on. A deletion in it must not remove the files of a
// later upload.
func TestRecordings_replayedDeletion(t *testing.T) {
	t.Parallel()
	for name, nodes := range map[string]int{"leader": 1, "follower": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newRecordingCluster(t, nodes, t.TempDir())
			n := c.nodes[0]
			n.uploadLecture()
			n.must(2, http.MethodPut, "/pools/uploaded", map[string]any{})
			n.awaitSaved(state.KindPool, "uploaded")
			saved, err := os.ReadFile(n.viewFile())
			if err != nil {
				t.Fatal(err)
			}
			n.callLecture("deleteRecordings", "<deleted>true<")
			for i := range 200 { // more than Raft applies in one batch
				n.must(2, http.MethodPut, fmt.Sprintf("/pools/p%d", i), map[string]any{})
			}
			n.uploadLecture()
			n.kill()
			if nodes > 1 {
				c.leader() // another node takes over
			}
			write(t, n.viewFile(), string(saved))
			n.start()
			c.leader()
			n.must(2, http.MethodPut, "/pools/restarted", map[string]any{})
			n.awaitSaved(state.KindPool, "restarted")
			if err := n.playLecture(); err != nil {
				t.Error(err)
			}
		})
	}
}
