package driver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/gm"
	"warren/dataplane/link"
)

// This file implements actors. An actor may have a member, its endpoint in the ring of one group. A notice is an event for all actors,
// which each actor moves into its mailbox (takeNotices) before it accepts or handles further events. The events of a busy actor, one that
// clients use, do not wait for those of idle actors.

// The limits of one batch, so that confirms do not wait for a long mailbox: the number of events, and the bytes of ring frames, each of
// which may carry many messages.
const (
	batchLimit = 512
	batchBytes = 256 << 10
)

// readyLimit is how many outputs may accumulate while ring frames are handed to the member.
const readyLimit = 512

// These constants decide when large output buffers are kept; see trimBuffers. More than burstOutputs outputs at once are a burst. An actor
// that keeps its grown buffers for the next burst is warm.
const (
	burstOutputs = 64
	quietRuns    = 16
	maxWarm      = 128
)

// Errors of posting.
var (
	// ErrMailboxFull: the actor does not keep up; the event was not taken.
	ErrMailboxFull = errors.New("driver: mailbox full")
	// ErrClosed: the actor, the member or the host was closed.
	ErrClosed = errors.New("driver: closed")
)

// Handler is the user of an actor. All its methods are called on the actor's goroutine, one at a time.
type Handler interface {
	// HandleEvent handles what was posted.
	HandleEvent(ev any)
	// HandleOutput handles an output of the actor's member; gm.Send and gm.ResetLink never come here.
	HandleOutput(out gm.Output)
	// EndBatch is called after each batch: the place to sync and to flush. It may use the member.
	EndBatch()
}

// Actor is a mailbox and its handler, usually for one queue's copy, whose state it owns. It handles its events one at a time. A worker
// goroutine runs it only while it has events. The zero value is not usable: see Host.NewActor. Post, PostAlways, Do and Close may be called
// from any goroutine.
type Actor struct {
	host    *Host
	handler Handler
	member  *Member // touched on the actor's goroutine only

	buffers *gm.Buffers // taken from the host's pool while the actor runs, and returned by trimBuffers

	grown bool // the member's output buffers have grown in a burst
	burst bool // there was a burst since the actor last went idle
	warm  bool // the grown buffers are kept, and count against maxWarm
	quiet int  // times gone idle since the last burst

	busyUntil atomic.Int64 // in terms of Host.age
	waiting   atomic.Bool  // the actor waits in workers.line
	listed    atomic.Bool  // the actor is in audience.busy

	closed       atomic.Bool // set under mu
	mu           sync.Mutex
	queue        []event
	bytes        int // of ring frames in queue
	running      bool
	lastNotice   *notice       // the last notice (event for all actors) that was put into queue
	blockedLinks []link.PeerID // links whose ring frames are dropped until the peer has answered a reset
}

type eventKind uint8

const (
	evPosted eventKind = iota
	evClosure
	evFrame
	evLinkUp
	evLinkDown
	evReset     // take the group's link down, and ask the peer to restart it
	evPeerReset // the peer asks for a restart of the group's link
	evResetDone // the peer has restarted; later frames belong to the new start
	evFlushLazy // the member's lazy frames must be sent now
	evRoom      // a link that was full takes frames again
)

// event is one entry of a mailbox; a struct, so that a frame costs no allocation.
type event struct {
	kind   eventKind
	ev     any
	member *Member // ring events: dropped if it is not the actor's member any more
	from   link.PeerID
	frame  []byte
	room   int    // evRoom: the room that the link has reported; 0 if the group knows it already
	notice uint64 // the number of the notice; 0 for other events
}

// NewActor makes an actor that runs on the host's goroutines. It costs nothing while it has nothing to do.
func (h *Host) NewActor(handler Handler) *Actor {
	a := &Actor{host: h, handler: handler}
	h.audience.enter(a)
	return a
}

// Post puts ev into the mailbox and returns at once. The events of one poster keep their order, and an accepted event is handled unless the
// actor is closed first. Post returns ErrClosed, or ErrMailboxFull once Config.MailboxEvents events wait; the caller must then slow down
// its source (promise 6 in docs/design/README.md).
func (a *Actor) Post(ev any) error { return a.post(event{kind: evPosted, ev: ev}, true) }

// PostAlways is Post without the limit, for events that must not be lost and whose source bounds their number: views, changes of the
// metadata, and ends of connections.
func (a *Actor) PostAlways(ev any) error { return a.post(event{kind: evPosted, ev: ev}, false) }

// busyFor is for how long an actor counts as busy.
const busyFor = 10 * time.Second

// MarkBusy says that clients use the actor: for the next ten seconds its events do not wait for those of idle actors. Call it from any
// goroutine, before posting. Bulk messages of the actor's ring make it busy, too.
func (a *Actor) MarkBusy() {
	a.busyUntil.Store(a.host.age() + int64(busyFor))
	if !a.listed.Load() {
		a.host.audience.list(a)
	}
	a.host.workers.runNowIfWaiting(a)
}

// IsBusy says whether the actor counts as busy. It may be called from any goroutine.
func (a *Actor) IsBusy() bool { return a.host.age() < a.busyUntil.Load() }

// Do runs f on the actor's goroutine, as an event, and waits for it. It must not be called from that goroutine. Even a full mailbox accepts
// the event, because the number of waiting callers bounds such events. Do returns ctx's error, in which case f may still run, or ErrClosed
// if the actor is closed before f has run.
func (a *Actor) Do(ctx context.Context, f func()) error {
	c := &closure{f: f, done: make(chan struct{})}
	if err := a.post(event{kind: evClosure, ev: c}, false); err != nil {
		return err
	}
	select {
	case <-c.done:
		if !c.ran {
			return ErrClosed
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("driver: wait for the actor: %w", ctx.Err())
	}
}

// closure is a function that Do has posted. done is closed once it has run, or can no longer run.
type closure struct {
	f    func()
	ran  bool
	done chan struct{}
}

// Close ends the actor: waiting events are dropped, the event being handled is finished, and the actor's member leaves its group. Close
// does not wait for that (Host.Close does). If it is called from inside the handler, the batch ends with the present event, without
// EndBatch.
func (a *Actor) Close() {
	a.host.audience.leave(a)
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closed.Swap(true) {
		_ = a.start()
	}
}

// post puts an event into the mailbox. If limited is set, a full mailbox refuses it.
func (a *Actor) post(e event, limited bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed.Load() {
		return ErrClosed
	}
	if limited && len(a.queue) >= a.host.cfg.MailboxEvents {
		return fmt.Errorf("%w: %d events wait", ErrMailboxFull, len(a.queue))
	}
	return a.push(e)
}

// postFrame posts a ring frame. If the mailbox is full, the group's link is taken down, and is restarted once the mailbox has been worked
// off. Frames that arrive before the peer has answered the reset are dropped, so that they do not fill the mailbox again.
func (a *Actor) postFrame(m *Member, from link.PeerID, frame []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed.Load() {
		return
	}
	if slices.Contains(a.blockedLinks, from) {
		return
	}
	if len(a.queue) >= a.host.cfg.MailboxEvents || a.bytes+len(frame) > a.host.cfg.MailboxBytes {
		a.blockedLinks = append(a.blockedLinks, from)
		_ = a.push(event{kind: evReset, member: m, from: from})
		a.host.overflows.Add(1)
		return
	}
	a.bytes += len(frame)
	_ = a.push(event{kind: evFrame, member: m, from: from, frame: frame})
}

// push appends an event and has the actor run. a.mu is held.
func (a *Actor) push(e event) error {
	if err := a.start(); err != nil {
		return err
	}
	a.takeNotices()
	a.append(e)
	return nil
}

// append adds an event to the mailbox, whose slice comes from the host's pool. a.mu is held.
func (a *Actor) append(e event) {
	if a.queue == nil {
		a.queue = *a.host.queues.Get().(*[]event)
	}
	a.queue = append(a.queue, e)
}

// start asks the workers to run the actor, unless it is running already. a.mu is held.
func (a *Actor) start() error {
	if a.running {
		return nil
	}
	if a.host.closing.Load() || !a.host.workers.add(a, a.IsBusy()) {
		return ErrClosed
	}
	a.running = true
	return nil
}

// ended reports whether the actor or its host is closed.
func (a *Actor) ended() bool { return a.closed.Load() || a.host.closing.Load() }

// run handles batches until the mailbox is empty.
func (a *Actor) run() {
	for {
		a.mu.Lock()
		if !a.ended() {
			a.takeNotices()
		}
		batch := a.queue
		a.queue, a.bytes = nil, 0
		// ended is read only once, because after running is false another goroutine may use the member, unless the actor had ended by then.
		if ended := a.ended(); ended || len(batch) == 0 {
			a.trimBuffers()
			a.running = false
			a.mu.Unlock()
			if ended {
				a.end(batch)
			}
			return
		}
		a.mu.Unlock()
		if a.member != nil && a.buffers == nil {
			a.buffers = a.host.buffers.Get().(*gm.Buffers)
			a.member.group.Wake(a.buffers)
		}
		for rest := batch; len(rest) > 0 && !a.ended(); {
			n := batchLength(rest)
			a.batch(rest[:n])
			rest = rest[n:]
		}
		if a.ended() {
			a.end(batch)
		}
		clear(batch)
		if cap(batch) <= 1024 { // a slice that has grown larger is not kept in the pool
			batch = batch[:0]
			a.host.queues.Put(&batch)
		}
	}
}

// batchLength is how many of the events make a batch.
func batchLength(events []event) int {
	bytes := 0
	for i := range events {
		if i == batchLimit || bytes >= batchBytes {
			return i
		}
		bytes += len(events[i].frame)
	}
	return len(events)
}

// end wakes the callers of Do whose functions will not run, and leaves the group.
func (a *Actor) end(batch []event) {
	for _, e := range batch {
		if c, ok := e.ev.(*closure); ok && e.kind == evClosure && !c.ran {
			close(c.done)
		}
	}
	if a.member != nil {
		a.member.Leave()
	}
	a.releaseWarmSlot()
}

// batch handles one batch of events, sends the member's frames, and calls Handler.EndBatch until that causes no further output for the
// handler.
func (a *Actor) batch(events []event) {
	for i := range events {
		e := &events[i]
		if e.kind == evPosted || e.kind == evClosure {
			a.drainReady() // the handler sees earlier outputs before this event
			a.user(e)
			if a.ended() {
				return
			}
			continue
		}
		if m := a.member; m != nil && (m == e.member || m.watchesLinkOf(e)) {
			m.handleLinkEvent(a, e)
			if m.group.Waiting() >= readyLimit {
				a.drainReady()
			}
		}
	}
	for again := true; again && !a.ended(); {
		a.drain()
		if a.member != nil {
			a.member.flush()
		}
		a.handler.EndBatch()
		again = a.drain()
	}
	if a.member != nil {
		a.member.flush()
	}
}

// user hands a posted event to the handler, or runs the function of a Do.
func (a *Actor) user(e *event) {
	if e.kind == evPosted {
		a.handler.HandleEvent(e.ev)
		return
	}
	c := e.ev.(*closure)
	c.f()
	c.ran = true
	close(c.done)
}

// drain carries out the member's outputs until there are none, and reports whether the handler saw any. That includes the outputs that the
// group coalesces: messages for the successor, progress and credit.
//
// It uses Outputs and not Take, because Outputs copies nothing, and does not give up its buffer after empty results.
func (a *Actor) drain() bool { return a.carryOutOutputs((*gm.Group).Outputs) }

// drainReady is like drain, but leaves the outputs that the group coalesces for the end of the batch.
func (a *Actor) drainReady() { a.carryOutOutputs((*gm.Group).Ready) }

// carryOutOutputs carries out the member's outputs, which it gets from the given method, until there are none. It reports whether the handler saw
// any.
func (a *Actor) carryOutOutputs(outputs func(*gm.Group) []gm.Output) bool {
	seen, bulk := false, false
	for a.member != nil {
		m := a.member
		outs := outputs(m.group)
		if len(outs) == 0 {
			break
		}
		if len(outs) > burstOutputs {
			a.grown, a.burst = true, true
		}
		for i := range outs {
			if a.member != m {
				break // the handler left the group
			}
			switch outs[i].Kind {
			case gm.Send:
				m.send(&outs[i])
			case gm.ResetLink:
				m.resetLink(outs[i].To)
			default:
				seen, bulk = true, bulk || outs[i].Kind == gm.Deliver && outs[i].Class == gm.Bulk
				a.handler.HandleOutput(outs[i])
			}
		}
	}
	if bulk {
		a.MarkBusy()
	}
	return seen
}

// trimBuffers frees buffers when the actor goes idle, at which point it has no outputs. A member's buffers that grew in a burst are kept for the
// next burst, on at most maxWarm actors, until the actor has gone idle quietRuns times without a burst.
func (a *Actor) trimBuffers() {
	if a.member != nil && !a.warm && !a.IsBusy() { // there may be a hundred thousand idle actors, so they keep no buffers
		if a.buffers == nil {
			a.buffers = new(gm.Buffers)
		}
		a.member.group.Rest(a.buffers)
		a.host.buffers.Put(a.buffers)
		a.buffers = nil
		a.grown = false
		return
	}
	a.grown = a.grown || a.member != nil && a.member.group.Burst()
	if !a.grown {
		return
	}
	a.quiet++
	if a.burst {
		a.burst, a.quiet = false, 0
	}
	if a.member != nil && a.quiet < quietRuns {
		if !a.warm && a.host.warm.Add(1) > maxWarm {
			a.host.warm.Add(-1)
		} else {
			a.warm = true
			return
		}
	}
	if a.member != nil {
		a.member.group.Cool()
	}
	a.releaseWarmSlot()
}

// releaseWarmSlot notes that the actor keeps no grown buffers any more, so that it no longer counts against maxWarm.
func (a *Actor) releaseWarmSlot() {
	a.grown = false
	if a.warm {
		a.warm = false
		a.host.warm.Add(-1)
	}
}

// blockLink drops ring frames of a link from now on.
func (a *Actor) blockLink(id link.PeerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Contains(a.blockedLinks, id) {
		a.blockedLinks = append(a.blockedLinks, id)
	}
}

// unblockLink lets ring frames of a link in again.
func (a *Actor) unblockLink(id link.PeerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unblockLocked(id)
}

func (a *Actor) unblockAllLinks() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.blockedLinks = nil
}

// postResetDone posts the peer's answer to a reset, and accepts the link's ring frames again after that event.
func (a *Actor) postResetDone(m *Member, id link.PeerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closed.Load() && slices.Contains(a.blockedLinks, id) {
		a.unblockLocked(id)
		_ = a.push(event{kind: evResetDone, member: m, from: id})
	}
}

func (a *Actor) unblockLocked(id link.PeerID) {
	a.blockedLinks = slices.DeleteFunc(a.blockedLinks, func(s link.PeerID) bool { return s == id })
}
