// Package crashlog counts the consecutive crashes of a process.
//
// The Go runtime itself writes the evidence, so only a fatal error or an unrecovered panic is a crash. An exit with an
// error, SIGKILL and a power failure are not, and each of them ends the streak, as a clean stop does.
package crashlog

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"
)

const (
	// File holds a header line, followed by the runtime's report if the process has crashed.
	File = "crash.log"
	// LastFile is the File of the last process that crashed.
	LastFile = "last-crash.log"

	header = "started at %d after %d crashes\n"

	// quick is the longest run after which a crash continues a streak.
	quick = time.Minute
	// recent is how long a crash counts. On a read-only disk, nothing else could end the streak.
	recent = 10 * time.Minute
)

// Streak returns the number of consecutive quick crashes that ended with the last process in dir. It writes nothing.
func Streak(dir string, now time.Time) (int, error) {
	f, err := os.Open(filepath.Join(dir, File))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	var started int64
	var before int
	r := bufio.NewReader(f)
	if _, err := fmt.Fscanf(r, header, &started, &before); err != nil {
		return 0, nil // the file is not synced, so a power failure may have damaged it
	}
	first, _ := r.ReadString('\n') // the runtime may have written only part of a line
	switch crashed := info.ModTime(); {
	case strings.Trim(first, "\x00") == "", now.Sub(crashed).Abs() > recent:
		return 0, nil
	case strings.HasPrefix(first, "SIGQUIT"), strings.HasPrefix(first, "SIGABRT"): // sent by an operator or a watchdog
		return 0, nil
	case crashed.Sub(time.Unix(started, 0)) > quick:
		return 1, nil
	}
	return before + 1, nil
}

// Record makes the runtime report a crash of this process to a file in dir. streak is the result of [Streak].
func Record(dir string, streak int, now time.Time) error {
	path := filepath.Join(dir, File)
	// Never reuse the file: after an upgrade, the previous process still has it open.
	var err error
	if streak > 0 {
		err = os.Rename(path, filepath.Join(dir, LastFile))
	} else {
		err = os.Remove(path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := fmt.Fprintf(f, header, now.Unix(), streak); err != nil {
		return err
	}
	return debug.SetCrashOutput(f, debug.CrashOptions{})
}
