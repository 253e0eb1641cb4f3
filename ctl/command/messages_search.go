package command

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/admin/messagefile"
	"warren/dataplane/queue/selection"
)

// This file implements the subcommands of "warren messages" that only read a queue: count, list, show and export. A search proceeds in
// steps, each of which is one request for the next part of the queue. A hit is a message that meets the command's conditions, and a facet
// is a property by which count groups the hits.

// listedBytes is how many bytes of each body "warren messages list" shows.
const listedBytes = 60

// search scans the queue for the selected messages, and calls each with the result of every step. It shows a progress bar between those
// calls. It fails at the end if a message named with --id was not found.
func (c *messagesCall) search(ctx context.Context, s selection.Search, each func(*selection.StepResult) error) error {
	s.VHost, s.Queue, s.Select, s.Removed = c.vhost, c.queue, c.conditions, c.removals
	progress, began, examined := c.progress(), time.Now(), 0
	defer progress.end()
	// A queue has one message at a position, and may show it with another form of the id. Removed messages need their whole id.
	keyOf := func(id selection.ID) selection.ID {
		if c.removals == nil {
			return selection.ID{Seq: id.Seq}
		}
		return id
	}
	seen := map[selection.ID]bool{}
	err := admin.EachStep(ctx, c.cluster, s, func(found *selection.StepResult) error {
		for i := 0; i < len(found.Hits) && len(s.Select.IDs) > 0; i++ {
			seen[keyOf(found.ID(&found.Hits[i]))] = true
		}
		progress.end()
		err := each(found)
		examined += found.Examined
		c.moreAsText, c.recoverable = c.moreAsText+found.MoreAsText, max(c.recoverable, found.Recoverable)
		if found.Removed != nil {
			c.caveats.Merge(&found.Removed.Caveats)
		}
		progress.draw(messageProgressBar(examined, max(found.Horizon.Messages, examined), began))
		return err
	})
	var absent []string
	for _, id := range s.Select.IDs {
		if !seen[keyOf(id)] {
			absent = append(absent, id.String())
		}
	}
	if len(seen) > 0 && len(absent) == 0 { // no other message was wanted
		c.caveats = selection.Caveats{}
	}
	switch {
	case err != nil || len(absent) == 0 || s.Detail == selection.Counts || s.Select.Limit > 0:
		return err
	case c.removals == nil:
		return errorf(exitDataErr, "not in the queue, or ruled out by another condition: %s", strings.Join(absent, " "))
	case !c.caveats.IsComplete():
		return errorf(exitUnavailable, "not found: %s", strings.Join(absent, " "))
	}
	return errorf(exitDataErr, "not among the removed messages, or ruled out by another condition: %s", strings.Join(absent, " "))
}

func messageProgressBar(done, total int, began time.Time) string {
	rate := float64(done) / time.Since(began).Seconds()
	return bar("messages", uint64(done), uint64(total), rate, time.Duration(float64(total-done)/max(rate, 1)*float64(time.Second)))
}

// alignedTable is a table with aligned columns for human readers. Control characters in cells are escaped, and an empty cell shows a dash.
type alignedTable struct{ *tabwriter.Writer }

func newAlignedTable(w io.Writer) alignedTable {
	return alignedTable{tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
}

func (t alignedTable) row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = cmp.Or(strings.ReplaceAll(strings.ToValidUTF8(format.Escape(fmt.Sprint(cell)), "\uFFFD"), "\t", `\t`), "-")
	}
	print(t, strings.Join(texts, "\t")+"\n")
}

// ageText formats an age in the syntax of --older-than. atLeast marks it as a lower bound.
func ageText(seconds int64, atLeast bool) string {
	const minute, hour, day = 60, 3600, 86400
	switch {
	case atLeast:
		return ">" + ageText(seconds, false)
	case seconds >= day:
		return fmt.Sprintf("%dd%dh", seconds/day, seconds%day/hour)
	case seconds >= hour:
		return fmt.Sprintf("%dh%dm", seconds/hour, seconds%hour/minute)
	}
	return (time.Duration(seconds) * time.Second).String()
}

// writeJSON writes v as one line of JSON. It also escapes the control characters that JSON would allow unescaped.
func writeJSON(w io.Writer, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(w)
	for _, r := range string(text) {
		if format.IsControl(r) {
			print(out, fmt.Sprintf(`\u%04x`, r))
		} else {
			_, _ = out.WriteRune(r) // Flush reports the error
		}
	}
	print(out, "\n")
	return out.Flush()
}

func (c *messagesCall) count(ctx context.Context) error {
	by, err := selection.ParseFacets(strings.FieldsFunc(c.cc.String("by"), func(r rune) bool { return r == ',' }), c.removals != nil)
	if err != nil {
		return &cliUsageError{"--by: " + err.Error()}
	}
	var tally selection.Tally
	err = c.search(ctx, selection.Search{By: by}, func(found *selection.StepResult) error {
		tally.Merge(&found.Tally)
		return nil
	})
	switch {
	case err != nil:
		return err
	case c.format == format.FormatJSON:
		out := map[string]any{"messages": tally.Messages, "groups": messagefile.Groups(&tally, by), "others": tally.Others}
		if c.removals != nil {
			out["caveats"] = c.caveats
		}
		return writeJSON(c.env.Stdout, out)
	case len(by) == 0:
		_, err = fmt.Fprintln(c.env.Stdout, tally.Messages)
		return err
	}
	tally.Sort()
	table, heads := newAlignedTable(c.env.Stdout), []any{"messages"}
	for _, facet := range by {
		heads = append(heads, facet)
	}
	table.row(append(heads, "oldest", "size")...)
	for _, g := range tally.Groups {
		cells := []any{g.Messages}
		for _, v := range g.Values[:len(by)] {
			cells = append(cells, v)
		}
		table.row(append(cells, ageText(g.OldestAge, false), sizeText(g.Bytes))...)
	}
	if tally.Others > 0 {
		table.row(tally.Others, fmt.Sprintf("with other values than these %d", len(tally.Groups)))
	}
	return table.Flush()
}

// printMessages prints the selected messages with bodies cut to truncate bytes: as a JSON array, or by calling plain for each.
func (c *messagesCall) printMessages(ctx context.Context, truncate int, plain func(t alignedTable, m *messagefile.DisplayMessage, first bool)) error {
	out, shown, asJSON := bufio.NewWriter(c.env.Stdout), 0, c.format == format.FormatJSON
	table := newAlignedTable(out)
	err := c.search(ctx, selection.Search{Detail: selection.Contents, Truncate: truncate}, func(found *selection.StepResult) error {
		for i := range found.Hits {
			m, err := messagefile.Show(found, &found.Hits[i])
			shown++
			if err == nil && asJSON {
				print(out, map[bool]string{true: "[\n", false: ","}[shown == 1])
				err = writeJSON(out, m)
			} else if err == nil {
				if m.Value != nil {
					m.Payload, m.Encoding = *m.Value, "value"
				}
				plain(table, &m, shown == 1)
			}
			if err != nil {
				return err
			}
		}
		return errors.Join(table.Flush(), out.Flush())
	})
	switch {
	case asJSON && shown > 0:
		print(out, "]\n")
	case asJSON && err == nil:
		print(out, "[]\n")
	case shown == 0 && err == nil:
		print(c.env.Stderr, "No message matches.\n")
	}
	return cmp.Or(err, out.Flush())
}

func (c *messagesCall) list(ctx context.Context) error {
	return c.printMessages(ctx, listedBytes, func(t alignedTable, m *messagefile.DisplayMessage, first bool) {
		if m.Encoding == "base64" {
			m.Payload = "(binary)"
		} else if m.Cut {
			m.Payload += "…"
		}
		heads, cells := c.listedColumns(m)
		if first {
			t.row(slices.Concat([]any{"id"}, heads, []any{"size", "body"})...)
		}
		t.row(slices.Concat([]any{m.ID}, cells, []any{m.PayloadBytes, m.Payload})...)
	})
}

// listedColumns returns the columns of a list between a message's id and its size.
func (c *messagesCall) listedColumns(m *messagefile.DisplayMessage) (heads, cells []any) {
	if c.removals == nil {
		return []any{"age", "state", "delivery_count", "reason", "source"},
			[]any{ageText(m.Age, m.AtLeast), m.State, deliveryCountText(m), m.Reason, m.Source}
	}
	heads = []any{"queue", "removed", "removal", "replayed"}
	cells = []any{m.Queue, selection.LocalText(m.RemovedAt, time.Now()), m.Removal, replayedText(m)}
	if c.queue != "" {
		return heads[1:], cells[1:]
	}
	return heads, cells
}

func replayedText(m *messagefile.DisplayMessage) string {
	if *m.Replayed {
		return "yes"
	}
	return "no"
}

// deliveryCountText says how often a message has come back from consumers. A classic queue without retries marks a message as redelivered,
// but counts only for the oldest such message.
func deliveryCountText(m *messagefile.DisplayMessage) string {
	if m.Returns == 0 && m.Redelivered {
		return "unknown"
	}
	return strconv.Itoa(m.Returns)
}

func (c *messagesCall) show(ctx context.Context) error {
	if !c.hasCondition() {
		return &cliUsageError{"messages show needs a condition, such as --id ID or --limit 1; warren messages list has the ids"}
	}
	return c.printMessages(ctx, math.MaxInt32, func(t alignedTable, m *messagefile.DisplayMessage, first bool) {
		if !first {
			print(t, "\n")
		}
		t.row("id", m.ID)
		if c.removals == nil {
			t.row("state", m.State)
			t.row("arrived", fmt.Sprintf("%s, %s ago", m.Arrived, ageText(m.Age, m.AtLeast)))
			t.row("redelivered", m.Redelivered)
		} else {
			t.row("queue", m.Queue)
			t.row("removed", fmt.Sprintf("%s, %s ago", m.Removed, ageText(m.Age, false)))
			t.row("removal", m.Removal)
			t.row("replayed", replayedText(m))
		}
		if m.Returns > 0 {
			t.row("delivery_count", m.Returns)
		}
		t.row("exchange", m.Exchange)
		t.row("routing_key", m.RoutingKey)
		t.fields("", []byte(m.Properties))
		for _, name := range slices.Sorted(maps.Keys(m.AMQP10)) {
			t.row("AMQP 1.0 "+name, m.AMQP10[name])
		}
		t.row("body", fmt.Sprintf("%d bytes%s", m.PayloadBytes, map[string]string{"base64": ", in base64", "value": ", a value of AMQP 1.0"}[m.Encoding]))
		print(t, "\n")
		for line := range strings.Lines(m.Payload) {
			print(t, format.Escape(strings.ReplaceAll(strings.TrimSuffix(line, "\n"), "\t", "    "))+"\n")
		}
	})
}

// fields adds a row for each property, and for each header.
func (t alignedTable) fields(prefix string, object []byte) {
	var all map[string]json.RawMessage
	_ = json.Unmarshal(object, &all) // anything but an object gives no rows
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if prefix+name == "headers" {
			t.fields("header ", all[name])
			continue
		}
		text := string(all[name])
		_ = json.Unmarshal(all[name], &text) // anything but a string is shown as JSON
		t.row(prefix+name, text)
	}
}

func (c *messagesCall) export(ctx context.Context) error {
	var lines []byte
	exported, complete := 0, false
	err := c.search(ctx, selection.Search{Detail: selection.Contents, Truncate: math.MaxInt32}, func(found *selection.StepResult) error {
		lines = lines[:0]
		for i := range found.Hits {
			lines = messagefile.Append(lines, found.ID(&found.Hits[i]), found.Hits[i].Content)
		}
		exported += len(found.Hits)
		_, err := c.env.Stdout.Write(lines)
		complete = found.Done && err == nil
		return err
	})
	if err != nil && exported > 0 && !complete {
		print(c.env.Stderr, "The export is incomplete. The queue is unchanged.\n")
	}
	if err == nil && !c.set["quiet"] {
		print(c.env.Stderr, fmt.Sprintf("%d exported. The queue is unchanged.\n", exported))
	}
	return err
}
