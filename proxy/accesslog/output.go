package accesslog

import (
	"bytes"
	"io"
	"os"
)

// pipeBuf is the longest write that a pipe on Linux does not mix with those of other processes.
const pipeBuf = 4096

var newline = []byte("\n")

// output writes lines so that they stay whole, although another process writes to the same place during an upgrade.
type output struct {
	w        io.Writer
	maxWrite int
	torn     bool // a failed write has left a part of a line
}

func (o *output) switchTo(w io.Writer) {
	o.w = w
	o.maxWrite = pipeBuf
	f, ok := w.(*os.File)
	if !ok {
		return
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() { // otherwise, short writes are the safe choice
		o.maxWrite = blockSize
		o.torn = o.torn && info.Size() > 0
	}
}

// write writes whole lines. After an error, it returns the text that is left.
func (o *output) write(text []byte) (rest []byte, err error) {
	if o.torn {
		if _, err := o.w.Write(newline); err != nil {
			return text, err
		}
		o.torn = false
	}
	for len(text) > 0 {
		n, err := o.w.Write(firstLines(text, o.maxWrite))
		if err != nil {
			o.torn = n > 0 && text[n-1] != '\n'
			return text[n:], err
		}
		text = text[n:]
	}
	return nil, nil
}

// firstLines returns the lines of text that fit into limit bytes, but at least one.
func firstLines(text []byte, limit int) []byte {
	end := bytes.LastIndexByte(text[:min(len(text), limit)], '\n')
	if end < 0 {
		end = bytes.IndexByte(text, '\n')
	}
	return text[:end+1]
}
