package kernels

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lbnode/lbnode/api"
)

const filesAddress = "127.0.0.1:8090"

func TestGuest_files(t *testing.T) {
	inGuest(t)
	const page = "/a/b/c/page.txt"
	for _, dir := range []string{"/srv/www/v1", "/srv/www/v2", "/srv/www/slow", "/srv/outside"} {
		must(t, os.MkdirAll(filepath.Dir(dir+page), 0o755))
		must(t, os.WriteFile(dir+page, []byte(filepath.Base(dir)), 0o644))
	}
	relink(t, "v1", "/srv/www/current")
	n := newNode(t, "files", "/var/lib", "--files-dirs", "/srv/www", "--proxy-addr", filesAddress)
	n.start()
	for _, name := range []string{"current", "slow"} {
		var in api.RouteInput
		in.Match.Path = "/" + name
		in.Files = &api.FilesInput{Root: "/srv/www/" + name}
		put(t, n.Routes(), name, in)
	}
	eventually(t, "the node serves files", func() error { return expectFile("/slow"+page, http.StatusOK, "slow") })

	t.Run("swapped link", func(t *testing.T) {
		for _, release := range []string{"v2", "v1", "v2", "v1"} {
			relink(t, release, "/srv/www/current")
			must(t, expectFile("/current"+page, http.StatusOK, release))
		}
	})
	t.Run("outside", func(t *testing.T) {
		for _, target := range []string{"/srv/outside", "../../outside", "/proc/self/root/srv/outside"} {
			relink(t, "../v2", "/srv/www/v1/link")
			must(t, expectFile("/current/link"+page, http.StatusOK, "v2"))
			relink(t, target, "/srv/www/v1/link")
			must(t, expectFile("/current/link"+page, http.StatusNotFound, ""))
		}
	})
	t.Run("stalled disk", func(t *testing.T) {
		var waiting sync.WaitGroup
		defer waiting.Wait()
		stall := stallOpening(t, "/srv/www/slow"+page)
		defer stall.Close()
		for range 40 {
			waiting.Go(func() {
				if err := expectFile("/slow"+page, http.StatusOK, "slow"); err != nil {
					t.Error(err)
				}
			})
		}
		must(t, stall.SetReadDeadline(time.Now().Add(patience)))
		_, err := stall.Read(make([]byte, unix.FAN_EVENT_METADATA_LEN))
		must(t, err)
		for range 20 {
			must(t, expectFile("/current"+page, http.StatusOK, "v1"))
		}
	})
}

// relink replaces a symbolic link atomically.
func relink(t *testing.T, target, link string) {
	t.Helper()
	must(t, os.Symlink(target, link+".new"))
	must(t, os.Rename(link+".new", link))
}

// stallOpening blocks every thread that opens a file, until the result is closed. Reading the result waits for such a thread.
func stallOpening(t *testing.T, path string) *os.File {
	t.Helper()
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_NONBLOCK|unix.FAN_CLOEXEC, unix.O_RDONLY|unix.O_CLOEXEC)
	must(t, err)
	must(t, unix.FanotifyMark(fd, unix.FAN_MARK_ADD, unix.FAN_OPEN_PERM, unix.AT_FDCWD, path))
	return os.NewFile(uintptr(fd), "fanotify")
}

// expectFile checks the response to a request. It compares the content only for status 200.
func expectFile(path string, status int, content string) error {
	resp, err := (&http.Client{Timeout: patience}).Get("http://" + filesAddress + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != status || status == http.StatusOK && string(body) != content {
		return fmt.Errorf("GET %s: %s, %q; want %d, %q", path, resp.Status, body, status, content)
	}
	return err
}
