package service

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lbnode/lbnode/bbb/recording"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/internal/atomicfile"
)

const (
	recordingMethod peer.Method[recordingRead, []byte] = "recording"
	recordingChunk                                     = 256 << 10 // bytes transferred per RPC
	sweepEvery                                         = 10 * time.Minute
	// clusterFile is the name of the file that records which cluster owns a recordings directory. Without it, a node
	// that uses another cluster's recording index would consider all files orphaned and delete them.
	clusterFile = ".cluster"
)

// sweepRecordings removes the files of deleted recordings from this node's disk until ctx is canceled.
func (s *Service) sweepRecordings(ctx context.Context) {
	if s.cfg.OwnDir == "" {
		return // shared storage is cleaned up by the node that handles the deletion
	}
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	views := s.cfg.Store.Watch(ctx)
	for {
		var err error
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
			s.Recordings.RemoveDeleted(ctx)
			continue
		case <-tick.C: // periodically remove the files of recordings deleted while this node was down
			if s.cfg.Stale() {
				continue
			}
			if err = s.ownsRecordings(); err == nil {
				err = s.Recordings.Sweep(ctx)
			}
		}
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("cannot remove the files of deleted recordings", "error", err)
		}
	}
}

// ownsRecordings returns an error if the recordings directory belongs to another cluster. It claims a directory that
// has no owner.
func (s *Service) ownsRecordings() error {
	file := filepath.Join(s.cfg.OwnDir, clusterFile)
	id := s.cfg.Store.View().ClusterID
	b, err := os.ReadFile(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return atomicfile.WriteFile(file, []byte(id+"\n"), atomicfile.Options{})
	case err != nil:
		return err
	case strings.TrimSpace(string(b)) != id:
		return fmt.Errorf("--recordings-dir %s belongs to cluster %s, not %s; files of deleted recordings are kept until you delete %s", s.cfg.OwnDir, strings.TrimSpace(string(b)), id, clusterFile)
	}
	return nil
}

// remoteFiles reads recording files that are stored on other nodes.
type remoteFiles struct{ c *cluster.Node }

// recordingRead is an RPC request for one chunk of a file.
type recordingRead struct {
	ID, Format, Name string
	Offset           int64
}

// Open implements recording.Remote.
func (r remoteFiles) Open(ctx context.Context, node, id, format, name string) (recording.File, error) {
	f := &remoteFile{c: r.c, ctx: ctx, node: node, ask: recordingRead{ID: id, Format: format, Name: name}}
	return f, f.fetch(0)
}

// remoteFile reads a file from another node in chunks. It uses the context of the HTTP request that opened it.
type remoteFile struct {
	c    *cluster.Node
	ctx  context.Context //nolint:containedctx // io.Reader takes none
	node string
	ask  recordingRead

	size    int64
	changed time.Time
	at      int64
	piece   []byte
	from    int64 // file offset of the buffered chunk
}

// fetch reads the chunk at offset. The response contains the file's size and modification time in nanoseconds (8 bytes
// each), followed by the data.
func (f *remoteFile) fetch(offset int64) error {
	f.ask.Offset = offset
	ctx, cancel := context.WithTimeout(f.ctx, 5*time.Second)
	defer cancel()
	b, err := recordingMethod.One(ctx, f.c, f.node, f.ask)
	if err != nil {
		return fmt.Errorf("read the file from node %s: %w", f.node, err)
	}
	if len(b) < 16 {
		return fmt.Errorf("%s: %w", f.ask.Name, fs.ErrNotExist)
	}
	f.size, f.changed = int64(binary.BigEndian.Uint64(b)), time.Unix(0, int64(binary.BigEndian.Uint64(b[8:])))
	f.piece, f.from = b[16:], offset
	return nil
}

// Read implements io.Reader.
func (f *remoteFile) Read(p []byte) (int, error) {
	if f.at >= f.size {
		return 0, io.EOF
	}
	if f.at < f.from || f.at >= f.from+int64(len(f.piece)) {
		if err := f.fetch(f.at); err != nil {
			return 0, err
		}
		if len(f.piece) == 0 {
			return 0, io.ErrUnexpectedEOF
		}
	}
	n := copy(p, f.piece[f.at-f.from:])
	f.at += int64(n)
	return n, nil
}

// Seek implements io.Seeker.
func (f *remoteFile) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += f.at
	case io.SeekEnd:
		offset += f.size
	}
	if offset < 0 {
		return f.at, fmt.Errorf("seek to %d", offset)
	}
	f.at = offset
	return offset, nil
}

func (f *remoteFile) Close() error       { return nil }
func (f *remoteFile) Size() int64        { return f.size }
func (f *remoteFile) Changed() time.Time { return f.changed }

// serveRecording returns a chunk of a file to another node. The response is empty if the file does not exist.
func (s *Service) serveRecording(ctx context.Context, _ string, ask recordingRead) ([]byte, error) {
	f, err := s.Recordings.OpenLocal(ctx, ask.ID, ask.Format, ask.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if _, err := f.Seek(ask.Offset, io.SeekStart); err != nil {
		return nil, err
	}
	out := binary.BigEndian.AppendUint64(nil, uint64(f.Size()))
	out = binary.BigEndian.AppendUint64(out, uint64(f.Changed().UnixNano()))
	piece, err := io.ReadAll(io.LimitReader(f, recordingChunk))
	return append(out, piece...), err
}
