package command

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/admin/messagefile"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/retry"
)

const (
	// maxImportBatch is the largest number of messages in a batch.
	maxImportBatch = 4096
	overflowAdvice = "Make room, raise the queue's limit, or accept the loss with --allow-overflow."
)

// escapedSize is the most bytes that JSON needs to encode one byte (\u00XX).
const escapedSize = 6

var errImportsStandardInput = &cliUsageError{"messages import reads standard input: warren messages import QUEUE < FILE"}

// importer implements "warren messages import": it publishes the lines of an export into a queue, in batches. It tracks the room left below
// the queue's length limit, so that the import does not push older messages out.
type importer struct {
	*messagesCall
	maxSize    int64
	room       *selection.Room      // room as last measured, minus what was sent since; nil: no limit
	roomWaiter selection.RoomWaiter // decides how long to wait for consumers to make room

	batch    []selection.Content
	lines    []int // input line number of each message in batch
	bytes    int
	imported int
	total    int
	waited   bool // the operator has been told that publishers are blocked
}

// importLines reads its input twice, so that a faulty line is found before anything is published.
func (c *messagesCall) importLines(ctx context.Context) error {
	// An import without messages only returns the queue's limits.
	limits, err := admin.ImportMessages.Ask(ctx, c.cluster, c.importOf(nil))
	if err != nil {
		return err
	}
	first, second, done, err := readTwice(c.env.Stdin)
	if err != nil {
		return err
	}
	defer done()
	im := importer{messagesCall: c, maxSize: limits.MaxMessageSize}
	if limits.Room != nil {
		im.room = new(*limits.Room) // a copy, because check uses up limits.Room
	}
	if im.total, err = im.check(ctx, first, limits.Room); err != nil {
		return err
	}
	progress, began := c.progress(), time.Now()
	err = im.each(ctx, second, func(line int, m selection.Content) error {
		if err := im.reserveRoom(ctx, line, int64(len(m.Body))); err != nil {
			return err
		}
		if len(im.batch) == maxImportBatch || im.bytes+len(m.Body)+len(m.Properties) > admin.BodyChunkBytes {
			if err := im.flush(ctx); err != nil {
				return err
			}
			progress.draw(messageProgressBar(im.imported, im.total, began))
		}
		im.batch, im.lines, im.bytes = append(im.batch, m), append(im.lines, line), im.bytes+len(m.Body)+len(m.Properties)
		return nil
	})
	if err == nil {
		err = im.flush(ctx)
	}
	progress.end()
	if c.format == format.FormatJSON {
		return errors.Join(err, writeJSON(c.env.Stdout, map[string]int{"imported": im.imported, "messages": im.total}))
	}
	print(c.env.Stdout, fmt.Sprintf("%d of %d imported.\n", im.imported, im.total))
	return err
}

func (c *messagesCall) importOf(batch []selection.Content) selection.Import {
	return selection.Import{VHost: c.vhost, Queue: c.queue, Messages: batch, AllowOverflow: c.cc.Bool("allow-overflow")}
}

// check validates the input and counts its messages. It fails if they exceed the queue's room, unless consumers are draining the queue or
// the queue refuses the surplus itself.
func (im *importer) check(ctx context.Context, in io.Reader, room *selection.Room) (total int, _ error) {
	surplus := 0
	err := im.each(ctx, in, func(_ int, m selection.Content) error {
		total++
		if surplus > 0 || !room.Take(int64(len(m.Body))) {
			surplus++
		}
		return nil
	})
	switch {
	case err != nil:
		return 0, errorf(exitDataErr, "%s\nNothing was imported.", format.Escape(err.Error()))
	case surplus > 0 && !room.HasConsumers && !room.Refuses:
		return 0, errorf(exitUnavailable, "the queue has room for %d of the %d messages, and the other %d would %s\n"+
			"Nothing was imported. %s", total-surplus, total, surplus, overflowCostText(room), overflowAdvice)
	}
	return total, nil
}

// overflowCostText says what messages beyond the queue's room would do, as the end of a sentence.
func overflowCostText(room *selection.Room) string {
	if room.LimitReason != "" {
		return "cause a loss: " + format.Escape(room.LimitReason)
	}
	return "push its oldest ones out"
}

// reserveRoom reserves room in the queue for the message of a line. If the queue is full, it waits for as long as consumers make room.
func (im *importer) reserveRoom(ctx context.Context, line int, size int64) error {
	// A queue that refuses publishes when full needs no reservation: its answer identifies the refused lines.
	take := func() bool { return im.room.Take(size) || im.room.Refuses }
	// Pause is 0 if there is enough room, if no consumer makes more, or if the wait has timed out.
	if im.roomWaiter.Pause(im.room, size, time.Now()) == 0 && take() {
		return nil
	}
	if err := im.flush(ctx); err != nil {
		return err
	}
	known := fmt.Sprintf("All lines before line %d are imported, and no other.", line)
	for {
		now, err := admin.ImportMessages.Ask(ctx, im.cluster, im.importOf(nil))
		if err != nil {
			return errorf(exitTempFail, "%s\n%s", admin.TextOf(err), known)
		}
		im.room = now.Room
		pause := im.roomWaiter.Pause(im.room, size, time.Now())
		if pause == 0 {
			break
		}
		retry.Sleep(ctx, pause)
	}
	if take() {
		return nil
	}
	return errorf(exitUnavailable, "no consumer makes room, and the other %d messages would %s\n%s %s",
		im.total-im.imported, overflowCostText(im.room), known, overflowAdvice)
}

// readTwice returns two readers of the same input. Input from a pipe is spooled to an unlinked temporary file while the first reader is read.
func readTwice(in io.Reader) (first, second io.Reader, done func(), _ error) {
	const whole = 1 << 62
	if f, isFile := in.(*os.File); isFile {
		info, err := f.Stat()
		if at, errOfSeek := f.Seek(0, io.SeekCurrent); err == nil && errOfSeek == nil && info.Mode().IsRegular() {
			return io.NewSectionReader(f, at, info.Size()-at), io.NewSectionReader(f, at, info.Size()-at), func() {}, nil
		}
		if err == nil && info.Mode()&os.ModeCharDevice != 0 { // a terminal, or the /dev/null of a job that was given no input
			in = nil
		}
	}
	if in == nil {
		return nil, nil, nil, errImportsStandardInput
	}
	spool, err := os.CreateTemp("", "warren-import-")
	if err != nil {
		return nil, nil, nil, errorf(exitUnavailable, "cannot keep the input while it is checked; set TMPDIR, or import from a file: %v", err)
	}
	return io.TeeReader(in, spool), io.NewSectionReader(spool, 0, whole), func() { _ = spool.Close() }, os.Remove(spool.Name())
}

// each parses and validates the non-empty lines, and calls take with each message.
func (im *importer) each(ctx context.Context, in io.Reader, take func(line int, m selection.Content) error) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, 1<<20), escapedSize*int(im.maxSize+selection.StepBytes))
	number := 1
	for ; ctx.Err() == nil && lines.Scan(); number++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		m, err := messagefile.Parse(lines.Bytes())
		if err == nil {
			_, err = m.AsPublished(0, im.maxSize)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
		if err := take(number, m); err != nil {
			return err
		}
	}
	if err := errors.Join(lines.Err(), ctx.Err()); err != nil {
		return fmt.Errorf("line %d: %w", number, err)
	}
	return nil
}

// flush publishes the batch, and retries while publishers are blocked. Its errors say which lines the queue has.
func (im *importer) flush(ctx context.Context) error {
	if len(im.batch) == 0 {
		return nil
	}
	answer, err := im.send(ctx)
	for ; err == nil && answer.Blocked != ""; answer, err = im.send(ctx) {
		if !im.waited {
			print(im.env.Stderr, "Waiting: publishers are blocked: "+answer.Blocked+"\n")
		}
		im.waited = true
		retry.Sleep(ctx, time.Second)
	}
	first, last := im.lines[0], im.lines[len(im.lines)-1]
	if err != nil {
		why := admin.TextOf(err)
		if ctx.Err() != nil {
			why = "the import was interrupted"
		}
		return errorf(exitTempFail, "%s\nThe queue may or may not have these lines: %s\nIt has all before them, and none after them.", why, lineRange(first, last))
	}
	im.imported += len(im.batch) - len(answer.Refused)
	if len(answer.Refused) > 0 {
		var advice string
		if im.room != nil && !im.room.Refuses {
			advice = "\nOther publishers may have taken the room. " + overflowAdvice
		}
		return errorf(exitUnavailable, "the queue is full, down or short of copies, and has not confirmed these lines: %s\n"+
			"All others up to line %d are imported, and none after it. If its node has failed meanwhile, it may have some of those, too.%s",
			im.refusedLines(answer.Refused), last, advice)
	}
	im.batch, im.lines, im.bytes = nil, nil, 0
	return nil
}

// refusedLines converts indexes into the batch to ranges of input lines, such as "3-5, 9".
func (im *importer) refusedLines(indexes []int) string {
	var runs []string
	for slices.Sort(indexes); len(indexes) > 0; {
		n := 1
		for n < len(indexes) && indexes[n] == indexes[0]+n {
			n++
		}
		runs, indexes = append(runs, lineRange(im.lines[indexes[0]], im.lines[indexes[n-1]])), indexes[n:]
	}
	return strings.Join(runs, ", ")
}

func lineRange(first, last int) string {
	if first == last {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d-%d", first, last)
}

// send sends the batch once. A large message is alone in its batch, and is uploaded in pieces.
func (im *importer) send(ctx context.Context) (answer selection.ImportResult, err error) {
	r, m := im.importOf(im.batch), im.batch[0]
	if len(m.Body) <= admin.BodyChunkBytes {
		return admin.ImportMessages.Ask(ctx, im.cluster, r)
	}
	r.Upload, r.Messages = rand.Text(), []selection.Content{m}
	for piece := range slices.Chunk(m.Body, admin.BodyChunkBytes) {
		r.Messages[0].Body, r.More = piece, r.Offset+len(piece) < len(m.Body)
		if answer, err = admin.ImportMessages.Ask(ctx, im.cluster, r); err != nil || answer.Blocked != "" {
			break
		}
		r.Offset += len(piece)
	}
	return answer, err
}
