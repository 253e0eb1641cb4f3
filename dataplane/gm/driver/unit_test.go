package driver

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/link"
)

// fakeLinks takes everything, and is full at the limit that the test sets.
type fakeLinks struct {
	taken, limit int
	frames       int
}

func (f *fakeLinks) Node() string                                          { return "a" }
func (f *fakeLinks) HandleFrame(link.FrameKind, func(link.PeerID, []byte)) {}
func (f *fakeLinks) Watch(link.Watcher)                                    {}
func (f *fakeLinks) FlushNow(link.PeerID)                                  {}
func (f *fakeLinks) Flush(link.PeerID)                                     {}
func (f *fakeLinks) Recycle([]byte)                                        {}
func (f *fakeLinks) Reset(string)                                          {}
func (f *fakeLinks) Sending(link.PeerID, link.Flow) bool                   { return f.taken > f.limit }

func (f *fakeLinks) Queue(_ link.PeerID, _ link.Flow, _ link.FrameKind, parts ...[]byte) (int, error) {
	for _, p := range parts {
		f.taken += len(p)
	}
	f.frames++
	return f.limit - f.taken, nil
}

var peerB = link.PeerID{Node: "b", Incarnation: 1, Session: 1}

func fakeHost(t *testing.T, cfg Config) (*Host, *fakeLinks) {
	t.Helper()
	f := &fakeLinks{}
	cfg.Log = slog.New(slog.DiscardHandler)
	h := NewHost(f, cfg)
	t.Cleanup(h.Close)
	h.LinkUp(peerB)
	return h, f
}

// A group hands over no more than the link takes, and goes on when there is room.
func TestFullLinkHoldsMessagesBack(t *testing.T) {
	h, f := fakeHost(t, Config{})
	a := h.NewActor(&plain{})
	self, peer := gm.Member{Node: "a", Incarnation: 1, JoinIndex: 1}, gm.Member{Node: "b", Incarnation: 1, JoinIndex: 1}
	var m *Member
	do := func(f func()) {
		t.Helper()
		if err := a.Do(t.Context(), f); err != nil {
			t.Fatal(err)
		}
	}
	do(func() {
		m, _ = h.Join(a, 1, gm.Config{Self: self})
		_ = m.Install(gm.View{Version: 1, Members: []gm.Member{self, peer}})
	})
	// The peer's Resume opens the link: session 1, from a member that is new, with a window of 64 MiB.
	h.onRingFrame(peerB, []byte{1, 1, 6, 1, 1, 0xc3, 0xce, 4, 0, 0, 0, 0x90})
	const size, step = 10 << 20, 1 << 20
	do(func() {
		for range 3 {
			if _, err := m.Broadcast(gm.Control, make([]byte, size)); err != nil {
				t.Error(err)
			}
		}
	})
	for taken := 0; taken < 3*size; {
		do(func() {}) // what was posted before leaves at the end of its batch
		do(func() {
			if m.Sending() != (f.taken < 3*size) {
				t.Errorf("after %d of %d bytes it says %t", f.taken, 3*size, m.Sending())
			}
			if f.taken == taken || f.taken > f.limit+2*firstRoom {
				t.Errorf("%d bytes were given to a link that takes %d", f.taken, f.limit)
				taken = 3 * size
			}
			taken = max(taken, f.taken)
			f.limit = taken + step
		})
		h.LinkRoom(peerB, link.Flow{Queue: 1, Lane: Lane}, step)
	}
}

func TestAsideIsBoundedAndEndsWithItsLink(t *testing.T) {
	h, _ := fakeHost(t, Config{EarlyFrames: 100, EarlyBytes: 1000})
	for g := range uint64(120) {
		for range 3 {
			h.onRingFrame(peerB, []byte{byte(g), 1, 2, 3, 4, 5, 6, 7, 8, 9, 10})
		}
		if s := h.Stats(); s.EarlyFrames > 100 || s.EarlyBytes > 1000 {
			t.Fatalf("over the limits: %v", s)
		}
	}
	if s := h.Stats(); s.EarlyFrames < 90 || !h.nodes["b"].evicted {
		t.Errorf("%v, evicted %v", s, h.nodes["b"].evicted)
	}
	if len(h.aside.groups[119]) != 3 || len(h.aside.groups[0]) != 0 {
		t.Error("not the oldest group's frames were dropped")
	}
	h.LinkDown(peerB, link.Cause{})
	if s := h.Stats(); s.EarlyFrames != 0 || s.EarlyBytes != 0 || len(h.aside.order) != 0 {
		t.Errorf("outlived their link: %v", s)
	}
}

// plain is a Handler without a ring.
type plain struct {
	events  []any
	batches int
	on      func(any)
}

func (p *plain) HandleEvent(ev any) {
	p.events = append(p.events, ev)
	if p.on != nil {
		p.on(ev)
	}
}
func (p *plain) HandleOutput(gm.Output) {}
func (p *plain) EndBatch()              { p.batches++ }

func TestActorWithoutRing(t *testing.T) {
	h, _ := fakeHost(t, Config{MailboxEvents: 10})
	p := &plain{}
	a := h.NewActor(p)
	block, entered := make(chan struct{}), make(chan struct{})
	p.on = func(ev any) {
		if ev == "block" {
			close(entered)
			<-block
		}
	}
	if err := a.Post("block"); err != nil {
		t.Fatal(err)
	}
	<-entered
	for i := range 10 {
		if err := a.Post(i); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.Post("one too many"); !errors.Is(err, ErrMailboxFull) {
		t.Errorf("the mailbox is not bounded: %v", err)
	}
	if err := a.PostAlways("view"); err != nil {
		t.Error(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := a.Do(ctx, func() {}); !errors.Is(err, context.Canceled) {
		t.Errorf("Do on a full mailbox: %v", err)
	}
	close(block)
	for { // the mailbox empties
		if err := a.Do(t.Context(), func() {}); err == nil {
			break
		} else if !errors.Is(err, ErrMailboxFull) {
			t.Fatal(err)
		}
	}
	if want := []any{"block", 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, "view"}; !slices.Equal(p.events, want) {
		t.Errorf("events %v", p.events)
	}
}

func TestActorClose(t *testing.T) {
	h, _ := fakeHost(t, Config{})
	p := &plain{}
	a := h.NewActor(p)
	closed := make(chan error, 1)
	p.on = func(any) {
		go func() { closed <- a.Do(context.Background(), func() { t.Error("ran after Close") }) }()
		for { // until the closure waits in the mailbox
			a.mu.Lock()
			n := len(a.queue)
			a.mu.Unlock()
			if n > 0 {
				break
			}
		}
		a.Close()
	}
	if err := a.Post("x"); err != nil {
		t.Fatal(err)
	}
	if err := <-closed; !errors.Is(err, ErrClosed) {
		t.Errorf("Do on an actor that closed: %v", err)
	}
	if err := a.Post("y"); !errors.Is(err, ErrClosed) {
		t.Errorf("Post: %v", err)
	}
	b := h.NewActor(&plain{})
	h.Close()
	if err := b.Post("z"); !errors.Is(err, ErrClosed) {
		t.Errorf("Post after Host.Close: %v", err)
	}
	if p.batches != 0 {
		t.Error("EndBatch after Close")
	}
}
