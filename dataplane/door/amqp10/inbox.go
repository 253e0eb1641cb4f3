package amqp10

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
)

// maxInbox is how many bytes of frames may wait for a session before the reader blocks.
const maxInbox = 128 << 10

// inbox holds all state that a session shares with other goroutines: the frames from the reader, the events from the broker, and the
// statistics for operators. It is the channel's door.ChannelFrontend, so none of its methods blocks.
type inbox struct {
	wake chan struct{}     // wakes the session
	room chan<- struct{}   // wakes the reader when a full inbox is emptied
	held *outgoing.Account // accounts for the memory of the deliveries
	fail context.CancelCauseFunc
	// returned is set by Return, which the broker calls only within the session's own Publish.
	returned bool

	mu     sync.Mutex
	frames []frame
	weight int64 // the bytes of frames, with frameWeight of overhead for each
	events events
	last   bool // the client has ended the session
	closed bool // the session accepts no more frames or deliveries
	// waiting are the deliveries that the consumer timeout applies to.
	waiting door.Deliveries
	tags    uint64 // the last tag that startTimeout has given out
	stats   info.Channel
}

// events collects the broker's events for a session: deliveries, the sequence numbers of confirmed and refused publishes, and consumers that
// have ended.
type events struct {
	deliveries         []door.Delivery
	confirmed, refused []uint64
	cancelled, down    []string // the tags of consumers whose queues were deleted or are down
}

// push queues a frame for the session. If the session is closed, it drops the frame and returns false.
func (in *inbox) push(f frame) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if _, ends := f.Performative.(*amqp10wire.End); ends {
		in.last = true
	}
	if !in.closed {
		in.frames, in.weight = append(in.frames, f), in.weight+f.size+frameWeight
		signal(in.wake)
	}
	return !in.closed
}

func (in *inbox) ended() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.last
}

func (in *inbox) full() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.weight > maxInbox
}

func (in *inbox) takeFrames() (frames []frame) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.weight > maxInbox {
		signal(in.room)
	}
	frames, in.frames, in.weight = in.frames, nil, 0
	return frames
}

func (in *inbox) takeEvents() (n events) {
	in.mu.Lock()
	defer in.mu.Unlock()
	n, in.events = in.events, events{}
	return n
}

func (in *inbox) takeDeliveries() (ds []door.Delivery) {
	in.mu.Lock()
	defer in.mu.Unlock()
	ds, in.events.deliveries = in.events.deliveries, nil
	return ds
}

func (in *inbox) close() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.closed, in.waiting = true, door.Deliveries{}
}

// Deliver implements door.Sink.
func (in *inbox) Deliver(ds []door.Delivery) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closed {
		return
	}
	var arrived outgoing.Tally
	for i := range ds {
		arrived.Add(&ds[i].Message)
	}
	in.held.Hold(&arrived)
	in.events.deliveries = append(in.events.deliveries, ds...)
	signal(in.wake)
}

// Confirm implements door.Sink.
func (in *inbox) Confirm(seqs []uint64, ok bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if ok {
		in.events.confirmed = append(in.events.confirmed, seqs...)
	} else {
		in.events.refused = append(in.events.refused, seqs...)
	}
	signal(in.wake)
}

// Return implements door.Sink.
func (in *inbox) Return(uint16, string, message.Message) { in.returned = true }

// ConsumerCancelled implements door.Sink.
func (in *inbox) ConsumerCancelled(tag string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.events.cancelled = append(in.events.cancelled, tag)
	signal(in.wake)
}

// QueueDown implements door.LinkSink.
func (in *inbox) QueueDown(tag string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.events.down = append(in.events.down, tag)
	signal(in.wake)
}

// Fail implements door.Sink.
func (in *inbox) Fail(err error) { in.fail(err) }

// startTimeout starts the consumer timeout of a delivery, and stopTimeout ends it.
func (in *inbox) startTimeout(t door.Token) (tag uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.tags++
	in.waiting.Add(in.tags, t)
	return in.tags
}

func (in *inbox) stopTimeout(tag uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	var one [1]door.UnsettledDelivery
	in.waiting.Take(tag, false, one[:0])
}

// UnsettledAges implements door.ChannelFrontend.
func (in *inbox) UnsettledAges(now time.Time) door.Ages {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.waiting.CollectAges(now, nil)
}

// setStats stores the statistics that Describe returns.
func (in *inbox) setStats(c info.Channel) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.stats = c
}

// Describe implements door.ChannelFrontend.
func (in *inbox) Describe() info.Channel {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.stats
}
