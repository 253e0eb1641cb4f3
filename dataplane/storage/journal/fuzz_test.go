package journal

import (
	"errors"
	"log/slog"
	"slices"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// FuzzLoadDigest gives a damaged journal file a digest with valid checksums and arbitrary items. Whatever the digest says, Load must
// show each whole record of the file exactly once and in order, or fail, and Replay must show the same.
func FuzzLoadDigest(f *testing.F) {
	frames := record.KeyedFrames(1, record.Key{1})
	content := frames.AppendHeader(nil)
	var digester record.Digester
	var offsets []uint32
	for n := uint64(1); n <= 6; n++ {
		p := record.AppendEntry(record.Head(nil, record.TypeAppend, 1, n), &backingqueue.Entry{Seq: n})
		if n%3 == 0 {
			p = payload(n)
		}
		digester.Add(p)
		offsets = append(offsets, uint32(len(content)))
		content = frames.Append(content, int64(len(content)), p, nil)
	}
	content = frames.AppendMark(content, int64(len(content)))
	items := digester.Take(nil)
	f.Add(int64(len(content)), items, uint8(1))
	f.Add(int64(len(content)+100), items, uint8(2))
	f.Add(int64(0), []byte{}, uint8(5))
	f.Fuzz(func(t *testing.T, end int64, items []byte, victim uint8) {
		lost := int(victim) % len(offsets)
		damaged := slices.Clone(content)
		damaged[int(offsets[lost])+frames.FrameSize()] ^= 1
		digestFrames := digestFrames(&File{ID: 1, frames: frames})
		digest := digestFrames.Append(digestFrames.AppendHeader(nil), digestFrames.HeaderSize(), record.DigestHead(end), items)
		fsys := memfs.New()
		err := errors.Join(fsys.MkdirAll("j"), fsys.MkdirAll("d"),
			vfs.WriteFile(fsys, "j/0000000001.journal", damaged), vfs.WriteFile(fsys, "d/0000000001.digest", digest))
		if err != nil {
			t.Fatal(err)
		}
		var shown []uint32
		note := visit(func(pos Pos, _ []byte) error {
			if pos.Size > 0 {
				shown = append(shown, pos.Off)
			}
			return nil
		})
		j, damages, err := Load(Options{FS: fsys, Dir: "j", Digests: "d", Log: slog.New(slog.DiscardHandler)}, note)
		if err != nil {
			return
		}
		defer func() { _ = j.Abandon() }()
		whole := slices.Delete(slices.Clone(offsets), lost, lost+1)
		if err := j.Replay(note); err != nil || len(damages) != 1 || !slices.Equal(shown, slices.Concat(whole, whole)) {
			t.Errorf("Load and Replay showed the records at %v, want twice %v; damages %v, error %v", shown, whole, damages, err)
		}
	})
}
