//go:build unix

package files

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// Only a slash ends a prefix. The directory has every name that remains if a prefix is cut off at another byte.
func TestServer_everyBoundaryOfAPrefix(t *testing.T) {
	t.Parallel()
	h := newHost(t, map[string]string{"srv/app/index.html": "index", "srv/app/a": "a", "srv/app/xa": "xa", "srv/app/x/a": "x/a"})
	for prefix, path := range map[string]string{"/media": "/media", "/media/": "/media", "/m/edia": "/m/edia", "/m%C3%A9": "/m%C3%A9"} {
		f := state.Files{Root: "srv/app", Prefix: prefix}
		h.want(f, path+"/", http.StatusOK, "index")
		h.want(f, path+"/a", http.StatusOK, "a")
		outside := []string{"/a", "/x" + path + "/a", path + "/../a"}
		for end := 2; end < len(path); end++ {
			outside = append(outside, path[:end]+"/a")
		}
		for b := range 256 {
			if b == '/' {
				continue
			}
			for _, rest := range []string{"", "/", "a", "/a"} {
				outside = append(outside, fmt.Sprintf("%s%%%02X%s", path, b, rest))
			}
		}
		for _, target := range outside {
			h.want(f, target, http.StatusNotFound, "")
		}
	}
}
