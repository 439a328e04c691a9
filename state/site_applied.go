package state

import "slices"

// maxApplied is the number of files that a site remembers.
const maxApplied = 8

// AppliedFile names the sites that a command brings into line with a file.
type AppliedFile struct {
	File  string   `json:"file"` // a hash of the file's name
	Sites []string `json:"sites"`
	Read  uint64   `json:"read"` // the log index of the configuration that the file was compared with
}

// Applied records when a site last matched a file. It is no part of the site's configuration, so the history and backups
// omit it.
type Applied struct {
	File  string `json:"file"`
	Read  uint64 `json:"read"`  // see [AppliedFile]
	Index uint64 `json:"index"` // the log index of the command
}

// noteApplied gives the sites of a file, which may be nil, a new [Applied].
func (a *applier) noteApplied(file *AppliedFile) {
	if file == nil {
		return
	}
	for _, id := range file.Sites {
		f, ok := a.t.get(KindFrontend, id).(*Frontend)
		if !ok || a.site != nil && a.site.ID != id {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(f.Applied), func(old Applied) bool { return old.File == file.File })
		next := *f
		next.Applied = append([]Applied{{file.File, file.Read, a.index}}, others[:min(len(others), maxApplied-1)]...)
		a.config = true
		a.t.put(&next)
	}
}
