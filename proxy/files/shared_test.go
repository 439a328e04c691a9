package files

import (
	"testing"

	"github.com/lbnode/lbnode/test/alternate"
)

// BenchmarkShared_files passes every lock and channel that the requests for one file share.
func BenchmarkShared_files(b *testing.B) {
	const path = "/srv/app/assets/main.js"
	s := New(Config{})
	s.tags.put(path, cachedTag{})
	key := recordKey{root: "/srv/app"}
	perRoot := s.callsOf(key.root)
	alternate.Run(b, // the steps of useDisk, with those of find and start in between
		func(int) {
			s.callsOf(key.root) <- struct{}{}
			s.calls <- struct{}{}
		},
		func(int) { s.recordOf(key).noteServed() },
		func(int) { s.tags.get(path) },
		func(int) {
			<-s.calls
			<-perRoot
		},
	)
}
