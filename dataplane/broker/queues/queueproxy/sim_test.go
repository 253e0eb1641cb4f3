package queueproxy

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// sim plays random histories of two channels that publish to queues on two nodes: disks are slow, the link breaks and loses what is under
// way or is full, queues are deleted, and proxies keep little. Everything runs on the test's goroutine and follows from the seed.
type sim struct {
	t     *testing.T
	r     *rand.Rand
	meta  *brokertest.Metadata
	nodes *brokertest.Queues
	table *Table
	tasks []func()

	linked   bool
	full     []backingqueue.ID // queues that were told that the link is full
	queues   []*simQueue
	channels []*simChannel
}

type simQueue struct {
	id      uint64
	deleted bool
}

// simChannel is a client that notes what became of its publishes.
type simChannel struct {
	s    *sim
	name string
	ch   *Channel
	wait <-chan struct{}
	sent []simPublish // by sequence number from 1
	news []uint64     // confirmed since the last look
}

type simPublish struct {
	to      []*simQueue
	answers []bool
}

func (c *simChannel) Confirm(seqs []uint64, ok bool) {
	for _, seq := range seqs {
		c.sent[seq-1].answers = append(c.sent[seq-1].answers, ok)
		if ok {
			c.news = append(c.news, seq)
		}
	}
}
func (c *simChannel) Deliver(*Proxy, []origin.Delivery) {}
func (c *simChannel) ConsumerCancelled(string, bool)    {}

// simNode loses messages to and from the other node when the link breaks.
type simNode struct {
	*brokertest.Queues
	s *sim
}

func (n simNode) Send(to protocol.NodeID, id backingqueue.ID, m protocol.Message, more bool) int64 {
	if to != self && !n.s.linked {
		return 0
	}
	room := n.Queues.Send(to, id, m, more)
	if to != self && n.s.r.IntN(3) == 0 {
		n.s.full = append(n.s.full, id)
		return 0
	}
	return room
}

// room has a link that was full take a little more of one queue.
func (s *sim) room() bool {
	if len(s.full) == 0 {
		return false
	}
	id := s.full[0]
	s.full = s.full[1:]
	s.table.LinkRoom(other, id, 1+s.r.Int64N(300))
	return true
}

var other = protocol.NodeID{Name: "rabbit@b", Incarnation: 1}

func newSim(t *testing.T, seed uint64) *sim {
	s := &sim{t: t, r: rand.New(rand.NewPCG(seed, 0)), meta: brokertest.NewMetadata(t, other.Name), linked: true}
	s.nodes = brokertest.NewSteppedQueues(s.meta, func(from protocol.NodeID, id backingqueue.ID, m protocol.Message) {
		if from == self || s.linked {
			s.table.Receive(from, id, m)
		}
	})
	s.table = New(context.Background(), Config{
		Self: self, Node: simNode{s.nodes, s}, Go: func(f func()) { s.tasks = append(s.tasks, f) }, Limits: origin.Limits{Publishes: 6, Unsent: 300},
	})
	s.table.LinkUp(other)
	s.meta.Follow(func(_ uint64, changes []state.Change) {
		for _, c := range changes {
			switch c.Kind {
			case state.QueueCreated, state.QueueChanged:
				s.table.QueueChanged(c.Queue)
			case state.QueueDeleted:
				s.table.QueueDeleted(backingqueue.ID(c.OldQueue.ID))
			}
		}
	})
	for i := range 4 {
		node := []string{brokertest.Self, other.Name}[i%2]
		id := s.meta.Must(&state.DeclareQueue{Vhost: "/", Name: fmt.Sprint(i), Durable: true, Node: node}).Queue
		s.queues = append(s.queues, &simQueue{id: id})
	}
	for s.nodes.Step() {
	}
	for i := range 2 {
		c := &simChannel{s: s, name: fmt.Sprint(i)}
		c.ch = s.table.NewChannel(origin.Channel{Connection: 1, Channel: uint64(i + 1)}, c)
		s.channels = append(s.channels, c)
	}
	return s
}

// publish has a channel publish to some queues, unless it is held back.
func (s *sim) publish(c *simChannel) {
	select {
	case <-c.wait:
		c.wait = nil
	default:
		if c.wait != nil {
			return
		}
	}
	var to []*simQueue
	var proxies []*Proxy
	for _, i := range s.r.Perm(len(s.queues))[:1+s.r.IntN(3)] {
		to = append(to, s.queues[i])
		proxies = append(proxies, s.table.Proxy(backingqueue.ID(s.queues[i].id)))
	}
	c.sent = append(c.sent, simPublish{to: to})
	seq := uint64(len(c.sent))
	c.wait = c.ch.Publish(proxies, seq, message.Message{Body: fmt.Appendf(nil, "%s-%03d", c.name, seq)})
	if s.r.IntN(2) == 0 {
		c.ch.Flush()
	}
}

func (s *sim) act() {
	q := s.queues[s.r.IntN(len(s.queues))]
	switch n := s.r.IntN(100); {
	case n < 40:
		s.publish(s.channels[s.r.IntN(len(s.channels))])
	case n < 80:
		s.nodes.Step()
	case n < 85:
		s.runTask()
	case n < 88:
		s.room()
	case n < 90 && !q.deleted:
		s.nodes.Hold(q.id)
	case n < 97 && !q.deleted:
		s.nodes.Release(q.id)
	case n < 98:
		s.link(!s.linked)
	case n == 99 && s.r.IntN(10) == 0 && !q.deleted:
		s.delete(q)
	}
}

// checkNews checks that what was just confirmed is durable in every queue.
func (s *sim) checkNews() {
	for _, c := range s.channels {
		for _, seq := range c.news {
			for _, q := range c.sent[seq-1].to {
				if body := fmt.Sprintf("%s-%03d", c.name, seq); !q.deleted && !slices.Contains(s.nodes.Bodies(q.id), body) {
					s.t.Errorf("publish %s is confirmed before queue %d has it", body, q.id)
				}
			}
		}
		c.news = nil
	}
}

func (s *sim) runTask() bool {
	if len(s.tasks) == 0 {
		return false
	}
	f := s.tasks[0]
	s.tasks = s.tasks[1:]
	f()
	return true
}

func (s *sim) link(up bool) {
	s.linked = up
	if up {
		s.table.LinkUp(other)
	} else {
		s.table.LinkDown(other)
	}
}

func (s *sim) delete(q *simQueue) {
	q.deleted = true
	s.meta.Must(&state.DeleteQueue{Vhost: "/", Name: fmt.Sprint(slices.Index(s.queues, q))})
}

// finish lets everything come to rest.
func (s *sim) finish() {
	s.link(true)
	for _, q := range s.queues {
		if !q.deleted {
			s.nodes.Release(q.id)
		}
	}
	for _, c := range s.channels {
		c.ch.Flush()
	}
	for s.nodes.Step() || s.runTask() || s.room() {
	}
}

// check checks what was promised: each publish is answered once, and what was confirmed is in every queue, once and in order.
func (s *sim) check() {
	for _, c := range s.channels {
		for i, p := range c.sent {
			gone := slices.ContainsFunc(p.to, func(q *simQueue) bool { return q.deleted })
			if len(p.answers) != 1 || !p.answers[0] && !gone {
				s.t.Errorf("publish %s-%03d to %d queues, one deleted: %t: answers %v", c.name, i+1, len(p.to), gone, p.answers)
			}
		}
		for _, q := range s.queues {
			if q.deleted {
				continue
			}
			var want, got []string
			for i, p := range c.sent {
				if slices.Contains(p.to, q) {
					want = append(want, fmt.Sprintf("%s-%03d", c.name, i+1))
				}
			}
			for _, body := range s.nodes.Bodies(q.id) {
				if strings.HasPrefix(body, c.name+"-") {
					got = append(got, body)
				}
			}
			if !slices.Equal(got, want) {
				s.t.Errorf("queue %d has %v, want %v", q.id, got, want)
			}
		}
	}
}

func TestSimulation(t *testing.T) {
	answered, blocked := 0, 0
	for seed := range uint64(300) {
		s := newSim(t, seed)
		for range 450 {
			s.act()
			s.checkNews()
			for _, c := range s.channels {
				if c.wait != nil {
					blocked++
				}
			}
		}
		s.finish()
		s.check()
		for _, c := range s.channels {
			answered += len(c.sent)
		}
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if answered < 10_000 || blocked < 1000 {
		t.Errorf("the histories are dull: %d publishes, held back %d times", answered, blocked)
	}
}
