package command

import (
	"context"
	"io"
	"maps"

	"warren/ctl/admin/format"
)

// How a command answers programs. With the formatter json, every command prints one document that has the keys of RabbitMQ's.

// fields are the keys of a JSON object.
type fields = map[string]any

// answer prints a sentence, or for a program an object with the sentence and further keys.
func (c *call) answer(text string, more fields) error {
	if c.format != format.FormatJSON {
		return c.message(text)
	}
	all := fields{"node": c.node, "result": "ok", "message": text}
	maps.Copy(all, more)
	return c.document(all)
}

// value is answer for a command whose result is the text itself.
func (c *call) value(text string) error { return c.answer(text, fields{"value": text}) }

// failure is the error that a program gets instead of a sentence. It goes to standard error, as in RabbitMQ.
func (c *call) failure(status int, text string, more fields) error {
	all := fields{"node": c.node, "result": "error", "message": text}
	maps.Copy(all, more)
	document, err := format.JSON(all)
	if err != nil {
		return err
	}
	return &exitError{status, string(document)}
}

// lines prints texts, each in a line of its own, or as the list that a formatter for programs makes of them.
func (c *call) lines(all []string) error {
	if c.format != format.FormatJSON {
		for _, l := range all {
			print(c.env.Stdout, l+"\n")
		}
		return nil
	}
	rows := c.rows([]string{"message"}, false)
	for _, l := range all {
		if err := rows.Row([]any{l}); err != nil {
			return err
		}
	}
	return rows.Close()
}

// term prints a value as Erlang's term.
func (c *call) term(v any) error {
	_, err := io.WriteString(c.env.Stdout, format.Term(v)+"\n")
	return err
}

// watchedWriter notes whether anything was written.
type watchedWriter struct {
	io.Writer
	written bool
}

// Write implements io.Writer.
func (w *watchedWriter) Write(p []byte) (int, error) {
	w.written = w.written || len(p) > 0
	return w.Writer.Write(p)
}

// runAndAnswer runs the command. If that succeeds in silence, a program that has asked for JSON still gets a document.
func (c *call) runAndAnswer(ctx context.Context) error {
	if c.format != format.FormatJSON || c.command.streams {
		return c.command.run(ctx, c)
	}
	stdout := &watchedWriter{Writer: c.env.Stdout}
	c.env.Stdout = stdout
	if err := c.command.run(ctx, c); err != nil || stdout.written {
		return err
	}
	return c.done()
}
