package portable

import "github.com/lbnode/lbnode/proxy/http2"

// Growth is by how much the windows of clients have grown.
func (e *Engine) Growth() *http2.Growth { return &e.growth }
