package queue_test

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

func newTable(t *testing.T, limits queue.Limits) *rig {
	return newRig(t, queue.Options{Keys: spelled{}, Limits: limits})
}

// play runs steps that are separated by commas. "at 100" moves the clock, and "done" says that the oldest letter under
// way has arrived. Any other step is a change that is published; "put k v @100" has the expiry 100.
func (r *rig) play(steps string) {
	r.t.Helper()
	for step := range strings.SplitSeq(steps, ", ") {
		text, expiry, _ := strings.Cut(strings.Replace(step, "at ", " @", 1), " @")
		at, _ := strconv.Atoi(expiry)
		switch text {
		case "":
			r.at(clock.Even(at))
		case "done":
			r.done(0)
			r.letters = r.letters[1:]
		default:
			r.send("c", 1, message.Message{Body: body(text), Expiry: clock.Even(at)})
		}
		r.stable()
	}
}

func everyRow(string, bool) (selected, withMessage bool) { return true, true }

// lookup returns a page, and the bodies of its rows.
func (r *rig) lookup(q queue.Query) (queue.Page, string) {
	r.t.Helper()
	if q.Match == nil {
		q.Match = everyRow
	}
	page, err := r.proc.Lookup(q)
	r.must(err)
	var bodies []string
	for _, row := range page.Rows {
		bodies = append(bodies, string(row.Message.Body))
	}
	return page, strings.Join(bodies, ", ")
}

func (r *rig) wantRows(want string) {
	r.t.Helper()
	_, got := r.lookup(queue.Query{})
	wantEqual(r.t, "rows", got, want)
}

func TestChangesMakeTheSameRowsOnEveryMaster(t *testing.T) {
	for name, c := range map[string]struct{ steps, rows, stored, leaving string }{
		"put replaces":              {"put b 1, put a 2, put b 3", "put a 2, put b 3", "put a 2, put b 3", ""},
		"put replaces a held row":   {"hold a 1, put a 2", "put a 2", "put a 2", ""},
		"hold replaces a row":       {"put a 1, hold a 2", "hold a 2", "hold a 2", ""},
		"delete spares children":    {"put a 1, put a/x 2, delete a, delete b", "put a/x 2", "put a/x 2", ""},
		"end takes children":        {"put a 1, put a/x 2, put a/y 3, put ab 4, end a", "put ab 4", "put ab 4", ""},
		"end releases oldest first": {"put a 1, hold a/y 2, hold a/x 3, end a", "", "hold a/y 2, hold a/x 3, end a", "2 3"},
		"end stays for the last":    {"hold a/y 2, hold a/x 3, end a, done", "", "hold a/x 3, end a", "3"},
		"end leaves with the last":  {"hold a/y 2, hold a/x 3, end a, done, done", "", "", ""},
		"release":                   {"hold a 1, release a", "", "hold a 1, release a", "1"},
		"release of no held row":    {"put a 1, release a, release b", "put a 1", "put a 1", ""},
		"release waits":             {"hold a 1, release a @100, at 99", "hold a 1", "hold a 1, release a", ""},
		"the first release holds":   {"hold a 1, release a @100, release a @200, at 100", "", "hold a 1, release a", "1"},
		"release has arrived":       {"hold a 1, release a @100, at 100, done", "", "", ""},
		"delete forestalls":         {"hold a 1, release a @100, delete a, at 100", "", "", ""},
		"send changes no row":       {"put a 1, send a 2", "put a 1", "put a 1, send a 2", "2"},
		"rows expire by their times": {
			"put a 1 @300, put b 2 @100, put c 3 @101, put d 4 @50, put e 5, at 100",
			"put a 1, put c 3, put e 5", "put a 1, put c 3, put e 5", "",
		},
		"a replaced row has a new time": {"put a 1 @100, put b 2 @200, put b 3, put a 4 @300, at 200", "put a 4, put b 3", "put b 3, put a 4", ""},
		"an expired held row is unsent": {"hold a 1 @100, at 100", "", "", ""},
		"expiry ends the children":      {"put a/s 1 @100, put a/s/x 2, hold a/s/y 3, at 100", "", "put a/s 1, hold a/s/y 3", "3"},
		"releases go by time, then age": {
			"hold a 1, hold b 2, hold c 3, release b @90, release a @90, release c @80, at 90",
			"", "hold a 1, hold b 2, hold c 3, release b, release a, release c", "3 1 2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTable(t, queue.Limits{FlushReads: 2})
			r.play(c.steps)
			for range 2 {
				r.wantSent(strings.Fields(c.leaving))
				r.wantRows(c.rows)
				r.wantHeld(strings.ReplaceAll(c.stored, ",", ""))
				r.letters = nil
				r.failover("b", len(r.b.log), false)
			}
		})
	}
}

func TestFullTableRefusesOnlyGrowth(t *testing.T) {
	for name, c := range map[string]struct {
		settings    queue.Settings
		steps, rows string
	}{
		"a further row":      {queue.Settings{MaxLength: limit(2)}, "put a 1, put b 2, put c 3, hold d 4, put a 5", "put a 5, put b 2"},
		"room after removal": {queue.Settings{MaxLength: limit(1)}, "put a 1, end b, delete a, put c 3", "put c 3"},
		"further bytes":      {queue.Settings{MaxBytes: limit(15)}, "put a 1, put b 234, put b 23, put a 12", "put a 1, put b 23"},
		"bytes of old rows":  {queue.Settings{MaxBytes: limit(15)}, "put a 1, put b 2, put c 3, put a 4, put a 56, delete b, put d 7", "put a 56, put d 7"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTable(t, queue.Limits{})
			r.set(c.settings)
			r.play(c.steps)
			r.wantRows(c.rows)
		})
	}
}

func TestRowOfAnOverfullTableCanKeepItsSize(t *testing.T) {
	r := newTable(t, queue.Limits{})
	r.play("put a 11, put b 22")
	r.set(queue.Settings{MaxBytes: limit(1)})
	r.play("put a 33, put b 4, put b 55")
	r.wantRows("put a 33, put b 4")
}

func TestLookupGoesByPages(t *testing.T) {
	for name, limits := range map[string]queue.Limits{"keys": {LookupKeys: 2}, "rows": {LookupRows: 2}, "bytes": {LookupBytes: 18}} {
		t.Run(name, func(t *testing.T) {
			r := newTable(t, limits)
			r.play("put a 0, put k/1 1, put k/2 2, put k/3 3, put z 4")
			q := queue.Query{Prefix: "k" + queue.KeySeparator}
			page, rows := r.lookup(q)
			wantEqual(t, "first page", rows, "put k/1 1, put k/2 2")
			wantEqual(t, "more after the first page", page.More, true)
			q.From = page.Next
			page, rows = r.lookup(q)
			wantEqual(t, "second page", rows, "put k/3 3")
			wantEqual(t, "more after the second page", page.More, false)
		})
	}
}

func TestLookupReadsOnlyWhatIsWantedAndFits(t *testing.T) {
	r := newTable(t, queue.Limits{})
	r.play("put a 1, hold b 2, hold c 3, release c @100")
	page, _ := r.lookup(queue.Query{Match: func(key string, held bool) (bool, bool) { return held, key == "b" }})
	wantEqual(t, "held rows", page.Rows, []queue.Row{{Key: "b", Message: message.Message{Body: body("hold b 2")}}, {Key: "c", Releasing: true}})

	page, _ = r.lookup(queue.Query{MaxBytes: 22})
	wantEqual(t, "a page that is too large", page, queue.Page{NeededBytes: 23})
	page, _ = r.lookup(queue.Query{MaxBytes: 23})
	wantEqual(t, "rows of a page that just fits", len(page.Rows), 3)
}

func TestLookupHidesAnExpiredRowBeforeItsRemoval(t *testing.T) {
	r := newTable(t, queue.Limits{})
	r.play("put a 1 @100, put b 2 @101, put c 3, hold d 4, release d @100")
	r.proc.SetTime(100)
	r.wantRows("put b 2, put c 3, hold d 4")
}

func TestLookupSaysWhoseMessagesAreLeaving(t *testing.T) {
	r := newTable(t, queue.Limits{})
	leaving := func(owner string) bool {
		page, _ := r.lookup(queue.Query{Prefix: owner + queue.KeySeparator})
		return page.ReleasePending
	}
	r.play("send a/x 1, send a/y 2")
	wantEqual(t, "another owner", leaving("b"), false)
	r.play("done")
	wantEqual(t, "with one message under way", leaving("a"), true)
	r.play("done")
	wantEqual(t, "with none under way", leaving("a"), false)
}

func TestNewMasterAnswersNoLookupBeforeItHasReadTheTable(t *testing.T) {
	r := newTable(t, queue.Limits{FlushReads: 2})
	r.play("put a 1, put b 2, put c 3")
	r.must(r.proc.Promote(r.b, 2, true))
	for _, wantIdle := range []bool{true, false} {
		_, _, err := r.proc.Flush(true, held)
		r.must(err)
		_, err = r.proc.Lookup(queue.Query{Match: everyRow})
		wantEqual(t, "the lookup has to be repeated", errors.Is(err, queue.ErrIdle), wantIdle)
	}
	r.proc.Suspend()
	_, err := r.proc.Lookup(queue.Query{Match: everyRow})
	wantEqual(t, "during a move", err, queue.ErrIdle)
}

// damagedCopies says how many lost messages may come back.
type damagedCopies struct{ recoverable int }

func (c *damagedCopies) MayRegain() bool { return c.recoverable > 0 }

// regain has a message that the disk had lost come back in its old position.
func (r *rig) regain(seq uint64) {
	r.t.Helper()
	for _, op := range r.b.log {
		if op.kind == 'p' && op.entry.Seq == seq {
			r.b.Entries[seq] = op.entry
		}
	}
	delete(r.b.missing, seq)
	r.b.Seqs = slices.Sorted(maps.Keys(r.b.Entries))
	r.proc.Restored([]backingqueue.Range{{First: seq, Last: seq}})
	r.run()
}

func TestDeletedRowDoesNotComeBackFromAnotherCopy(t *testing.T) {
	copies := &damagedCopies{recoverable: 1}
	r := newRig(t, queue.Options{Keys: spelled{}, Copies: copies, Limits: queue.Limits{Tombstones: 2}})
	r.play("put a 1, put b 2")
	r.b.append(fakeOp{kind: 'l', ranges: ranges(1, 2)})
	r.failover("b", len(r.b.log), true)
	r.play("delete a, end x, release y")
	r.wantHeld("delete a end x")
	r.regain(1)
	r.regain(2)
	r.wantRows("put b 2")
	copies.recoverable = 0
	r.run()
	r.wantHeld("put b 2")
}

func TestReleaseWaitsForARespiteAfterAnInterruption(t *testing.T) {
	r := newTable(t, queue.Limits{})
	r.set(queue.Settings{Respite: 2000})
	r.proc.NoteService(true)
	r.play("hold a 1, release a @10000")
	wantEqual(t, "wake long before the release", r.proc.NextWakeTime(), 8000)
	r.at(8000)
	wantEqual(t, "wake shortly before the release", r.proc.NextWakeTime(), 8500)

	r.proc.NoteService(false)
	r.play("at 10000, at 11000")
	r.proc.NoteService(true)
	r.play("hold b 2, release b @11500, at 11500")
	r.proc.NoteService(true)
	r.play("at 12999")
	r.wantSent([]string{"2"})
	r.play("at 13000")
	r.wantSent([]string{"2", "1"})
}

func TestRestoredRowOutlivesItsExpiryWhileChildrenMayFollow(t *testing.T) {
	r := newTable(t, queue.Limits{})
	restore := r.beginRestore(true)
	r.restore(1, queue.RestoreMessage{Message: message.Message{Body: body("put a/s 1"), Expiry: 100}},
		queue.RestoreMessage{Message: message.Message{Body: body("put b 2"), Expiry: 100}})
	r.play("at 100")
	r.wantHeld("put a/s 1")
	r.restore(3, queue.RestoreMessage{Message: message.Message{Body: body("hold a/s/x 3")}})
	r.must(restore.End())
	r.play("at 600")
	r.wantSent([]string{"3"})
}
