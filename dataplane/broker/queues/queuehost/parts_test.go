package queuehost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/base/memory"
	"warren/dataplane/broker/queues/queuehost/internal/scheduler"
	"warren/dataplane/gm"
	"warren/dataplane/link"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file tests the parts of a host and of a copy that need no cluster.

// wantEqual compares two values, and follows their pointers. Any goroutine may call it.
func wantEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// loneCopy returns the closed copy of a queue with the master a and the mirror b, on a host of node a that runs nothing.
func loneCopy() *queueCopy {
	h := &Host{createdAt: time.Now(), cfg: Config{Self: protocol.NodeID{Name: "a", Incarnation: 1}, Log: slog.New(slog.DiscardHandler)}}
	h.initPeers()
	h.watch.used, h.watch.unused = map[*queueCopy]struct{}{}, map[*queueCopy]struct{}{}
	q := &state.Queue{ID: 1, Master: "a", Members: []state.Member{
		{Node: "a", Incarnation: 1, JoinIndex: 1, State: state.MemberUp, Synchronised: true},
		{Node: "b", Incarnation: 1, JoinIndex: 2, State: state.MemberUp, Synchronised: true},
		{Node: "c", Incarnation: 1, State: state.MemberAway},
	}}
	c := &queueCopy{host: h, id: 1, q: q, log: h.cfg.Log}
	c.record.Store(q)
	c.stall.c, c.permits.c, c.transfers.c, c.syncing.c = c, c, c, c
	h.copies = map[backingqueue.ID]*queueCopy{1: c}
	return c
}

func TestOnlyRefusalsOfOutdatedCommandsAreHarmless(t *testing.T) {
	for err, want := range map[error]error{state.ErrStale: nil, state.ErrNotFound: nil, context.Canceled: context.Canceled} {
		wantEqual(t, "error", unlessStale(err), want)
	}
}

func TestOnlyAnEmptyMasterOnThisNodeIsKnownToHoldNothing(t *testing.T) {
	c := loneCopy()
	wantEqual(t, "an empty master may hold messages", c.host.MayHoldMessages(c.q), false)
	wantEqual(t, "a master that is not open may", c.host.MayHoldMessages(&state.Queue{ID: 2, Master: "a"}), false)
	wantEqual(t, "a master elsewhere may", c.host.MayHoldMessages(&state.Queue{ID: 1, Master: "b"}), true)
	c.counted.Store(1)
	wantEqual(t, "a master with messages may", c.host.MayHoldMessages(c.q), true)
}

func TestDefectsAreAllCountedAndLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lines, total := loneCopy(), &logLines{text: "invariant violated"}, &atomic.Uint64{}
		c.log, c.host.cfg.Defects = slog.New(slog.NewTextHandler(lines, nil)), total
		for _, step := range []struct {
			pause time.Duration
			lines int64
		}{{0, 1}, {defectLogPause - 1, 1}, {1, 2}} {
			time.Sleep(step.pause)
			c.reportDefects(2, "detail")
			wantEqual(t, "lines", lines.count.Load(), step.lines)
		}
		wantEqual(t, "defects", total.Load(), 6)
	})
}

func TestLossOfAnUnknownSizeIsAnnouncedWithItsLowerBound(t *testing.T) {
	c := loneCopy()
	var fields []any
	c.host.cfg.Event = func(_ string, all ...any) { fields = all[6:] }
	env{c}.lost(mirror.Event{Messages: -1, AtLeast: 3})
	wantEqual(t, "fields", fields, []any{"messages", int64(-1), "at_least", int64(3)})
	env{c}.lost(mirror.Event{})
	wantEqual(t, "fields", fields, []any{"messages", int64(0)})
	wantEqual(t, "texts", []any{lossText(-1), lossText(0)}, []any{"unknown", 0})
}

func TestOnlyQuarantinedMessagesThatTheQueueMayLackAreAnnounced(t *testing.T) {
	c := loneCopy()
	var calls []string
	c.host.cfg.Event = func(name string, _ ...any) { calls = append(calls, name) }
	c.host.cfg.GiveBack = func() { calls = append(calls, "give back") }
	e := env{c}
	e.requestGiveBack(e.label(mirror.Quarantine{}))
	e.requestGiveBack(e.label(mirror.Quarantine{GiveBack: &mirror.GiveBackInfo{}}))
	wantEqual(t, "calls", calls, []string{"queue.messages.doubted", "give back"})
}

func TestIncarnationIsUpOnlyWhileItsNodeRunsIt(t *testing.T) {
	h := loneCopy().host
	h.nodes = map[string]*state.Node{"b": {Incarnation: 2, Status: state.NodeRunning}, "c": {Incarnation: 2, Status: state.NodeDown}}
	got := []bool{h.incarnationUp("b", 2), h.incarnationUp("b", 1), h.incarnationUp("c", 2), h.incarnationUp("d", 2)}
	wantEqual(t, "up", got, []bool{true, false, false, false})
}

func TestCopyIsOutdatedIfItJoinedBeforeTheNodeRanOnAnotherStore(t *testing.T) {
	c := loneCopy()
	for index, want := range map[uint64]bool{1: false, 2: true} {
		c.host.cfg.OutdatedBefore = func() uint64 { return index }
		wantEqual(t, "outdated", c.outdated(), want)
	}
}

func TestNodesAreAwaitedOnceClientsHaveWaitedOrAMasterCannotAct(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := loneCopy()
		h := c.host
		_, empty := h.watch.clientUsedCopies(nil)
		wantEqual(t, "nothing is watched", empty, true)
		h.watch.set(c, watchedUsed)
		h.watch.set(&queueCopy{}, watchedUnused)
		_, empty = h.watch.clientUsedCopies(nil)
		wantEqual(t, "nothing is watched", empty, false)
		wantEqual(t, "used queues", h.watch.usedQueues(1), []uint64{1})
		wantEqual(t, "awaited while the ring is idle", h.AwaitedNodes(), nil)
		c.stall.since.Store(int64(h.uptime()))
		time.Sleep(StallThreshold - 1)
		wantEqual(t, "awaited before the threshold", h.AwaitedNodes(), nil)
		time.Sleep(time.Nanosecond)
		wantEqual(t, "awaited", h.AwaitedNodes(), []string{"b", "a"})
		c.stall.since.Store(0)
		c.stall.promoting.Store(true)
		h.watch.set(c, watchedUnused)
		wantEqual(t, "awaited by a master that cannot act", h.AwaitedNodes(), []string{"b", "a"})
	})
}

func TestCrowdOfUnusedMastersIsListedOnlyOnRequest(t *testing.T) {
	w := &loneCopy().host.watch
	for range crowdedRings {
		w.set(&queueCopy{}, watchedUnused)
	}
	wantList := func(evenCrowd bool, count int, crowded bool) {
		t.Helper()
		all, got := w.unusedCopies(evenCrowd)
		if len(all) != count || got != crowded {
			t.Errorf("%d masters are listed and crowded is %v, want %d and %v", len(all), got, count, crowded)
		}
	}
	wantList(false, crowdedRings, false)
	w.set(&queueCopy{}, watchedUnused)
	wantList(false, 0, true)
	wantList(true, crowdedRings+1, true)
}

func TestSynchronisationMessageIsPutTogetherFromItsFrames(t *testing.T) {
	var parts syncParts
	b, c := syncSender{queue: 1}, syncSender{queue: 2}
	for _, step := range []struct {
		from        syncSender
		part, whole string
		more        bool
	}{{b, "1", "", true}, {c, "x", "x", false}, {b, "2", "", true}, {b, "3", "123", false}, {b, "4", "4", false}} {
		whole, err := parts.add(step.from, []byte(step.part), step.more)
		if string(whole) != step.whole || err != nil {
			t.Errorf("the frame %s gives %q, %v; want %q", step.part, whole, err, step.whole)
		}
	}
}

func TestReservedMemoryServesDeliveriesUntilItIsSpent(t *testing.T) {
	c := loneCopy()
	c.host.cfg.Pools = deliveryPools()
	p, pools, self := &c.permits, c.host.cfg.Pools, c.host.cfg.Self
	for range 2 {
		wantEqual(t, "room", p.HasRoom(self, 10), true)
		p.Charge(self, 10, smallStep/2)
		wantEqual(t, "memory that is taken", pools.Small.Used(), smallStep)
	}
	wantEqual(t, "room", p.HasRoom(self, 10), true)
	wantEqual(t, "memory after the first step is spent", pools.Small.Used(), 2*smallStep)
	p.endBatch()
	wantEqual(t, "memory after the batch", pools.Small.Used(), 0)
}

func TestOnlyLargeDeliveriesToOtherNodesAreCountedOrHeldBack(t *testing.T) {
	const large = memory.MaxSmallBody + 1
	c := loneCopy()
	c.host.cfg.Pools = deliveryPools()
	p, pool, b := &c.permits, c.host.cfg.Pools.Forwarded, protocol.NodeID{Name: "b"}
	wantEqual(t, "room for a small message", p.HasRoom(b, 10), true)
	wantEqual(t, "memory for a small message", pool.Used(), 0)
	wantEqual(t, "room for a large message", p.HasRoom(b, large), true)
	p.Charge(b, large, large)
	wantEqual(t, "bytes that stay spent", p.room[forForwarded].spent, 0)
	p.noteLink(b, 0)
	p.endBatch()
	wantEqual(t, "memory while the link is full", pool.Used(), large)
	p.forgetLink(b)
	p.endBatch()
	wantEqual(t, "memory once the link has taken it", pool.Used(), 0)
	c.host.cfg.IsBackpressured = func(string, backingqueue.ID, memory.Shortage) bool { return true }
	wantEqual(t, "room here and at a node that is short", []bool{p.HasRoom(c.host.cfg.Self, large), p.HasRoom(b, large)}, []bool{true, false})
}

func TestGrantedMemoryIsCollectedOnce(t *testing.T) {
	p := &loneCopy().permits
	r := &p.room[forSmall]
	r.ticket, r.taken, r.spent = &memory.Ticket{}, 5, 5
	wantEqual(t, "room before the grant", p.reserve(forSmall, 10), false)
	wantEqual(t, "it still waits", r.ticket != nil, true)
	r.granted.Store(10)
	wantEqual(t, "room after the grant", p.reserve(forSmall, 10), true)
	wantEqual(t, "bytes that are taken", r.taken, 15)
}

func TestTransferIsIdentifiedByItsMirrorAndItsRun(t *testing.T) {
	ts, b := &loneCopy().transfers, gm.Member{Node: "b"}
	first := ts.find(mirror.Transfer{Mirror: b, Run: 1})
	for of, same := range map[mirror.Transfer]bool{{Mirror: b, Run: 1, Sent: 9}: true, {Mirror: b, Run: 2}: false, {Run: 1}: false} {
		wantEqual(t, fmt.Sprintf("%+v is the first", of), ts.find(of) == first, same)
	}
	ts.all, first.queued, first.before = ts.all[:1], true, 2
	wantEqual(t, "it waits for", ts.waitsFor(), "its turn, as number 3 in the line for b")
}

func TestRetrievalIsAsUrgentAsASecondCopy(t *testing.T) {
	c := loneCopy()
	synchronisation, retrieval := c.transfers.urgency(&transfer{run: 1}), c.transfers.urgency(&transfer{})
	wantEqual(t, "with two copies", []scheduler.Urgency{synchronisation, retrieval}, []scheduler.Urgency{scheduler.Replicated, scheduler.OneCopy})
	c.q.Members[1].Synchronised = false
	wantEqual(t, "with one copy", c.transfers.urgency(&transfer{run: 1}), scheduler.OneCopy)
}

// answeringCaller answers every call with the figures of so many queues, and notes the methods.
type answeringCaller struct {
	queues  int
	methods []string
}

func (a *answeringCaller) Call(_ context.Context, _, method string, _ []byte) ([]byte, error) {
	a.methods = append(a.methods, method)
	return link.Marshal(make([]info.Figures, a.queues))
}

func TestFiguresOfThisNodeNeedNoCall(t *testing.T) {
	caller := &answeringCaller{queues: 1}
	remote := Remote{Caller: caller, Self: "a", Host: func() *Host { return nil }}
	ask := func(node string) (methods []string, err error) {
		caller.methods = nil
		_, first := remote.Figures(t.Context(), node, []uint64{1})
		_, second := remote.UnackedStats(t.Context(), node, []uint64{1})
		return caller.methods, errors.Join(first, second)
	}
	for node, want := range map[string][]string{"a": nil, "b": {callQueues, callHoldings}} {
		methods, err := ask(node)
		wantEqual(t, "calls to "+node, methods, want)
		wantEqual(t, "error", err, nil)
	}
	caller.queues = 0
	methods, err := ask("b")
	wantEqual(t, "calls to a node that tells no holdings", methods, []string{callQueues, callHoldings, callQueues})
	wantEqual(t, "an answer for too few queues fails", err != nil, true)
}

func TestQuietConsumersAreExplainedByABlock(t *testing.T) {
	c := loneCopy()
	c.host.cfg.BlockReason = func(string) (string, time.Time) { return "low on memory", time.Now() }
	for quiet, want := range []string{"", "low on memory"} {
		f := c.withBlockReason(info.Figures{ConsumerProgress: &info.ConsumerProgress{Quiet: make([]info.UnackedConsumer, quiet)}})
		wantEqual(t, "reason", f.ConsumerProgress.Blocked, want)
	}
}
