package load

import (
	"context"
	"fmt"
	"time"

	"warren/bench/load/fastclient"
	"warren/bench/load/hist"
	"warren/bench/load/ledger"
)

// readConfirms settles the publisher's messages and records their latencies, until the connection ends. base is the number of messages sent
// on earlier connections, which turns a delivery tag into a message number.
func (p *Publisher) readConfirms(conn connection, base uint64) error {
	each := func(seq uint64) {
		due := time.Unix(0, p.due[seq&uint64(len(p.due)-1)])
		d := p.now.Sub(due)
		p.latency.Record(d)
		p.series.Record(p.now, d)
		p.settled.Add(1)
		p.answered(due, p.now)
	}
	for {
		e, err := conn.Next()
		if err != nil {
			return err
		}
		written := p.written.Load() // makes the times in p.due visible here
		if e.Kind != fastclient.Ack && e.Kind != fastclient.Nack {
			return fmt.Errorf("the broker returned a message of queue %q as unroutable", p.cfg.Queue)
		}
		if base+e.Tag > written {
			return fmt.Errorf("confirm of delivery tag %d, when %d were sent: %w", e.Tag, written-base, ledger.ErrNeverPublished)
		}
		p.mu.Lock()
		p.now = time.Now()
		err = p.book.Settle(base+e.Tag, e.Multiple, e.Kind == fastclient.Ack, each)
		p.mu.Unlock()
		if err != nil {
			return err
		}
		p.low.Store(p.book.Low())
		if !conn.Buffered() {
			select {
			case p.wake <- struct{}{}:
			default:
			}
		}
	}
}

// Book returns the record of the publisher's messages.
func (p *Publisher) Book() *ledger.Book { return p.book }

// Cut returns the confirm latencies recorded since the last Cut, and resets them.
func (p *Publisher) Cut() *hist.Hist {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.latency
	p.latency = new(hist.Hist)
	return h
}

// Late returns the largest delay that the load generator itself caused, as opposed to the broker. The latencies include it, so if it is not
// small in comparison, the machine was too busy to measure. Call it after Done.
func (p *Publisher) Late() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.late
}

// Reconnects is how often its connection was lost.
func (p *Publisher) Reconnects() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reconnects
}

// oldestDue returns when the oldest unsettled message was due to be sent. ok is false if all messages are settled.
func (p *Publisher) oldestDue() (at time.Time, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	low, written := p.book.Low(), p.written.Load()
	if low >= written {
		return at, false
	}
	return time.Unix(0, p.due[(low+1)&uint64(len(p.due)-1)]), true
}

// waitClosed waits until c is closed or ctx ends.
func waitClosed(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
