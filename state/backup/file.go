package backup

import (
	"fmt"
	"io"
	"os"

	"github.com/lbnode/lbnode/internal/atomicfile"
)

// ErrExists says that there is a file already.
var ErrExists = atomicfile.ErrExists

// Overwrite says whether WriteFile may replace a file.
type Overwrite bool

// The values of Overwrite.
const (
	KeepFile    Overwrite = false
	ReplaceFile Overwrite = true
)

// WriteFile makes a file, mode 0600, that is whole or not there, also after a crash: it is written under another
// name in the same directory, synced, and renamed. What write does not make a whole backup is not kept.
func WriteFile(path string, replace Overwrite, write func(io.Writer) error) (*Backup, error) {
	var b *Backup
	opts := atomicfile.Options{SyncDir: true, NoReplace: replace == KeepFile}
	err := atomicfile.Write(path, opts, func(f *os.File) (err error) {
		if err := write(f); err != nil {
			return err
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
		b, err = Read(f)
		return err
	})
	if err != nil {
		return nil, err
	}
	return b, nil
}

// ReadFile checks a file.
func ReadFile(path string) (*Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := Read(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}
