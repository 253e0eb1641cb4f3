package bounds

import (
	"errors"
	"fmt"
	"strconv"
)

// CheckJSON checks the text of one object against MaxDocument, MaxDocumentValues and MaxDepth. Call it before decoding: a decoded value takes up to a
// hundred times the memory of its text.
func CheckJSON[T ~string | ~[]byte](what string, text T) error {
	if err := CheckLength(what, text, MaxDocument); err != nil {
		return err
	}
	return CheckJSONShape(what, text)
}

// CheckJSONShape is like CheckJSON without the limit on bytes, for a text that may carry a large string.
func CheckJSONShape[T ~string | ~[]byte](what string, text T) error {
	values, err := CountValues(what, text)
	if err == nil && values > MaxDocumentValues {
		err = &Error{What: what, Unit: "values", Limit: MaxDocumentValues}
	}
	return err
}

// CountValues counts the values in a JSON text without decoding it. It fails if the text nests deeper than MaxDepth, or has a number beyond the
// range of a double. It leaves the syntax to the decoder.
func CountValues[T ~string | ~[]byte](what string, text T) (values int, err error) {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; c {
		case ' ', '\t', '\r', '\n', ',':
		case ':':
			values-- // the string before it was a key
		case '{', '[':
			values++
			depth++
			if depth > MaxDepth {
				return values, &Error{What: what, Unit: "levels of nesting", Limit: MaxDepth}
			}
		case '}', ']':
			depth--
		case '"':
			values++
			i = endOfString(text, i)
		default:
			values++
			end := endOfLiteral(text, i)
			if (c == '-' || '0' <= c && c <= '9') && overflows(text[i:end]) {
				return values, fmt.Errorf("%s has the number %s, which is too large", what, Clip(string(text[i:end]), 30))
			}
			i = end - 1
		}
	}
	return values, nil
}

// endOfString returns the index of the quote that closes the string at start.
func endOfString[T ~string | ~[]byte](text T, start int) int {
	i := start + 1
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}

// endOfLiteral returns the index after the number or word at start.
func endOfLiteral[T ~string | ~[]byte](text T, start int) int {
	for i := start + 1; i < len(text); i++ {
		switch text[i] {
		case ' ', '\t', '\r', '\n', ',', ':', '{', '[', '}', ']', '"':
			return i
		}
	}
	return len(text)
}

// overflows reports whether a JSON number is beyond the range of a double. A text shorter than "1e309" cannot be, and is not parsed.
func overflows[T ~string | ~[]byte](number T) bool {
	if len(number) < len("1e309") {
		return false
	}
	_, err := strconv.ParseFloat(string(number), 64)
	return errors.Is(err, strconv.ErrRange)
}
