// Package textfile finds the files that users write, and reads text files as editors and shells save them, on Windows too.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode removes a byte order mark, and converts the text to UTF-8 if the mark is that of UTF-16. A text without a mark stays as it is.
// Marks at the start of later lines, which remain when files are joined, are removed too.
func Decode(text []byte) []byte {
	decoded, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), text) // these transformers refuse no input
	return bytes.ReplaceAll(decoded, []byte("\n\ufeff"), []byte("\n"))
}

// Lines yields the lines of a text without their terminators: a carriage return, a line feed, or both. The text after the last terminator
// counts as a line, even if it is empty.
func Lines(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		rest := text
		for {
			end := strings.IndexAny(rest, "\r\n")
			if end < 0 {
				yield(rest)
				return
			}
			if !yield(rest[:end]) {
				return
			}
			rest = strings.TrimPrefix(strings.TrimPrefix(rest[end:], "\r"), "\n")
		}
	}
}

// The errors of CheckValue.
var (
	ErrNUL     = errors.New("the text has a NUL byte, so it is probably UTF-16 without a byte order mark; save the file as UTF-8")
	ErrNotUTF8 = errors.New("not UTF-8 text; it is probably in a code page such as Windows-1252: save the file as UTF-8")
)

// CheckValue refuses a text that is in another encoding than UTF-8. The error does not quote the text, which may be a password.
func CheckValue(text string) error {
	switch {
	case strings.Contains(text, "\x00"):
		return ErrNUL
	case !utf8.ValidString(text):
		return ErrNotUTF8
	}
	return nil
}

// CheckUTF8 returns an error that names the place of a NUL, or of the first byte that is not UTF-8. Which code page such a text has
// cannot be told.
func CheckUTF8(text []byte) error {
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return fmt.Errorf("%s: %w", Position(text, at), ErrNUL)
	}
	if utf8.Valid(text) {
		return nil
	}
	at := 0
	for {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			break
		}
		at += size
	}
	return fmt.Errorf("%s: the byte 0x%02X is not UTF-8, so the text is probably in a code page such as Windows-1252; save it as UTF-8",
		Position(text, at), text[at])
}

// Locate returns the line and the column at the end of a text. Both count from 1.
func Locate(before string) (line, column int) {
	for text := range Lines(before) {
		line, column = line+1, utf8.RuneCountInString(text)+1
	}
	return line, column
}

// Position is "line L, column C" for an offset into text.
func Position(text []byte, offset int) string {
	line, column := Locate(string(text[:offset]))
	return fmt.Sprintf("line %d, column %d", line, column)
}
