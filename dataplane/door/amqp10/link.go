package amqp10

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/message/amqp10wire"
)

// link is a publisher or a consumer. Its methods are called on its session's goroutine.
type link interface {
	state() *linkState
	// attach sets the link up for the client's request, and fills in the broker's answer.
	attach(request, answer *amqp10wire.Attach) error
	transfer(*frame)
	flow(*amqp10wire.Flow)
	// end is called once, also after a failed attach.
	end()
}

// linkState is the state that publisher and consumer links have in common.
type linkState struct {
	session *session
	name    string
	handle  uint32
	// count and credit are the standard's delivery-count and link-credit.
	count, credit uint32
	available     amqp10wire.Optional[uint32] // messages that a consumer's queue had ready when it was last asked
	queue         string                      // "" if the link's address names no queue
	temporary     bool                        // the queue is deleted when the link ends
	management    bool                        // the link carries management requests
	// ended is set when either side has detached.
	ended bool
}

func (l *linkState) state() *linkState { return l }

// shortName returns the link's name, truncated for the log.
func (l *linkState) shortName() string { return fmt.Sprintf("%.200s", l.name) }

func (l *linkState) sendFlow(drain bool) {
	l.session.sendFlow(&amqp10wire.Flow{
		Handle: amqp10wire.Some(l.handle), DeliveryCount: amqp10wire.Some(l.count), LinkCredit: amqp10wire.Some(l.credit),
		Available: l.available, Drain: drain,
	})
}

// declareTemporary declares an exclusive queue that is deleted with the link.
func (l *linkState) declareTemporary() error {
	q, err := l.session.channel.QueueDeclare(l.session.ctx, door.QueueDeclare{Exclusive: true})
	l.queue, l.temporary = q.Name, err == nil
	return err
}

// findOrDeclareQueue finds the queue of an address, and declares a missing one if the address asks for that. The new queue is always durable,
// because client libraries leave the terminus transient even when they send durable messages, which a restart must not delete.
func (l *linkState) findOrDeclareQueue(to address) (door.QueueDetails, error) {
	s := l.session
	l.queue = to.key
	q, err := s.channel.Links().FindQueue(s.ctx, to.key, false) // false: without counts of messages and consumers
	if !to.declares || !hasCode(err, door.NotFound) {
		return q, err
	}
	if _, err = s.channel.QueueDeclare(s.ctx, door.QueueDeclare{Name: to.key, Durable: true}); err != nil {
		return q, err
	}
	return s.channel.Links().FindQueue(s.ctx, to.key, false)
}

// handles is a bit set of link handles. A refused link occupies only one bit in it, because the node has not granted it any memory.
type handles [maxHandle/8 + 1]uint8

func (h *handles) has(handle uint32) bool {
	return handle <= maxHandle && h[handle/8]&(1<<(handle%8)) != 0
}

func (h *handles) add(handle uint32) { h[handle/8] |= 1 << (handle % 8) }

func (h *handles) remove(handle uint32) {
	if h.has(handle) {
		h[handle/8] &^= 1 << (handle % 8)
	}
}

// link returns the link with a handle, or nil if the broker has detached it. An unknown handle fails the session.
func (s *session) link(handle uint32) link {
	l := s.links[handle]
	if l == nil && !s.detached.has(handle) {
		s.inbox.fail(amqp10wire.Errorf(amqp10wire.UnattachedHandle, "no link has the handle %d", handle))
	}
	return l
}

// maxLinkName limits the length of a link's name, which the session has to store.
const maxLinkName = 2048

// attach handles a client's attach frame. A refused link is answered with an attach without source and target, followed by a detach.
func (s *session) attach(a *amqp10wire.Attach) {
	if a.Handle > maxHandle || s.links[a.Handle] != nil || s.detached.has(a.Handle) {
		s.inbox.fail(amqp10wire.Errorf(amqp10wire.HandleInUse, "the handle %d is in use, or above %d", a.Handle, maxHandle))
		return
	}
	state := linkState{session: s, handle: a.Handle}
	var l link = &publisher{linkState: state}
	if a.Receiver {
		state.available.Set = true // RabbitMQ's Erlang client crashes on a sender's flow without it
		l = &consumer{linkState: state}
	}
	s.links[a.Handle] = l
	answer := &amqp10wire.Attach{
		Name: a.Name, Handle: a.Handle, Receiver: !a.Receiver, SendMode: a.SendMode, Source: a.Source, Target: a.Target,
	}
	err := checkAttach(a)
	if err == nil {
		s.flush()
		l.state().name = a.Name
		err = l.attach(a, answer)
	}
	if err == nil {
		s.send(answer)
		if p, publishes := l.(*publisher); publishes {
			p.renewCredit()
		}
		return
	}
	if !endsSession(err) {
		answer.Source, answer.Target = nil, nil
		s.send(answer)
	}
	s.detachWithError(l, err)
}

// checkAttach refuses an attach that is invalid, or asks for an unsupported feature.
func checkAttach(a *amqp10wire.Attach) error {
	switch {
	case a.Target != nil && a.Target.Kind == amqp10wire.KindCoordinator:
		return errTransactions
	case a.Recovers:
		return errRecovery
	case a.SettleSecond && a.SendMode != amqp10wire.SendSettled:
		return errSettleSecond
	case len(a.Name) > maxLinkName:
		return amqp10wire.Errorf(amqp10wire.InvalidField, "the name of a link has at most %d bytes", maxLinkName)
	case !a.Receiver && a.Target == nil:
		return amqp10wire.Errorf(amqp10wire.InvalidField, "a sender needs a target")
	}
	return nil
}

// detachWithError detaches a link with an error, or fails the whole session if the error requires that; see endsSession.
func (s *session) detachWithError(l link, err error) {
	switch wireErr := toWireError(err); {
	case endsSession(err) || s.ctx.Err() != nil:
		s.inbox.fail(err)
	case !l.state().ended:
		s.client.Log.Warn("link detached by the server", "link", l.state().shortName(), "error", err)
		s.detach(l, &amqp10wire.Detach{Handle: l.state().handle, Closed: true, Error: wireErr})
	}
}

// detach ends a link, and sends d. The handle stays reserved until the client has detached too.
func (s *session) detach(l link, d *amqp10wire.Detach) {
	s.endLink(l)
	delete(s.links, d.Handle)
	s.detached.add(d.Handle)
	s.send(d)
}

func (s *session) endLinks() {
	for _, handle := range slices.Sorted(maps.Keys(s.links)) {
		if l := s.links[handle]; l != nil { // ending one link may process events that detach another
			s.endLink(l)
		}
	}
}

// endLink ends a link once, and deletes its temporary queue.
func (s *session) endLink(l link) {
	state := l.state()
	if state.ended {
		return
	}
	state.ended = true
	l.end()
	if !state.temporary || s.client.Context.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(s.client.Context, s.client.Limits().CloseTimeout)
	defer cancel()
	s.flush()
	if _, err := s.channel.QueueDelete(ctx, door.QueueDelete{Name: state.queue}); err != nil {
		s.client.Log.Warn("queue of a link stays until its connection ends", "queue", state.queue, "error", err)
	}
}
