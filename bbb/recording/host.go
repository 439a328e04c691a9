package recording

import (
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// This file is about a playback host: a web server that has the files of recordings, and asks who may see them.

var (
	// recordIDs finds ids as BigBlueButton makes them.
	recordIDs = regexp.MustCompile(`[0-9a-fA-F]{40}-[0-9]+`)
	// playerFiles matches the paths of all versions of the player.
	playerFiles = regexp.MustCompile(`^/playback/presentation/[0-9]+(\.[0-9]+)+/`)
)

// hosted is the URL of something that a recording came with, at the playback host if there is one.
func hosted(v *state.View, link string) string {
	host := v.Settings().PlaybackURL
	u, err := url.Parse(link)
	if host == "" || link == "" || err != nil {
		return link
	}
	return host + "/" + strings.TrimPrefix(u.RequestURI(), "/")
}

// Allows says whether a playback host may answer a request for a target, as the browser sent it. r has the browser's cookies.
// What the index does not have was deleted, or never imported, and is refused.
func (s *Service) Allows(r *http.Request, target string) bool {
	raw, _, _ := strings.Cut(target, "?")
	path, err := url.PathUnescape(raw)
	segments := strings.Split(path, "/")
	if err != nil || strings.ContainsAny(path, "#\\\x00") || slices.Contains(segments, "..") { // the host may read another path in it
		return false
	}
	v := s.cfg.Store.View()
	for _, segment := range segments { // the first id counts: folders of slides have names of the same form
		id := segment
		if _, known := v.Recording(id); !known {
			id = recordIDs.FindString(segment)
		}
		if id != "" {
			rec, f, ok := s.playable(id)
			return ok && s.admitted(r, rec, f)
		}
	}
	return playerFiles.MatchString(path)
}

// sharedDomain is the narrowest Domain with which a cookie of one host gets to another; "" = they are the same. ok is false
// if there is none.
func sharedDomain(from, to string) (domain string, ok bool) {
	from, to = strings.ToLower(from), strings.ToLower(to)
	if to == "" || from == to {
		return "", true
	}
	if _, err := netip.ParseAddr(from); err == nil {
		return "", false
	}
	for domain = from; strings.Contains(domain, "."); _, domain, _ = strings.Cut(domain, ".") {
		if strings.HasSuffix("."+to, "."+domain) {
			return domain, true
		}
	}
	return "", false
}

// cookiePaths are where a browser asks for a format that is played at a path. Cookies are bound to them, so that a request
// brings only that of its recording.
func cookiePaths(id, format, playedAt string) []string {
	paths := []string{"/" + format + "/" + id}
	if format == presentation { // older players redirect there
		paths = append(paths, playerPath+id)
	}
	if before, after, ok := strings.Cut(playedAt, id); ok {
		rest, _, _ := strings.Cut(after, "/")
		if p := before + id + rest; !slices.Contains(paths, p) {
			paths = append(paths, p)
		}
	}
	return paths
}
