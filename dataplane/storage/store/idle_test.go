package store

import (
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

const (
	mib = 1 << 20
	// smallFloor is the floor of a disk of smallTotal bytes, and reserveMost that of largeTotal bytes.
	smallFloor             = reserveLeast
	smallTotal, largeTotal = 128 * mib, 2048 * mib
)

// idleStore is a store without a janitor and a pager, in virtual time. Its figures change only through the test's own calls.
type idleStore struct {
	*rig
	d    *space
	q    backingqueue.Queue // queue 1, whose first message is durable
	lows int                // how often OnLow was called
}

// withIdleStore runs a test on a disk of total bytes. Journal files have 1 MiB, and four are kept.
func withIdleStore(t *testing.T, total int64, test func(r *idleStore)) {
	synctest.Test(t, func(t *testing.T) {
		r := &idleStore{rig: &rig{t: t, fs: memfs.New(), log: &logBuffer{}}}
		r.fs.Limit(total)
		r.o = Options{
			Dir: "data", FS: r.fs, Log: slog.New(slog.NewTextHandler(r.log, nil)), Passive: true, Budget: 16 * mib, JournalFileSize: mib,
			OnLow: func() { r.lows++ },
		}
		r.start()
		r.d = &r.s.space
		r.q, _ = r.open(1)
		r.fill(r.q, 1, 1, 100)
		r.flush()
		must.Succeed(r.t, r.s.measure())
		test(r)
	})
}

// wantEqual compares two values, and follows their pointers.
func wantEqual[T any](r *idleStore, what string, got, want T) {
	r.t.Helper()
	if !reflect.DeepEqual(got, want) {
		r.t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func (r *idleStore) logged(text string) int { return strings.Count(r.log.String(), text) }

func (r *idleStore) sizeOf(name string) int64 { return sizeOf(r.fs, r.s.dir(name)) }

// reported is the free space according to the file system.
func (r *idleStore) reported() int64 {
	sp, err := r.fs.Space("")
	must.Succeed(r.t, err)
	return int64(sp.Free)
}

// leaveFree resizes the disk so that it reports so many bytes as free, and measures it.
func (r *idleStore) leaveFree(bytes int64) {
	r.leave(bytes)
	must.Succeed(r.t, r.s.measure())
}

// leaveRoom is leaveFree for the room that messages may take.
func (r *idleStore) leaveRoom(bytes int64) {
	r.leaveFree(bytes + r.d.floor - r.s.j.PreallocatedBytes())
}

// woken reports whether a background goroutine has been asked to work since the last call.
func woken(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// unread is a pack.Loader that ignores everything.
type unread struct{}

func (unread) Message(uint32, record.Location, bool) {}
func (unread) Damaged(uint32, string)                {}
func (unread) Foreign(string) error                  { return nil }

// listPack makes the store count with a pack that has no file.
func (r *idleStore) listPack(size, live int64) {
	id := r.s.packs.Next()
	must.Succeed(r.t, r.s.packs.Load(record.Manifest{Packs: []record.Pack{{ID: id, Size: size}}}, unread{}))
	r.s.packs.AddLive(id, live)
}

// packOf describes a pack with the given bytes of live and dead messages.
func packOf(live, garbage int64) pack.Info {
	return pack.Info{Pack: record.Pack{ID: pack.IDBits + 1, Size: record.MaxHeader + live + garbage}, Live: live}
}

func (unread) Obsolete(record.Pack) bool { return false }
