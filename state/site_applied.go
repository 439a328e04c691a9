package state

// AppliedFile names the sites that a command brings into line with a file.
type AppliedFile struct {
	Sites []string `json:"sites"`
	Read  uint64   `json:"read"` // the log index of the configuration that the file was compared with
}

// Applied records when a site last matched its file. It is no part of the site's configuration, so the history and backups
// omit it.
type Applied struct {
	Read  uint64 `json:"read"`  // see [AppliedFile]
	Index uint64 `json:"index"` // the log index of the command
}

// noteApplied gives the sites of a file, which may be nil, a new [Applied].
func (a *applier) noteApplied(file *AppliedFile) {
	if file == nil {
		return
	}
	applied := &Applied{Read: file.Read, Index: a.index}
	for _, id := range file.Sites {
		f, ok := a.t.get(KindFrontend, id).(*Frontend)
		if !ok || a.site != nil && a.site.ID != id {
			continue
		}
		next := *f
		next.Applied = applied
		a.config = true
		a.t.put(&next)
	}
}
