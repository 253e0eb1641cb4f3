package pack

import (
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// fuzzPack is the pack that onePack writes. Its key is fixed, so that a seed can name the pack.
var fuzzPack = record.Pack{ID: IDBits + 1, Header: 1, Key: record.Key{1}}

// onePack returns an empty Set whose directory holds a pack of five messages, without an index.
func onePack(t testing.TB) (s *Set, p record.Pack, written []record.Location) {
	fsys := memfs.New()
	s = New(Options{FS: vfs.NewDescriptorLimitedFS(fsys, 8, func(error) {}), Dir: "j", Indexes: "d", Log: slog.New(slog.DiscardHandler)})
	p = fuzzPack
	content := p.Frames().AppendHeader(nil)
	for seq := uint64(1); seq <= 5; seq++ {
		rec := record.Record{Queue: 1, Entry: backingqueue.Entry{Seq: seq}}
		rec.Entry.Message.Body = []byte("body")
		off := len(content)
		content = p.Frames().Append(content, int64(off), record.AppendEntry(record.Head(nil, record.TypeAppend, 1, seq), &rec.Entry), []byte("body"))
		written = append(written, record.Locate(&rec, int64(off), len(content)-off))
	}
	p.Size = int64(len(content))
	if err := errors.Join(fsys.MkdirAll("j"), fsys.MkdirAll("d"), vfs.WriteFile(fsys, s.Path(p.ID), content)); err != nil {
		t.Fatal(err)
	}
	return s, p, written
}

func listOf(locations ...record.Location) *record.Locations {
	list := &record.Locations{}
	for _, l := range locations {
		list.Add(l)
	}
	return list
}

// loaded is a Loader that keeps the locations of each pack.
type loaded map[uint32][]record.Location

func (l loaded) Message(pack uint32, at record.Location, _ bool) { l[pack] = append(l[pack], at) }
func (l loaded) Damaged(uint32, string)                          {}
func (l loaded) Foreign(string) error                            { return nil }

// loadAndCopy does what a start and the janitor do. Every message that is listed must lie within its pack, and must be either
// copied or reported as damaged.
func loadAndCopy(t *testing.T, s *Set, m record.Manifest, inputSize int) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	found := loaded{}
	if err := s.Load(m, found); err != nil {
		return
	}
	for _, p := range s.Files() {
		for _, l := range found[p.ID] {
			if l.End() > p.Size || l.Body > l.Size {
				t.Fatalf("a pack of %d bytes lists %+v", p.Size, l)
			}
		}
		s.RemoveLive(p.ID, 0, AtOnce)
		w, damaged := s.Create(func(int64) {}), 0
		if err := s.Copy(w, []Source{{p.Pack, listOf(found[p.ID]...)}}, func(uint32, record.Location) { damaged++ }); err != nil {
			t.Fatal(err)
		}
		if copied := w.locations.Len(); copied+damaged != len(found[p.ID]) {
			t.Errorf("of %d messages, %d were copied and %d are damaged", len(found[p.ID]), copied, damaged)
		}
		w.Abandon()
	}
	runtime.ReadMemStats(&after)
	if got, most := after.TotalAlloc-before.TotalAlloc, uint64(4*maxReadSize*(len(m.Packs)+1)+1024*inputSize); got > most {
		t.Errorf("an input of %d bytes made the Set allocate %d bytes", inputSize, got)
	}
}

// FuzzLoadIndex stores the input as a pack's index, with valid checksums.
func FuzzLoadIndex(f *testing.F) {
	_, p, written := onePack(f)
	f.Add(record.AppendIndex(nil, p, listOf(written...)))
	f.Add(record.AppendIndex(nil, p, listOf(written[3], written[1], written[1])))
	f.Add(record.AppendIndex(nil, p, listOf(record.Location{Queue: 1, Off: 40, Size: 1 << 31})))
	f.Add(record.AppendIndex(nil, p, listOf(record.Location{Queue: 1, Off: 40, Size: 20, Body: 1 << 31})))
	f.Add(record.AppendIndex(nil, p, listOf(record.Location{Queue: 1, Off: 40, Size: 100}, record.Location{Queue: 1, Seq: 1, Off: 41, Size: 20})))
	f.Fuzz(func(t *testing.T, index []byte) {
		s, p, _ := onePack(t)
		s.writeIndex(p, index, indexSuffixes[:]...)
		loadAndCopy(t, s, record.Manifest{Next: p.ID + 1, Packs: []record.Pack{p}}, len(index))
	})
}

// FuzzLoadManifest loads a Set with the manifest that the input decodes to.
func FuzzLoadManifest(f *testing.F) {
	_, p, _ := onePack(f)
	f.Add(record.AppendManifest(nil, record.Manifest{}))
	for _, size := range []int64{p.Size, p.Size - 9, 1 << 40, 0, -1} {
		p.Size = size
		f.Add(record.AppendManifest(nil, record.Manifest{Next: p.ID + 1, Packs: []record.Pack{p}}))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		if rec, err := record.Decode(payload); err == nil && rec.Manifest != nil {
			s, _, _ := onePack(t)
			loadAndCopy(t, s, *rec.Manifest, len(payload))
		}
	})
}

// An index that lists a message outside its pack is rebuilt from the pack, like an index with a bad checksum.
func TestImpossibleIndexIsRebuilt(t *testing.T) {
	s, p, written := onePack(t)
	s.writeIndex(p, record.AppendIndex(nil, p, listOf(record.Location{Queue: 1, Off: 40, Size: 1 << 31})), indexSuffixes[:]...)
	found := loaded{}
	if err := s.Load(record.Manifest{Next: p.ID + 1, Packs: []record.Pack{p}}, found); err != nil || !slices.Equal(found[p.ID], written) {
		t.Errorf("the pack lists %+v, %v; want %+v", found[p.ID], err, written)
	}
}

func (loaded) Obsolete(record.Pack) bool { return false }
