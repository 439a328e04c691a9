package files

import (
	"context"
	"testing"

	"github.com/lbnode/lbnode/test/alternate"
)

// BenchmarkShared_files passes every lock and channel that the requests for one file share.
func BenchmarkShared_files(b *testing.B) {
	const path = "/srv/app/assets/main.js"
	s := New(Config{})
	s.tags.put(path, cachedTag{})
	key := recordKey{root: "/srv/app"}
	alternate.Run(b, func(int) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		err := s.useDisk(ctx, key.root, func() {
			s.recordOf(key).noteServed()
			s.tags.get(path)
		})
		if err != nil {
			b.Error(err)
		}
	})
}
