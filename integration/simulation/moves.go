package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// A history ends with planned moves under ordinary clients, who may notice nothing but a pause. The seed decides whether the links
// are slow meanwhile, and whether a node is out of service. That node has the queue of dead letters, and no client.

// The queues of the planned moves.
const (
	movedQueue   = "moved"
	boundedQueue = "moved bounded" // refuses publishes into the dead letters
	guardedQueue = "moved guarded" // needs a synchronised copy on every node
	retriesQueue = "moved retries" // its messages expire into guardedQueue
	lettersQueue = "alone letters" // not mirrored
)

// boundedLength is the length limit of boundedQueue.
const boundedLength = 5

// lettersLength is never reached. With a limit on lettersQueue, the figures of movedQueue say what its consumers' returns would cost.
const lettersLength = 10_000

// moves are the planned moves of one history.
type moves struct {
	c       *Cluster
	h       *History
	rng     *rand.Rand
	absent  *Node   // has lettersQueue, and may be out of service
	serving []*Node // all others

	moved, bounded *books
	connections    []*rabbit.Connection
	ctx            context.Context // ends the consumers
	clients        sync.WaitGroup
}

// moveUnderLoad needs a cluster that is whole, and leaves it with all its nodes running.
func (s *clients) moveUnderLoad(rng *rand.Rand) {
	ctx, cancel := context.WithCancel(context.Background())
	absent := oneOf(rng, s.c.Nodes...)
	m := &moves{
		c: s.c, h: s.h, rng: rng, ctx: ctx, absent: absent,
		serving: slices.DeleteFunc(slices.Clone(s.c.Nodes), func(n *Node) bool { return n == absent }),
		moved:   newBooks(s.h, movedQueue, rng.IntN(3) == 0), bounded: newBooks(s.h, boundedQueue, false),
	}
	defer m.close(cancel)
	m.declare()
	if rng.IntN(2) == 0 {
		m.takeOutOfService()
	}
	m.moveAtRest()
	m.moveWhileConsuming()
	absent.ensure()
	m.collectLetters()
	m.audit(m.moved)
	m.audit(m.bounded)
	cancel() // the deletions end the consumers
	m.delete()
}

func (m *moves) close(cancel func()) {
	cancel()
	for _, conn := range m.connections {
		_ = conn.CloseDeadline(time.Now().Add(2 * time.Second))
	}
	m.clients.Wait()
}

func (m *moves) must(what string, err error) {
	if err != nil {
		m.c.t.Fatalf("a client has noticed a planned move: %s: %v", what, err)
	}
}

// connect opens a channel on a node that stays in service. Nothing may close the channel.
func (m *moves) connect() (*rabbit.Connection, *rabbit.Channel) {
	conn := oneOf(m.rng, m.serving...).Connect()
	m.connections = append(m.connections, conn)
	ch, err := conn.Channel()
	m.must("open a channel", err)
	closed := ch.NotifyClose(make(chan *rabbit.Error, 1))
	m.clients.Go(func() {
		if why := <-closed; why != nil && m.ctx.Err() == nil {
			m.h.complain("a planned move has closed a client: %v", why)
		}
	})
	return conn, ch
}

// confirming is a channel in confirm mode.
func (m *moves) confirming() *rabbit.Channel {
	_, ch := m.connect()
	m.must("select confirms", ch.Confirm(false))
	return ch
}

func (m *moves) declare() {
	guard := fmt.Sprintf(`{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":%d}`, len(m.c.Nodes))
	insist(m.serving[0], admin.SetPolicy, info.Policy{
		VHost: "/", Name: guardedQueue, Pattern: guardedQueue, ApplyTo: "queues", Priority: 1, Definition: info.JSON(guard),
	})
	home := m.absent.Connect()
	defer home.Close()
	there, err := home.Channel()
	m.must("open a channel", err)
	_, err = there.QueueDeclare(lettersQueue, true, false, false, false, rabbit.Table{"x-max-length": int64(lettersLength)})
	m.must("declare a queue", err)

	_, ch := m.connect()
	declare := func(name, lettersTo string, args rabbit.Table) {
		args["x-dead-letter-exchange"], args["x-dead-letter-routing-key"] = "", lettersTo
		_, err := ch.QueueDeclare(name, true, false, false, false, args)
		m.must("declare a queue", err)
		m.c.await(mending, "a new queue has all its copies", func() error {
			q, err := m.describe(name)
			if err == nil && len(q.InSync) != len(m.c.Nodes)-1 {
				return lacking(&q)
			}
			return err
		})
	}
	kind := rabbit.Table{}
	if m.moved.counts {
		kind = rabbit.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int64(len(m.c.Nodes))}
	}
	declare(movedQueue, lettersQueue, kind)
	declare(boundedQueue, lettersQueue, rabbit.Table{"x-max-length": int64(boundedLength), "x-overflow": "reject-publish-dlx"})
	declare(guardedQueue, lettersQueue, rabbit.Table{})
	declare(retriesQueue, guardedQueue, rabbit.Table{"x-message-ttl": int64(20)})
}

// delete needs the node of lettersQueue.
func (m *moves) delete() {
	_, ch := m.connect()
	for _, name := range []string{retriesQueue, guardedQueue, boundedQueue, movedQueue, lettersQueue} {
		_, err := ch.QueueDelete(name, false, false, false)
		m.must("delete a queue", err)
	}
	insist(m.serving[0], admin.ClearPolicy, admin.ObjectName{VHost: "/", Name: guardedQueue})
}

func (m *moves) describe(name string) (q info.Queue, err error) {
	err = m.serving[0].Ask(func(ctx context.Context, a admin.Node) error {
		all, err := admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/", Name: name, Figures: true})
		if err == nil && len(all) != 1 {
			return fmt.Errorf("%d queues are named %q", len(all), name)
		} else if err == nil {
			q = all[0]
		}
		return err
	})
	return q, err
}

// move moves a master to another node that is in service.
func (m *moves) move(queue string) {
	m.c.await(recovery, "the master of "+queue+" can be moved", func() error {
		q, err := m.describe(queue)
		if err != nil {
			return err
		}
		to := oneOf(m.rng, slices.DeleteFunc(slices.Clone(m.serving), func(n *Node) bool { return n.Name() == q.Node })...)
		return order(oneOf(m.rng, m.serving...), admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: queue, Node: to.Name()})
	})
}

// audit waits until a queue that is at rest shows the counts of its books.
func (m *moves) audit(b *books) {
	m.c.await(10*time.Second, "the books balance", func() error {
		q, err := m.describe(b.queue)
		if err != nil {
			return err
		}
		var want [4]uint64
		want[0], want[1] = b.sum(isReady)
		want[2], want[3] = b.sum(isHeld)
		shown := [...]uint64{q.MessagesReady, q.MessageBytesReady, q.MessagesUnacknowledged, q.MessageBytesUnacknowledged}
		if !q.Known || shown != want {
			return fmt.Errorf("queue %q shows %v messages and bytes that are ready and held, and the books have %v", b.queue, shown, want)
		}
		return nil
	})
}

// takeOutOfService ends the absent node while publishes and dead letters are on their way to guardedQueue. That queue then has
// too few copies, so it must nack a new publish.
func (m *moves) takeOutOfService() {
	_, busy := m.connect()
	flood := func() {
		for i := range 20 {
			_, err := publishBody(busy, []string{retriesQueue, guardedQueue}[min(i%5, 1)], make([]byte, 1000))
			m.must("publish", err)
		}
	}
	flood()
	const outOfService = " goes out of service"
	m.c.Note(m.absent.Name() + outOfService)
	oneOf(m.rng, (*Node).PowerOff, (*Node).PowerOff, func(n *Node) { _ = n.Stop() })(m.absent)
	flood()
	m.c.Eventually(recovery, "a queue has too few copies", func() bool {
		_, since, _ := strings.Cut(m.c.log.text(), outOfService)
		return strings.Contains(since, "too few copies are synchronised")
	})
	time.Sleep(time.Second) // until every node knows
	// A node that has blocked its publishers waits for the confirms of what was stored before, and so for the absent node.
	if limits := m.c.o.Flow.Origin; limits.Publishes > 0 || limits.Bytes > 0 {
		return
	}
	if m.publish(m.confirming(), guardedQueue, [][]byte{nil})[0] {
		m.h.complain("a queue with too few copies has confirmed a publish")
	}
}

func publishBody(ch *rabbit.Channel, queue string, body []byte) (*rabbit.DeferredConfirmation, error) {
	return ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body})
}

// send publishes a burst, and returns what waits for its answers.
func (m *moves) send(ch *rabbit.Channel, queue string, bodies [][]byte) (await func() (confirmed []bool)) {
	var answers []*rabbit.DeferredConfirmation
	for _, body := range bodies {
		answer, err := publishBody(ch, queue, body)
		m.must("publish", err)
		answers = append(answers, answer)
	}
	return func() (confirmed []bool) {
		ctx, cancel := context.WithTimeout(m.ctx, recovery)
		defer cancel()
		for _, answer := range answers {
			ok, err := answer.WaitContext(ctx)
			if err != nil {
				m.c.t.Fatalf("a publish to queue %q is neither confirmed nor nacked within %s", queue, recovery)
			}
			confirmed = append(confirmed, ok)
		}
		return confirmed
	}
}

func (m *moves) publish(ch *rabbit.Channel, queue string, bodies [][]byte) (confirmed []bool) {
	return m.send(ch, queue, bodies)()
}

// bodies enters new messages into the books. A few are so large that they take long on a slow link.
func (m *moves) bodies(b *books, count int) (all [][]byte) {
	for range count {
		size := oneOf(m.rng, 0, 100, 1500)
		if m.rng.IntN(25) == 0 {
			size = 100_000
		}
		all = append(all, b.enter(size))
	}
	return all
}

func (m *moves) allConfirmed(confirmed []bool) {
	if slices.Contains(confirmed, false) {
		m.h.complain("a planned move shows: a publish to queue %q is nacked", movedQueue)
	}
}

// moveAtRest moves queues of which some messages are ready, some are held, and some wait for their dead letters.
func (m *moves) moveAtRest() {
	ch := m.confirming()
	bodies := m.bodies(m.bounded, 3*boundedLength)
	for i, confirmed := range m.publish(ch, boundedQueue, bodies) {
		if !confirmed {
			m.bounded.change(bodies[i], isReady, isLetter)
		}
	}
	m.allConfirmed(m.publish(ch, movedQueue, m.bodies(m.moved, 8)))
	var held []rabbit.Delivery
	for range 4 {
		d, ok, err := ch.Get(movedQueue, false)
		if err == nil && !ok {
			err = errors.New("the queue is empty")
		}
		m.must("get a message", err)
		m.moved.delivered(&d, isHeld)
		held = append(held, d)
	}
	m.reject(&held[0])
	for _, b := range []*books{m.moved, m.bounded} {
		m.audit(b)
		m.move(b.queue)
		m.audit(b)
	}
	for i := range held[1:] {
		m.acknowledge(&held[1+i])
	}
	m.workBehindRejection(ch)
}

// workBehindRejection has the channel whose rejection may still wait for its dead letter acknowledge many messages, one at a time.
func (m *moves) workBehindRejection(ch *rabbit.Channel) {
	var bodies [][]byte
	for range 35 {
		bodies = append(bodies, m.moved.enter(0))
	}
	m.allConfirmed(m.publish(ch, movedQueue, bodies))
	m.must("set a prefetch", ch.Qos(1, 0, false))
	in, err := ch.Consume(movedQueue, "behind", false, false, false, false, nil)
	m.must("consume", err)
	for ready, _ := m.moved.sum(isReady); ready > 0; ready-- {
		select {
		case d := <-in:
			m.moved.delivered(&d, isHeld)
			m.acknowledge(&d)
		case <-time.After(recovery):
			m.c.t.Fatalf("a consumer that has rejected a message gets none of the %d that are ready", ready)
		}
	}
	m.must("cancel", ch.Cancel("behind", false))
}

// collectLetters takes each message that was rejected or refused from lettersQueue.
func (m *moves) collectLetters() {
	_, ch := m.connect()
	m.c.await(mending, "the queue of dead letters serves", func() error {
		q, err := m.describe(lettersQueue)
		if err == nil && !q.Known {
			return lacking(&q)
		}
		return err
	})
	in, err := ch.Consume(lettersQueue, "", true, false, false, false, nil)
	m.must("consume", err)
	m.clients.Go(func() {
		for d := range in {
			b := m.moved
			if m.bounded.owns(d.Body) {
				b = m.bounded
			}
			b.change(d.Body, isLetter, isForwarded)
		}
	})
	m.c.await(mending, "the books balance", func() error { return errors.Join(m.moved.noneIs(isLetter), m.bounded.noneIs(isLetter)) })
}
