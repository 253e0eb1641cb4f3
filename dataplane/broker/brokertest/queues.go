package brokertest

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"time"

	"warren/dataplane/broker/declare"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// Queues runs the masters of all queues of a test cluster, as events on one goroutine. It implements queueproxy.Node.
type Queues struct {
	t    testing.TB
	meta *Metadata

	masters map[backingqueue.ID]*master // used only by the goroutine that runs the events
	lost    string                      // a node at which no message arrives; see Lose
	stepped bool                        // the test runs the events, with Step

	mu      sync.Mutex
	events  []func()
	kick    chan struct{} // signals new events; has a buffer of one
	deliver func(from protocol.NodeID, id backingqueue.ID, m protocol.Message)
	letters map[backingqueue.OriginID]protocol.Code
	news    *sync.Cond // signals an answer in letters
}

type master struct {
	self    protocol.NodeID
	q       *state.Queue
	process *queue.Process
	store   *store
}

// NewQueues runs the queues of a cluster until the test ends. deliver takes what a queue process sends to Self.
func NewQueues(m *Metadata, deliver func(from protocol.NodeID, id backingqueue.ID, m protocol.Message)) *Queues {
	q := newQueues(m, deliver)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		q.run(stop)
	}()
	m.t.Cleanup(func() {
		close(stop)
		<-stopped
	})
	return q
}

// NewSteppedQueues is NewQueues for a test with one goroutine. The queues run only within Step.
func NewSteppedQueues(m *Metadata, deliver func(from protocol.NodeID, id backingqueue.ID, m protocol.Message)) *Queues {
	q := newQueues(m, deliver)
	q.stepped = true
	return q
}

// Step has the queues handle the oldest pending message or change. It returns false if there is none.
func (q *Queues) Step() bool {
	q.mu.Lock()
	if len(q.events) == 0 {
		q.mu.Unlock()
		return false
	}
	f := q.events[0]
	q.events = q.events[1:]
	q.mu.Unlock()
	f()
	return true
}

func newQueues(m *Metadata, deliver func(from protocol.NodeID, id backingqueue.ID, m protocol.Message)) *Queues {
	q := &Queues{
		t: m.t, meta: m, deliver: deliver, masters: map[backingqueue.ID]*master{}, kick: make(chan struct{}, 1),
		letters: map[backingqueue.OriginID]protocol.Code{},
	}
	q.news = sync.NewCond(&q.mu)
	m.Follow(func(_ uint64, changes []state.Change) {
		for _, c := range changes {
			switch c.Kind {
			case state.QueueCreated, state.QueueChanged:
				q.post(func() { q.assign(c.Queue) })
			case state.QueueDeleted:
				q.post(func() { delete(q.masters, backingqueue.ID(c.OldQueue.ID)) })
			}
		}
	})
	return q
}

// Hold keeps a queue's changes from becoming durable, so that publishes are not confirmed, until Release.
func (q *Queues) Hold(id uint64) { q.do(id, func(m *master) { m.store.held = true }) }

// Release ends a Hold, and makes the queue's changes durable.
func (q *Queues) Release(id uint64) { q.do(id, func(m *master) { m.store.held = false }) }

// Lose drops all messages to the masters on a node from now on.
func (q *Queues) Lose(node string) { q.post(func() { q.lost = node }) }

// Len is how many messages a queue holds, delivered or not.
func (q *Queues) Len(id uint64) (n int) {
	q.do(id, func(m *master) { n = len(m.store.Seqs) })
	return n
}

// Bodies returns the bodies of a queue's durable messages, in order.
func (q *Queues) Bodies(id uint64) (bodies []string) {
	q.do(id, func(m *master) {
		for _, seq := range m.store.Seqs {
			if seq < m.store.durable {
				bodies = append(bodies, string(m.store.Entries[seq].Message.Body))
			}
		}
	})
	return bodies
}

// FinalAcks returns how many messages of the queue were acknowledged with protocol.Ack.Final.
func (q *Queues) FinalAcks(id uint64) (n int) {
	q.do(id, func(m *master) { n = m.store.finalAcks })
	return n
}

// do runs f on the master of a queue, and waits for it.
func (q *Queues) do(id uint64, f func(*master)) {
	q.t.Helper()
	done := make(chan bool, 1)
	run := func() {
		m := q.masters[backingqueue.ID(id)]
		if m != nil {
			f(m)
			q.settle(m)
		}
		done <- m != nil
	}
	if q.stepped {
		run()
	} else {
		q.post(run)
	}
	if !<-done {
		q.t.Fatalf("queue %d has no master", id)
	}
}

func (q *Queues) post(f func()) {
	q.mu.Lock()
	q.events = append(q.events, f)
	q.mu.Unlock()
	select {
	case q.kick <- struct{}{}:
	default:
	}
}

func (q *Queues) run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-q.kick:
		}
		for {
			q.mu.Lock()
			events := q.events
			q.events = nil
			q.mu.Unlock()
			if len(events) == 0 {
				break
			}
			for _, f := range events {
				f()
			}
		}
	}
}

// assign creates the master of a queue. It replaces the master if another node has become master, and removes it if the queue is down.
func (q *Queues) assign(r *state.Queue) {
	id := backingqueue.ID(r.ID)
	at, running := r.MasterMember()
	self := protocol.NodeID{Name: at.Node, Incarnation: at.Incarnation}
	if m := q.masters[id]; m != nil && running && m.q.Epoch == r.Epoch {
		m.q = r
		return
	}
	delete(q.masters, id)
	if !running {
		return
	}
	args, err := declare.Arguments(r.Arguments)
	if err != nil {
		q.t.Errorf("arguments of queue %s: %v", r.Name, err)
	}
	options := declare.OptionsOf(r, args)
	options.ConsumerBytes = 512 << 10 // so that a few messages fill a consumer's window
	m := &master{self: self, q: r, process: queue.New(options)}
	m.store = newStore(m.process, r.Epoch)
	m.process.SetTime(clock.Exact(time.Now()).Even)
	m.process.Configure(declare.SettingsOf(r, args).Settings)
	q.masters[id] = m
	q.check(m.process.SetNodes([]protocol.NodeID{{Name: Self, Incarnation: 1}}))
	q.check(m.process.Promote(m.store, r.Epoch, true))
	q.settle(m)
}

func (q *Queues) check(err error) {
	if err != nil {
		q.t.Errorf("queue process: %v", err)
	}
}

// settle flushes a queue process and carries out its outputs, until it has no more work.
func (q *Queues) settle(m *master) {
	for again := true; again; {
		m.store.persist()
		m.process.SetTime(clock.Exact(time.Now()).Even)
		outs, more, err := m.process.Flush(true, func() bool { return true })
		q.check(err)
		for _, o := range outs {
			switch o.Kind {
			case queue.ToNode:
				q.deliver(m.self, backingqueue.ID(m.q.ID), o.Message)
			case queue.LastConsumerGone, queue.Unused:
				_, err := q.meta.Propose(context.Background(), &state.DeleteQueue{Vhost: m.q.Vhost, Name: m.q.Name, ID: m.q.ID})
				if err != nil && !errors.Is(err, state.ErrNotFound) {
					q.t.Logf("delete queue %s: %v", m.q.Name, err)
				}
			}
		}
		again = more || m.process.NeedsFlush() || m.store.due()
	}
}

// Queue implements queueproxy.Node.
func (q *Queues) Queue(id backingqueue.ID) (r *state.Queue, ok bool) {
	q.meta.View(func(s *state.State) { r, ok = s.QueueByID(uint64(id)) })
	return r, ok
}

// QueueExisted implements queueproxy.Node.
func (q *Queues) QueueExisted(id backingqueue.ID) (had bool) {
	q.meta.View(func(s *state.State) { had = s.HadQueue(uint64(id)) })
	return had
}

// Send implements queueproxy.Node.
func (q *Queues) Send(to protocol.NodeID, id backingqueue.ID, msg protocol.Message, _ bool) (room int64) {
	q.post(func() {
		if m := q.masters[id]; m != nil && m.self == to && to.Name != q.lost {
			q.check(m.process.Handle(protocol.NodeID{Name: Self, Incarnation: 1}, msg))
			q.settle(m)
		}
	})
	return math.MaxInt64
}

// LetterAnswered implements queueproxy.Node.
func (q *Queues) LetterAnswered(_ backingqueue.ID, letter backingqueue.OriginID, code protocol.Code) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.letters[letter] = code
	q.news.Broadcast()
}

// Letter waits for the answer to a dead letter.
func (q *Queues) Letter(letter backingqueue.OriginID) protocol.Code {
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		if code, answered := q.letters[letter]; answered {
			delete(q.letters, letter)
			return code
		}
		q.news.Wait()
	}
}
