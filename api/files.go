package api

// Files makes each node serve a directory of its own disk instead of forwarding the request. Access lists, logins, rate
// limits, response headers and compression still apply.
type Files struct {
	// The directory, as an absolute path. It must be below one of the directories in each node's --files-dirs.
	Root string `json:"root"`
	// The file that is sent for a directory, or several names separated by commas. Empty means index.html.
	Index string `json:"index"`
	// The file that is sent for a page that does not exist, relative to root, such as index.html for a single-page app.
	// A request for a script, an image or data still gets 404.
	Fallback string `json:"fallback"`
	// The URL path that corresponds to root. Empty means the route's path, or / if the route rewrites the path or its
	// path_type is not prefix.
	Prefix string `json:"prefix"`
	// The extension that is tried for a path that names no file. With html, /guide/install finds guide/install.html. The
	// access list and the login of either path apply to both.
	Extension string `json:"extension,omitempty"`
}

// FilesInput is the writable form of [Files].
type FilesInput struct {
	Root      string `json:"root,omitempty"`
	Index     string `json:"index,omitempty"`
	Fallback  string `json:"fallback,omitempty"`
	Prefix    string `json:"prefix,omitempty"`
	Extension string `json:"extension,omitempty"`
}
