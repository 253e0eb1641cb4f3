package amqp10

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/message/amqp10wire"
)

const (
	// maxHandle is the highest link handle, and so limits the links of a session.
	maxHandle = 4095
	// window is a session's incoming window, in frames. It never closes, because that would stop all links at once.
	window = math.MaxInt32
)

// session is one AMQP 1.0 session. Its goroutine processes the frames of one channel, and owns the session's links.
type session struct {
	conn   *conn
	client *door.Client
	number uint16
	ctx    context.Context // cancelled with the reason when the session fails
	inbox  inbox
	done   chan struct{}
	// nextIncoming is the next incoming transfer ID. The reader advances it.
	nextIncoming atomic.Uint32
	// recheck is a timer that wakes the session to retry a drain or a blocked link. It may be nil.
	recheck <-chan time.Time

	channel      *door.Channel
	links        map[uint32]link // by the client's handle, which is also the broker's
	detached     handles         // the links that the broker has detached, and the client has not yet
	publishing   publishing      // the state of the links on which the client sends
	delivering   delivering      // the state of the links on which the client receives
	out          batch           // the frames that flush passes to the connection's writer
	nextOutgoing uint32          // the next outgoing transfer ID
	remoteWindow uint32          // how many more transfer frames the client accepts
	waits        sync.WaitGroup  // the goroutines that wait on behalf of blocked links
	// last is the client's end or close frame, once it has arrived. Blocked links then get a short time to publish their remaining
	// messages.
	last amqp10wire.Performative
}

func newSession(c *conn, number uint16, b *amqp10wire.Begin) *session {
	s := &session{
		conn: c, client: c.client, number: number, done: make(chan struct{}), links: map[uint32]link{},
		inbox: inbox{wake: make(chan struct{}, 1), room: c.room, held: c.client.Held}, remoteWindow: b.IncomingWindow,
	}
	s.ctx, s.inbox.fail = context.WithCancelCause(c.client.Context)
	s.nextIncoming.Store(b.NextOutgoingID)
	s.publishing = publishing{session: s, unconfirmed: map[uint64]unconfirmed{}}
	s.delivering = delivering{session: s, byTag: map[string]*consumer{}, unsettled: map[uint32]receipt{}}
	return s
}

// run is the session's goroutine. It opens the broker's channel, serves the session, and then tells the client how it ended.
func (s *session) run(about door.ChannelInfo) {
	defer close(s.done)
	defer s.inbox.fail(nil)
	var err error
	if s.channel, err = s.client.OpenChannel(s.ctx, about, &s.inbox); hasCode(err, door.NotAllowed) {
		s.conn.fail(err)
	}
	s.send(&amqp10wire.Begin{
		RemoteChannel: amqp10wire.Some(s.number), IncomingWindow: window, OutgoingWindow: window, HandleMax: maxHandle,
	})
	if err == nil {
		err = s.serve()
	}
	s.close()
	switch _, ended := s.last.(*amqp10wire.End); {
	case s.client.Context.Err() != nil: // the whole connection is ending
	case err != nil && endsConnection(err):
		s.conn.fail(err)
	case err != nil:
		s.client.Log.Warn("session ended by the server", "channel", about.Number, "error", err)
		s.send(&amqp10wire.End{Error: toWireError(err)})
	case ended:
		s.send(&amqp10wire.End{})
	}
	s.conn.out.push(&s.out)
}

const recheckInterval = 500 * time.Millisecond

var errStillBlocked = amqp10wire.Errorf(amqp10wire.ResourceLimitExceeded,
	"the last messages were not published, because an alarm or a slow queue still blocks their link")

// serve is the session's event loop. It returns nil when the client has ended the session and no link is blocked.
func (s *session) serve() error {
	var late <-chan time.Time // ends the wait for blocked links after the client's last frame
	for s.ctx.Err() == nil {
		s.flush()
		if s.last != nil && len(s.publishing.blocked) == 0 {
			return nil
		}
		if s.last != nil && late == nil {
			late = time.After(s.client.Limits().CloseTimeout / 2)
		}
		select {
		case <-late:
			return errStillBlocked
		case <-s.inbox.wake:
		case <-s.recheck:
		case <-s.ctx.Done():
		}
		frames := s.inbox.takeFrames()
		for i := range frames {
			if s.ctx.Err() == nil && s.last == nil {
				s.handle(&frames[i])
			}
			frames[i].body.Free()
		}
		s.handleEvents()
		s.publishing.resume()
		s.delivering.sendAll()
	}
	return context.Cause(s.ctx)
}

// flush sends the session's batched work to the queues and to the client, and updates its statistics. It is called before every wait.
func (s *session) flush() {
	s.channel.Flush()
	s.inbox.setStats(info.Channel{
		Confirm: s.publishing.sequence > 0, Unconfirmed: uint64(len(s.publishing.unconfirmed)),
		Consumers: uint64(len(s.delivering.byTag)), Unacknowledged: uint64(len(s.delivering.unsettled)),
	})
	s.conn.out.push(&s.out)
}

// handleEvents processes the broker's events: confirms, deliveries, and consumers whose queues were deleted or are down.
func (s *session) handleEvents() {
	n := s.inbox.takeEvents()
	s.publishing.answer(n.confirmed, amqp10wire.Outcome{State: amqp10wire.KindAccepted})
	s.publishing.reject(n.refused)
	for i := range n.deliveries {
		s.delivering.enqueue(&n.deliveries[i])
	}
	for _, tag := range n.cancelled {
		if l := s.delivering.byTag[tag]; l != nil {
			s.detachWithError(l, amqp10wire.Errorf(amqp10wire.ResourceDeleted, "queue '%s' was deleted", l.queue))
		}
	}
	for _, tag := range n.down {
		if l := s.delivering.byTag[tag]; l != nil {
			s.detachWithError(l, amqp10wire.Errorf(amqp10wire.IllegalState, "queue '%s' is down; attach again when its node is back", l.queue))
		}
	}
}

// handle dispatches one frame from the client.
func (s *session) handle(f *frame) {
	switch p := f.Performative.(type) {
	case *amqp10wire.Transfer:
		if l := s.link(p.Handle); l != nil {
			l.transfer(f)
		}
	case *amqp10wire.Disposition:
		if p.Receiver { // a sender's disposition is irrelevant, because the broker settles first
			s.delivering.settle(p)
		}
	case *amqp10wire.Flow:
		// The client's window is reduced by the transfers that had not reached the client when it sent the flow.
		s.remoteWindow = amqp10wire.Remaining(p.IncomingWindow, s.nextOutgoing-p.NextIncomingID)
		if p.Handle.Set {
			if l := s.link(p.Handle.Value); l != nil {
				l.flow(p)
			}
		} else if p.Echo {
			s.sendFlow(&amqp10wire.Flow{})
		}
	case *amqp10wire.Attach:
		s.attach(p)
	case *amqp10wire.Detach:
		if l := s.link(p.Handle); l != nil {
			s.answerDetach(l, p)
		}
		s.detached.remove(p.Handle)
	case *amqp10wire.End, *amqp10wire.Close:
		s.last = p
		s.endLinks()
	default:
		s.inbox.fail(amqp10wire.Errorf(amqp10wire.IllegalState, "%s is out of place in a session", amqp10wire.Name(p)))
	}
}

func (s *session) send(p amqp10wire.Performative) { s.out.control(s.number, p) }

func (s *session) sendFlow(f *amqp10wire.Flow) {
	f.NextIncomingID, f.IncomingWindow = s.nextIncoming.Load(), window
	f.NextOutgoingID, f.OutgoingWindow = s.nextOutgoing, window
	s.send(f)
}

// errEnded is the cancellation cause of a session that has ended normally.
var errEnded = errors.New("the session has ended")

// close ends the links and the broker's channel, and frees all messages that the session holds.
func (s *session) close() {
	s.inbox.fail(errEnded)
	if s.channel != nil {
		s.endLinks()
		s.channel.Flush()
		s.channel.Close()
	}
	s.inbox.close()
	for _, f := range s.inbox.takeFrames() {
		f.body.Free()
	}
	for _, d := range s.inbox.takeEvents().deliveries {
		s.delivering.release(&delivery{message: d.Message})
	}
	for _, l := range s.publishing.blocked {
		l.dropBacklog()
	}
	s.waits.Wait()
	s.links, s.publishing.unconfirmed, s.delivering.unsettled = nil, nil, nil
}
