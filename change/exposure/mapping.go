package exposure

import (
	"cmp"
	"iter"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/state"
)

// A target is what a request asks for in the end: a file on the nodes' disks, or a path on a backend.
// A stem is a path without a trailing slash that stands for itself and everything below it. The root is "".

// mapping translates between the decoded URL paths of a route and their targets.
type mapping struct {
	route   *state.Route    // the paths that inherit from this route share the mapping
	stem    string          // encloses the URL paths that the route matches
	rewrite *action.Rewrite // nil if the path is not rewritten
	inverse *inverse        // nil unless the rewrite is a regular expression
	root    string          // the stem of the directory
	prefix  string          // the stem of the rewritten paths that lie in the directory
}

// hasTargets reports whether a route serves files or forwards requests. r may be nil.
func hasTargets(r *state.Route) bool {
	if r == nil {
		return false
	}
	responds := len(r.Split) == 0 && r.Respond.Status != 0
	forwards := !responds && (r.BackendPool != "" || len(r.Split) > 0)
	return forwards || r.ServesFiles()
}

// mapping returns the mapping of a route that has targets.
func (c *config) mapping(r *state.Route) *mapping {
	if stored, ok := c.view.Route(r.ID); ok { // r may be the copy for one host
		r = stored
	}
	m := c.mappings[r]
	if m != nil {
		return m
	}
	if parent, ok := c.view.Route(r.Parent); ok && mapsLike(r, parent) {
		m = c.mapping(parent)
	} else {
		m = newMapping(r, c.rules.stem(r))
	}
	c.mappings[r] = m
	return m
}

// mapsLike reports whether a path's requests would have the same targets if its parent got them.
func mapsLike(r, parent *state.Route) bool {
	files := r.Files
	files.Prefix = parent.Files.Prefix
	sameFiles := files == parent.Files && (!r.ServesFiles() || r.FilesPrefix() == parent.FilesPrefix())
	sameRewrite := r.Rewrite == parent.Rewrite && r.Rewrite.ReplacePrefix == ""
	sameRequests := !hasConditions(r.Match) && !hasConditions(parent.Match) && slices.Equal(r.Listeners, parent.Listeners)
	return hasTargets(parent) && sameFiles && sameRewrite && sameRequests
}

func hasConditions(m state.Match) bool {
	return m.Method != "" || m.Scheme != "" || len(m.Headers)+len(m.Query)+len(m.Clients) > 0
}

func newMapping(r *state.Route, stem string) *mapping {
	m := &mapping{route: r, stem: stem}
	if r.ServesFiles() {
		m.root = strings.TrimSuffix(r.Files.Root, "/")
		m.prefix = stemOf(r.FilesPrefix())
	}
	if !r.RewritesPath() {
		return m
	}
	spec := &state.RouteSpec{Match: r.Match, Rewrite: r.Rewrite, BackendPool: r.BackendPool, Split: r.Split, Files: r.Files}
	for _, step := range action.Compile(spec, nil, &action.Env{}).Actions {
		if rewrite, ok := step.Action.(*action.Rewrite); ok {
			m.rewrite = rewrite
		}
	}
	if r.Rewrite.Regex != "" {
		m.inverse = newInverse(r.Rewrite.Regex, r.Rewrite.Replacement)
	}
	return m
}

// rewritten returns a URL path after the rewrite, and whether the result is valid.
func (m *mapping) rewritten(urlPath string) (string, bool) {
	if m.rewrite == nil {
		return urlPath, true
	}
	to, ok := m.rewrite.Path(escape(urlPath))
	return unescape(to), ok
}

// targets returns the targets of a URL path. There are several if the result depends on which files exist.
func (m *mapping) targets(urlPath string) []string {
	to, ok := m.rewritten(urlPath)
	if !ok {
		return nil
	}
	if !m.route.ServesFiles() {
		return []string{to}
	}
	name, ok := below(m.prefix, strings.TrimSuffix(path.Clean(to), "/"))
	if !ok || isHidden(name) {
		return nil
	}
	endsWithSlash := strings.HasSuffix(to, "/")
	if name != "" && !endsWithSlash {
		return m.withExtension(m.root + name)
	}
	rewrittenToDirectory := endsWithSlash && m.inverse != nil
	if !rewrittenToDirectory && !strings.HasSuffix(urlPath, "/") {
		return nil
	}
	var files []string
	for _, index := range m.route.Files.IndexFiles() {
		files = append(files, m.root+name+"/"+index)
	}
	return files
}

// withExtension returns a name, and the name with the route's files.extension if it has one.
func (m *mapping) withExtension(name string) []string {
	if extension := m.route.Files.Extension; extension != "" {
		return []string{name, name + "." + extension}
	}
	return []string{name}
}

// isHidden reports whether the file server hides a name, which starts with a slash.
func isHidden(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if strings.HasPrefix(part, ".") && part != ".well-known" {
			return true
		}
	}
	return false
}

// fallback returns the file that replaces missing files, or "".
func (m *mapping) fallback() string {
	if m.route.Files.Fallback == "" {
		return ""
	}
	return m.root + "/" + m.route.Files.Fallback
}

// urlPaths returns URL paths that have the given target.
func (all rules) urlPaths(m *mapping, target string) (found []string) {
	for _, to := range m.rewrittenPaths(target) {
		for _, from := range all.unrewrite(m, to) {
			if within(m.stem, from) && !slices.Contains(found, from) && slices.Contains(m.targets(from), target) {
				found = append(found, from)
			}
		}
	}
	if target == m.fallback() {
		found = append(found, all.samplePaths(m.route, m.route)...)
	}
	return found
}

// rewrittenPaths returns the paths that may have the given target after the rewrite.
func (m *mapping) rewrittenPaths(target string) []string {
	if !m.route.ServesFiles() {
		return []string{target}
	}
	name, ok := below(m.root, target)
	if !ok || name == "" {
		return nil
	}
	paths := []string{m.prefix + name}
	dir, base := path.Split(m.prefix + name)
	if slices.Contains(m.route.Files.IndexFiles(), base) {
		paths = append(paths, dir)
	}
	if short, ok := strings.CutSuffix(name, "."+m.route.Files.Extension); ok {
		paths = append(paths, m.prefix+short)
	}
	return paths
}

// unrewrite returns the URL paths that the rewrite may turn into the given path.
func (all rules) unrewrite(m *mapping, to string) []string {
	paths := []string{to}
	switch w := m.route.Rewrite; {
	case w.StripPrefix != "":
		paths = append(paths, stemOf(w.StripPrefix)+to)
	case w.ReplacePrefix != "":
		if rest, ok := below(stemOf(w.ReplacePrefix), to); ok {
			paths = append(paths, cmp.Or(m.stem+rest, "/"))
		}
	case m.inverse != nil:
		paths = append(paths, m.inverse.paths(to, all.pathExpr(m.route))...)
	}
	if to == "/" && m.rewrite != nil && m.stem != "" {
		paths = append(paths, m.stem)
	}
	return paths
}

// reach returns stems that enclose the targets of the URL paths within a stem.
func (m *mapping) reach(stem string) (stems []string) {
	if !m.route.ServesFiles() {
		return m.rewrittenStems(stem)
	}
	for _, to := range m.rewrittenStems(stem) {
		if within(to, m.prefix) {
			stems = append(stems, m.root)
		} else if name, ok := below(m.prefix, to); ok {
			stems = append(stems, m.withExtension(m.root+name)...)
		}
	}
	if file := m.fallback(); file != "" {
		stems = append(stems, file)
	}
	return stems
}

// rewrittenStems returns stems that enclose the URL paths within a stem after the rewrite. If a regular expression can
// lead anywhere, a sample stands in for a part of the route's paths, so that a change of one path stays cheap.
func (m *mapping) rewrittenStems(stem string) []string {
	strip := m.route.Rewrite.StripPrefix
	if strip != "" && within(stem, stemOf(strip)) {
		return []string{""}
	}
	isWhole := stem == m.stem
	if m.inverse != nil && (isWhole || m.inverse.stem != "") {
		return []string{stem, m.inverse.stem}
	}
	to, ok := m.rewritten(stem + "/" + unused)
	switch {
	case !ok:
		return nil
	case m.inverse != nil:
		return []string{stem, parentOf(to)}
	}
	return []string{parentOf(to)}
}

// stem returns the longest stem that encloses the paths of a route.
func (all rules) stem(r *state.Route) string {
	if r.Match.PathType == state.PathRegex {
		return parentOf(all.of(r).Path())
	}
	return strings.TrimSuffix(all.of(r).Path(), "/")
}

// samplePaths is like sharedPaths. If the routes serve files, it omits a directory that stands for the files in it.
func (all rules) samplePaths(a, b *state.Route) []string {
	paths := all.sharedPaths(a, b)
	if b.ServesFiles() && len(paths) > 1 && paths[1] == paths[0]+unused {
		return paths[1:]
	}
	return paths
}

// stemOf returns the stem of a configured path prefix.
func stemOf(prefix string) string { return strings.TrimRight(unescape(prefix), "/") }

// parentOf returns the stem of the directory that contains a path.
func parentOf(p string) string { return p[:max(strings.LastIndexByte(p, '/'), 0)] }

// below returns the part of a path that follows a stem, and whether the stem encloses the path.
func below(stem, p string) (string, bool) {
	rest, ok := strings.CutPrefix(p, stem)
	return rest, ok && (rest == "" || rest[0] == '/')
}

func within(stem, p string) bool {
	_, ok := below(stem, p)
	return ok
}

// enclosing yields the stems that enclose a path, from the longest to the root.
func enclosing(p string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for yield(p) && p != "" {
			p = parentOf(p)
		}
	}
}

func escape(p string) string { return (&url.URL{Path: p}).EscapedPath() }

// unescape decodes a path. It leaves a path with an invalid escape as it is.
func unescape(p string) string {
	if decoded, err := url.PathUnescape(p); err == nil {
		return decoded
	}
	return p
}
