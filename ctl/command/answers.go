package command

import (
	"context"
	"io"
	"maps"

	"warren/ctl/admin/format"
)

// This file has the helpers that print a command's result as text or as JSON. With --formatter json, every command prints one document that
// has the same keys as RabbitMQ's.
//
// The ways to print a sentence differ mainly in that document: message has only the key "message", answer adds the node and "result", and
// value also repeats the text as "value".

// fields is a JSON object.
type fields = map[string]any

// answer prints a sentence. With the JSON formatter, it prints an object with the sentence and the additional keys in more.
func (c *call) answer(text string, more fields) error {
	if c.format != format.FormatJSON {
		return c.message(text)
	}
	all := fields{"node": c.node, "result": "ok", "message": text}
	maps.Copy(all, more)
	return c.printJSON(all)
}

// value prints like answer, for a command whose result is the text itself.
func (c *call) value(text string) error { return c.answer(text, fields{"value": text}) }

// failure returns an error whose text is a JSON document. It is printed to standard error, as in RabbitMQ.
func (c *call) failure(status int, text string, more fields) error {
	all := fields{"node": c.node, "result": "error", "message": text}
	maps.Copy(all, more)
	document, err := format.JSON(all)
	if err != nil {
		return err
	}
	return &exitError{status, string(document)}
}

// lines prints each text on a line of its own, or all of them as a list with the JSON formatter.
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

// term prints a value as an Erlang term.
func (c *call) term(v any) error {
	_, err := io.WriteString(c.env.Stdout, format.Term(v)+"\n")
	return err
}

// writeTracker notes whether anything was written.
type writeTracker struct {
	io.Writer
	written bool
}

// Write implements io.Writer.
func (w *writeTracker) Write(p []byte) (int, error) {
	w.written = w.written || len(p) > 0
	return w.Writer.Write(p)
}

// runAndAnswer runs the command. If JSON was requested and the command succeeds without output, it prints a success document.
func (c *call) runAndAnswer(ctx context.Context) error {
	if c.format != format.FormatJSON || c.command.streams {
		return c.command.run(ctx, c)
	}
	stdout := &writeTracker{Writer: c.env.Stdout}
	c.env.Stdout = stdout
	if err := c.command.run(ctx, c); err != nil || stdout.written {
		return err
	}
	return c.done()
}
