package api

// A client that sends "Prefer: progress" with a document of more than MaxBody bytes to POST /apply gets interim answers with the
// status 102, each with a sentence for people in HeaderProgress.
const (
	PreferProgress = "progress"
	HeaderProgress = "X-Lbnode-Progress"
)
