package load

import (
	"sync"
	"time"
)

// ackPacer acknowledges a consumer's deliveries at a fixed rate, the oldest first. With prefetch p, the acknowledgement of delivery i
// allows delivery i+p, and the time between the two is measured as the consumer's wait. The schedule keeps running during a wait, so that a
// stall counts for every delivery that it held up.
type ackPacer struct {
	cfg  ConsumerConfig
	conn connection

	mu    sync.Mutex
	got   uint64      // deliveries received on this connection
	acked uint64      // deliveries acknowledged
	asked []time.Time // when acknowledgement i was due, by i modulo prefetch
	more  chan struct{}
}

func newAckPacer(cfg ConsumerConfig, conn connection) *ackPacer {
	return &ackPacer{cfg: cfg, conn: conn, asked: make([]time.Time, cfg.Prefetch), more: make(chan struct{}, 1)}
}

// delivered records a delivery, and returns when the acknowledgement that allowed it was due, if there was one.
func (a *ackPacer) delivered() (asked time.Time, ok bool) {
	a.mu.Lock()
	a.got++
	n, p := a.got, uint64(len(a.asked))
	if n > p && n-p <= a.acked { // otherwise the broker has exceeded the prefetch, and there was no wait
		asked, ok = a.asked[n%p], true
	}
	a.mu.Unlock()
	select {
	case a.more <- struct{}{}:
	default:
	}
	return asked, ok
}

// run acknowledges until over is closed or the connection fails (which its reader sees too).
func (a *ackPacer) run(over <-chan struct{}) {
	pace := pacer{rate: a.cfg.Rate}
	for {
		select {
		case <-over:
			return
		default:
		}
		n, first := pace.due(1)
		if n == 0 {
			pace.sleep()
			continue
		}
		tag, ok := a.take(over, pace.at(first))
		if !ok {
			return
		}
		a.conn.Ack(tag, false)
		if a.conn.Flush() != nil {
			return
		}
	}
}

// take waits until there is a delivery to acknowledge, records when the acknowledgement was due, and returns the delivery's tag. A
// connection's tags number its deliveries from 1.
func (a *ackPacer) take(over <-chan struct{}, due time.Time) (tag uint64, ok bool) {
	for {
		a.mu.Lock()
		if a.acked < a.got {
			a.acked++
			tag = a.acked
			a.asked[tag%uint64(len(a.asked))] = due
			a.mu.Unlock()
			return tag, true
		}
		a.mu.Unlock()
		select {
		case <-over:
			return 0, false
		case <-a.more:
		}
	}
}
