package state

import (
	"cmp"
	"iter"
	"path"
	"strings"
	"unicode"
	"unicode/utf8"
)

// DefaultIndex is the index file of a route whose Files.Index is empty.
const DefaultIndex = "index.html"

const (
	maxIndexFiles = 8
	maxExtension  = 16
)

// Files makes each node serve a directory of its own disk instead of forwarding requests. An empty Root disables it.
type Files struct {
	Root     string `json:"root"`
	Index    string `json:"index,omitempty"`    // file names, separated by commas; defaults to [DefaultIndex]
	Fallback string `json:"fallback,omitempty"` // relative to Root
	Prefix   string `json:"prefix,omitempty"`   // see [RouteSpec.FilesPrefix]

	// Extension, which has no dot, gives files a second name: with html, /guide finds guide.html unless there is a file
	// named guide. It takes precedence over a directory, and does not apply to Root or to a path with a final slash.
	Extension string `json:"extension,omitzero" since:"8" token:"checked" undo:"auto"`
}

// IndexFiles returns the names of the index files, in order of preference.
func (f *Files) IndexFiles() []string { return splitList(cmp.Or(f.Index, DefaultIndex)) }

// ServesFiles reports whether the route serves a directory.
func (s *RouteSpec) ServesFiles() bool { return s.Files.Root != "" }

// FilesPrefix returns the URL path that corresponds to Files.Root. It applies to the path after a rewrite.
func (s *RouteSpec) FilesPrefix() string {
	rewritesPath := s.Rewrite.StripPrefix != "" || s.Rewrite.ReplacePrefix != "" || s.Rewrite.Regex != ""
	switch {
	case s.Files.Prefix != "":
		return s.Files.Prefix
	case rewritesPath || s.Match.PathType != PathPrefix:
		return "/"
	}
	return s.Match.Path
}

func (f *Files) normalize() {
	if strings.HasPrefix(f.Root, "/") {
		f.Root = path.Clean(f.Root)
	}
	if strings.HasPrefix(f.Prefix, "/") {
		f.Prefix = path.Clean(f.Prefix)
	}
	f.Fallback = strings.TrimPrefix(f.Fallback, "/")
	f.Extension = strings.TrimPrefix(f.Extension, ".")
	f.Index = strings.Join(splitList(f.Index), ",")
	if f.Index == DefaultIndex {
		f.Index = ""
	}
}

func (f *Files) check(c *checks, at string, s *RouteSpec) {
	switch {
	case *f == Files{}:
		return
	case f.Root == "":
		c.add(at+"/root", "is required to serve files, such as /srv/app; to stop serving files, set files to null")
		return
	case !strings.HasPrefix(f.Root, "/") || !validFilePath(f.Root):
		c.add(at+"/root", "must be an absolute path on the nodes, such as /srv/app, got %q", f.Root)
	}
	switch {
	case s.BackendPool != "":
		c.add("/backend_pool", "cannot be combined with files; remove one of them, or use a separate path for each")
	case len(s.Split) > 0:
		c.add("/split", "cannot be combined with files; remove one of them")
	case s.Respond.Status != 0:
		c.add("/respond", "cannot be combined with files; remove one of them")
	}
	names := f.IndexFiles()
	if len(names) > maxIndexFiles {
		c.add(at+"/index", "must have at most %d names, got %d", maxIndexFiles, len(names))
	}
	for _, name := range names {
		if strings.ContainsAny(name, "/ ") || !visibleFile(name) {
			c.add(at+"/index", "must be file names separated by commas, such as index.html,index.htm, got %q", f.Index)
			break
		}
	}
	if f.Fallback != "" && !visibleFile(f.Fallback) {
		c.add(at+"/fallback", "must be a file below the root, such as index.html, and no part of it may start with a dot, got %q", f.Fallback)
	}
	if f.Prefix != "" && (f.Prefix[0] != '/' || !validTarget(f.Prefix)) {
		c.add(at+"/prefix", "must start with / and must not contain a query or spaces, got %q", f.Prefix)
	}
	if len(f.Extension) > maxExtension || strings.ContainsFunc(f.Extension, isNotAlphanumeric) {
		c.add(at+"/extension", "must be one file extension of up to %d letters and digits, such as html, got %q", maxExtension, f.Extension)
	}
}

func isNotAlphanumeric(r rune) bool {
	return r > unicode.MaxASCII || !unicode.In(r, unicode.Letter, unicode.Digit)
}

func validFilePath(name string) bool {
	return len(name) <= maxPattern && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// visibleFile reports whether name is a relative path without empty or hidden parts.
func visibleFile(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if part == "" || part[0] == '.' {
			return false
		}
	}
	return validFilePath(name)
}

func (f *Files) text(s *RouteSpec) string {
	if f.Root == "" {
		return ""
	}
	text := f.Root
	if prefix := s.FilesPrefix(); prefix != s.Match.Path {
		text += " as " + prefix
	}
	if f.Index != "" {
		text += ", index " + f.Index
	}
	if f.Extension != "" {
		text += ", extension " + f.Extension
	}
	if f.Fallback != "" {
		text += ", fallback " + f.Fallback
	}
	return text
}

// SharesFiles reports whether two routes serve the same directory, or one serves a part of the other's.
func (s *RouteSpec) SharesFiles(other *RouteSpec) bool {
	a := strings.TrimSuffix(s.Files.Root, "/") + "/"
	b := strings.TrimSuffix(other.Files.Root, "/") + "/"
	nested := strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
	return s.ServesFiles() && other.ServesFiles() && nested
}

// DirectoriesOf returns the distinct files settings of the routes, without their prefixes.
func DirectoriesOf(routes iter.Seq[*Route]) (all []Files) {
	seen := map[Files]bool{}
	for r := range routes {
		f := r.Files
		f.Prefix = ""
		if r.ServesFiles() && !seen[f] {
			seen[f] = true
			all = append(all, f)
		}
	}
	return all
}
