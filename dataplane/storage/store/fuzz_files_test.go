package store

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
	"warren/metadata/base/must"
)

// FuzzSmallFiles checks that FORMAT and COMPLETE are accepted only in the form in which they are written, and that no SCRUB
// postpones the scrubber beyond its interval. Each input is also tried with a valid checksum line.
func FuzzSmallFiles(f *testing.F) {
	f.Add(fmt.Appendf(nil, formatLine, layoutSegments))
	f.Add(fmt.Appendf(nil, formatLine+ownerLine, layoutPacks, "12345678", 3))
	f.Add(fmt.Appendf(nil, completeLine, 1, 2, true))
	f.Add(fmt.Appendf(nil, scrubLine, 5, 1<<40))
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, b := range [][]byte{text, fmt.Appendf(slices.Clone(text), sumLine, record.Checksum(text, nil))} {
			version, by, ok := parseFormat(b)
			if ok && !bytes.Equal(b, formatFile(version, by)) && string(b) != fmt.Sprintf(formatLine, version) {
				t.Errorf("FORMAT %q is read as version %d of %+v", b, version, by)
			}
			if since, last, written, whole := parseComplete(b); whole && !bytes.Equal(b, completeText(since, last, written)) {
				t.Errorf("COMPLETE %q is read as %d, %d, %t", b, since, last, written)
			}
		}
		r := newRig(t, Options{Passive: true})
		w := r.s.packs.Create(func(int64) {}) // SCRUB is read only if there is a pack
		w.Add(record.Location{}, []byte{byte(record.TypeAppend)})
		_, _, err := w.Finish()
		must.Succeed(r.t, err)
		must.Succeed(r.t, vfs.ReplaceFile(r.fs, r.s.dir(scrubProgressFile), text))
		if _, wait := r.s.scrubProgress(); wait < scrubDelay || wait > r.s.o.ScrubEvery {
			t.Errorf("SCRUB %q makes the scrubber wait for %v", text, wait)
		}
	})
}

// addRecordSeeds adds pairs of valid payloads of queue 1.
func addRecordSeeds(add func(first, second []byte)) {
	e, ranges := testEntry(4, 10), []backingqueue.Range{{First: 2, Last: 4}}
	entry := append(record.AppendEntry(record.Head(nil, record.TypeAppend, 1, 5), &e), e.Message.Body...)
	state := record.State{NextSeq: 9, Held: ranges, HeldValid: true, Exact: true, Delivered: ranges, Segments: []record.Segment{{File: segment.IDBit | 1}}}
	add(entry, record.AppendRanges(record.Head(nil, record.TypeRemove, 1, 6), ranges))
	add(entry, record.AppendRanges(record.Head(nil, record.TypeDelivered, 1, 6), ranges))
	add(entry, record.AppendState(record.Head(nil, record.TypeState, 1, 6), state))
	add(record.AppendManifest(nil, record.Manifest{}), record.Head(nil, record.TypeDelete, 1, 5))
}

// segmentOf returns the content of a first segment with valid checksums.
func segmentOf(payloads ...[]byte) []byte {
	frames := record.KeyedFrames(uint64(segment.IDBit|1), record.Key{1})
	b := frames.AppendHeader(nil)
	for _, p := range payloads {
		b = frames.Append(b, int64(len(b)), p, nil)
	}
	return b
}

// FuzzAsideSet fills the files of a set with the input. A set that opens yields the messages that it was found to have, in order.
func FuzzAsideSet(f *testing.F) {
	addRecordSeeds(func(first, second []byte) {
		f.Add([]byte(`{"version":1,"queue":7,"messages":1,"bytes":10}`), []byte(`{"version":1,"last":3,"messages":1}`), first, second)
	})
	f.Fuzz(func(t *testing.T, note, progress, first, second []byte) {
		r := newRig(t, Options{Passive: true})
		set := r.setOf(1, 1)
		for name, content := range map[string][]byte{noteFile: note, progressFile: progress, "0000000001.segment": segmentOf(first, second)} {
			must.Succeed(r.t, vfs.ReplaceFile(r.fs, set.Path+"/"+name, content))
		}
		a, err := r.s.OpenQuarantineSet(set.Name)
		if err != nil {
			return
		}
		a.Restart()
		var seqs []uint64
		for e, err := range a.Messages() {
			must.Succeed(r.t, err)
			seqs = append(seqs, e.Seq)
		}
		if !slices.IsSorted(seqs) || len(seqs) != len(a.places) || (len(seqs) < a.Set.Messages && len(a.Damage) == 0) {
			t.Errorf("a set of %d messages yields %v, and the damage is %q", a.Set.Messages, seqs, a.Damage)
		}
		must.Succeed(r.t, a.Close())
	})
}

// hasHugePositions reports whether a payload names positions that FuzzReplay leaves out. Recovery believes a State that has passed its
// checksum, and takes memory and time for each position that the State calls held or lost. The highest position cannot be held.
func hasHugePositions(payload []byte) bool {
	const most = 1 << 16
	rec, _ := record.Decode(payload)
	huge := func(r backingqueue.Range) bool { return r.First > most || r.Last > most }
	return rec.Entry.Seq > most || slices.ContainsFunc(slices.Concat(rec.State.Held, rec.State.Lost), huge)
}

// FuzzReplay adds two records with valid checksums to the journal, or to a segment of a queue. If the store opens, each queue's count
// must agree with the messages that can be read.
func FuzzReplay(f *testing.F) {
	addRecordSeeds(func(first, second []byte) {
		f.Add(first, second, false)
		f.Add(first, second, true)
	})
	f.Fuzz(func(t *testing.T, first, second []byte, inSegment bool) {
		if len(first) == 0 || len(second) == 0 || hasHugePositions(first) || hasHugePositions(second) {
			return
		}
		r := newRig(t, Options{Passive: true})
		q, _ := r.open(1)
		r.fill(q, 1, 3, 10)
		if inSegment {
			must.Succeed(r.t, r.fs.MkdirAll(r.s.queueDir(1)))
			must.Succeed(r.t, vfs.WriteFile(r.fs, r.s.queueDir(1)+"/0000000001.segment", segmentOf(first, second)))
		} else {
			for _, payload := range [][]byte{first, second} {
				_, err := r.s.j.Put(journal.NewStream(nil), 0, payload, nil, false)
				must.Succeed(r.t, err)
			}
		}
		r.stop()
		s, err := Open(r.o)
		if err != nil {
			return
		}
		defer s.Close()
		for _, id := range s.IDs() {
			q, _, err := s.Open(id, backingqueue.Options{Durable: true})
			must.Succeed(r.t, err)
			readable := 0
			for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
				if e, held, err := q.Get(seq); err == nil && held && e.Seq == seq {
					readable++
				}
			}
			if counted := q.Stats().Messages; counted != readable {
				t.Errorf("queue %d counts %d messages, and %d can be read", id, counted, readable)
			}
		}
	})
}
