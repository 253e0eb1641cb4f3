package snapshot

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/must"
)

// tapped is a real store with a tap.
type tapped struct {
	*Tap
	t     *testing.T
	whole bool
}

func newTapped(t *testing.T) *tapped {
	s, err := store.Open(store.Options{Dir: "/queues", FS: memfs.New()})
	must.Succeed(t, err)
	t.Cleanup(func() { must.Succeed(t, s.Close()) })
	q, _, err := s.Open(1, backingqueue.Options{})
	must.Succeed(t, err)
	c := &tapped{t: t, whole: true}
	c.Tap = NewTap(q, func() bool { return c.whole })
	return c
}

func (c *tapped) publish(n int, body []byte) {
	for range n {
		_, err := c.Append(backingqueue.Entry{Seq: max(c.Stats().NextSeq, 1), Message: message.Message{Body: body}})
		must.Succeed(c.t, err)
	}
}

func (c *tapped) purge() {
	_, err := c.Remove(Between(0, 1000))
	must.Succeed(c.t, err)
}

// found returns the positions below 1000 that a session can read.
func (c *tapped) found(s *Sessions) (all Set) {
	for wanted := Between(1, 1000); len(wanted) > 0; {
		b, err := Collect(s.Getter(7, 1, c.Cursor()), nil, wanted)
		must.Succeed(c.t, err)
		all, wanted = Union(all, b.Positions), wanted.Without(Between(0, b.Next))
	}
	return all
}

func TestTapKeepsWhatTheBackupHasNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := newTapped(t), new(Sessions)
		c.publish(5, []byte("x"))
		must.Succeed(t, s.Watch(7, c.Tap, Target{Queue: 1, From: 4}))
		c.publish(2, []byte("x"))
		next, err := s.Mark(7, 1, c.Tap)
		c.publish(2, []byte("x"))
		c.purge()
		if got := c.found(s); err != nil || next != 8 || !slices.Equal(got, Between(4, 8)) {
			t.Errorf("kept %v up to the mark %d (%v), want 4 to 7", got, next, err)
		}
		time.Sleep(sessionLife + time.Second)
		if got := c.found(s); len(got) > 0 || s.kept != [2]int{} {
			t.Errorf("a session without its tool keeps %v in %v bytes", got, s.kept)
		}
	})
}

func TestTapKeepsNothingThatWasServed(t *testing.T) {
	c, s := newTapped(t), &Sessions{Pool: memory.NewPool(1 << 20)}
	defer s.End(7)
	c.publish(9, []byte("x"))
	must.Succeed(t, s.Watch(7, c.Tap, Target{Queue: 1}))
	s.MarkSent(7, 1, Block{Positions: Between(4, 7), Next: 7})
	c.purge()
	if !slices.Equal(c.found(s), Union(Between(1, 4), Between(7, 10))) {
		t.Errorf("kept %v, want all but 4 to 6", c.found(s))
	}
	s.MarkSent(7, 1, Block{Positions: c.found(s), Next: 10})
	if len(c.found(s)) > 0 || s.Pool.Used() != 0 {
		t.Errorf("%v are still kept, in %d bytes", c.found(s), s.Pool.Used())
	}
}

// Messages leave in any order, so the runs overlap. Their sizes put them across the pieces of the spool.
func TestTapReadsBackWhatItHasSpilled(t *testing.T) {
	const n = 600
	c, s := newTapped(t), &Sessions{Pool: memory.NewPool(4 << 20), Spool: spool.New(tempFiles(t.TempDir()))}
	defer s.End(7)
	body := func(at uint64) []byte { return bytes.Repeat([]byte{byte(at)}, int(at*at*31%90_000)) }
	for at := range uint64(n) {
		c.publish(1, body(at+1))
	}
	must.Succeed(t, s.Watch(7, c.Tap, Target{Queue: 1}))
	for i := range uint64(n) {
		_, err := c.Remove(Between(i*7%n+1, i*7%n+2))
		must.Succeed(t, err)
	}
	get := s.Getter(7, 1, c.Cursor())
	for at := uint64(1); at <= n; at++ {
		if e, ok, err := get(at); err != nil || !ok || !bytes.Equal(e.Message.Body, body(at)) {
			t.Fatalf("position %d has %d bytes: %v, %v", at, len(e.Message.Body), ok, err)
		}
	}
	if s.Spool.Bytes() == 0 {
		t.Error("nothing was spilled")
	}
}

type tempFiles string

func (tempFiles) HasRoom(int64) bool            { return true }
func (d tempFiles) Create() (spool.File, error) { return os.CreateTemp(string(d), "") }

func TestDuesCrossTheNetwork(t *testing.T) {
	sent, got := RetryTimes{{1, 1_800_000_000_000}, {2, 1_800_000_000_000}, {1 << 40, 1_700_000_000_000}}, RetryTimes{}
	b, _ := sent.MarshalBinary()
	must.Succeed(t, got.UnmarshalBinary(b))
	if !slices.Equal(got, sent) {
		t.Errorf("%v arrive as %v", sent, got)
	}
	for _, bad := range [][]byte{b[:len(b)-1], {1}, {1, 2, 0, 2}} {
		if got.UnmarshalBinary(bad) == nil {
			t.Errorf("%v pass for %v", bad, got)
		}
	}
}

func TestTapKeepsLimitedBytes(t *testing.T) {
	const half = 8 << 20
	c, s := newTapped(t), &Sessions{Pool: memory.NewPool(2 * half)}
	defer s.End(7)
	must.Succeed(t, s.Watch(7, c.Tap, Target{Queue: 1, ForwardsMessages: true}))
	c.publish(12, make([]byte, half/8))
	c.purge()
	if c.found(s).Count() != 8 {
		t.Errorf("kept %v, want eight messages", c.found(s))
	}
	s.End(7)
	if s.Pool.Used() != 0 {
		t.Errorf("%d bytes are still counted", s.Pool.Used())
	}
}

func TestCopyThatStopsFollowingGivesNoMark(t *testing.T) {
	for name, stop := range map[string]func(*tapped) error{
		"loses its place": func(c *tapped) error { c.whole = false; _, err := c.SetMeta(nil); c.whole = true; return err },
		"begins anew":     func(c *tapped) error { _, err := c.Truncate(1); return err },
		"is closed":       func(c *tapped) error { return c.Close() },
	} {
		c, s := newTapped(t), new(Sessions)
		must.Succeed(t, errors.Join(s.Watch(7, c.Tap, Target{Queue: 1}), stop(c)))
		if _, err := s.Mark(7, 1, c.Tap); !errors.Is(err, errNoWatch) {
			t.Errorf("mark of a copy that %s: %v", name, err)
		}
		s.End(7)
	}
}

func TestPositionsOfAStore(t *testing.T) {
	c := newTapped(t)
	c.publish(900, nil)
	removed, marked := Union(Between(1, 3), Between(250, 513), Between(768, 769)), Between(200, 600)
	_, errMark := c.SetDelivered(marked)
	_, err := c.Remove(removed)
	must.Succeed(t, errors.Join(errMark, err))
	held, delivered := c.Queue.(indexed).Positions()
	if want := Between(1, 901).Without(removed); !slices.Equal(held, want) || !slices.Equal(delivered, marked.Intersect(want)) {
		t.Errorf("the store holds %v, of them delivered %v", held, delivered)
	}
}

func TestBlocksEndWithTheirEpoch(t *testing.T) {
	c := newTapped(t)
	c.publish(9, []byte("body"))
	b, err := Collect(c.Get, Epochs{{1, 1}, {4, 6}}, Between(3, 10))
	must.Succeed(t, err)
	if b.Epoch != 1 || b.Next != 6 || !slices.Equal(b.Positions, Between(3, 6)) {
		t.Fatalf("block of epoch %d with %v, next %d", b.Epoch, b.Positions, b.Next)
	}
	b.Encode()
	var got []uint64
	must.Succeed(t, Decode(b.Data, Between(4, 6), func(at uint64, _ message.Message) { got = append(got, at) }))
	if !slices.Equal(got, []uint64{4, 5}) {
		t.Errorf("decoded %v", got)
	}
	for size := range len(b.Data) {
		if Decode(b.Data[:size], b.Positions, func(uint64, message.Message) {}) == nil {
			t.Errorf("the first %d bytes pass for the block", size)
		}
	}
}

func TestPiecesOfALargeBlock(t *testing.T) {
	s, at := new(Sessions), Transfer{Session: 7}
	defer s.End(7)
	for _, bad := range [][2]int{{-1, 6}, {5, 6}, {3, 6}, {0, MaxBlock + 1}} {
		if _, err := s.Assemble(at, bad[0], bad[1], []byte("abc")); err == nil {
			t.Errorf("a piece at %d of %d bytes is taken", bad[0], bad[1])
		}
	}
	first, errFirst := s.Assemble(at, 0, 6, []byte("abc"))
	whole, err := s.Assemble(at, 3, 6, []byte("def"))
	if first != nil || !bytes.Equal(whole, []byte("abcdef")) || errors.Join(errFirst, err) != nil {
		t.Errorf("assembled %q and %q: %v, %v", first, whole, errFirst, err)
	}
}
