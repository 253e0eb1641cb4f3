package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// This file has the publishers and the workers of a history of groups, and checks the rules that groups_history_test.go lists.

// failingTenant is the key whose messages the workers requeue until the end of the history.
const failingTenant = "failing"

var groupTenants = []string{"ada", "bob", "cyd", failingTenant}

// groupLedger has what has become of the messages.
type groupLedger struct {
	slow  atomic.Bool // the workers take long, so that a backlog grows
	cured atomic.Bool // the messages of failingTenant succeed

	mu           sync.Mutex
	byName       map[string]*groupedMessage
	keys         []*groupedKey
	skipped      []overtaking
	acknowledged map[*groupedQueue]chan struct{} // gets a signal at an acknowledgement, if the history waits for one
}

// groupedKey is one key of one queue.
type groupedKey struct {
	queue    *groupedQueue
	tenant   string
	messages []*groupedMessage // in the order of their publishes
	latest   *groupedMessage   // the latest of them that has been delivered
	inHand   []*handling
}

type groupedMessage struct {
	key                 *groupedKey
	name                string
	number              int
	confirmed, finished bool
	salvaged            bool // it has come back from quarantine, to the tail of its queue
}

// handling is a delivery that a worker has not settled.
type handling struct {
	message    *groupedMessage
	connection context.Context
}

// overtaking is a delivery that came while an earlier message of its key was unfinished.
type overtaking struct{ earlier, later *groupedMessage }

func (h *groupHistory) startClients(seeds *rand.Rand) {
	h.byName, h.acknowledged = map[string]*groupedMessage{}, map[*groupedQueue]chan struct{}{}
	for _, q := range h.queues {
		var keys []*groupedKey
		for _, tenant := range groupTenants {
			keys = append(keys, &groupedKey{queue: q, tenant: tenant})
		}
		h.keys, h.acknowledged[q] = append(h.keys, keys...), make(chan struct{})
		rng := fork(seeds)
		h.senders.Go(func() {
			h.retry(h.ctx, h.c, rng, func(ctx context.Context, conn *rabbit.Connection) { h.publishKeys(ctx, conn, rng, keys) })
		})
		for range 3 {
			rng := fork(seeds)
			h.all.Go(func() {
				h.retry(h.done, h.c, rng, func(ctx context.Context, conn *rabbit.Connection) { h.work(ctx, conn, rng, q) })
			})
		}
	}
}

// publishKeys sends bursts of messages, and waits for the confirms of each burst.
func (h *groupHistory) publishKeys(ctx context.Context, conn *rabbit.Connection, rng *rand.Rand, keys []*groupedKey) {
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	for sleep(ctx, upTo(rng, 2*time.Second)) == nil {
		key := oneOf(rng, keys...)
		var burst []*groupedMessage
		var confirms []*rabbit.DeferredConfirmation
		for range 1 + rng.IntN(4) {
			m := h.addMessage(key)
			d, err := ch.PublishWithDeferredConfirm("", key.queue.name, false, false,
				rabbit.Publishing{DeliveryMode: rabbit.Persistent, Headers: rabbit.Table{"tenant": key.tenant}, Body: []byte(m.name)})
			if err != nil {
				return
			}
			burst, confirms = append(burst, m), append(confirms, d)
		}
		for i, d := range confirms {
			acked, err := d.WaitContext(ctx)
			if err != nil {
				return
			}
			h.mu.Lock()
			burst[i].confirmed = acked
			h.mu.Unlock()
		}
	}
}

func (l *groupLedger) addMessage(key *groupedKey) *groupedMessage {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &groupedMessage{key: key, number: len(key.messages), name: fmt.Sprintf("%s/%s/%d", key.queue.name, key.tenant, len(key.messages))}
	key.messages, l.byName[m.name] = append(key.messages, m), m
	return m
}

// work notes each delivery when it arrives, and settles it in a goroutine of its own.
func (h *groupHistory) work(ctx context.Context, conn *rabbit.Connection, rng *rand.Rand, q *groupedQueue) {
	ch, err := conn.Channel()
	if err != nil || ch.Qos(20, 0, false) != nil {
		return
	}
	in, err := ch.Consume(q.name, "", false, false, false, false, nil)
	if err != nil {
		return
	}
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	for {
		select {
		case d, open := <-in:
			if !open {
				return
			}
			held, rng := h.arrive(ctx, &d), fork(rng)
			h.all.Go(func() { h.settle(ctx, rng, held, &d) })
		case <-ctx.Done():
			return
		}
	}
}

// arrive checks a delivery against rules 1 to 3.
func (h *groupHistory) arrive(connection context.Context, d *rabbit.Delivery) *handling {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.byName[string(d.Body)]
	key, held := m.key, &handling{m, connection}
	m.salvaged = m.salvaged || isSalvaged(d)
	if !key.queue.ordered || returnedTwice.allows(m.salvaged) {
		return held
	}
	if i := slices.IndexFunc(key.messages[:m.number], func(e *groupedMessage) bool { return e.confirmed && !e.finished }); i >= 0 {
		h.skipped = append(h.skipped, overtaking{key.messages[i], m})
	}
	// A message without a confirm may have been stored at any later time, by a node that was cut off meanwhile.
	if key.latest != nil && key.latest.number > m.number && m.confirmed {
		h.complainUnlessLost(fmt.Sprintf("a message comes after a later one of its key\n%s after %s", m.name, key.latest.name), connection)
	}
	for _, other := range key.inHand {
		h.complainUnlessLost(fmt.Sprintf("two messages of a key are in the workers' hands\n%s and %s", other.message.name, m.name),
			connection, other.connection)
	}
	if key.latest == nil || key.latest.number < m.number {
		key.latest = m
	}
	key.inHand = append(key.inHand, held)
	return held
}

// complainUnlessLost fails the history unless one of the connections is lost, or is about to be.
func (h *groupHistory) complainUnlessLost(complaint string, connections ...context.Context) {
	h.all.Go(func() {
		isLost := func(connection context.Context) bool { return connection.Err() != nil }
		over := sleep(h.done, noticed) != nil
		if !over && !lateDelivery.allows(slices.ContainsFunc(connections, isLost)) {
			h.h.complain("%s", complaint)
		}
	})
}

// settle works on a message, and then acknowledges, requeues or rejects it.
func (h *groupHistory) settle(connection context.Context, rng *rand.Rand, held *handling, d *rabbit.Delivery) {
	m := held.message
	how, took := oneOf(rng, acknowledge, acknowledge, acknowledge, acknowledge, requeue, reject), upTo(rng, 30*time.Millisecond)
	if m.key.tenant == failingTenant && !h.cured.Load() {
		how, took = requeue, 3*time.Second
	} else if h.slow.Load() {
		took = 2 * time.Second
	}
	lost := sleep(connection, took) != nil
	h.mu.Lock()
	m.key.inHand = slices.DeleteFunc(m.key.inHand, func(other *handling) bool { return other == held })
	m.finished = m.finished || (!lost && how != requeue)
	h.mu.Unlock()
	switch { // an error ends the connection, and the message comes again
	case lost:
	case how == acknowledge:
		_ = d.Ack(false)
		select {
		case h.acknowledged[m.key.queue] <- struct{}{}:
		default:
		}
	default:
		_ = d.Reject(how == requeue)
	}
}

// awaitAcknowledgement returns when a worker of a queue has just sent an acknowledgement, or after some seconds.
func (l *groupLedger) awaitAcknowledgement(q *groupedQueue) {
	select {
	case <-l.acknowledged[q]:
	case <-time.After(3 * time.Second):
	}
}

// unfinished names a confirmed message that no worker has finished, if there is one.
func (l *groupLedger) unfinished(withFailing bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range l.keys {
		i := slices.IndexFunc(key.messages, func(m *groupedMessage) bool { return m.confirmed && !m.finished })
		if i >= 0 && (withFailing || key.tenant != failingTenant) {
			return fmt.Errorf("%s is not finished", key.messages[i].name)
		}
	}
	return nil
}

// overtakings lists the breaches of rule 1. Only at the end is it known which of the earlier messages were in quarantine.
func (l *groupLedger) overtakings() (complaints []string) {
	for _, o := range l.skipped {
		if !returnedTwice.allows(o.earlier.salvaged) {
			complaints = append(complaints, fmt.Sprintf("a message overtakes an earlier one of its key\n%s before %s", o.later.name, o.earlier.name))
		}
	}
	return complaints
}
