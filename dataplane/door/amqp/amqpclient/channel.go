package amqpclient

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"warren/dataplane/base/memory/bigcopy"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/metadata/base/clock"
)

// maxOutboundBody is the largest message that any version of RabbitMQ accepts.
const maxOutboundBody = 2 << 30

// Content is a message as a client sends or receives it. Properties are the flags and the list, as in message.Message.
type Content struct {
	Exchange, RoutingKey string
	Properties, Body     []byte
	// Spooled, if not nil, is the body in a temporary file, and replaces Body; see Window.UseSpool.
	Spooled *SpooledBody
}

// Delivery is a message that a broker has delivered.
type Delivery struct {
	Content
	Tag         uint64
	Redelivered bool
	// Remaining is how many messages the queue has left; only Get sets it.
	Remaining uint32
	// Unreadable, if not nil, says why a message of another protocol could not be converted to Content.
	Unreadable error
}

// Verdict is a broker's answer to a publish.
type Verdict uint8

// Verdicts. A returned message has reached no queue, although the broker confirms it.
const (
	undecided Verdict = iota
	Confirmed
	Nacked
	Returned
)

// unconfirmed is a publish whose verdict has not been read.
type unconfirmed struct {
	content  Content // kept for a mandatory publish, to recognise its return
	headers  uint64  // the headersDigest of content; 0: not computed yet
	returned bool
	verdict  Verdict
}

// Channel is a channel of a Conn. Its methods may be called from any goroutine. It buffers deliveries and verdicts until they are read. So
// its user must limit deliveries with a prefetch count and a Window, and verdicts by how much it publishes.
type Channel struct {
	conn          *Conn
	id            uint16
	notifications chan struct{} // see Notifications; has a capacity of one
	done          chan struct{}
	callLock      chan struct{} // holds a token while a call waits for its answer
	answers       chan answer
	gate          atomic.Pointer[bodyGate] // set while a GetWithin waits for its message

	// Guarded by conn.mu.
	err               error
	closing           bool      // this side has sent channel.close
	lastAck           time.Time // when the last acknowledgement was sent
	requests          requests  // the messages that were asked for; all others are refused
	arriving          *arriving // nil unless a message's frames are coming
	deliveries        []Delivery
	window            *Window
	awaits            bool // a call waits for its answer, and is counted in conn.awaited
	cancelled         bool // the broker has cancelled a consumer
	confirming        bool
	countsReturnsOnly bool          // see ConfirmWithoutCopies
	returns           int           // the returns since the last TakeReturns
	sent              []unconfirmed // the publishes whose verdicts have not been read, oldest first
	read              uint64        // verdicts that were read: sent[0] has the sequence number read+1
	decided           int           // sent[:decided] all have their verdicts
}

// answer is the broker's reply to a call. Only basic.get-ok has a message.
type answer struct {
	method  codec.Method
	message Delivery
}

// arriving is a message whose frames have begun to come.
type arriving struct {
	answer
	size    uint64
	got     uint64 // bytes of the body
	dropped bool   // the message is read and thrown away
}

// Channel opens a channel under the lowest free number.
func (c *Conn) Channel() (*Channel, error) {
	ch := &Channel{
		conn: c, id: 1, notifications: make(chan struct{}, 1), done: make(chan struct{}), callLock: make(chan struct{}, 1), answers: make(chan answer, 1),
	}
	c.mu.Lock()
	for c.channels[ch.id] != nil && ch.id < c.tuned.ChannelMax {
		ch.id++
	}
	err := c.err
	if err == nil && c.channels[ch.id] != nil {
		err = fmt.Errorf("all %d channels of the connection are in use: raise channel_max", c.tuned.ChannelMax)
	}
	if err == nil {
		c.channels[ch.id] = ch
	}
	c.mu.Unlock()
	if err == nil {
		_, err = call[*codec.ChannelOpenOk](ch, &codec.ChannelOpen{})
	}
	if err != nil {
		return nil, err
	}
	return ch, nil
}

// Connection returns the connection that the channel belongs to.
func (ch *Channel) Connection() *Conn { return ch.conn }

// Notifications returns a channel that is signalled when there may be a delivery or a verdict to read, or the channel's state has changed. Only one
// goroutine may read it.
func (ch *Channel) Notifications() <-chan struct{} { return ch.notifications }

// Err returns why the channel has ended, or nil while it is open. If the broker closed it, the error is a *door.Error.
func (ch *Channel) Err() error {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	return ch.closedErr()
}

// Close ends the channel, and returns when the broker has requeued the unacknowledged deliveries.
func (ch *Channel) Close() {
	ch.conn.awaitAckHeadStart(&ch.lastAck)
	if ch.beginClose() {
		defer ch.conn.expectAnswer()()
		select {
		case <-ch.done:
		case <-ch.conn.late():
		}
	}
}

// beginClose sends channel.close without waiting for the answer. It returns false if the channel is closing or has ended.
func (ch *Channel) beginClose() (first bool) {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	if ch.closedErr() != nil {
		return false
	}
	ch.closing = true
	ch.conn.send(ch.id, &codec.ChannelClose{ReplyCode: door.ReplySuccess})
	notify(ch.notifications)
	return true
}

// late returns a channel that fires after Login.CallTimeout, or nil, which never fires, if there is no timeout.
func (c *Conn) late() <-chan time.Time {
	if c.timeout == 0 {
		return nil
	}
	return time.After(c.timeout)
}

// end frees the channel's number, drops its unread deliveries, and wakes all who wait on it. It is called with conn.mu held.
func (ch *Channel) end(cause error) {
	delete(ch.conn.channels, ch.id)
	ch.err, ch.deliveries = cause, nil
	close(ch.done)
	notify(ch.notifications)
	ch.conn.changed.Broadcast()
}

// closedErr returns nil while the channel is open, and otherwise why it is not. It is called with conn.mu held.
func (ch *Channel) closedErr() error {
	if ch.err == nil && ch.closing {
		return ErrClosed
	}
	return ch.err
}

// sendNoWait queues a method for the broker without waiting for an answer.
func (ch *Channel) sendNoWait(m codec.Method) error {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	err := ch.closedErr()
	if err == nil {
		ch.requests.recordSent(m)
		ch.conn.send(ch.id, m)
	}
	return err
}

// roundTrip sends a method and waits for the broker's answer.
func (ch *Channel) roundTrip(m codec.Method) (answer, error) { return ch.roundTripWithin(m, nil) }

// bodyGate lets a GetWithin decide, once the size is known, whether and when the reader takes the body of its message.
type bodyGate struct {
	size chan int64 // from the reader: the size of the body
	read chan bool  // to the reader: true to keep the body; closed to discard it
}

// awaitDecision tells the waiting call the size of the body, and waits for its decision whether to keep the body. A nil gate admits
// everything. It is called with conn.mu held, and releases that lock while it waits.
func (g *bodyGate) awaitDecision(c *Conn, size int64) bool {
	if g == nil {
		return true
	}
	c.mu.Unlock()
	defer c.mu.Lock()
	g.size <- size
	return <-g.read
}

// roundTripWithin sends a method and waits for its answer, after any other call of the channel has finished. room is the callback of GetWithin,
// and may be nil. If the answer does not come within the timeout, the channel is closed, because a late answer would be mistaken for that
// of the next call.
func (ch *Channel) roundTripWithin(m codec.Method, room func(body int64) error) (answer, error) {
	ch.callLock <- struct{}{}
	defer func() { <-ch.callLock }()
	var gate bodyGate
	if room != nil {
		gate = bodyGate{make(chan int64, 1), make(chan bool, 1)}
		ch.gate.Store(new(gate))
		defer close(gate.read)
		defer ch.gate.Store(nil)
	}
	if err := ch.sendNoWait(m); err != nil {
		return answer{}, err
	}
	// Until the answer has come, the reader goes on even if the windows are full. The answer could otherwise be stuck behind a delivery
	// that waits for room.
	defer ch.expectAnswer()()
	for {
		select {
		case a := <-ch.answers:
			return a, nil
		case size := <-gate.size:
			if err := room(size); err != nil {
				return answer{}, err
			}
			gate.read <- true
		case <-ch.done:
			return answer{}, ch.Err()
		case <-ch.conn.late():
			ch.beginClose()
			return answer{}, fmt.Errorf("the broker has not answered %s within %s", m.Name(), clock.Words(ch.conn.timeout))
		}
	}
}

// call sends a method and waits for an answer of type T.
func call[T codec.Method](ch *Channel, m codec.Method) (T, error) {
	a, err := ch.roundTrip(m)
	reply, ok := a.method.(T)
	if err == nil && !ok {
		err = fmt.Errorf("the broker answered %s with %s", m.Name(), a.method.Name())
	}
	return reply, err
}

// receive handles a frame that the broker has sent on this channel. It is called with conn.mu held, and its error ends the
// connection.
func (ch *Channel) receive(p codec.Packet) error {
	if p.Type != codec.FrameMethod {
		return ch.receiveContent(p)
	}
	m := codec.NewMethod(p.Method())
	if m == nil || !p.Is(m) {
		return fmt.Errorf("the broker sent a method that cannot be read: %#x", p.Method())
	}
	switch m := m.(type) {
	case *codec.BasicDeliver, *codec.BasicGetOk, *codec.BasicReturn:
		if ch.arriving != nil { // otherwise a later multiple acknowledgement would cover the unfinished message
			return errors.New("the broker has begun a message before the last one has ended")
		}
		ch.arriving = &arriving{answer: answer{method: m}}
	case *codec.BasicAck:
		ch.recordVerdict(m.DeliveryTag, m.Multiple, Confirmed)
	case *codec.BasicNack:
		ch.recordVerdict(m.DeliveryTag, m.Multiple, Nacked)
	case *codec.BasicCancel:
		ch.cancelled = true
		notify(ch.notifications)
	case *codec.ChannelFlow:
		ch.conn.send(ch.id, &codec.ChannelFlowOk{Active: m.Active})
	case *codec.ChannelClose:
		ch.conn.send(ch.id, &codec.ChannelCloseOk{})
		if !ch.closing { // otherwise the number stays in use until the broker has answered this side's close
			ch.end(codec.RemoteError(m.ReplyCode, m.ReplyText))
		}
	case *codec.ChannelCloseOk:
		if ch.closing {
			ch.end(ErrClosed)
		}
	default:
		ch.answer(answer{method: m})
	}
	return nil
}

// answer hands the broker's reply to the call that waits for it. The reply is dropped if an earlier one has not been taken.
func (ch *Channel) answer(a answer) {
	select {
	case ch.answers <- a:
		ch.setAwaits(false)
	default: // no call is waiting
	}
}

// receiveContent adds a header or body frame to the arriving message. At the header it decides where the body goes: to memory, to
// the spool, or nowhere; that may wait for room. A complete message becomes a delivery, the answer to a get, or a return. It is
// called with conn.mu held.
func (ch *Channel) receiveContent(p codec.Packet) error {
	in := ch.arriving
	switch {
	// A content header has the class and the weight in four bytes, the body's size in eight, and then at least the two bytes of the
	// property flags.
	case in != nil && p.Type == codec.FrameHeader && in.message.Properties == nil && len(p.Body) >= codec.HeaderFixed+2:
		in.size = binary.BigEndian.Uint64(p.Body[4:])
		if in.size > maxOutboundBody {
			return fmt.Errorf("the broker announced a message of %d bytes", in.size)
		}
		if err := ch.requests.admit(in.method, in.size); err != nil {
			return err
		}
		in.message.Properties = slices.Clone(p.Body[codec.HeaderFixed:])
		if _, delivery := in.method.(*codec.BasicDeliver); delivery && ch.window != nil {
			spooled, keep := ch.window.admit(int64(len(in.message.Properties)), int64(in.size))
			in.message.Spooled, in.dropped = spooled, !keep
		}
		if _, got := in.method.(*codec.BasicGetOk); got {
			in.dropped = !ch.gate.Swap(nil).awaitDecision(ch.conn, int64(in.size))
		}
		if !in.dropped && in.message.Spooled == nil { // the announced size is not trusted with more memory than a large frame takes
			in.message.Body = make([]byte, 0, min(in.size, codec.LargestFrame))
		}
	case in != nil && p.Type == codec.FrameBody && in.message.Properties != nil && in.got+uint64(len(p.Body)) <= in.size:
		at := int64(in.got)
		in.got += uint64(len(p.Body))
		if s := in.message.Spooled; s != nil {
			in.dropped = in.dropped || !ch.window.write(s, at, p.Body)
		} else if !in.dropped {
			if body := in.message.Body; in.got > uint64(cap(body)) {
				in.message.Body = bigcopy.Append(make([]byte, 0, bigcopy.NextBufferSize(int64(in.got), int64(in.size))), body)
			}
			in.message.Body = append(in.message.Body, p.Body...)
		}
	default:
		return errors.New("the broker sent a content frame out of turn")
	}
	if in.got < in.size {
		return nil
	}
	ch.arriving = nil
	if in.dropped {
		return nil
	}
	d := &in.message
	switch m := in.method.(type) {
	case *codec.BasicDeliver:
		d.Exchange, d.RoutingKey, d.Tag, d.Redelivered = m.Exchange, m.RoutingKey, m.DeliveryTag, m.Redelivered
		ch.deliveries = append(ch.deliveries, *d)
		notify(ch.notifications)
	case *codec.BasicGetOk:
		d.Exchange, d.RoutingKey, d.Tag, d.Redelivered, d.Remaining = m.Exchange, m.RoutingKey, m.DeliveryTag, m.Redelivered, m.MessageCount
		ch.answer(in.answer)
	case *codec.BasicReturn:
		d.Exchange, d.RoutingKey = m.Exchange, m.RoutingKey
		ch.noteReturn(d.Content)
	}
	return nil
}

// recordVerdict records the broker's verdict on the publish seq and, with multiple, on all earlier publishes that have none. The confirm
// of a publish that has come back becomes Returned. Unknown numbers are ignored. It is called with conn.mu held.
func (ch *Channel) recordVerdict(seq uint64, multiple bool, v Verdict) {
	if seq <= ch.read || seq-ch.read > uint64(len(ch.sent)) {
		return
	}
	last := int(seq - ch.read - 1)
	first := last
	if multiple {
		first = ch.decided
	}
	for i := first; i <= last; i++ {
		if s := &ch.sent[i]; s.verdict == undecided { // a nack may arrive before a multiple ack that spans it
			s.content, s.verdict = (Content{}), v
			if s.returned && v == Confirmed {
				s.verdict = Returned
			}
		}
	}
	for ch.decided < len(ch.sent) && ch.sent[ch.decided].verdict != undecided {
		ch.decided++
	}
	notify(ch.notifications)
}

// NextVerdict returns the answer to the oldest publish whose answer has not been read, if it has come.
func (ch *Channel) NextVerdict() (v Verdict, ok bool) {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	if ch.decided == 0 {
		return undecided, false
	}
	v = ch.sent[0].verdict
	ch.sent, ch.read, ch.decided = ch.sent[1:], ch.read+1, ch.decided-1
	return v, true
}

// Deliveries returns the messages that have arrived for the channel's consumers since the last call. cancelled reports that the broker has
// cancelled one of the consumers.
func (ch *Channel) Deliveries() (all []Delivery, cancelled bool) {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	all, ch.deliveries = ch.deliveries, nil
	return all, ch.cancelled
}
