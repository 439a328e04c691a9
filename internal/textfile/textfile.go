// Package textfile reads user-edited files, such as settings and secrets, in the encodings that common editors and
// shells produce.
//
// [Decode] converts a file's bytes to text, and [DecodePEM] does the same for certificates and keys. [Secret] reads a
// file that contains one secret, and [Exposed] reports whether other users can read a file.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrEmpty indicates that a secret file is empty.
var ErrEmpty = errors.New("is empty")

// Decode converts a file's content to text. It accepts UTF-8, with or without a byte order mark, and UTF-16 as written
// by PowerShell. Other encodings are rejected, because data would be lost. It drops the byte order marks of
// concatenated files, and converts CR-only line endings, as in "CSV (Macintosh)" exports, to LF.
func Decode(b []byte) (string, error) {
	text, err := toUTF8(b)
	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	return strings.ReplaceAll(text, "\n\ufeff", "\n"), err
}

func toUTF8(b []byte) (string, error) {
	switch {
	case bytes.HasPrefix(b, []byte{0xEF, 0xBB, 0xBF}):
		b = b[3:]
	case bytes.HasPrefix(b, []byte{0xFF, 0xFE}):
		return decode16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, []byte{0xFE, 0xFF}):
		return decode16(b[2:], binary.BigEndian)
	case len(b) >= 4 && b[0] != 0 && b[1] == 0 && b[2] != 0 && b[3] == 0: // no byte order mark, but alternating NULs indicate UTF-16
		return decode16(b, binary.LittleEndian)
	}
	if utf8.Valid(b) {
		return string(b), nil
	}
	line, wrong := 1, byte(0)
	for rest := b; ; {
		r, n := utf8.DecodeRune(rest)
		if r == utf8.RuneError && n <= 1 {
			wrong = rest[0]
			break
		}
		if r == '\n' {
			line++
		}
		rest = rest[n:]
	}
	return "", fmt.Errorf("line %d: byte 0x%02x is not valid UTF-8: save the file as UTF-8 (from Latin-1: iconv -f LATIN1 -t UTF-8)", line, wrong)
}

func decode16(b []byte, order binary.ByteOrder) (string, error) {
	if len(b)%2 != 0 {
		return "", fmt.Errorf("the UTF-16 text ends in the middle of a character: save the file as UTF-8")
	}
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	return string(utf16.Decode(units)), nil
}

// Read reads a file and decodes it with [Decode].
func Read(path string) (string, error) { return (*Copies)(nil).Read(path) }

// Read is like the function [Read].
func (c *Copies) Read(path string) (string, error) { return c.read(path, Decode) }

func (c *Copies) read(path string, decode func([]byte) (string, error)) (string, error) {
	b, err := c.readFile(path)
	if err != nil {
		return "", err
	}
	text, err := decode(b)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// ReadASCII reads a file in which only ASCII characters matter, such as base64 keys. Its comments may use any encoding.
func ReadASCII(path string) ([]byte, error) { return (*Copies)(nil).ReadASCII(path) }

// ReadASCII is like the function [ReadASCII].
func (c *Copies) ReadASCII(path string) ([]byte, error) {
	b, err := c.readFile(path)
	if text, undecoded := Decode(b); undecoded == nil {
		b = []byte(text)
	}
	return b, err
}

// Secret reads a file that contains a single secret, and trims surrounding whitespace.
func Secret(path string) (string, error) { return (*Copies)(nil).Secret(path) }

// Secret is like the function [Secret].
func (c *Copies) Secret(path string) (string, error) {
	text, err := c.Read(path)
	if err != nil {
		return "", err
	}
	if text = strings.TrimSpace(text); text == "" {
		return "", fmt.Errorf("%s %w", path, ErrEmpty)
	}
	return text, nil
}

// Exposed reports whether a file is world-readable and all of its parent directories are world-searchable.
func Exposed(path string) bool {
	path, err := filepath.EvalSymlinks(path)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil || runtime.GOOS == "windows" || !has(path, 0o004) {
		return false
	}
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		if !has(dir, 0o001) {
			return false
		}
		if dir == filepath.Dir(dir) {
			return true
		}
	}
}

func has(path string, perm os.FileMode) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode()&perm != 0
}
