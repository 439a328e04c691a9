package recording

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"path"
	"strings"
)

// BigBlueButton's player is built for these paths: its own, and the one below which it fetches a recording's files.
const (
	playerPath = "/playback/presentation/2.3/"
	mediaPath  = "/presentation/"
)

const (
	// presentation is the format that needs the player.
	presentation = "presentation"
	// playerFolder has the player among the files of recordings. No recording is called so, and it is never swept.
	playerFolder = ".player"
	indexName    = "index.html"
)

// Serves says that a path is one of recordings or of their player.
func Serves(path string) bool {
	return strings.HasPrefix(path, Path) || strings.HasPrefix(path, playerPath) || strings.HasPrefix(path, mediaPath)
}

// player is where an uploaded presentation is played; "" = there is no player.
func (s *Service) player(ctx context.Context, id string) string {
	if set := s.cfg.Store.View().Settings().PlayerURL; set != "" {
		return set + "/" + id
	}
	index, err := s.cfg.Files.Open(ctx, playerFolder, "", indexName)
	if err != nil {
		return ""
	}
	defer index.Close()
	return playerPath + id
}

// toPlayer answers the link of a presentation that has no page of its own. The query may say where to begin.
func (s *Service) toPlayer(w http.ResponseWriter, r *http.Request, id string) {
	to := s.player(r.Context(), id)
	if to == "" {
		http.Error(w, "There is no player for this recording. The operator can set player_url, or copy BigBlueButton's player to "+
			playerFolder+" in the folder of recordings.", http.StatusNotFound)
		return
	}
	if r.URL.RawQuery != "" {
		to += "?" + r.URL.RawQuery
	}
	http.Redirect(w, r, to, http.StatusFound)
}

// servePlayer sends a file of the player, or its page for the id of a recording. The page is the same for all of them.
func (s *Service) servePlayer(w http.ResponseWriter, r *http.Request, name string) {
	name, err := CheckName(name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	if _, _, ok := s.playable(name); ok {
		name = indexName
	}
	file, err := s.cfg.Files.Open(r.Context(), playerFolder, "", name)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			s.cfg.Log.Warn("a file of the player cannot be read", "error", err)
		}
		http.NotFound(w, r)
		return
	}
	defer file.Close()
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	http.ServeContent(w, r, path.Base(name), file.Changed(), file)
}
