package enginetest

import (
	"net"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// Accepting listens on a new port, calls serve for each connection, and then closes it. When the test ends, it closes
// the remaining connections and waits for their handlers.
func Accepting(t testing.TB, serve func(net.Conn)) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", testenv.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex           // guards open
	open := map[net.Conn]bool{} // nil once the test has ended
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			if open == nil {
				c.Close()
			} else {
				open[c] = true
			}
			mu.Unlock()
			wg.Go(func() {
				serve(c)
				c.Close()
				mu.Lock()
				delete(open, c)
				mu.Unlock()
			})
		}
	})
	t.Cleanup(func() {
		ln.Close()
		mu.Lock()
		for c := range open {
			c.Close()
		}
		open = nil
		mu.Unlock()
		wg.Wait()
	})
	return ln
}
