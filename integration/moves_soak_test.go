//go:build soak

package integration

import (
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// movedBacklog is how many messages of 1 KB a queue gets before its master moves. They fill the consumers' sockets and windows.
const movedBacklog = 20_000

// slowSocket reads about 40 KB a second while slow is set.
type slowSocket struct {
	net.Conn
	slow *atomic.Bool
}

func (s slowSocket) Read(b []byte) (int, error) {
	if s.slow.Load() {
		time.Sleep(50 * time.Millisecond) // the client is slow on purpose
		b = b[:min(len(b), 2000)]
	}
	return s.Conn.Read(b)
}

// nodeWorkers are the two consumers of one node, without a prefetch, and the queue that only they consume.
type nodeWorkers struct {
	t     *testing.T
	c     *cluster.Cluster
	node  int
	queue string
	slow  atomic.Bool

	mu        sync.Mutex
	published int
	received  map[uint64]int // how often, by the message's number
	ended     int            // consumers that the broker has closed or cancelled
}

// connect starts one consumer with automatic acknowledgement, and one without.
func (w *nodeWorkers) connect() {
	for _, autoAck := range []bool{false, true} {
		conn, err := amqp.DialConfig(w.c.URI(w.node), amqp.Config{Dial: func(network, address string) (net.Conn, error) {
			socket, err := net.Dial(network, address)
			return slowSocket{socket, &w.slow}, err
		}})
		if err != nil {
			w.t.Fatal(err)
		}
		deliveries, err := harness.ChannelOf(w.t, conn).Consume(w.queue, "", autoAck, false, false, false, nil)
		if err != nil {
			w.t.Fatal(err)
		}
		var reader sync.WaitGroup
		reader.Go(func() { w.consume(deliveries, autoAck) })
		w.t.Cleanup(func() {
			w.slow.Store(false)
			_ = conn.Close() // the node may have closed it
			reader.Wait()
		})
	}
}

func (w *nodeWorkers) consume(deliveries <-chan amqp.Delivery, autoAck bool) {
	for d := range deliveries {
		if !autoAck {
			_ = d.Ack(false) // fails only with the connection, whose end is counted
		}
		w.mu.Lock()
		w.received[binary.BigEndian.Uint64(d.Body)]++
		w.mu.Unlock()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended++
}

// fallBehind slows the consumers down, and gives their queue a confirmed backlog.
func (w *nodeWorkers) fallBehind() {
	w.slow.Store(true)
	conn, ch := harness.DialChannel(w.t, w.c, w.node)
	defer conn.Close()
	err := ch.Confirm(false)
	var confirms []*amqp.DeferredConfirmation
	for i := 0; i < movedBacklog && err == nil; i++ {
		body := make([]byte, 1000)
		binary.BigEndian.PutUint64(body, uint64(w.published))
		w.published++
		var confirm *amqp.DeferredConfirmation
		confirm, err = ch.PublishWithDeferredConfirm("", w.queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
		confirms = append(confirms, confirm)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	for _, confirm := range confirms {
		harness.AwaitConfirm(w.t, confirm)
	}
}

// tally counts the messages of the last backlog that have not come, and those that have come twice.
func (w *nodeWorkers) tally() (missing, repeated, ended int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for number := w.published - movedBacklog; number < w.published; number++ {
		switch times := w.received[uint64(number)]; {
		case times == 0:
			missing++
		case times > 1:
			repeated++
		}
	}
	return missing, repeated, w.ended
}

// catchUp requires that consumers whose node has stayed in service get each message once, and stay connected.
func (w *nodeWorkers) catchUp(endedBefore int) {
	w.slow.Store(false)
	cluster.Eventually(w.t, harness.Hang, "the consumers of "+w.queue+" have all messages", func() bool {
		missing, _, ended := w.tally()
		return missing == 0 || ended > endedBefore
	})
	if missing, repeated, ended := w.tally(); repeated > 0 || ended > endedBefore {
		w.t.Fatalf("%s: %d consumers were closed, %d messages are missing, and %d came twice", w.queue, ended-endedBefore, missing, repeated)
	}
}

func (w *nodeWorkers) awaitCopies() {
	harness.AwaitCopiesAt(w.t, w.c, w.node, w.queue, "all mirrors are synchronised", harness.InSync(2))
}

// Slow consumers without a prefetch, half of them with automatic acknowledgement, live through 50 planned moves and a rolling restart.
// Only those of the node that stops are closed, and only they may miss messages.
func TestMovesUnderSlowConsumers(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "ha", "^jobs", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	var all []*nodeWorkers
	for node := 1; node <= 3; node++ {
		w := &nodeWorkers{t: t, c: c, node: node, queue: fmt.Sprint("jobs", node), received: map[uint64]int{}}
		harness.DeclareQueue(t, c, node, w.queue)
		w.awaitCopies()
		w.connect()
		w.fallBehind()
		all = append(all, w)
	}
	for move := range 50 {
		w := all[move%3]
		c.Ctl(w.node, "transfer", w.queue, c.Name(harness.CopiesOf(c, w.node, w.queue).Master%3+1))
	}
	for _, w := range all {
		if missing, _, _ := w.tally(); missing < movedBacklog/2 {
			t.Errorf("the consumers of %s were only %d messages behind after the moves", w.queue, missing)
		}
		w.catchUp(0)
	}

	for _, stopping := range all {
		endedBefore := map[*nodeWorkers]int{}
		for _, w := range all {
			w.fallBehind()
			w.awaitCopies()
			c.Ctl(w.node, "transfer", w.queue, c.Name(stopping.node))
			_, _, endedBefore[w] = w.tally()
		}
		c.StopNode(stopping.node)
		c.StartNode(stopping.node)
		stopping.slow.Store(false)
		cluster.Eventually(t, harness.Hang, "the clients of the node that has stopped are closed", func() bool {
			_, _, ended := stopping.tally()
			return ended == endedBefore[stopping]+2
		})
		stopping.connect()
		for _, w := range all {
			if w != stopping {
				w.catchUp(endedBefore[w])
			}
		}
		harness.Holds(t, c, stopping.queue, 0)
		missing, _, _ := stopping.tally()
		t.Logf("the consumers of node %d, which was stopped, miss %d of %d messages", stopping.node, missing, movedBacklog)
	}
}
