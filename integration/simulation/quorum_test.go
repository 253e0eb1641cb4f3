package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

func playMajorities(t *testing.T, seed uint64, nodes int, q Queue) {
	rng := rand.New(rand.NewPCG(seed, 2))
	c := New(t, Options{Seed: seed, Nodes: nodes, Path: Path{Latency: 200 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}, DiskSize: 256 << 20})
	topology := &Topology{Routes: []Route{{Key: "voted", Queues: []string{"voted"}, Transient: true}}, Queues: []Queue{q}}
	s := &stage{clients: &clients{c: c, t: topology, h: &History{began: time.Now()}}, rng: rng}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.Eventually(10*time.Second, "the queue is declared", func() bool { return topology.declare(c) == nil })
	publishing, stop := context.WithCancel(context.Background())
	consuming, end := context.WithCancel(context.Background())
	s.ctx, s.done = publishing, consuming
	defer func() {
		stop()
		end()
		c.client.kill(true)
		s.senders.Wait()
		s.all.Wait()
	}()
	own := fork(rng)
	s.senders.Go(func() { s.publish("p0", topology.Routes[0], own) })
	if q.Stream {
		reading := fork(rng)
		s.all.Go(func() { s.readStream(&q, reading) })
	}
	for range 2 {
		c.whole(topology)
		s.loseMinority(q.Members)
		s.serving("after a minority of the disks was lost", topology.publishers())
	}
	stop()
	s.finish(&s.senders)
	if !q.Stream {
		s.all.Go(func() { s.consume(&q, own) })
	}
	for began := time.Now(); len(topology.Missing(s.h.Events())) > 0 && time.Since(began) < recovery; {
		time.Sleep(time.Second)
	}
	end()
	s.finish(&s.all)
	s.judge(topology.Missing(s.h.Events()))
}

// loseMinority ends the queue's members in turn, empties the disks of the last ones, and starts all again.
func (s *stage) loseMinority(members int) {
	_, queues, err := s.c.Nodes[0].view()
	must(s.c.t, err)
	var group []*Node
	for _, i := range s.rng.Perm(len(s.c.Nodes)) {
		for _, name := range queues[0].Replicas {
			if s.c.Nodes[i].Name() == name {
				group = append(group, s.c.Nodes[i])
			}
		}
	}
	for i, n := range group {
		s.pace.rush(50 * time.Millisecond)
		s.moment(30 * time.Millisecond)
		if i >= len(group)-(members-1)/2 {
			s.c.Note("lost disk: " + n.Name())
			n.wipe()
			continue
		}
		f := oneOf(s.rng, Faults[:3]...)
		if f.Name == "stop" && i >= (len(s.c.Nodes)-1)/2 { // it would give up its vote, and leave the metadata to the disks that are lost next
			f = Faults[0]
		}
		s.c.Note(f.Name + ": " + n.Name())
		f.Do(n, s.rng)
		time.Sleep(upTo(s.rng, 6*time.Second))
		if i == len(group)-2 && s.rng.IntN(2) == 0 { // it is being synchronised when the last disk goes
			n.ensure()
			s.moment(2 * time.Second)
		}
	}
	for _, i := range s.rng.Perm(len(s.c.Nodes)) {
		s.c.Nodes[i].ensure()
		s.moment(2 * time.Second)
	}
}

// A stream is read from its master while the copy on the reader's node lacks messages.
func TestStagedStreamCopyIsIncomplete(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, late, _ := c.roles()
		ch := leader.channel()
		_, err := ch.QueueDeclare("q", true, false, false, false, rabbit.Table{"x-queue-type": "stream"})
		must(t, err)
		must(t, late.Stop())
		for i := range 3 { // each fills a batch, and only the first batch is sent
			must(t, ch.Publish("", "q", false, false, rabbit.Publishing{Body: fmt.Append(make([]byte, 200<<10), i)}))
		}
		leader.limitSync(1)
		time.Sleep(time.Second)
		late.Start()
		reader := late.channel()
		time.Sleep(time.Second)
		leader.seesInSync(1)
		must(t, reader.Qos(10, 0, false))
		in, err := reader.Consume("q", "", false, false, false, false, rabbit.Table{"x-stream-offset": 0})
		must(t, err)
		for i := range 3 {
			if number := string(nextDelivery(t, in).Body[200<<10:]); number != fmt.Sprint(i) {
				t.Fatalf("offset %d has message %s", i, number)
			}
		}
	})
}
