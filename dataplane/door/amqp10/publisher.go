package amqp10

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"warren/dataplane/base/deque"
	"warren/dataplane/door"
	"warren/dataplane/door/incoming"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
)

// These constants size a sender's credit. It is the number of messages of the last one's size that fit into creditBytes, because the node
// has to buffer that many if the link becomes blocked.
const (
	firstCredit = 128
	minCredit   = 4
	maxCredit   = 1024
	creditBytes = 2 << 20
)

// rejectionLogEvery is how often a session logs that queues refuse its messages.
const rejectionLogEvery = time.Minute

// publishing is the state that the publisher links of a session share: the publishes that await a confirm, and the links that are blocked.
type publishing struct {
	session     *session
	sequence    uint64 // the number of the last publish that asked for a confirm
	unconfirmed map[uint64]unconfirmed
	blocked     []*publisher
	logged      time.Time // when a rejection was last logged
}

// unconfirmed identifies a publish that awaits its confirm, by its link and its delivery-id.
type unconfirmed struct {
	link *publisher
	id   uint32
}

// answer settles publishes with an outcome, using one frame for each consecutive range of one link.
func (p *publishing) answer(sequences []uint64, o amqp10wire.Outcome) {
	var run unconfirmed
	var length uint32
	for _, seq := range sequences {
		u, open := p.unconfirmed[seq]
		if !open {
			continue
		}
		delete(p.unconfirmed, seq)
		if u != (unconfirmed{run.link, run.id + length}) {
			run.link.answer(run.id, length, o)
			run, length = u, 0
		}
		length++
	}
	run.link.answer(run.id, length, o)
}

// reject settles publishes that a queue has refused. The cause goes only to the log, because RabbitMQ's shovel does not recognise a
// rejection that carries an error.
func (p *publishing) reject(sequences []uint64) {
	for _, seq := range sequences {
		if l := p.unconfirmed[seq].link; l != nil && time.Since(p.logged) >= rejectionLogEvery {
			p.logged = time.Now()
			p.session.client.Log.Warn("messages rejected", "link", l.shortName(), "exchange", l.to.exchange, "queue", l.queue,
				"reason", "a queue is full or down, or too few of its mirrors are in sync")
		}
	}
	p.answer(sequences, amqp10wire.Outcome{State: amqp10wire.KindRejected})
}

// resume publishes as much of the blocked links' backlogs as is possible now.
func (p *publishing) resume() {
	p.blocked = slices.DeleteFunc(p.blocked, func(l *publisher) bool {
		for l.backlog.Len() > 0 && p.session.ctx.Err() == nil && l.tryLoad(l.backlog.At(0)) {
			f := l.takeBacklog()
			l.publish(&f)
		}
		l.renewCredit()
		l.parkBacklog()
		return l.backlog.Len() == 0
	})
}

// parkBacklog moves the backlog's bodies to disk if memory is short. It is repeated while the link is blocked, because the memory pool may
// fill up, or disk space may become free.
func (l *publisher) parkBacklog() {
	if l.backlog.Len() > 0 {
		l.session.recheck = time.After(recheckInterval)
	}
	for i := range l.backlog.Len() {
		if b := l.backlog.At(i).body; b != nil && !b.MoveToSpool() {
			return
		}
	}
}

// publisher is a link on which the client sends messages. While an alarm or a queue's back-pressure blocks the link, its messages wait in
// backlog.
type publisher struct {
	linkState
	to        address
	anonymous bool   // the link has no target, and each message has its own address
	window    uint32 // the credit that the link is granted at a time
	backlog   deque.Deque[frame]
	waiting   atomic.Bool // the link waits for a queue or for the end of an alarm
}

// attach sets up a sending link: it resolves the target, and checks that the client may publish to it.
func (l *publisher) attach(a, answer *amqp10wire.Attach) (err error) {
	s, target := l.session, a.Target
	l.count, l.window = a.InitialDeliveryCount, firstCredit
	answer.MaxMessageSize = uint64(s.client.Limits().MaxMessageSize)
	if err := s.channel.AdmitLink(); err != nil {
		return err
	}
	switch {
	case target.Dynamic:
		err = l.declareTemporary()
		l.to.key = l.queue
		setDynamicAddress(target, l.queue)
	case target.Address == managementAddress:
		l.management, answer.Properties = true, a.Properties
		return nil
	case target.Address == "":
		l.anonymous = true
		return nil
	default:
		l.to, err = parseAddress(target.Address)
	}
	if err == nil {
		err = s.channel.Links().CheckTarget(s.ctx, l.to.exchange)
	}
	if err == nil && l.to.isQueue() {
		_, err = l.findOrDeclareQueue(l.to)
	}
	return err
}

// end does nothing, so the backlog is still published. A sender of pre-settled messages may detach right after its last message.
func (l *publisher) end() {}

// flow handles a flow frame from the client. count and credit are the standard's delivery-count and link-credit.
func (l *publisher) flow(f *amqp10wire.Flow) {
	if used := f.DeliveryCount.Or(l.count) - l.count; used <= l.credit { // a sender may give up credit
		l.count, l.credit = l.count+used, l.credit-used
	}
	l.renewCredit()
	if f.Echo {
		l.sendFlow(false) // false: without the drain flag
	}
}

// renewCredit renews the link's credit once half of it is used, unless the link has a backlog.
func (l *publisher) renewCredit() {
	if !l.ended && l.backlog.Len() == 0 && l.credit <= l.window/2 {
		l.credit = l.window
		l.sendFlow(false)
	}
}

// transfer handles a complete message from the client. It uses up one credit, and publishes the message or adds it to the backlog.
func (l *publisher) transfer(f *frame) {
	s, t := l.session, f.Performative.(*amqp10wire.Transfer)
	if err := l.checkTransfer(t); err != nil {
		s.detachWithError(l, err)
		return
	}
	l.count, l.credit = l.count+1, l.credit-1
	l.window = uint32(min(max(creditBytes/(f.size+frameWeight), minCredit), maxCredit))
	switch {
	case t.Aborted:
	case l.backlog.Len() == 0 && l.tryLoad(f):
		l.publish(f)
	default:
		l.addToBacklog(f)
	}
	l.renewCredit()
}

// addToBacklog moves a message to the backlog.
func (l *publisher) addToBacklog(f *frame) {
	s := l.session
	if len(f.payload) > 0 {
		f.body = s.client.Bodies.Begin(int64(len(f.payload)))
		if err := f.body.Append(f.payload); err != nil {
			s.inbox.fail(err)
			return
		}
		f.body.End()
		f.payload = nil
	}
	if !slices.Contains(s.publishing.blocked, l) {
		s.publishing.blocked = append(s.publishing.blocked, l)
	}
	s.conn.in.backlogBytes.Add(f.size + frameWeight)
	l.backlog.Push(*f)
	f.body = nil
}

// checkTransfer refuses a transfer that exceeds the credit, is invalid, or uses an unsupported feature.
func (l *publisher) checkTransfer(t *amqp10wire.Transfer) error {
	switch {
	case l.credit == 0:
		return amqp10wire.Errorf(amqp10wire.TransferLimitExceeded, "the link has no credit")
	case !t.DeliveryID.Set:
		return amqp10wire.Errorf(amqp10wire.InvalidField, "the first transfer of a message needs a delivery-id")
	case t.State == amqp10wire.KindTransactional:
		return errTransactions
	case t.Resume:
		return errRecovery
	case t.SettleSecond && !t.Settled:
		return errSettleSecond
	case t.Format != 0:
		return unsupported("This message-format is", "use 0, and send messages one by one")
	}
	return nil
}

// takeBacklog removes the oldest message from the backlog, frees its stored body, and wakes the reader, which may be waiting for room.
func (l *publisher) takeBacklog() frame {
	f, c := l.backlog.Pop(), l.session.conn
	c.in.backlogBytes.Add(-f.size - frameWeight)
	f.body.Free()
	signal(c.room)
	return f
}

func (l *publisher) dropBacklog() {
	for l.backlog.Len() > 0 {
		l.takeBacklog()
	}
}

// tryLoad reports whether a message can be published now, and if so loads its body into f.payload. Otherwise the link is blocked, and its
// session is woken when that ends.
func (l *publisher) tryLoad(f *frame) bool {
	s := l.session
	var err error
	switch {
	case l.waiting.Load(), !l.management && len(s.publishing.unconfirmed) >= s.client.Limits().MaxUnconfirmed:
		return false
	case !l.management && !f.admitted && s.client.IsBlockedByAlarm(): // admitted: the message's first frame came before the alarm
		err = incoming.ErrAlarm
	case f.body != nil:
		f.payload, err = f.body.TryTake()
	}
	if errors.Is(err, incoming.ErrAlarm) {
		l.waitFor(func() { s.client.AwaitAlarmWithin(s.ctx) })
	} else if err != nil {
		s.inbox.fail(err)
	}
	return err == nil
}

// waitFor blocks the link until wait, which runs on another goroutine, has returned.
func (l *publisher) waitFor(wait func()) {
	l.waiting.Store(true)
	l.session.waits.Go(func() {
		wait()
		l.waiting.Store(false)
		signal(l.session.inbox.wake)
	})
}

// publish hands a message to the broker. An error detaches the link, except that an anonymous link only rejects the message.
func (l *publisher) publish(f *frame) {
	s, t := l.session, f.Performative.(*amqp10wire.Transfer)
	m, err := l.parse(f)
	switch {
	case err != nil:
	case l.management:
		if err = (management{s}).serve(l.name, m); err == nil && !t.Settled {
			l.answer(t.DeliveryID.Value, 1, amqp10wire.Outcome{State: amqp10wire.KindAccepted})
		}
	default:
		err = l.route(t, m)
	}
	if err == nil {
		return
	}
	if wireErr := toWireError(err); !t.Settled && !endsSession(err) {
		if l.anonymous {
			l.answer(t.DeliveryID.Value, 1, amqp10wire.Outcome{State: amqp10wire.KindRejected, Error: wireErr})
			return
		}
		if wireErr.Condition == amqp10wire.NotFound {
			l.answer(t.DeliveryID.Value, 1, amqp10wire.Outcome{State: amqp10wire.KindReleased})
		}
	}
	l.dropBacklog()
	s.detachWithError(l, err)
}

// parse decodes a message. A frame with a size but no payload stands for a message that was too large to keep.
func (l *publisher) parse(f *frame) (*amqp10wire.Message, error) {
	if f.payload == nil && f.size > 0 {
		return nil, l.checkSize(f.size)
	}
	parse := amqp10wire.ParseMessage
	if l.management {
		parse = amqp10wire.ParseRequest
	}
	m, err := parse(f.payload)
	if err != nil {
		return nil, amqp10wire.Errorf(amqp10wire.DecodeError, "%v", err)
	}
	return m, nil
}

func (l *publisher) checkSize(size int64) error {
	if err := l.session.client.CheckSize(uint64(size)); err != nil {
		return amqp10wire.Errorf(amqp10wire.MessageSizeExceeded, "%v", err)
	}
	return nil
}

// setRouting sets a message's exchange and routing key, from the link's target or the message's own address.
func (l *publisher) setRouting(m *message.Message, p *amqp10wire.Properties) (err error) {
	to := l.to
	if l.anonymous {
		if to, err = parseAddress(p.Text(amqp10wire.To)); err != nil {
			return amqp10wire.Errorf(amqp10wire.PreconditionFailed, "a link without a target needs the property 'to': %s",
				toWireError(err).Description)
		}
	}
	m.Exchange, m.RoutingKey = to.exchange, to.key
	if to.keyFromSubject {
		m.RoutingKey = p.Text(amqp10wire.Subject)
		return checkNames(m.RoutingKey)
	}
	return nil
}

// route converts a message to its stored form and publishes it. An unsettled message that reaches no queue is released, or ends the link if
// the link's own queue was deleted.
func (l *publisher) route(t *amqp10wire.Transfer, m *amqp10wire.Message) error {
	s, p := l.session, &l.session.publishing
	stored, claims, err := s.conn.cfg.Convert.Store(m)
	if err = cmp.Or(err, l.checkSize(int64(len(stored.Body))), l.setRouting(&stored, &m.Properties)); err != nil {
		return err
	}
	accepted, err := s.channel.Accept(door.Publish{Mandatory: !t.Settled, Message: stored}, claims)
	if hasCode(err, door.PreconditionFailed) { // size and time to live are valid here, so the user-id was refused
		return amqp10wire.Errorf(amqp10wire.UnauthorizedAccess, "%v", err)
	} else if err != nil {
		return err
	}
	var seq uint64
	if !t.Settled {
		p.sequence++
		seq = p.sequence
	}
	// Publish sets inbox.returned if a mandatory message reaches no queue.
	s.inbox.returned = false
	wait, err := s.channel.Publish(&accepted, seq)
	if wait != nil {
		l.waitFor(func() {
			select {
			case <-wait:
			case <-s.ctx.Done():
			}
		})
	}
	switch {
	case err != nil || t.Settled:
	case !s.inbox.returned:
		p.unconfirmed[seq] = unconfirmed{l, t.DeliveryID.Value}
	case l.queue != "" && !strings.HasPrefix(l.queue, door.DirectReplyTo):
		return amqp10wire.Errorf(amqp10wire.ResourceDeleted, "queue '%s' was deleted", l.queue)
	default:
		l.answer(t.DeliveryID.Value, 1, amqp10wire.Outcome{State: amqp10wire.KindReleased})
	}
	return err
}

// answer settles length consecutive deliveries. l may be nil if length is 0.
func (l *publisher) answer(first, length uint32, o amqp10wire.Outcome) {
	if length > 0 && !l.ended {
		l.session.send(&amqp10wire.Disposition{Receiver: true, First: first, Last: first + length - 1, Settled: true, Outcome: o})
	}
}
