package disk

import (
	"errors"
	"log/slog"
	"os"

	"github.com/hashicorp/raft"
)

// bbolt grows its file by holes, so that every second commit has to wait until the file system has found blocks and has noted that.
// The file is therefore kept longer than it is used, with zeros that are really written.

const (
	preallocEvery = 32        // commits; single commands use a tenth of preallocBytes meanwhile
	preallocBytes = 512 << 10 // so much is kept ahead, and added at a time
)

// preallocated is a log whose file stays ahead of it.
type preallocated struct {
	Backend
	file    *os.File    // it only appends, and so can never overwrite what bbolt writes meanwhile
	mayGrow func() bool // the disk has room to spare
	log     *slog.Logger
	commits int // Raft stores from one goroutine
}

func newPreallocated(bolt Backend, path string, s *Space, log *slog.Logger) (*preallocated, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	return &preallocated{Backend: bolt, file: f, mayGrow: s.ample, log: log}, nil
}

// StoreLogs implements raft.LogStore. The commit flushes the zeros too.
func (p *preallocated) StoreLogs(logs []*raft.Log) error {
	if p.commits++; p.commits%preallocEvery == 0 && p.mayGrow() {
		if err := p.extend(); err != nil { // bbolt does without
			p.log.Debug("preallocate the log", "file", p.file.Name(), "error", err)
		}
	}
	return p.Backend.StoreLogs(logs)
}

func (p *preallocated) extend() error {
	st, err := p.file.Stat()
	if err != nil {
		return err
	}
	meta, err := readBoltMeta(p.file, st.Size())
	if err != nil || meta.unused(st.Size()) >= preallocBytes {
		return err
	}
	// Page by page, as bbolt will write them.
	zeros := make([]byte, meta.pageSize)
	for left := preallocBytes; left > 0 && err == nil; left -= len(zeros) {
		_, err = p.file.Write(zeros)
	}
	return err
}

// Close closes the log.
func (p *preallocated) Close() error { return errors.Join(p.Backend.Close(), p.file.Close()) }
