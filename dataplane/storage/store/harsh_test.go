package store

import (
	"log/slog"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// fullFS simulates a disk that runs out of space.
type fullFS struct {
	vfs.FS
	room atomic.Int64 // free bytes; -1 is unlimited
}

type fullFile struct {
	vfs.File
	fs *fullFS
}

func (f *fullFS) Create(p string) (vfs.File, error) {
	h, err := f.FS.Create(p)
	return &fullFile{h, f}, err
}
func (f *fullFS) Open(p string) (vfs.File, error) {
	h, err := f.FS.Open(p)
	return &fullFile{h, f}, err
}
func (f *fullFile) Allocate(end int64) error { return unix.ENOSPC } // the journal falls back to plain writes
func (f *fullFile) WriteAt(b []byte, off int64) (int, error) {
	room := f.fs.room.Load()
	if room < 0 || int64(len(b)) <= room {
		return f.File.WriteAt(b, off)
	}
	n, _ := f.File.WriteAt(b[:room], off) // a short write, as on a real disk
	return n, unix.ENOSPC
}

// forgedBody returns a message body with a valid mark for every offset at which it may be stored, each followed by records that delete the
// victims.
func forgedBody(size int, victims []backingqueue.ID) []byte {
	b := make([]byte, 0, size)
	for file := uint64(1); file <= 200; file++ { // the client can only guess the file number …
		for start := int64(70); start < 130; start++ { // … and the length of the record's header
			b = record.AppendMark(b, file, start+int64(len(b)))
			for _, v := range victims {
				p := record.Head(nil, record.TypeDelete, v, 0)
				b = record.AppendFrame(b, uint32(len(p)), record.Checksum(p, nil))
				b = append(b, p...)
			}
		}
	}
	return b[:size] // truncated to fit
}

// Recovery must not parse a message body as records, even if the disk filled up while that message was being written.
func TestForgedRecordsInABody(t *testing.T) {
	fs := &fullFS{FS: memfs.New()}
	fs.room.Store(-1)
	o := Options{Dir: "data", FS: fs, JournalFileSize: 1 << 20, Log: slog.New(slog.DiscardHandler), OnFatal: func(error) {}}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	victim, _, _ := s.Open(1, backingqueue.Options{Durable: true})
	for i := range uint64(100) {
		if _, err := victim.Append(backingqueue.Entry{Seq: i + 1, Message: message.Message{Persistent: true, Body: []byte("x")}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.j.Flush(); err != nil {
		t.Fatal(err)
	}
	own, _, _ := s.Open(2, backingqueue.Options{Durable: true})
	body := forgedBody(1200<<10, []backingqueue.ID{1})
	fs.room.Store(1000 << 10) // less than the message needs
	_, _ = own.Append(backingqueue.Entry{Seq: 1, Message: message.Message{Persistent: true, Exchange: "", RoutingKey: "mine", Properties: []byte{0x10, 0, 2}, Body: body}})
	if s.j.Flush() == nil {
		t.Fatal("the disk was not full")
	}
	_ = s.Close()

	fs.room.Store(-1) // space was freed and the node restarts
	if s, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	again, rec, err := s.Open(1, backingqueue.Options{Durable: true})
	if err != nil {
		t.Fatal(err)
	}
	if n := again.Stats().Messages; n != 100 {
		t.Errorf("the other queue kept %d of 100 confirmed messages; recovery: %+v", n, rec)
	}
}
