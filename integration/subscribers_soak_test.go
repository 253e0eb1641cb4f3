//go:build soak

package integration

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The tests of this file log figures beside their aims. They fail only if a client is not served.

// dialsAtOnce stays below the number of logins that a node lets one address have under way.
const dialsAtOnce = 200

// subscriber is a connection with an exclusive queue, a binding and a consumer.
type subscriber struct {
	conn       *amqp.Connection
	deliveries <-chan amqp.Delivery
}

// subscribe holds a place in dials while it connects.
func (s *subscriber) subscribe(uri string, number int, dials chan struct{}) (err error) {
	dials <- struct{}{}
	s.conn, err = amqp.DialConfig(uri, amqp.Config{Heartbeat: time.Minute})
	<-dials
	if err != nil {
		return err
	}
	ch, err := s.conn.Channel()
	if err != nil {
		return err
	}
	q, err := ch.QueueDeclare("", false, true, true, false, nil)
	if err != nil {
		return err
	}
	if err := ch.QueueBind(q.Name, fmt.Sprint("device.", number), "amq.topic", false, nil); err != nil {
		return err
	}
	s.deliveries, err = ch.Consume(q.Name, "", true, false, false, false, nil)
	return err
}

// subscribeAll spreads the subscribers over some nodes, all at once.
func subscribeAll(t *testing.T, all []subscriber, uris ...string) time.Duration {
	began := time.Now()
	dials := make(chan struct{}, dialsAtOnce)
	var failed atomic.Bool
	var clients sync.WaitGroup
	for i := range all {
		clients.Go(func() {
			if err := all[i].subscribe(uris[i%len(uris)], i, dials); err != nil && !failed.Swap(true) {
				t.Errorf("subscriber %d: %v", i, err)
			}
		})
	}
	clients.Wait()
	return time.Since(began)
}

// reachAll sends each subscriber a message, and waits until all have theirs.
func reachAll(t *testing.T, ch *amqp.Channel, all []subscriber) {
	for i := range all {
		if err := ch.Publish("amq.topic", fmt.Sprint("device.", i), false, false, amqp.Publishing{}); err != nil {
			t.Fatal(err)
		}
	}
	never := time.After(5 * time.Minute)
	for i := range all {
		select {
		case d := <-all[i].deliveries:
			if d.RoutingKey != fmt.Sprint("device.", i) {
				t.Fatalf("subscriber %d got %q", i, d.RoutingKey)
			}
		case <-never:
			t.Fatalf("subscriber %d got no message", i)
		}
	}
}

// TestManySubscribers has SUBSCRIBERS= come through one node, and go to the others when that dies.
func TestManySubscribers(t *testing.T) {
	c, all := cluster.Start(t, 3), make([]subscriber, int(harness.Number(t, "SUBSCRIBERS", 10_000)))
	c.Ctl(1, "set_policy", "busy", "^q0", `{"ha-mode":"all","max-length":1000}`)
	harness.DeclareQueue(t, c, 1, "q00000")
	busy, before := confirming(t, c, 1), c.ResidentMemory(3)
	beside(t, "all have subscribed", subscribeAll(t, all, c.URI(3)), 10*time.Second)
	if t.Failed() {
		return
	}
	t.Logf("resident memory of their node for each: %d kB (aim: 40 kB)", int(c.ResidentMemory(3)-before)/len(all)/1000)
	reachAll(t, busy, all)
	var again time.Duration
	longest := longestConfirm(t, busy, func() {
		c.Kill(3)
		again = subscribeAll(t, all, c.URI(1), c.URI(2))
	})
	beside(t, "all are served again after their node's death", again, 15*time.Second)
	beside(t, "the longest confirm of a busy queue meanwhile", longest, 250*time.Millisecond)
	if !t.Failed() {
		reachAll(t, busy, all)
	}
}

// TestCostOfDeclarations compares a new queue and its binding among 1,000 others with one among QUEUES=.
func TestCostOfDeclarations(t *testing.T) {
	const measured = 500
	c, exist := cluster.Start(t, 3), 0
	_, ch := harness.ChannelTo(t, c.URI(1))
	spent := func() time.Duration { return c.ProcessorTime(1) + c.ProcessorTime(2) + c.ProcessorTime(3) }
	var costs []time.Duration
	for _, queues := range []int{1000, int(harness.Number(t, "QUEUES", 100_000))} {
		importBoundQueues(t, c, exist, queues)
		exist = queues
		for last := time.Duration(0); spent()-last > 200*time.Millisecond; time.Sleep(time.Second) { // the import's work ends
			last = spent()
		}
		began, before := time.Now(), spent()
		for i := range measured {
			name := fmt.Sprint("q", i*queues/measured, ".", queues) // spread over the names that exist
			if _, err := ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
				t.Fatal(err)
			}
			if err := ch.QueueBind(name, "device."+name, "amq.topic", false, nil); err != nil {
				t.Fatal(err)
			}
		}
		costs = append(costs, (spent()-before)/measured)
		t.Logf("among %d: %v, and %v of the nodes' processor time", queues, time.Since(began)/measured, costs[len(costs)-1])
	}
	t.Logf("the processor time grew %.2f times (aim: 1.5)", float64(costs[1])/float64(costs[0]))
}

// TestPauseWithFastFailover suspends the node of a queue's master.
func TestPauseWithFastFailover(t *testing.T) {
	for _, leads := range []bool{false, true} {
		t.Run(fmt.Sprint("leads=", leads), func(t *testing.T) {
			c := cluster.StartConfigured(t, 3, fastFailover)
			c.Ctl(1, harness.MirrorAll...)
			master := raftLeader(t, c, 1)
			if !leads {
				master = master%3 + 1
			}
			harness.DeclareQueue(t, c, master, "q00000")
			awaitAllMirrors(t, c, master, 1)
			took := longestConfirm(t, confirming(t, c, master%3+1), func() { c.Signal(master, syscall.SIGSTOP) })
			c.Signal(master, syscall.SIGCONT)
			beside(t, "a confirm while the master's node is silent", took, 1500*time.Millisecond)
		})
	}
}
