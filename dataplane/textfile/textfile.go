// Package textfile reads text files as editors and shells save them, on Windows too.
package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// Decode returns the text without a byte order mark, with line feeds where lines end with a carriage return alone, and in UTF-8 if it
// was UTF-16. That is recognised without a mark, too, if the text begins with an ASCII character.
func Decode(text []byte) []byte {
	text = bytes.TrimPrefix(fromUTF16(text), []byte("\ufeff"))
	if bytes.IndexByte(text, '\n') < 0 && bytes.IndexByte(text, '\r') >= 0 {
		return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return text
}

func fromUTF16(text []byte) []byte {
	if len(text) < 2 || len(text)%2 != 0 {
		return text
	}
	var order binary.ByteOrder
	switch {
	case text[0] == 0xff && text[1] == 0xfe, text[0] != 0 && text[1] == 0:
		order = binary.LittleEndian
	case text[0] == 0xfe && text[1] == 0xff, text[0] == 0 && text[1] != 0:
		order = binary.BigEndian
	default:
		return text
	}
	units := make([]uint16, len(text)/2)
	for i := range units {
		units[i] = order.Uint16(text[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}

// CheckUTF8 returns an error that names the first byte that is not UTF-8. Which code page such a text has cannot be told.
func CheckUTF8(text []byte) error {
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

// Position is "line L, column C" for an offset into text.
func Position(text []byte, offset int) string {
	before := text[:offset]
	start := bytes.LastIndexByte(before, '\n') + 1
	return fmt.Sprintf("line %d, column %d", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(before[start:])+1)
}
