package simulation

import (
	"context"
	"math/rand/v2"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// slowBandwidth is the bytes per second of a slow link. A large message takes longer on it than a move does.
const slowBandwidth = 700_000

// moveWhileConsuming moves the master of movedQueue while publishers send bursts, and consumers work off a backlog.
func (m *moves) moveWhileConsuming() {
	confirming := m.confirming()
	_, careless := m.connect()
	_, counting := m.connect()
	m.allConfirmed(m.publish(confirming, movedQueue, m.bodies(m.moved, 60)))
	if m.rng.IntN(2) == 0 {
		m.c.Note("the links are slow")
		everyPath := func(_, _ string) bool { return true }
		defer m.c.paths(everyPath, func(p *Path, on bool) {
			p.Bandwidth = m.c.o.Path.Bandwidth
			if on {
				p.Bandwidth = slowBandwidth
			}
		})()
	}
	cancelled := m.startCancellable()
	for range 1 + m.rng.IntN(3) {
		oneOf(m.rng, m.startAutomatic, m.startAutomatic, m.startManual, m.startManual, m.startGetting)(fork(m.rng))
	}
	for range 1 + m.rng.IntN(3) {
		await := m.send(confirming, movedQueue, m.bodies(m.moved, m.rng.IntN(20)))
		m.send(careless, movedQueue, m.bodies(m.moved, m.rng.IntN(10)))
		time.Sleep(upTo(m.rng, oneOf(m.rng, time.Millisecond, 100*time.Millisecond)))
		stopCounting := m.startCounting(counting)
		m.move(movedQueue)
		stopCounting()
		m.allConfirmed(await())
	}
	m.c.Eventually(10*time.Second, "a consumer that has asked for it is cancelled by a move", func() bool { return isDone(cancelled) })
	m.c.await(recovery, "the books balance", func() error { return m.moved.noneIs(isReady, isHeld) })
	m.audit(m.moved)
}

func (m *moves) acknowledge(d *rabbit.Delivery) {
	m.moved.change(d.Body, isHeld, isConsumed)
	_ = d.Ack(false) // connect complains of a channel that is closed
}

func (m *moves) reject(d *rabbit.Delivery) {
	m.moved.change(d.Body, isHeld, isLetter)
	_ = d.Reject(false)
}

func (m *moves) giveBack(d *rabbit.Delivery) {
	m.moved.change(d.Body, isHeld, isReady)
	_ = d.Reject(true)
}

// startWorker starts a consumer that hands each delivery to work. Now and then the consumer stops reading.
func (m *moves) startWorker(rng *rand.Rand, autoAck bool, work func(*rabbit.Delivery)) {
	conn, ch := m.connect()
	m.must("set a prefetch", ch.Qos(ordinaryPrefetch(rng), 0, false))
	in, err := ch.Consume(movedQueue, "", autoAck, false, false, false, nil)
	m.must("consume", err)
	m.clients.Go(func() {
		busy := rng.IntN(2) == 0
		for {
			if busy {
				m.c.stopReading(m.ctx, conn, upTo(rng, time.Second))
			}
			d, open := <-in
			if !open {
				return
			}
			work(&d)
			busy = rng.IntN(20) == 0
		}
	})
}

func (m *moves) startAutomatic(rng *rand.Rand) {
	m.startWorker(rng, true, func(d *rabbit.Delivery) { m.moved.delivered(d, isConsumed) })
}

func (m *moves) startManual(rng *rand.Rand) {
	m.startWorker(rng, false, func(d *rabbit.Delivery) {
		m.moved.delivered(d, isHeld)
		switch rng.IntN(12) {
		case 0:
			m.reject(d)
		case 1:
			m.giveBack(d)
		default:
			m.acknowledge(d)
		}
	})
}

// startGetting starts a client that takes messages with basic.get, and acknowledges none.
func (m *moves) startGetting(rng *rand.Rand) {
	_, ch := m.connect()
	m.clients.Go(func() {
		for pause := time.Duration(0); sleep(m.ctx, pause) == nil; {
			d, ok, err := ch.Get(movedQueue, true)
			if err != nil {
				return // connect complains of a channel that is closed
			}
			pause = upTo(rng, time.Second)
			if ok {
				m.moved.delivered(&d, isConsumed)
				pause = upTo(rng, 5*time.Millisecond)
			}
		}
	})
}

// startCounting has a client publish a few messages and ask for the queue's length, again and again. So the next master finds a call
// that waits behind a backlog.
func (m *moves) startCounting(ch *rabbit.Channel) (stop func()) {
	ctx, cancel := context.WithCancel(m.ctx)
	done := make(chan struct{})
	m.clients.Go(func() { // connect complains of a channel that is closed
		defer close(done)
		for round := 0; round < 6 && sleep(ctx, 8*m.c.o.Path.Latency) == nil; round++ {
			for range 5 {
				_, _ = publishBody(ch, movedQueue, m.moved.enter(0))
			}
			_, _ = ch.QueueDeclarePassive(movedQueue, true, false, false, false, nil)
		}
	})
	return func() {
		cancel()
		m.c.Eventually(recovery, "a call is answered after a move", func() bool { return isDone(done) })
	}
}

// startCancellable starts a consumer with x-cancel-on-ha-failover, and returns what is closed when that consumer has ended.
func (m *moves) startCancellable() (cancelled chan struct{}) {
	cancelled = make(chan struct{})
	_, ch := m.connect()
	m.must("set a prefetch", ch.Qos(1, 0, false))
	in, err := ch.Consume(movedQueue, "", false, false, false, false, rabbit.Table{"x-cancel-on-ha-failover": true})
	m.must("consume", err)
	m.clients.Go(func() {
		defer close(cancelled)
		for d := range in {
			m.moved.delivered(&d, isHeld)
			_ = sleep(m.ctx, 50*time.Millisecond)
			m.acknowledge(&d)
		}
	})
	return cancelled
}
