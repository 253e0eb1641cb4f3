//go:build ci

package simulation

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs"
)

// withOneQueue plays a history on three nodes with one publisher and the consumers of one queue, and judges it. The
// consumers begin when script calls consume.
func withOneQueue(t *testing.T, q Queue, script func(s *stage, consume func())) {
	first := uint64(number("SEED", 1))
	for seed := first; seed < first+uint64(number("SEEDS", 1)); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := New(t, Options{Seed: seed, Nodes: 3, Path: Path{Latency: 200 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}})
				one := &Topology{Routes: []Route{{Key: q.Name, Queues: []string{q.Name}}}, Queues: []Queue{q}}
				s := &stage{clients: &clients{c: c, t: one, h: &History{began: time.Now()}}, rng: rand.New(rand.NewPCG(seed, 3))}
				s.rots = true // a copy may say that it has lost messages
				for _, n := range c.Nodes {
					n.Start()
				}
				c.await(10*time.Second, "the queue is declared", func() error { return one.declare(c) })
				stop, end, closeAll := s.open()
				defer closeAll()
				publishing, consuming := fork(s.rng), fork(s.rng)
				s.senders.Go(func() { s.publish("p0", one.Routes[0], publishing) })
				script(s, func() { s.all.Go(func() { s.serve(&q, consuming) }) })
				stop()
				s.finish(&s.senders)
				s.drainAndJudge(end)
			})
		})
	}
}

// masterAndMirror waits until the only queue is whole, and returns the node of its master and another.
func (s *stage) masterAndMirror() (master, mirror *Node) {
	s.c.whole(s.t)
	_, queues, err := s.c.Nodes[0].view()
	must(s.c.t, err)
	i := slices.IndexFunc(s.c.Nodes, func(n *Node) bool { return n.Name() == queues[0].Node })
	return s.c.Nodes[i], s.c.Nodes[i].other(s.rng)
}

// backlog returns when so many more messages are confirmed.
func (s *stage) backlog(messages int) {
	want := s.h.Count(Confirmed) + messages
	s.c.Eventually(10*time.Minute, "the publisher makes a backlog", func() bool {
		s.pace.rush(50 * time.Millisecond)
		return s.h.Count(Confirmed) >= want
	})
}

// The master moves and fails again and again while consumers take turns.
func TestTurns(t *testing.T) {
	for _, q := range []Queue{{Name: "classic", SingleActive: true}, {Name: "quorum", Members: 3, SingleActive: true}} {
		t.Run(q.Name, func(t *testing.T) {
			withOneQueue(t, q, func(s *stage, consume func()) {
				consume()
				for round := range 12 {
					master, mirror := s.masterAndMirror()
					s.backlog(30)
					if round%6 == 5 {
						master.Kill()
						time.Sleep(time.Second)
						master.ensure()
					} else {
						must(s.c.t, order(master, admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: q.Name, Node: mirror.Name()}))
					}
					s.backlog(30)
					time.Sleep(upTo(s.rng, 2*noticed))
				}
			})
		})
	}
}

// The master of a backlog falls silent before anybody consumes.
func TestAttemptsOfABacklog(t *testing.T) {
	withOneQueue(t, Queue{Name: "quorum", Members: 3}, func(s *stage, consume func()) {
		master, _ := s.masterAndMirror()
		s.backlog(20 * mostInDoubt)
		resume := master.suspend()
		time.Sleep(10 * time.Second)
		resume()
		consume()
	})
}

// Messages of a stream rot on one node after the other, while it is written and read.
func TestStreamRotsUnderReaders(t *testing.T) {
	q := Queue{Name: "stream", Members: 3, Stream: true}
	withOneQueue(t, q, func(s *stage, consume func()) {
		consume()
		for round := range 2 {
			s.backlog(200)
			blackout(s.c.Nodes[0], s.rng)() // no body stays in memory
			master, mirror := s.masterAndMirror()
			n := []*Node{master, mirror}[round]
			n.rotBodies(s.rng, "p0.")
			n.readsFromTheStart(q.Name, 200*(round+1))
			s.c.whole(s.t)
		}
	})
}

// rotBodies flips a bit in each file with messages, in one of the first bodies that begin with a prefix.
func (n *Node) rotBodies(rng *rand.Rand, prefix string) {
	for _, p := range slices.DeleteFunc(below(n.disk.mem, dataDir+"/queues"), func(p string) bool { return !holdsMessages(p) }) {
		content, err := vfs.ReadFile(n.disk.mem, p)
		must(n.c.t, err)
		from := rng.IntN(bytes.LastIndex(content, []byte(prefix))/2 + 1)
		if at := bytes.Index(content[from:], []byte(prefix)); at >= 0 {
			must(n.c.t, n.disk.mem.FlipBit(p, int64(from+at), rng.UintN(8)))
		}
	}
}

// readsFromTheStart reads so many messages of a stream through the node. None may be missing or altered.
func (n *Node) readsFromTheStart(stream string, messages int) {
	conn := n.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	must(n.c.t, err)
	must(n.c.t, ch.Qos(messages, 0, false))
	in, err := ch.Consume(stream, "", false, false, false, false, map[string]any{"x-stream-offset": 0})
	must(n.c.t, err)
	for offset := range int64(messages) {
		select {
		case d := <-in:
			if got := d.Headers["x-stream-offset"]; got != offset || !bytes.Equal(parseMessage(d.Body).body(), d.Body) {
				n.c.t.Fatalf("a reader got offset %v with %.20q in place of offset %d", got, d.Body, offset)
			}
		case <-time.After(recovery):
			n.c.t.Fatalf("a reader stands at offset %d", offset)
		}
	}
}

// Each check of turns finds the fault in a forged history.
func TestChecksOfTurns(t *testing.T) {
	sole := &Topology{Routes: []Route{{Queues: []string{"q"}}}, Queues: []Queue{{Name: "q", SingleActive: true}}}
	one, two := Message{"p0.1", 1}, Message{"p0.1", 2}
	confirmed := []Event{
		{Kind: Published, Message: one}, {Kind: Published, Message: two},
		{Kind: Confirmed, Message: one}, {Kind: Confirmed, Message: two},
	}
	got, acked, resigned := on(Delivered, one, "q", 1), on(Acked, one, "q", 1), on(Resigned, Message{}, "q", 1)
	next := on(Delivered, two, "q", 2)
	for want, events := range map[string][]Event{
		"":                 {got, resigned, acked, next},
		"holds 1 messages": {got, resigned, next},
		"is still active":  {got, acked, next},
		"before number 1":  {got, resigned, on(Returned, one, "q", 1), next},
	} {
		complaints := strings.Join(sole.Judge(slices.Concat(confirmed, events)), "\n")
		if !strings.Contains(complaints, want) || want == "" && complaints != "" {
			t.Errorf("the complaints are %q, want %q", complaints, want)
		}
	}
}
