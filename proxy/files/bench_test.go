package files

import (
	"context"
	"testing"
)

// BenchmarkServer_sharedState passes every lock and channel that the requests for one file share, and does nothing else.
// Even if they were all one lock, a node could serve the inverse of this time. Run it on several cores.
func BenchmarkServer_sharedState(b *testing.B) {
	const path = "/srv/app/assets/main.js"
	s := New(Config{})
	s.tags.put(path, cachedTag{})
	key := recordKey{root: "/srv/app"}
	b.RunParallel(func(pb *testing.PB) {
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		for pb.Next() {
			err := s.useDisk(ctx, key.root, func() {
				s.recordOf(key).noteServed()
				s.tags.get(path)
			})
			if err != nil {
				b.Error(err)
			}
		}
	})
}
