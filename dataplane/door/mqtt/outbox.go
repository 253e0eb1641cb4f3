package mqtt

import (
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/deque"
	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

const (
	// maxControlBytes is how many bytes of control packets may wait for the client before the reader blocks.
	maxControlBytes = 256 << 10
	// maxStoring is how many changes of the session's state may wait to be stored before the reader blocks.
	maxStoring = 2 * receiveMaximum

	// A subscriber without a queue loses the messages beyond Config.MailboxLimit once a write to it has taken stalledAfter. It always loses
	// those beyond maxMailbox and maxMailboxBytes.
	stalledAfter    = 200 * time.Millisecond
	maxMailbox      = 10_000
	maxMailboxBytes = 16 << 20
)

// outbox collects the packets and messages for the client, from the reader and from the broker. None of its methods blocks. The consumers'
// windows limit the messages from queues.
type outbox struct {
	conn    *conn
	changed chan struct{} // wakes the reader in conn.await
	writing sync.WaitGroup

	mu           sync.Mutex
	phase        phase
	paused       bool      // no messages are sent, as before the CONNACK and during a SUBSCRIBE
	running      bool      // the writer's goroutine is running
	writingSince time.Time // when the write that is under way began; zero if there is none
	control      []byte    // encoded packets other than PUBLISH, which are sent first
	storing      int       // changes of the session's state that wait to be stored
	answers      answers   // PUBACKs and PUBRECs, in the order of the client's publishes

	window, aliases int // the client's limits for unacknowledged messages and topic aliases
	subscriptions   subscriptions
	sources         map[string]*source   // the queues that the connection consumes from, by name
	retained        []retainedRun        // the retained messages that new subscriptions have yet to receive
	mailbox         deque.Deque[arrival] // messages that need no acknowledgement
	mailboxBytes    int
	dropped         int64
	arrivals        deque.Deque[arrival] // messages that need an acknowledgement
	unsettled       door.Deliveries
	deliveries      uint64                  // the last tag that was given out for unsettled
	ready           deque.Deque[prepared]   // messages that are ready for the writer
	toLoad          *outgoing.ParkedMessage // the next message, if it has to be loaded from disk first
	loaded          loading                 // the parked message that the writer has just read from disk
	flights         flights                 // the unfinished handshakes of QoS 1 and 2
	settlements     []settlement            // for the writer to pass on to the channel
}

// phase is the stage of a connection's life.
type phase uint8

const (
	greeting   phase = iota // the client has not shown that it speaks MQTT
	connecting              // the client waits for its CONNACK
	connected
	closing // the writer has yet to send the last packets
	closed
)

// arrival is a message that waits to be sent.
type arrival struct {
	held
	from        *source // its queue; nil for a subscriber without a queue
	delivery    uint64  // its tag in outbox.unsettled; 0: none
	position    uint64  // its position in its queue
	redelivered bool
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// check evaluates a condition, such as hasRoom, under the lock.
func (o *outbox) check(ok func(*outbox) bool) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return ok(o)
}

func (o *outbox) hasRoom() bool { return len(o.control) <= maxControlBytes && o.storing <= maxStoring }

// hasNoLocal reports whether the client has a subscription with the option No Local.
func (o *outbox) hasNoLocal() bool { return o.subscriptions.noLocal > 0 }

// update runs f under the lock, and then wakes the writer if there is work.
func (o *outbox) update(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f()
	o.wakeWriter()
}

// wakeWriter starts the writer if it has something to do. The caller holds the lock.
func (o *outbox) wakeWriter() {
	if !o.running && o.phase != closed && o.hasWork() {
		o.running = true
		o.writing.Go(o.conn.write)
	}
}

// pushControl queues a control packet. A packet that is too large for the client loses its properties, as the standard requires. The caller holds
// the lock.
func (o *outbox) pushControl(p *packet.Packet) {
	if o.phase >= closing {
		return
	}
	before := len(o.control)
	o.control = packet.Append(o.control, p, o.conn.version)
	if len(o.control)-before > o.conn.maxSize && len(p.Properties) > 0 {
		p.Properties = nil
		o.control = packet.Append(o.control[:before], p, o.conn.version)
	}
}

func (o *outbox) send(p *packet.Packet) { o.update(func() { o.pushControl(p) }) }

// sendWhenStored returns a callback for a change of the session's stored state, which sends p once the change is stored. If storing fails,
// the callback closes the connection, because the session cannot continue without the change.
func (o *outbox) sendWhenStored(p *packet.Packet) func(ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.whenStored(func() { o.pushControl(p) })
}

// whenStored is like sendWhenStored, but runs then, under the lock. The caller holds the lock.
func (o *outbox) whenStored(then func()) func(ok bool) {
	o.storing++
	return func(ok bool) {
		if !ok {
			o.conn.end(packet.Errorf(packet.BrokerError, "the state of QoS 2 cannot be stored at present; 'warren doctor' says why"))
			return
		}
		o.update(func() {
			o.storing--
			then()
			signal(o.changed)
		})
	}
}

// expectConnAck records that a failure must from now on be reported in a CONNACK.
func (o *outbox) expectConnAck() {
	o.update(func() { o.phase = max(o.phase, connecting) })
}

func (o *outbox) limit(window, aliases int) {
	o.update(func() { o.window, o.aliases = window, aliases })
}

func (o *outbox) prefetch() uint16 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return uint16(o.window)
}

// accept sends the CONNACK, and then the session's pending PUBRELs and messages.
func (o *outbox) accept(connAck *packet.Packet) {
	o.update(func() {
		o.pushControl(connAck)
		o.phase, o.paused = max(o.phase, connected), false
		o.resendPubRels()
	})
}

// close makes the writer report the failure, as far as the client's version allows, and then close the connection.
func (o *outbox) close(failure *packet.Error) {
	why := packet.Properties{{ID: packet.ReasonString, Text: reasonText(failure.Text)}}
	o.update(func() {
		switch {
		case failure == errHungUp:
		case o.phase == connecting:
			o.pushControl(&packet.Packet{Type: packet.ConnAck, Reason: connAckReason(failure.Reason), Properties: why})
		case o.phase == connected && o.conn.version == packet.V5:
			o.pushControl(&packet.Packet{Type: packet.Disconnect, Reason: disconnectReason(failure.Reason), Properties: why})
		}
		o.phase = max(o.phase, closing)
	})
}

func (o *outbox) pause() { o.update(func() { o.paused = true }) }

// sendSubAck sends a SUBACK and resumes the paused deliveries. The retained messages of the new subscriptions are sent before all others.
func (o *outbox) sendSubAck(subAck *packet.Packet, retained []retainedRun) {
	o.update(func() {
		o.pushControl(subAck)
		for _, run := range retained {
			o.dropRetained(run.subscription.name())
			if !run.last || len(run.page) > 0 { // there is something left to fetch or to send
				o.retained = append(o.retained, run)
			}
		}
		o.paused = false
	})
}

// subscription returns the session's subscription with a name, or nil, and the total number of subscriptions.
func (o *outbox) subscription(name string) (s *subscription, count int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.subscriptions.byName[name], len(o.subscriptions.byName)
}

func (o *outbox) put(s *subscription) { o.update(func() { o.subscriptions.put(s) }) }

func (o *outbox) remove(s *subscription) {
	o.update(func() {
		o.subscriptions.remove(s.name())
		o.dropRetained(s.name())
	})
}

// addSource makes the outbox accept the deliveries of a source, until removeSource is called.
func (o *outbox) addSource(from *source) {
	o.update(func() {
		if o.sources == nil {
			o.sources = map[string]*source{}
		}
		o.sources[from.queue] = from
	})
}

func (o *outbox) removeSource(from *source) { o.update(func() { delete(o.sources, from.queue) }) }

func (o *outbox) numSources() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.sources)
}

// sharedQueues returns the queues of the session's shared subscriptions.
func (o *outbox) sharedQueues() (queues []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for queue, from := range o.sources {
		if !from.own {
			queues = append(queues, queue)
		}
	}
	slices.Sort(queues)
	return queues
}

// Deliver implements door.Sink. It queues the deliveries for the writer, and charges their memory to the connection's account (Held). A
// consumer's tag is the name of its queue.
func (o *outbox) Deliver(ds []door.Delivery) {
	messages := make([]message.Message, len(ds))
	o.mu.Lock()
	defer o.mu.Unlock()
	var arrived outgoing.Tally
	for i := range ds {
		messages[i] = ds[i].Message
		a := arrival{held: held{message: &messages[i]}, from: o.sources[ds[i].ConsumerTag], position: ds[i].Position, redelivered: ds[i].Redelivered}
		switch {
		case a.from == nil || o.phase == closed:
			continue
		case a.from.qos == 0:
			o.addToMailbox(a)
		default:
			o.deliveries++
			a.delivery = o.deliveries
			o.unsettled.Add(a.delivery, ds[i].Token)
			o.arrivals.Push(a)
		}
		a.count(&arrived)
	}
	o.conn.client.Held.Hold(&arrived)
	o.wakeWriter()
}

// addToMailbox adds a message to the mailbox. The caller holds the lock.
func (o *outbox) addToMailbox(a arrival) {
	o.mailbox.Push(a)
	o.mailboxBytes += a.bytes()
}

// Offer implements door.DeviceSink. It accepts a message for a subscriber without a queue, or drops it if the mailbox is full.
func (o *outbox) Offer(s *outgoing.SharedMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	soft := o.conn.cfg.MailboxLimit
	stalled := soft > 0 && o.mailbox.Len() >= soft && !o.writingSince.IsZero() && time.Since(o.writingSince) > stalledAfter
	switch {
	case o.phase >= closing:
	case stalled || o.mailbox.Len() >= max(maxMailbox, soft) || o.mailboxBytes >= maxMailboxBytes:
		o.dropped++
		o.conn.device.Count(0, 1) // none sent, one dropped
	default:
		s.Retain()
		o.addToMailbox(arrival{held: held{message: &s.Message, shared: s}})
		var offered outgoing.Tally
		offered.AddShared(s)
		o.conn.client.Held.Hold(&offered)
		o.wakeWriter()
	}
}
