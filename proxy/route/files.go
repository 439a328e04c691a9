package route

import (
	"net/url"
	"path"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
)

// A route that serves files may send an index file or a fallback that the request does not name. Such a file has a URL
// of its own, which another route may protect.

// indexGuards returns the checks of the more specific routes that match the index files of a directory's URL. It does not
// depend on which of those files exist.
func (t *Table) indexGuards(r *Request, host string, e *entry) (guards []action.Guards) {
	_, dir, err := readings(r.Path)
	if err != nil || !strings.HasSuffix(dir, "/") {
		return nil
	}
	for _, name := range e.rule.route.Files.IndexFiles() {
		other := t.find(r, host, path.Join(dir, name))
		if !other.precedes(e) {
			continue
		}
		g := skippedGuards(e.rule, other.rule, t.frontend(host).site)
		if g.Access || g.Auth {
			guards = append(guards, g)
		}
	}
	return guards
}

// MayFallBack reports whether the request may get the fallback page of the matched route. It may not if the page's own
// URL denies the client's address, or requires a login while the matched route requires none.
func (m *Match) MayFallBack(r *Request, q *action.Request) bool {
	own := m.entry.rule
	files := &own.route.Files
	if files.Fallback == "" {
		return true
	}
	host := normalHost(r.Host)
	prefix, _ := url.PathUnescape(own.route.FilesPrefix()) // an invalid prefix matches no request
	for _, dir := range [...]string{prefix, own.path} {
		other := m.table.find(r, host, path.Join("/", dir, files.Fallback))
		if other == nil || other == m.entry {
			continue
		}
		ownsPage := other.precedes(m.entry) || other.rule.route.Files.Root == files.Root
		skipsLogin := m.Site.RequiresLogin(other.rule.plan) && !m.Site.RequiresLogin(own.plan)
		_, denied := m.Site.CheckAccess(other.rule.plan, q)
		if ownsPage && (skipsLogin || denied != nil) {
			return false
		}
	}
	return true
}
