package bridge

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/clock"
	"warren/metadata/parameter"
)

// This file is the AMQP 1.0 client with which a shovel talks to a broker. A reader goroutine dispatches the broker's frames, and a writer
// goroutine sends the frames that are queued in link10.out.
const (
	// largestFrame is the maximum size of a frame of AMQP 1.0, in both directions.
	largestFrame = 1 << 20
	// sessionWindow is so large that the session's window never closes. Link credit and the run's memory window limit the incoming messages
	// instead.
	sessionWindow = math.MaxInt32
	// A message waits while more than sendBuffer bytes are unwritten. Other frames cannot wait, so beyond maxUnwritten
	// the connection fails.
	sendBuffer   = 256 << 10
	maxUnwritten = 8 << 20
	// replyPace is the minimum time between the frames that a broker can request, so that it cannot keep the node busy.
	replyPace = 50 * time.Millisecond
)

var errUnexplained = amqp10wire.Errorf("closed", "the broker gave no reason")

// role is the behaviour in which a Sender and a Receiver differ. Its methods are called with the link's lock held, and an error ends the
// connection.
type role interface {
	attached(*amqp10wire.Attach) error
	flow(*amqp10wire.Flow)
	// transfer's payload is valid during the call.
	transfer(t *amqp10wire.Transfer, payload []byte) error
	disposition(*amqp10wire.Disposition) error
	// report sends a flow frame with the state of the link.
	report()
}

// link10 is a connection of AMQP 1.0 with one session and one link. Only its reader and its writer wait for the socket.
type link10 struct {
	*amqpclient.Mailbox
	URI parameter.URI

	role          role
	socket        net.Conn
	delayedCloser delayedCloser // closes the socket a while after its context has ended
	workers       sync.WaitGroup
	// pending tells the writer that out has frames, and reportDue that the broker has asked for a flow frame (an echo). Each has a buffer
	// of one.
	pending, reportDue chan struct{}
	readerDone         chan struct{}

	// These fields belong to the reading goroutine: first the handshake, then the reader.
	in      *bufio.Reader
	frame   []byte
	channel uint16                      // the broker's number of the session
	handle  amqp10wire.Optional[uint32] // the broker's number of the link

	mu                         sync.Mutex
	changed                    *sync.Cond // a frame has come, out has shrunk, or the link has ended
	out                        []byte     // encoded frames that wait for the writer
	endSent, closeSent         bool
	keepAlive                  time.Duration // 0: the broker wants no empty frames
	maxPayload                 int
	brokerNeedsBody            bool   // the broker is RabbitMQ, which ends a link for a message without one
	nextIncoming, nextOutgoing uint32 // the session's next transfer IDs
	remoteWindow               uint32 // how many more frames the broker accepts
}

// Close shuts the connection down cleanly, if the broker answers in time. Errors do not matter, because any message that is lost with the
// connection is delivered again. Close may be called more than once.
func (l *link10) Close() {
	l.mu.Lock()
	l.endSession(amqpclient.ErrClosed) // the broker's answer proves that it has read all outcomes
	l.mu.Unlock()
	defer time.AfterFunc(finishTimeout, func() { l.closeSocket(amqpclient.ErrClosed) }).Stop()
	l.workers.Wait()
	l.closeSocket(amqpclient.ErrClosed)
	l.delayedCloser.release()
}

// closeSocket closes the socket at once. If the link has ended already, Err keeps the earlier cause.
func (l *link10) closeSocket(cause error) {
	l.mu.Lock()
	l.endConnection(cause)
	l.mu.Unlock()
	_ = l.socket.Close() // the cause is known
}

// endSession ends the link with cause, and queues the frame "end". No later frame of the session is sent. The caller holds
// mu.
func (l *link10) endSession(cause error) {
	l.End(cause)
	l.send(&amqp10wire.End{})
	l.endSent = true
	l.changed.Broadcast()
}

// endConnection ends the link with cause, and queues the frame "close" without a preceding "end". The caller holds mu.
func (l *link10) endConnection(cause error) {
	l.endSent = true // set first, so that endSession queues no frame "end"
	l.endSession(cause)
	if !l.closeSent {
		l.out, l.closeSent = amqp10wire.AppendFrame(l.out, 0, &amqp10wire.Close{}, 0), true
		wake(l.pending)
	}
}

// send queues a frame for the writer, unless the session has ended. The caller holds mu.
func (l *link10) send(p amqp10wire.Performative) {
	if !l.endSent {
		l.out = amqp10wire.AppendFrame(l.out, 0, p, 0)
		wake(l.pending)
	}
}

// sendFlow queues a frame "flow" with the session's windows and the link's delivery count and credit. The caller holds mu.
func (l *link10) sendFlow(count, credit uint32, drain bool, available amqp10wire.Optional[uint32]) {
	l.send(&amqp10wire.Flow{
		NextIncomingID: l.nextIncoming, IncomingWindow: sessionWindow,
		NextOutgoingID: l.nextOutgoing, OutgoingWindow: sessionWindow,
		Handle: amqp10wire.Some[uint32](0), DeliveryCount: amqp10wire.Some(count), LinkCredit: amqp10wire.Some(credit),
		Available: available, Drain: drain,
	})
}

// wake signals a channel with a buffer of one, without waiting.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// write is the writer's goroutine. It sends the queued frames, the flow frames that are due, and empty frames as
// heartbeats, and returns after the frame "close". A write has no timeout, since a broker with an alarm may not read for
// hours. The socket is cut when the run ends or the broker falls silent.
func (l *link10) write() {
	var batch []byte
	var report <-chan time.Time
	idle := time.NewTimer(forever)
	defer idle.Stop()
	for last := false; !last; {
		beats, reports := false, false
		select {
		case <-l.pending:
		case <-idle.C:
			beats = true
		case <-report:
			report, reports = nil, true
		case <-l.reportDue:
			if report == nil {
				report = time.After(replyPace)
			}
		}
		l.mu.Lock()
		if reports {
			l.role.report()
		}
		batch, l.out, last = l.out, batch[:0], l.closeSent
		if beats && len(batch) == 0 {
			batch = append(batch, amqp10wire.EmptyFrame...)
		}
		keepAlive := cmp.Or(l.keepAlive, forever)
		l.changed.Broadcast()
		l.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		if _, err := l.socket.Write(batch); err != nil {
			select { // the reader may be about to learn the broker's reason
			case <-l.readerDone:
			case <-time.After(time.Second):
			}
			l.closeSocket(fmt.Errorf("the connection was lost: %w", err))
			return
		}
		idle.Reset(keepAlive)
	}
}

// watchedSocket applies a timeout to each read from the broker. The time in which a full window keeps the reader from reading does not
// count.
type watchedSocket struct {
	net.Conn
	timeout time.Duration // 0: none
}

func (s watchedSocket) Read(b []byte) (int, error) {
	if s.timeout > 0 {
		_ = s.SetReadDeadline(time.Now().Add(s.timeout)) // it fails only on a closed connection, and so does the read
	}
	n, err := s.Conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return n, fmt.Errorf("the broker has sent nothing for %s", clock.Words(s.timeout))
	} else if err != nil {
		return n, fmt.Errorf("the connection was lost: %w", err)
	}
	return n, nil
}

// frame10 is a decoded frame of AMQP 1.0. Its payload is valid until the next frame is read.
type frame10 struct {
	amqp10wire.Performative
	channel uint16
	payload []byte
}

// take reads the next n bytes from the socket into a buffer that the next call overwrites.
func (l *link10) take(n int) ([]byte, error) {
	l.frame = slices.Grow(l.frame[:0], n)[:n]
	_, err := io.ReadFull(l.in, l.frame)
	return l.frame, err
}

// next reads and decodes the broker's next frame. It skips empty frames, which are heartbeats.
func (l *link10) next() (f frame10, _ error) {
	for f.Performative == nil {
		b, err := l.take(amqp10wire.FrameHeadSize)
		if err != nil {
			return f, err
		}
		head, err := amqp10wire.ParseFrameHead(b, largestFrame)
		if err == nil {
			b, err = l.take(head.Size)
		}
		if err == nil && head.Size > head.Extension {
			f.channel = head.Channel
			f.Performative, f.payload, err = amqp10wire.ParseFrame(b[head.Extension:])
		}
		if err != nil {
			return f, fmt.Errorf("read a frame of the broker: %w", err)
		}
	}
	return f, nil
}

// read is the reader's loop. It dispatches frames until one fails, and returns nil after the broker's frame "close".
func (l *link10) read() error {
	for {
		f, err := l.next()
		if err == nil {
			err = l.dispatch(f)
		}
		if _, closed := f.Performative.(*amqp10wire.Close); closed || err != nil {
			return err
		}
	}
}

// closeReason is the reason of a frame that ends the link; nil for any other frame.
func closeReason(p amqp10wire.Performative) error {
	switch p := p.(type) {
	case *amqp10wire.Detach:
		return cmp.Or(p.Error, errUnexplained)
	case *amqp10wire.End:
		return cmp.Or(p.Error, errUnexplained)
	case *amqp10wire.Close:
		return cmp.Or(p.Error, errUnexplained)
	}
	return nil
}

// dispatch handles one frame. It answers a detach, end or close by shutting down, ignores all frames once the session has
// ended, and passes the others to passToRole.
func (l *link10) dispatch(f frame10) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.changed.Broadcast()
	switch reason := closeReason(f.Performative); f.Performative.(type) {
	case *amqp10wire.Detach:
		l.send(&amqp10wire.Detach{Closed: true})
		l.endSession(reason)
	case *amqp10wire.End:
		l.endSession(reason)
		l.endConnection(reason)
	case *amqp10wire.Close:
		l.endConnection(reason)
	}
	switch {
	case l.endSent:
		return nil
	case len(l.out) > maxUnwritten:
		return amqpclient.ErrUnread
	case f.channel != l.channel:
		return fmt.Errorf("the broker sent %s on channel %d, which has no session", amqp10wire.Name(f.Performative), f.channel)
	}
	return l.passToRole(f)
}

// passToRole passes a frame of the session to the link's role.
func (l *link10) passToRole(f frame10) error {
	switch p := f.Performative.(type) {
	case *amqp10wire.Attach:
		if !l.handle.Set {
			l.handle = amqp10wire.Some(p.Handle)
			return l.role.attached(p)
		}
	case *amqp10wire.Flow:
		l.remoteWindow = amqp10wire.Remaining(p.IncomingWindow, l.nextOutgoing-p.NextIncomingID)
		if p.Echo && l.handle.Set {
			wake(l.reportDue)
		}
		l.Wake()
		if !p.Handle.Set {
			return nil
		}
		if p.Handle == l.handle {
			l.role.flow(p)
			return nil
		}
	case *amqp10wire.Transfer:
		l.nextIncoming++
		if amqp10wire.Some(p.Handle) == l.handle {
			return l.role.transfer(p, f.payload)
		}
	case *amqp10wire.Disposition:
		return l.role.disposition(p)
	}
	return fmt.Errorf("the broker sent %s out of turn, or for an unknown link", amqp10wire.Name(f.Performative))
}
