package pack

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

var errDisk = errors.New("input/output error")

// rig is a Set on a file system in memory, with what it has logged.
type rig struct {
	*Set
	t   *testing.T
	fs  *memfs.FS
	log bytes.Buffer
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, fs: memfs.New()}
	must.Succeed(r.t, errors.Join(r.fs.MkdirAll("j"), r.fs.MkdirAll("d")))
	r.reopen()
	return r
}

// reopen replaces the Set by an empty one over the same files, as a start does.
func (r *rig) reopen() {
	r.Set = New(Options{
		FS: vfs.NewDescriptorLimitedFS(r.fs, 8, func(error) {}), Dir: "j", Indexes: "d", Log: slog.New(slog.NewTextHandler(&r.log, nil)),
		Pool: memory.NewPool(minBatchMemory),
	})
}

// stored is a message of a test, with the size of its body.
type stored struct {
	queue backingqueue.ID
	seq   uint64
	size  int
}

func (m stored) payload() []byte {
	e := backingqueue.Entry{Seq: m.seq}
	e.Message.Body = bytes.Repeat([]byte{byte(m.seq)}, m.size)
	return append(record.AppendEntry(record.Head(nil, record.TypeAppend, m.queue, m.seq), &e), e.Message.Body...)
}

func (m stored) addTo(w *Writer) {
	w.Add(record.Location{Queue: m.queue, Seq: m.seq, Body: uint32(m.size), Priority: record.KnownPriority(0)}, m.payload())
}

// write makes a pack of the messages, and returns it with all of them wanted.
func (r *rig) write(messages ...stored) Source {
	r.t.Helper()
	w := r.Create(func(int64) {})
	for _, m := range messages {
		m.addTo(w)
	}
	return r.finish(w)
}

func (r *rig) finish(w *Writer) Source {
	r.t.Helper()
	id, locations, err := w.Finish()
	must.Succeed(r.t, err)
	return Source{r.info(id).Pack, locations}
}

func (r *rig) info(id uint32) Info {
	r.t.Helper()
	p, ok := r.Info(id)
	if !ok {
		r.t.Fatalf("the set lacks %s", r.Path(id))
	}
	return p
}

func (s Source) list() []record.Location { return slices.Collect(s.Wanted.All) }

// wantContent reads a pack, and compares it with the messages.
func (r *rig) wantContent(p Source, messages ...stored) {
	r.t.Helper()
	if p.Wanted.Len() != len(messages) {
		r.t.Fatalf("the pack has %d messages, want %d", p.Wanted.Len(), len(messages))
	}
	for i, l := range p.list() {
		b := make([]byte, l.Size)
		_, frames, err := r.ReadAt(p.ID, b, int64(l.Off))
		must.Succeed(r.t, err)
		payload, err := frames.Payload(b, int64(l.Off))
		must.Succeed(r.t, err)
		if m := messages[i]; l.Queue != m.queue || l.Seq != m.seq || !bytes.Equal(payload, m.payload()) {
			r.t.Fatalf("message %d of the pack is %+v, want %+v with its content", i, l, m)
		}
	}
}

// damage changes the last byte of a pack's message with the index i.
func (r *rig) damage(p Source, i int) {
	r.t.Helper()
	must.Succeed(r.t, r.fs.FlipBit(r.Path(p.ID), p.list()[i].End()-1, 0))
}

// failAt makes the nth operation of a kind fail, counted from 1.
func (r *rig) failAt(kind memfs.OpKind, n int) {
	r.fs.Fault(func(op memfs.Op) error {
		if op.Kind != kind {
			return nil
		}
		n--
		if n == 0 {
			return errDisk
		}
		return nil
	})
}

func (r *rig) wantFiles(dir string, want ...string) {
	r.t.Helper()
	names, err := r.fs.ReadDir(dir)
	must.Succeed(r.t, err)
	slices.Sort(names)
	if !slices.Equal(names, want) {
		r.t.Fatalf("the directory %s has %q, want %q", dir, names, want)
	}
}

// transcript is a Loader that notes each call. It names a pack by the number in its file's name.
type transcript struct {
	fs    vfs.FS
	lines []string
}

func (tr *transcript) Message(pack uint32, l record.Location, lost bool) {
	verb := "has"
	if lost {
		verb = "lost"
	}
	tr.lines = append(tr.lines, fmt.Sprintf("%d %s %d", pack&^IDBits, verb, l.Seq))
}

func (tr *transcript) Damaged(pack uint32, what string) {
	tr.lines = append(tr.lines, fmt.Sprintf("%d %s", pack&^IDBits, what))
}

func (tr *transcript) Foreign(path string) error {
	tr.lines = append(tr.lines, "foreign "+path)
	return tr.fs.Remove(path)
}

// wantLoaded starts anew with a manifest, and compares what the Loader is told.
func (r *rig) wantLoaded(m record.Manifest, want ...string) {
	r.t.Helper()
	r.reopen()
	tr := transcript{fs: r.fs}
	must.Succeed(r.t, r.Load(m, &tr))
	if !slices.Equal(tr.lines, want) {
		r.t.Fatalf("the loader was told %q, want %q", tr.lines, want)
	}
}

func (*transcript) Obsolete(record.Pack) bool { return false }
