package simulation

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// A history of outcomes plays one load twice, the second time with planned moves. Its worker keeps up with its publisher. With the
// moves, no more messages may be dropped, expire, be refused or come twice, and none may be later by more than longestPause.

// longestPause is the wait for late receipts, the move itself, and the worker's time for the publishes that were held.
const longestPause = 3 * time.Second

// outcomeMessages is how many messages each load publishes, one every 10 ms.
const outcomeMessages = 300

// outcomeLoad is what the seed has chosen.
type outcomeLoad struct {
	Arguments rabbit.Table
	Prefetch  int // of the worker
	AutoAck   bool
	Trip      time.Duration // between any two nodes
	// Postponed: a second consumer, with automatic acknowledgement, is receiving a large message over a narrow link.
	Postponed bool
	// Blocking: a third copy is being filled under ha-sync-strategy blocking for the first seconds.
	Blocking bool
}

// loadOutcome is what became of a load's messages.
type loadOutcome struct {
	missing, refused, repeated int
	longest                    time.Duration // from a publish to its delivery
}

func chooseOutcomeLoad(seed uint64, rng *rand.Rand) outcomeLoad {
	l := outcomeLoad{
		Prefetch: oneOf(rng, 0, 0, 10, 30), AutoAck: rng.IntN(4) == 0, Trip: oneOf(rng, time.Millisecond, 20*time.Millisecond),
		Postponed: seed%4 == 1, Blocking: seed%4 == 3,
	}
	switch length := oneOf(rng, 2, 20); {
	case l.Blocking: // it holds publishes up with or without a move, so a limit would cost messages in both loads
	case seed%8 == 1:
		l.Arguments = rabbit.Table{"x-max-length": length}
	case seed%4 == 2 || rng.IntN(3) == 0:
		l.Arguments = rabbit.Table{"x-message-ttl": 0}
	default:
		l.Arguments = rabbit.Table{"x-max-length": length, "x-overflow": oneOf(rng, "drop-head", "reject-publish")}
	}
	return l
}

func playOutcomes(t *testing.T, sc *Scenario) {
	rng := seeded(sc.Seed)
	load := chooseOutcomeLoad(sc.Seed, rng)
	c := New(t, Options{
		Seed: sc.Seed, Nodes: 3, Path: Path{Latency: load.Trip / 2}, Disk: Speed{Sync: time.Millisecond}, DiskSize: 64 << 20,
		Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 1} },
	})
	c.Note(fmt.Sprintf("the load is %+v", load))
	for _, n := range c.Nodes {
		n.Start()
	}
	for _, n := range c.Nodes {
		must(t, n.Connect().Close())
	}
	publisher, worker := oneOf(rng, c.Nodes[:2]...), oneOf(rng, c.Nodes...)
	if load.Postponed {
		publisher, worker = c.Nodes[0], c.Nodes[1]
	}
	still := load.play(c, "still", publisher, worker, func() {})
	moved := load.play(c, "moved", publisher, worker, func() {
		for i := range 4 {
			time.Sleep(200*time.Millisecond + upTo(rng, 400*time.Millisecond))
			to := admin.QueueOnNode{VHost: "/", Name: "moved", Node: c.Nodes[(i+1)%2].Name()}
			began := time.Now()
			if err := order(c.Nodes[0], admin.TransferQueue, to); err != nil || !load.Postponed && time.Since(began) > longestPause {
				t.Errorf("a planned move has failed, or was slow: %v after %v", err, time.Since(began))
			}
			c.Nodes[0].sees("moved", "has a synchronised mirror", func(q info.Queue) bool { return len(q.InSync) > 0 })
		}
	})
	allowed := still.longest + longestPause
	if load.Postponed { // the move is tried several times, and a worker at its limit does not catch up in between
		allowed += longestPause
	}
	if moved.missing > still.missing || moved.refused > still.refused || moved.repeated > still.repeated || moved.longest > allowed {
		t.Errorf("planned moves have changed the outcome from %+v to %+v", still, moved)
	}
}

// play puts a new queue on the first two nodes under the load, and calls meanwhile beside its publisher.
func (l outcomeLoad) play(c *Cluster, queue string, publisher, worker *Node, meanwhile func()) (o loadOutcome) {
	t := c.t
	first := c.Nodes[0]
	two := fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q],"ha-sync-mode":"automatic"}`, first.Name(), c.Nodes[1].Name())
	insist(first, admin.SetPolicy, policyOf(queue, two))
	declareQueue(t, first.channel(), queue, l.Arguments)
	first.sees(queue, "has a mirror", func(q info.Queue) bool { return len(q.InSync) == 1 })
	if l.Blocking {
		c.holdBacklog(queue)
	}

	var mu sync.Mutex
	var sent [outcomeMessages]time.Time
	var got [outcomeMessages]int
	var work, operator sync.WaitGroup
	var consumers []*rabbit.Channel
	largeUnderWay := l.Postponed
	consume := func(n *Node, autoAck bool, priority int) {
		ch := n.channel()
		consumers = append(consumers, ch)
		must(t, ch.Qos(l.Prefetch, 0, false))
		deliveries, err := ch.Consume(queue, "", autoAck, false, false, false, rabbit.Table{"x-priority": priority})
		must(t, err)
		work.Go(func() {
			for d := range deliveries {
				mu.Lock()
				if i, err := strconv.Atoi(string(d.Body)); err == nil {
					got[i]++
					o.longest = max(o.longest, time.Since(sent[i]))
				} else {
					largeUnderWay = false
				}
				mu.Unlock()
				if !autoAck {
					_ = d.Ack(false) // a closed channel shows in the missing messages
				}
			}
		})
	}
	if l.Postponed {
		consume(c.Nodes[2], true, 0)
		defer c.beginSlowDelivery(queue)()
	}
	consume(worker, l.AutoAck, 1)

	out := publisher.channel()
	if l.Blocking {
		c.beginBlockingSync(queue)
		operator.Go(func() {
			time.Sleep(5 * time.Second)
			first.limitSync(0)
		})
	}
	operator.Go(meanwhile)
	var confirms []*rabbit.DeferredConfirmation
	for i := range outcomeMessages {
		mu.Lock()
		sent[i] = time.Now()
		mu.Unlock()
		confirm, err := out.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{Body: fmt.Append(nil, i)})
		must(t, err)
		confirms = append(confirms, confirm)
		time.Sleep(10 * time.Millisecond)
	}
	operator.Wait()
	for _, confirm := range confirms {
		if !confirm.Wait() {
			o.refused++
		}
	}
	time.Sleep(longestPause)
	c.Eventually(time.Minute, "the large message arrives", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return !largeUnderWay
	})
	for _, ch := range consumers {
		must(t, ch.Close())
	}
	work.Wait()
	for _, times := range got {
		o.missing += max(0, 1-times)
		o.repeated += max(0, times-1)
	}
	return o
}

// beginSlowDelivery narrows the links of the third node, and publishes a message that takes some seconds to get there.
func (c *Cluster) beginSlowDelivery(queue string) (mend func()) {
	mend = c.paths(c.Nodes[2].touches, func(p *Path, on bool) { p.Bandwidth = map[bool]float64{true: 300e3}[on] })
	confirm, err := c.Nodes[0].channel().PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{Body: make([]byte, 2e6)})
	must(c.t, err)
	confirm.Wait()
	return mend
}

// holdBacklog gives a queue messages that stay unacknowledged, and has one more taken with automatic acknowledgement.
func (c *Cluster) holdBacklog(queue string) {
	ch := c.Nodes[1].channel()
	for i := range 4 {
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{Body: make([]byte, 200e3)})
		must(c.t, err)
		confirm.Wait()
		_, _, err = ch.Get(queue, i == 0)
		must(c.t, err)
	}
}

// beginBlockingSync gives a queue a third copy, whose synchronisation stands still until limitSync(0).
func (c *Cluster) beginBlockingSync(queue string) {
	n := c.Nodes[0]
	n.limitSync(1)
	insist(n, admin.SetPolicy, policyOf(queue, `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-strategy":"blocking"}`))
	c.Eventually(time.Minute, "the synchronisation begins", func() bool { return (&damaged{}).queue(n, queue).Syncing })
}
