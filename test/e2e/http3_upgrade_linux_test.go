package e2e

import (
	"errors"
	"io"
	"net/http"
	"testing"
)

// An upload over HTTP/3 outlasts two upgrades, and new clients connect in the meantime.
func TestHTTP3_upgrade(t *testing.T) {
	t.Parallel()
	n := newHTTP3Node(t)
	addr := "127.0.0.2:" + n.port // not the address from which the kernel would send replies
	body, upload := io.Pipe()
	defer upload.Close()
	client, counted := &http.Client{Transport: dialHTTP3(t, addr)}, make(chan string, 1)
	before := n.backend.served.Load()
	go func() {
		var text []byte
		resp, err := client.Post("https://127.0.0.1/count", "text/plain", body)
		if err == nil {
			defer resp.Body.Close()
			text, err = io.ReadAll(resp.Body)
		}
		if err != nil {
			text = []byte(err.Error())
		}
		counted <- string(text)
	}()
	send := func() {
		t.Helper()
		if _, err := upload.Write(make([]byte, 1<<20)); err != nil {
			t.Fatal(err, <-counted)
		}
	}
	send()
	eventually(t, formTime, "the upload has begun", func() error {
		if n.backend.served.Load() == before {
			return errors.New("no request has arrived")
		}
		return nil
	})
	for range 2 {
		n.replace(n.node)
		send()
		if err := getHTTP3(dialHTTP3(t, addr), "/"); err != nil {
			t.Errorf("a new client: %v", err)
		}
	}
	upload.Close()
	if got, want := <-counted, "3145728 <nil>"; got != want {
		t.Errorf("the backend counted %q, want %q", got, want)
	}
}
