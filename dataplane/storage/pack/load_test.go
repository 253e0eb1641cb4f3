package pack

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

var twoMessages = []stored{{1, 1, 100}, {1, 2, 100}}

// A start reads the index and the header of a sound pack. It neither reads the messages nor writes anything.
func TestStartTrustsTheIndex(t *testing.T) {
	r := newRig(t)
	p := r.write(twoMessages...)
	before := r.info(p.ID)
	r.damage(p, 1)
	writes := r.fs.Count(memfs.OpWrite)
	r.wantLoaded(r.Manifest(nil), "1 has 1", "1 has 2")
	if got := r.info(p.ID); got != before {
		t.Errorf("the pack is %+v after the start, and was %+v", got, before)
	}
	if n := r.fs.Count(memfs.OpWrite) - writes; n != 0 || r.log.Len() != 0 {
		t.Errorf("the start wrote %d times, and logged %q", n, &r.log)
	}
}

// The pack is damaged here, so only the other copy of the index can list its second message.
func TestIndexIsRepairedFromItsCopy(t *testing.T) {
	for name, harm := range map[string]func(r *rig, p Source, path string) error{
		"missing":   func(r *rig, _ Source, path string) error { return r.fs.Remove(path) },
		"damaged":   func(r *rig, _ Source, path string) error { return r.fs.FlipBit(path, record.MaxHeader+20, 0) },
		"truncated": func(r *rig, _ Source, path string) error { return r.replace(path, []byte("W")) },
		"of a pack with another size": func(r *rig, p Source, path string) error {
			p.Size++
			frames := indexFrames(p.Pack)
			return r.replace(path, frames.Append(frames.AppendHeader(nil), frames.HeaderSize(), r.encodeIndex(p.Pack, listOf()), nil))
		},
	} {
		for _, suffix := range indexSuffixes {
			t.Run(name+suffix, func(t *testing.T) {
				r := newRig(t)
				p := r.write(twoMessages...)
				r.damage(p, 1)
				must.Succeed(r.t, harm(r, p, r.indexPath(p.ID, suffix)))
				locations, complete, err := r.Locations(p.Pack)
				must.Succeed(r.t, err)
				if !complete || locations.Len() != 2 {
					t.Errorf("%d messages are listed, and complete is %v; want both messages", locations.Len(), complete)
				}
				if r.readIndex(p.Pack, suffix) == nil || !strings.Contains(r.log.String(), r.indexPath(p.ID, suffix)) {
					t.Errorf("the copy was not written again, or the log does not name it: %q", &r.log)
				}
			})
		}
	}
}

func (r *rig) replace(path string, content []byte) error {
	return errors.Join(r.fs.Remove(path), vfs.WriteFile(r.fs, path, content))
}

func (r *rig) removeIndex(p Source) {
	r.t.Helper()
	for _, suffix := range indexSuffixes {
		must.Succeed(r.t, r.fs.Remove(r.indexPath(p.ID, suffix)))
	}
}

func TestSoundIndexIsNotWrittenAgain(t *testing.T) {
	r := newRig(t)
	p := r.write(twoMessages...)
	syncs := r.fs.Count(memfs.OpSyncDir)
	_, complete, err := r.Locations(p.Pack)
	if n := r.fs.Count(memfs.OpSyncDir) - syncs; err != nil || !complete || n != 0 || r.log.Len() != 0 {
		t.Errorf("complete is %v, the error %v; there were %d syncs, and the log has %q", complete, err, n, &r.log)
	}
}

func TestIndexIsRebuiltFromThePackInOrder(t *testing.T) {
	r := newRig(t)
	p := r.write(stored{2, 1, 10}, stored{1, 3, 10}, stored{1, 2, 10})
	r.removeIndex(p)
	r.wantLoaded(r.Manifest(nil), "1 has 2", "1 has 3", "1 has 1")
	r.wantFiles("d", "0000000001.index", "0000000001.index2")
}

// A pack that was a journal file also has messages that a synchronisation has inserted, and records that are no messages.
func TestRebuiltIndexListsInsertedMessages(t *testing.T) {
	r := newRig(t)
	w := r.Create(func(int64) {})
	w.Add(record.Location{}, record.AppendEntry(record.Head(nil, record.TypeInsert, 1, 1), &backingqueue.Entry{Seq: 7}))
	w.Add(record.Location{}, record.AppendRanges(record.Head(nil, record.TypeRemove, 1, 2), []backingqueue.Range{{First: 1, Last: 1}}))
	r.removeIndex(r.finish(w))
	r.wantLoaded(r.Manifest(nil), "1 has 7")
}

// An index made from a damaged pack would hide the damage from the next start.
func TestDamagedPackGetsNoNewIndex(t *testing.T) {
	r := newRig(t)
	p := r.write(twoMessages...)
	r.removeIndex(p)
	r.damage(p, 0)
	r.wantLoaded(r.Manifest(nil), "1 is damaged", "1 has 2")
	r.wantFiles("d")
}

func TestIndexHasPrioritiesOnlyOnRequest(t *testing.T) {
	r := newRig(t)
	for _, want := range []bool{false, true} {
		locations, _, err := r.Locations(r.write(twoMessages...).Pack)
		must.Succeed(r.t, err)
		if _, known := (Source{Wanted: locations}).list()[0].Priority.Get(); known != want {
			t.Errorf("the priority is known: %v, want %v", known, want)
		}
		r.IndexPriorities()
	}
}

func TestIndexSizeCoversBothCopies(t *testing.T) {
	r := newRig(t)
	p := r.write(twoMessages...)
	content, err := vfs.ReadFile(r.fs, r.indexPath(p.ID, indexSuffixes[0]))
	must.Succeed(r.t, err)
	onDisk := int64(2 * len(content))
	if got := r.info(p.ID).IndexSize; got < onDisk || got > onDisk+2*record.MaxOverhead {
		t.Errorf("IndexSize is %d for %d bytes on disk", got, onDisk)
	}
}

func TestStartReportsWhatIsWrongWithAPack(t *testing.T) {
	rewrite := func(r *rig, p Source, change func(content []byte) []byte) {
		content, err := vfs.ReadFile(r.fs, r.Path(p.ID))
		must.Succeed(r.t, err)
		must.Succeed(r.t, r.replace(r.Path(p.ID), change(content)))
	}
	withHeader := func(r *rig, p Source, frames record.Frames) []string {
		rewrite(r, p, func(b []byte) []byte { return append(frames.AppendHeader(nil), b[record.MaxHeader:]...) })
		return []string{"foreign " + r.Path(p.ID), "1 was replaced by a different file", "1 lost 1", "1 lost 2"}
	}
	for name, harm := range map[string]func(r *rig, p Source) (want []string){
		"missing": func(r *rig, p Source) []string {
			must.Succeed(r.t, r.fs.Remove(r.Path(p.ID)))
			return []string{"1 is missing", "1 lost 1", "1 lost 2"}
		},
		"missing with its index": func(r *rig, p Source) []string {
			must.Succeed(r.t, r.fs.Remove(r.Path(p.ID)))
			r.removeIndex(p)
			return []string{"1 is missing"}
		},
		"damaged header": func(r *rig, p Source) []string {
			must.Succeed(r.t, r.fs.FlipBit(r.Path(p.ID), 20, 0))
			return []string{"1 has no readable header", "1 has 1", "1 has 2"}
		},
		"truncated": func(r *rig, p Source) []string {
			rewrite(r, p, func(b []byte) []byte { return b[:len(b)-1] })
			return []string{fmt.Sprintf("1 is damaged from %d to %d", p.Size-1, p.Size), "1 has 1", "1 lost 2"}
		},
		"another key":    func(r *rig, p Source) []string { return withHeader(r, p, record.KeyedFrames(p.Header, record.Key{1})) },
		"another number": func(r *rig, p Source) []string { return withHeader(r, p, record.KeyedFrames(p.Header+1, p.Key)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			p := r.write(twoMessages...)
			r.wantLoaded(r.Manifest(nil), harm(r, p)...)
			if !r.info(p.ID).Damaged {
				t.Error("the pack is not marked as damaged")
			}
			if fault, err := r.Inspect(p.Pack); fault == "" || err != nil {
				t.Errorf("Inspect finds %q, %v", fault, err)
			}
		})
	}
}

func TestManifestDecidesWhichUnlistedPacksStay(t *testing.T) {
	r := newRig(t)
	dropped := r.write(stored{1, 1, 10})
	r.write(stored{1, 2, 10})
	m := r.Manifest([]Info{r.info(dropped.ID)})
	newer := r.write(stored{1, 3, 10})
	for _, name := range []string{"0000000001", "7.pack", "notes.pack"} {
		must.Succeed(r.t, vfs.WriteFile(r.fs, "j/"+name, nil))
	}
	r.wantLoaded(m, "2 has 2", "3 has 3")
	r.wantFiles("j", "0000000001", "0000000002.pack", "0000000003.pack", "7.pack", "notes.pack")
	r.wantFiles("d", "0000000002.index", "0000000002.index2", "0000000003.index", "0000000003.index2")
	if got := r.info(newer.ID).Pack; got != newer.Pack || r.Next() != newer.ID+1 {
		t.Errorf("the newest pack is %+v and the next ID %d, want %+v and the ID after it", got, r.Next(), newer.Pack)
	}
}

func TestUnlistedPackWithoutAHeaderIsMovedAwayAndKeepsItsID(t *testing.T) {
	r := newRig(t)
	p := r.write(twoMessages...)
	must.Succeed(r.t, r.fs.FlipBit(r.Path(p.ID), 20, 0))
	r.wantLoaded(record.Manifest{}, "1 has no readable header", "foreign "+r.Path(p.ID))
	if r.Has(p.ID) || r.Next() != p.ID+1 {
		t.Errorf("the set has the pack: %v; the next ID is %d, want %d", r.Has(p.ID), r.Next(), p.ID+1)
	}
}

// A pack that cannot be opened at present is not lost, so the start fails.
func TestStartFailsIfAPackCannotBeOpened(t *testing.T) {
	r := newRig(t)
	p := r.write(twoMessages...)
	r.fs.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpOpen && op.Path == "j/0000000001.pack" {
			return errDisk
		}
		return nil
	})
	for _, m := range []record.Manifest{r.Manifest(nil), {}} {
		r.reopen()
		if err := r.Load(m, loaded{}); !errors.Is(err, errDisk) {
			t.Errorf("Load returns %v with the manifest %+v", err, m)
		}
	}
	r.removeIndex(p)
	if _, _, err := r.Locations(p.Pack); !errors.Is(err, errDisk) {
		t.Errorf("Locations returns %v", err)
	}
}
