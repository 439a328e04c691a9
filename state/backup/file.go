package backup

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"github.com/lbnode/lbnode/internal/atomicfile"
)

// ErrExists indicates that the file already exists.
var ErrExists = atomicfile.ErrExists

// Overwrite determines whether WriteFile may replace an existing file.
type Overwrite bool

// The values of Overwrite.
const (
	KeepFile    Overwrite = false
	ReplaceFile Overwrite = true
)

// WriteFile atomically creates a backup file with mode 0600. It calls write on a temporary file in the same directory,
// checks the result with [Verify], syncs it and renames it. If the output is not a valid backup, no file is created.
func WriteFile(path string, replace Overwrite, write func(io.Writer) error) (*Backup, error) {
	var b *Backup
	opts := atomicfile.Options{SyncDir: true, NoReplace: replace == KeepFile}
	err := atomicfile.Write(path, opts, func(f *os.File) (err error) {
		if err := write(f); err != nil {
			return err
		}
		b, err = Verify(f)
		return err
	})
	if err != nil {
		return nil, err
	}
	return b, nil
}

// ReadFile reads a backup file and checks it with [Verify].
func ReadFile(path string) (*Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, MaxSize+1)) // the file may be a pipe
	if err != nil {
		return nil, err
	}
	b, err := Verify(bytes.NewReader(raw))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}
