package queuehost

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"testing/synctest"

	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// attachment is the clients' side of one queue on one node.
type attachment struct {
	n  *node
	id backingqueue.ID

	mu       sync.Mutex
	core     *origin.Attachment
	answered map[uint64]bool // publishes: confirmed or nacked
	replies  map[uint64]*origin.Reply
	letters  int // answers to letters
	got      []origin.Delivery
	ended    map[string]protocol.Code // consumers that the queue ended
	slow     bool
	underWay []func() // messages of masters that have not arrived, while slow
}

var channel = origin.Channel{Connection: 1, Channel: 1}

// attachment finds or makes the clients' side of a queue.
func (n *node) attachment(id backingqueue.ID) *attachment {
	cfg := origin.Config{Self: n.id, Undeletions: n.w.undeletions.Load()}
	n.mu.Lock()
	defer n.mu.Unlock()
	a := n.queues[id]
	if a == nil {
		a = &attachment{n: n, id: id, core: origin.New(cfg), answered: map[uint64]bool{}, replies: map[uint64]*origin.Reply{}, ended: map[string]protocol.Code{}}
		for _, p := range n.links.Connected() {
			a.core.LinkUp(protocol.NodeID{Name: p.ID.Node, Incarnation: p.ID.Incarnation})
		}
		n.queues[id] = a
	}
	return a
}

func (n *node) each(f func(*origin.Attachment)) {
	n.mu.Lock()
	all := slices.Collect(maps.Values(n.queues))
	n.mu.Unlock()
	for _, a := range all {
		a.do(f)
	}
}

// Send implements Clients.
func (n *node) Send(queue backingqueue.ID, to protocol.NodeID, m protocol.Message) int64 {
	n.mu.Lock()
	if n.sent != nil {
		n.sent()
	}
	room := int64(math.MaxInt64)
	if n.full {
		room = 0
	}
	n.mu.Unlock()
	for _, o := range n.w.all() {
		if o.id == to {
			o.attachment(queue).receive(n.id, m)
		}
	}
	return room
}

func (a *attachment) receive(from protocol.NodeID, m protocol.Message) {
	a.do(func(core *origin.Attachment) {
		if a.slow {
			a.underWay = append(a.underWay, func() { core.Handle(from, m) })
		} else {
			core.Handle(from, m)
		}
	})
}

// slowDown keeps the messages of masters under way until arrive is called.
func (a *attachment) slowDown() (arrive func()) {
	a.do(func(*origin.Attachment) { a.slow = true })
	return func() {
		a.do(func(*origin.Attachment) {
			for _, handle := range a.underWay {
				handle()
			}
			a.slow, a.underWay = false, nil
		})
	}
}

// NoteConsumer implements Clients.
func (n *node) NoteConsumer(ctx context.Context, q *state.Queue) error {
	_, err := metadata{n.w, n}.Propose(ctx, &state.SetHadConsumers{Queue: q.ID})
	return err
}

// DeleteUnused implements Clients.
func (n *node) DeleteUnused(ctx context.Context, q *state.Queue) error {
	_, err := n.w.Propose(ctx, &state.DeleteQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID})
	return err
}

// BindingTimes implements deadletter.Targets.
func (n *node) BindingTimes(string, string) routing.BindingTimes { return routing.BindingTimes{} }

// Route implements deadletter.Targets: the routing key names the queues, one letter each.
func (n *node) Route(_ string, m *message.Message, _ *exchange.Scratch, each func(*state.Queue)) error {
	var targets []*state.Queue
	n.w.View(func(s *state.State) {
		for _, name := range m.RoutingKey {
			if q, ok := s.Queue("/", string(name)); ok {
				targets = append(targets, q)
			}
		}
	})
	for _, q := range targets {
		each(q)
	}
	return nil
}

// Publish, Confirm and Forget implement deadletter.Targets.
func (n *node) Publish(target backingqueue.ID, letter backingqueue.OriginID, m message.Message, again, kept bool) {
	n.attachment(target).do(func(core *origin.Attachment) { core.PublishLetter(letter, m, again, kept) })
}

func (n *node) Confirm(target backingqueue.ID, letter backingqueue.OriginID) {
	n.attachment(target).do(func(core *origin.Attachment) { core.CloseLetter(letter) })
}

func (n *node) Queue(string, string) (*state.Queue, bool) { return nil, false }

func (n *node) QueueByID(backingqueue.ID) (*state.Queue, bool) { return nil, false }

func (n *node) MayRelease(string, *message.Message) error { return nil }

func (n *node) Forget(target backingqueue.ID, letter backingqueue.OriginID) {
	n.attachment(target).do(func(core *origin.Attachment) { core.ForgetLetter(letter) })
}

func (a *attachment) do(f func(core *origin.Attachment)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(a.core)
	for _, o := range a.core.Outputs() {
		switch o.Kind {
		case origin.Send:
			for _, n := range a.n.w.all() {
				if n.id == o.To {
					n.host.Deliver(a.n.id, a.id, o.Message)
				}
			}
		case origin.LetterAnswered:
			a.letters++
			a.n.host.LetterAnswered(a.id, o.Letter, o.Code)
		case origin.Confirmed, origin.Nacked:
			for number := o.First; number <= o.Last; number++ {
				a.answered[number] = o.Kind == origin.Confirmed
			}
		case origin.Deliveries:
			a.got = append(a.got, o.Deliveries...)
		case origin.Cancelled:
			a.ended[o.Tag] = o.Code
		case origin.Replied:
			a.replies[o.Reply.Call] = o.Reply
		}
	}
}

func (a *attachment) assign(q *state.Queue) {
	a.do(func(core *origin.Attachment) {
		if m, ok := q.MasterMember(); ok {
			core.SetMaster(protocol.NodeID{Name: m.Node, Incarnation: m.Incarnation}, q.Epoch)
			return
		}
		core.Down(q.Epoch)
	})
}

// publish sends a persistent message and returns the number that it is answered by.
func (n *node) publish(id backingqueue.ID, body string) (number uint64) {
	n.attachment(id).do(func(core *origin.Attachment) {
		var err error
		number, err = core.Publish(channel, message.Message{Body: []byte(body), Persistent: true})
		n.w.must(err)
	})
	return number
}

// confirmed says whether a publish was confirmed.
func (n *node) confirmed(id backingqueue.ID, number uint64) bool {
	a := n.attachment(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.answered[number]
}

// consume attaches a consumer.
func (n *node) consume(id backingqueue.ID, args origin.Consume) {
	n.w.t.Helper()
	reply := n.call(id, func(core *origin.Attachment) (uint64, error) { return core.Consume(channel, args) })
	n.w.until("the consumer is attached", func() bool { return reply() != nil })
	if code := reply().Code; code != 0 {
		n.w.t.Fatalf("consume: %v", code)
	}
}

// deliveries takes what has come since the last call, when nothing goes on any more.
func (n *node) deliveries(id backingqueue.ID) (got []origin.Delivery) {
	synctest.Wait()
	a := n.attachment(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	got, a.got = a.got, nil
	return got
}

// get takes the oldest message for good; nil: the queue is empty.
func (n *node) get(id backingqueue.ID) *origin.Delivery {
	n.w.t.Helper()
	reply := n.call(id, func(core *origin.Attachment) (uint64, error) { return core.Get(channel, true) })
	n.w.until("the queue answers", func() bool { return reply() != nil })
	return reply().Get
}

// call begins a call and returns a function that says whether there is an answer.
func (n *node) call(id backingqueue.ID, start func(*origin.Attachment) (uint64, error)) func() *origin.Reply {
	a := n.attachment(id)
	var number uint64
	a.do(func(core *origin.Attachment) {
		var err error
		number, err = start(core)
		n.w.must(err)
	})
	return func() *origin.Reply {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.replies[number]
	}
}

// messages is how many messages a node's copy holds, -1 without one.
func (n *node) messages(id backingqueue.ID) int {
	held, err := (Remote{Caller: n.links}).Messages(context.Background(), n.id.Name, uint64(id))
	if err != nil {
		return -1
	}
	return held
}

// safe says whether every member has on disk what this node's copy has done as master.
func (n *node) safe(id backingqueue.ID) bool {
	c := n.host.copy(id)
	safe, err := ask(context.Background(), c, func() (bool, error) {
		p, ok := c.stall.progress()
		return ok && p.Idle() && c.store.Durable() == c.store.Last(), nil
	})
	n.w.must(err)
	return safe
}

// reject takes the oldest message of a queue and rejects it.
func (n *node) reject(id backingqueue.ID) {
	n.w.t.Helper()
	reply := n.call(id, func(core *origin.Attachment) (uint64, error) { return core.Get(channel, false) })
	n.w.until("there is a message to reject", func() bool { return reply() != nil })
	ids := []uint64{reply().Get.ID}
	n.attachment(id).do(func(core *origin.Attachment) { core.Reject(channel, ids) })
}

// letters is how many dead letters a queue has answered to this node.
func (n *node) letters(id backingqueue.ID) int {
	a := n.attachment(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.letters
}

func (n *node) PublishMoved(target backingqueue.ID, all []origin.MovedMessage) {
	n.attachment(target).do(func(core *origin.Attachment) { core.PublishMoved(all) })
}
