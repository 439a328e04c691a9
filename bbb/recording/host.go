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

// This file supports playback hosts: external web servers that store recordings and ask the cluster to authorize each
// request.

var (
	// recordIDs matches recording IDs in BigBlueButton's format.
	recordIDs = regexp.MustCompile(`[0-9a-fA-F]{40}-[0-9]+`)
	// playerFiles matches the paths of all versions of the player.
	playerFiles = regexp.MustCompile(`^/playback/presentation/[0-9]+(\.[0-9]+)+/`)
)

// hosted rewrites a recording's link to point to the playback host, if one is configured.
func hosted(v *state.View, link string) string {
	host := v.Settings().PlaybackURL
	u, err := url.Parse(link)
	if host == "" || link == "" || err != nil {
		return link
	}
	return host + "/" + strings.TrimPrefix(u.RequestURI(), "/")
}

// Allows reports whether a playback host may serve target, the URI that the browser requested. The request r carries
// the browser's cookies. Recordings that are not in the index are denied.
func (s *Service) Allows(r *http.Request, target string) bool {
	raw, _, _ := strings.Cut(target, "?")
	path, err := url.PathUnescape(raw)
	segments := strings.Split(path, "/")
	if err != nil || strings.ContainsAny(path, "#\\\x00") || slices.Contains(segments, "..") { // the playback host might resolve such a path differently
		return false
	}
	v := s.cfg.Store.View()
	for _, segment := range segments { // use the first match, because slide directory names also look like recording IDs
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

// sharedDomain returns the narrowest cookie Domain that covers both hosts, or "" if they are the same host. ok is false
// if there is no such domain.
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

// cookiePaths returns the URL paths that a browser requests to play a recording format. Scoping cookies to these paths
// makes each request carry only the cookie for its own recording.
func cookiePaths(id, format, playedAt string) []string {
	paths := []string{"/" + format + "/" + id}
	if format == presentation { // the URLs of older players redirect to playerPath, so set the cookie for that path too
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
