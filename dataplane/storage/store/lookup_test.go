package store

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

// This file tests what a store tells about its queues, its own files and its quarantine.

func TestMessagesAreFoundByTheirOriginHoweverTheIndexKeepsIt(t *testing.T) {
	for name, originOf := range map[string]func(seq uint64) (ref, number uint64){
		"one origin":           func(seq uint64) (uint64, uint64) { return 300, seq },
		"another origin":       func(seq uint64) (uint64, uint64) { return 1, seq },
		"one origin a message": func(seq uint64) (uint64, uint64) { return seq, 1 },
		"mixed origins":        func(seq uint64) (uint64, uint64) { return 300 + seq/3%2, seq },
	} {
		withIdleStore(t, smallTotal, func(r *idleStore) {
			q, _ := r.open(2)
			within := backingqueue.Range{First: 200, Last: 2 * chunkSpan}
			var own []uint64
			for seq := uint64(1); seq < 4*chunkSpan; seq++ {
				e := testEntry(seq, 1)
				e.Ref, e.Number = originOf(seq)
				_, err := q.Append(e)
				must.Succeed(r.t, err)
				if e.Ref == 300 && within.First <= seq && seq <= within.Last {
					own = append(own, seq)
				}
			}
			wantEqual(r, name, positions(q.(*handle).PublishedBy(300, within)), own)
			r.flush()
			r.s.SetBudget(0)
			must.Succeed(r.t, r.s.page())
			wantEqual(r, name+" after paging", positions(q.(*handle).PublishedBy(300, within)), own)
			held, _ := q.(*handle).Positions()
			wantEqual(r, "held positions", held, []backingqueue.Range{{First: 1, Last: 4*chunkSpan - 1}})
		})
	}
}

func TestOnlyAnOpenQueueTellsItsDeliveryMarks(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.fill(r.q, 2, 1, 10)
		_, err := r.q.SetDelivered([]backingqueue.Range{{First: 2, Last: 2}, {First: 9, Last: 1}})
		must.Succeed(r.t, err)
		wantEqual(r, "marks", [3]bool{r.q.Delivered(1), r.q.Delivered(2), r.q.Delivered(3)}, [3]bool{false, true, false})
		must.Succeed(r.t, r.q.Close())
		wantEqual(r, "mark of a closed queue", r.q.Delivered(2), false)
		r.restart()
		q, _ := r.open(1)
		wantEqual(r, "marks after a restart", [2]bool{q.Delivered(1), q.Delivered(2)}, [2]bool{false, true})
	})
}

func TestChangesAtTheirLimits(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		_, err := r.q.Insert(testEntry(2, 1))
		wantEqual(r, "an insert at the next position is out of order", errors.Is(err, backingqueue.ErrOrder), true)
		_, err = r.q.SkipTo(2)
		must.Succeed(r.t, err)
		wantEqual(r, "bytes logged for a skip to the next position", r.s.j.Pending(), 0)
		_, err = r.q.SetMeta(make([]byte, backingqueue.MaxMeta))
		must.Succeed(r.t, err)
		_, err = r.q.SetMeta(make([]byte, backingqueue.MaxMeta+1))
		wantEqual(r, "a larger meta is too large", errors.Is(err, backingqueue.ErrTooLarge), true)
	})
}

func TestQueueThatIsMadeDurableCountsTheChange(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		q, _, err := r.s.Open(2, backingqueue.Options{})
		must.Succeed(r.t, err)
		before := q.Last()
		lsn, err := q.MakeDurable()
		must.Succeed(r.t, err)
		wantEqual(r, "number of the change", lsn, before+1)
	})
}

func TestRecordsThatDoNotContinueAQueueAreNamed(t *testing.T) {
	for number, want := range map[uint64]string{6: "", 5: "record 5 follows record 5", 9: "records 6 to 8 are missing"} {
		rq := &queueRecovery{q: &queue{number: 5}, begun: true}
		rq.checkRecordNumbers(number, 1)
		if rq.what != want {
			t.Errorf("record %d gives %q, want %q", number, rq.what, want)
		}
	}
}

func TestStoreIsCompleteOnlyIfItsJournalIsWhole(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		for _, c := range []struct {
			name     string
			text     []byte
			found    *recovery
			complete bool
		}{
			{"a sound journal", completeText(3, 4, true), &recovery{newest: 1}, true},
			{"a journal that never had a file", completeText(3, 4, false), &recovery{}, true},
			{"a journal that has vanished", completeText(3, 4, true), &recovery{}, false},
			{"unknown losses", completeText(3, 4, true), &recovery{newest: 1, unknown: true}, false},
			{"a damaged record of completeness", append(completeText(3, 4, true), 'x'), &recovery{newest: 1}, false},
		} {
			must.Succeed(r.t, vfs.ReplaceFile(r.fs, r.s.dir(completeFile), c.text))
			r.s.complete.since.Store(0)
			c.found.s = r.s
			must.Succeed(r.t, c.found.checkComplete())
			wantEqual(r, c.name+": complete", r.s.CompleteSince(3), c.complete)
			wantEqual(r, c.name+": the file stays", r.sizeOf(completeFile) > 0, c.complete)
		}
	})
}

func TestCompletenessIsRecordedOnceWithTheJournalsFirstFile(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.s.noteJournal()
		wantEqual(r, "size of the record before Begin", r.sizeOf(completeFile), 0)
		r.s.Begin(3, 0)
		text, err := vfs.ReadFile(r.fs, r.s.dir(completeFile))
		must.Succeed(r.t, err)
		wantEqual(r, "record", string(text), string(completeText(3, 3, true)))
		wantEqual(r, "recorded incarnation", r.s.RecordedIncarnation(), 3)
		renames := r.fs.Count(memfs.OpRename)
		r.s.noteJournal()
		wantEqual(r, "further writes", r.fs.Count(memfs.OpRename), renames)
		r.s.complete.written = false
		r.s.noteJournal()
		wantEqual(r, "the journal's file is recorded", r.s.complete.written, true)
	})
}

func TestFormatFileIsRewrittenUnlessItNamesTheOwner(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		sound := formatFile(layoutSegments, r.s.owner)
		for _, c := range []struct {
			name           string
			text           []byte
			writes, errors int
		}{
			{"sound", sound, 0, 0},
			{"empty", nil, 1, 0},
			{"of an earlier build", []byte("warren messages 1\n"), 1, 0},
			{"with a short owner", []byte("warren messages 1\nstore 00, journal files from 1 on\n"), 1, 1},
			{"of another store", formatFile(layoutSegments, journal.Ownership{Owner: record.Owner{1}, From: 1}), 1, 1},
		} {
			must.Succeed(r.t, vfs.ReplaceFile(r.fs, r.s.dir("FORMAT"), c.text))
			writes, logged := r.fs.Count(memfs.OpRename), r.logged("rewriting a file")
			must.Succeed(r.t, r.s.checkFormat())
			got := [2]int{r.fs.Count(memfs.OpRename) - writes, r.logged("rewriting a file") - logged}
			wantEqual(r, c.name+": writes and errors", got, [2]int{c.writes, c.errors})
			wantEqual(r, c.name+": it has an owner", r.s.owner.Owner != record.Owner{}, true)
		}
	})
}

func TestStartRemovesUnfinishedSetsAndNotesTheOthers(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		must.Succeed(r.t, r.fs.MkdirAll(r.s.unfinishedPath(5)))
		set := r.setOf(1, 10)
		r.restart()
		wantEqual(r, "quarantine", r.files("data/aside"), []string{set.Name})
	})
}

func TestOnlyOldDataOfNoKnownQueueIsSweptFromQuarantine(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		set := r.setOf(1, 10)
		must.Succeed(r.t, errors.Join(vfs.WriteFile(r.fs, r.s.asidePath("file"), nil), vfs.WriteFile(r.fs, "data/aside/notes", nil)))
		time.Sleep(asideRetention - 1)
		r.s.sweepAside()
		wantEqual(r, "entries before their time", len(r.files("data/aside")), 3)
		time.Sleep(time.Nanosecond)
		r.s.sweepAside()
		wantEqual(r, "entries", slices.Sorted(slices.Values(r.files("data/aside"))), []string{set.Name, "notes"})
		wantEqual(r, "reports", r.logged("deleted after seven days"), 1)
	})
}

func TestSetWithoutANoteIsMeasuredAndCanBeRemoved(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		set := r.setOf(3, 10)
		must.Succeed(r.t, r.fs.Remove(set.Path+"/"+noteFile))
		a := r.aside(set.Name)
		wantEqual(r, "messages and bytes", [2]int64{int64(a.Set.Messages), a.Set.Bytes}, [2]int64{3, 30})
		must.Succeed(r.t, errors.Join(a.Remove(), a.Close()))
		wantEqual(r, "entries", len(r.files("data/aside")), 0)
	})
}

func TestRemovalInASetTakesExactlyItsRange(t *testing.T) {
	for last, want := range map[uint64][]uint64{3: {1, 20, 21}, 20: {1, 21}} {
		held := map[uint64]asidePlace{1: {}, 2: {}, 3: {}, 20: {}, 21: {}}
		payload := record.AppendRanges(record.Head(nil, record.TypeRemove, 1, 1), []backingqueue.Range{{First: 2, Last: last}})
		err := applySetRecord(held, 1, 0, len(payload), payload)
		if got := slices.Sorted(maps.Keys(held)); err != nil || !slices.Equal(got, want) {
			t.Errorf("the removal of 2 to %d leaves %v, %v; want %v", last, got, err, want)
		}
	}
}

func TestEpochOfAQuarantinedMessage(t *testing.T) {
	info := GiveBackInfo{Epochs: []EpochStart{{Epoch: 2, First: 3}, {Epoch: 4, First: 6}}}
	for position, want := range map[uint64]uint64{2: 0, 3: 2, 5: 2, 6: 4} {
		if got := info.EpochOf(position); got != want {
			t.Errorf("position %d is of the epoch %d, want %d", position, got, want)
		}
	}
}
