package redact

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"

	"warren/metadata/base/bounds"
)

// longestValue is the limit in bytes for each value in a log line. Names and errors quote what clients have sent, often before any login.
const longestValue = 2048

// Attr is a slog.HandlerOptions.ReplaceAttr that hides the secrets in a value, and then clips the value. In the other order, a clipped
// secret might not be recognised. The value of the key "stack" is the node's own, and stays whole.
func Attr(_ []string, a slog.Attr) slog.Attr {
	var text string
	switch a.Value.Kind() {
	case slog.KindString:
		text = a.Value.String()
	case slog.KindAny:
		text = fmt.Sprintf("%+v", a.Value.Any())
	default:
		return a
	}
	shown := Setting(a.Key, text)
	if a.Key != "stack" {
		shown = bounds.ClipForLog(shown, longestValue)
	}
	if shown != text {
		return slog.String(a.Key, shown)
	}
	return a
}

// Writer is an io.Writer that removes the secrets from each line before it passes the line on. It buffers an unfinished line until Flush.
type Writer struct {
	to      io.Writer
	pending []byte
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w} }

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	end := bytes.LastIndexByte(p, '\n') + 1
	if end > 0 {
		w.pending = append(w.pending, p[:end]...)
		if err := w.Flush(); err != nil {
			return 0, err
		}
	}
	w.pending = append(w.pending, p[end:]...)
	return len(p), nil
}

// Flush writes the buffered text, without its secrets.
func (w *Writer) Flush() error {
	var shown bytes.Buffer
	for line := range bytes.Lines(w.pending) {
		shown.WriteString(Text(string(line)))
	}
	w.pending = w.pending[:0]
	_, err := shown.WriteTo(w.to)
	return err
}
