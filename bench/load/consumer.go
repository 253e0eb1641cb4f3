package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"warren/bench/load/fastclient"
	"warren/bench/load/hist"
	"warren/bench/load/ledger"
)

// ConsumerConfig says what a consumer does.
type ConsumerConfig struct {
	URIs      []string
	Library   Library
	Queue     string
	Prefetch  uint16 // 0 means no limit; a paced consumer needs a limit
	AckEvery  int    // deliveries that one acknowledgement covers
	AutoAck   bool
	Rate      float64 // acknowledgements per second; 0: at once
	Reconnect bool
}

// Consumer is a running consumer.
type Consumer struct {
	client
	cfg   ConsumerConfig
	books *books

	count atomic.Uint64 // all deliveries, duplicates included
	news  atomic.Uint64 // first deliveries only

	// guarded by mu
	endToEnd *hist.Hist
	wait     *hist.Hist // if paced: time from an acknowledgement until the delivery that it allows
}

// startConsumer starts a consumer, which records its deliveries in the publishers' books. It runs until it is stopped or fails.
func startConsumer(ctx context.Context, cfg ConsumerConfig, books *books, origin time.Time) *Consumer {
	c := &Consumer{cfg: cfg, books: books, endToEnd: new(hist.Hist), wait: new(hist.Hist)}
	c.init(origin)
	c.start(func() error { return c.run(ctx) })
	return c
}

func (c *Consumer) run(ctx context.Context) error {
	for attempt := 0; ; attempt++ {
		conn, err := dial(ctx, c.cfg.Library, c.cfg.URIs, attempt, c.cfg.Reconnect && attempt > 0, c.stop)
		if err != nil {
			return fmt.Errorf("consumer of %q: %w", c.cfg.Queue, err)
		}
		if conn == nil {
			return nil
		}
		err = c.session(ctx, conn)
		if c.stopped() {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !c.cfg.Reconnect || errors.Is(err, ledger.ErrNeverPublished) {
			return fmt.Errorf("consumer of %q: %w", c.cfg.Queue, err)
		}
		select { // a queue that is just moving refuses consumers for a moment
		case <-c.stop:
			return nil
		case <-time.After(redialEvery):
		}
	}
}

func (c *Consumer) stopped() bool {
	select {
	case <-c.stop:
		return true
	default:
		return false
	}
}

// session consumes over one connection until that fails or the consumer is stopped.
func (c *Consumer) session(ctx context.Context, conn connection) error {
	if err := conn.Consume(c.cfg.Queue, c.cfg.Prefetch, c.cfg.AutoAck); err != nil {
		return errors.Join(err, conn.Close())
	}
	over := make(chan struct{})
	var side sync.WaitGroup
	side.Go(func() {
		select {
		case <-c.stop:
		case <-ctx.Done():
		case <-over:
		}
		_ = conn.Close() // interrupts read; run learns the reason from stop and ctx
	})
	var acks *ackPacer
	if c.cfg.Rate > 0 {
		acks = newAckPacer(c.cfg, conn)
		side.Go(func() { acks.run(over) })
	}
	err := c.read(conn, acks)
	close(over)
	side.Wait()
	return err
}

func (c *Consumer) read(conn connection, acks *ackPacer) error {
	unacked := 0
	for {
		e, err := conn.Next()
		if err != nil {
			return err
		}
		if e.Kind != fastclient.Delivery {
			return fmt.Errorf("the broker cancelled the consumer (event %d)", e.Kind)
		}
		if err := c.deliver(e, acks); err != nil {
			return err
		}
		if acks != nil || c.cfg.AutoAck {
			continue
		}
		unacked++
		if unacked >= c.cfg.AckEvery {
			conn.Ack(e.Tag, c.cfg.AckEvery > 1)
			unacked = 0
		}
		if conn.Full() || !conn.Buffered() {
			if err := conn.Flush(); err != nil {
				return err
			}
		}
	}
}

// deliver records a delivery in its publisher's book, and its latency.
func (c *Consumer) deliver(e fastclient.Event, acks *ackPacer) error {
	h, err := ledger.ParseHead(e.Body)
	if err != nil {
		return err
	}
	book := c.books.get(h.Book)
	if book == nil {
		return fmt.Errorf("a delivery of publisher %d: %w", h.Book, ledger.ErrNeverPublished)
	}
	first, err := book.Deliver(h.Seq, e.Redelivered)
	if err != nil {
		return err
	}
	now := time.Now()
	c.count.Add(1)
	if first {
		c.news.Add(1)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endToEnd.Record(now.Sub(h.At))
	if acks != nil {
		if asked, ok := acks.delivered(); ok {
			c.wait.Record(now.Sub(asked))
			c.series.Record(now, now.Sub(asked))
		}
	} else {
		c.series.Record(now, now.Sub(h.At))
	}
	c.answered(h.At, now)
	return nil
}

// News counts first deliveries.
func (c *Consumer) News() uint64 { return c.news.Load() }

// Count counts all deliveries.
func (c *Consumer) Count() uint64 { return c.count.Load() }

// Cut returns the latencies since the last Cut, and resets them. endToEnd runs from publication to delivery, and wait is how long a paced
// consumer waited for deliveries.
func (c *Consumer) Cut() (endToEnd, wait *hist.Hist) {
	c.mu.Lock()
	defer c.mu.Unlock()
	endToEnd, wait = c.endToEnd, c.wait
	c.endToEnd, c.wait = new(hist.Hist), new(hist.Hist)
	return endToEnd, wait
}
