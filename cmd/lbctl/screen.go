package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"
)

// Sequences of ECMA-48 and xterm.
const (
	screenOpen  = "\x1b[?1049h\x1b[?25l" // a screen of its own, without cursor
	screenClose = "\x1b[?25h\x1b[?1049l"
	screenHome  = "\x1b[H"
	lineRest    = "\x1b[K" // wipe to the end of the line
	screenRest  = "\x1b[J"
)

// refresh shows what look returns at each interval, until ctx ends or q is pressed. look is told how many lines there is room
// for, 0 for any number. A look that fails is told and tried again, unless that cannot help.
func (a *app) refresh(ctx context.Context, every time.Duration, look func(ctx context.Context, height int) ([]string, error)) error {
	if every < 100*time.Millisecond {
		return usagef("--interval must be at least 100ms, got %s", every)
	}
	ctx, quit := context.WithCancel(ctx)
	defer quit()
	s := &screen{w: a.stdout, terminal: a.terminal()}
	if s.terminal != nil {
		fmt.Fprint(s.w, screenOpen)
		defer s.close()
		defer a.onQuitKey(quit)()
		stderr := a.stderr
		a.stderr = s
		defer func() { a.stderr = stderr }()
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		lines, err := look(ctx, s.height())
		switch code := exitCode(err); {
		case ctx.Err() != nil:
			return nil
		case code == exitUsage, code == exitInvalid, code == exitAuth:
			return err
		case err != nil:
			a.notef("%s", clean(err.Error()))
			a.notef("trying again every %s", every)
			lines = nil
		}
		s.draw(lines)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// terminal is standard output if one can draw on it, else nil.
func (a *app) terminal() *os.File {
	if f, ok := a.stdout.Writer.(*os.File); ok && term.IsTerminal(int(f.Fd())) && a.env["TERM"] != "dumb" {
		return f
	}
	return nil
}

// onQuitKey calls quit when q, Ctrl-C or Ctrl-D is pressed.
func (a *app) onQuitKey(quit func()) (restore func()) {
	f, ok := a.stdin.(*os.File)
	if !ok || !inForeground(f) {
		return func() {}
	}
	before, err := term.MakeRaw(int(f.Fd()))
	if err != nil {
		return func() {}
	}
	go func() { // a read of a terminal cannot be interrupted; it ends with the process
		defer quit()
		for key := make([]byte, 1); ; {
			if _, err := f.Read(key); err != nil || strings.Contains("qQ\x03\x04", string(key)) {
				return
			}
		}
	}()
	return func() { _ = term.Restore(int(f.Fd()), before) }
}

// screen draws frames over each other on a terminal, and elsewhere each new one below the last.
type screen struct {
	w        io.Writer
	terminal *os.File // nil = none
	last     []string

	notesMu sync.Mutex
	notes   []string
}

// Write takes what is meant for standard error, which the next frame would wipe, and puts it above that frame.
func (s *screen) Write(p []byte) (int, error) {
	s.notesMu.Lock()
	defer s.notesMu.Unlock()
	s.notes = append(s.notes, linesOf(string(p))...)
	return len(p), nil
}

// close gives the terminal back with the last frame on it.
func (s *screen) close() {
	fmt.Fprint(s.w, screenClose)
	for _, l := range s.last {
		fmt.Fprintln(s.w, l)
	}
}

// height is how many lines there are room for; 0 = no bound.
func (s *screen) height() int {
	if s.terminal == nil {
		return 0
	}
	_, h, err := term.GetSize(int(s.terminal.Fd()))
	if err != nil {
		return 0
	}
	return h
}

// columns is how wide a terminal is; 80 where nobody knows.
func columns(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok {
		return 80
	}
	n, _, err := term.GetSize(int(f.Fd()))
	if err != nil || n <= 0 {
		return 80
	}
	return n
}

func (s *screen) draw(lines []string) {
	if s.terminal == nil {
		if lines == nil || slices.Equal(lines, s.last) {
			return
		}
		if s.last != nil {
			fmt.Fprintln(s.w)
		}
		fmt.Fprintln(s.w, strings.Join(lines, "\n"))
		s.last = lines
		return
	}
	s.notesMu.Lock()
	lines, s.notes = append(s.notes, lines...), nil
	s.notesMu.Unlock()
	if h := s.height(); h > 0 && len(lines) > h {
		lines = append(lines[:h-1], fmt.Sprintf("and %d more lines", len(lines)-h+1))
	}
	s.last = lines
	width, rows := columns(s.terminal), make([]string, len(lines))
	for i, l := range lines {
		rows[i] = cut(l, width) + lineRest
	}
	fmt.Fprint(s.w, screenHome+strings.Join(rows, "\r\n")+screenRest)
}

// cut keeps a line from being wrapped. Styles take no room, and all of them stay.
func cut(s string, width int) string {
	inStyle := false
	return strings.Map(func(r rune) rune {
		switch {
		case inStyle || r == '\x1b':
			inStyle = r != 'm'
		case width <= 0:
			return -1
		default:
			width--
		}
		return r
	}, s)
}
