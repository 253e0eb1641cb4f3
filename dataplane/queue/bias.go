package queue

import "warren/metadata/base/clock"

// A flood of publishes takes the processors that acknowledgements and deliveries need, so the backlog grows just when it should not. The
// queue then paces its publishers: it takes as many messages as it delivers. But a queue is also there to hold a backlog for consumers that
// are slow by themselves, and only an attempt tells the two cases apart.
const (
	// biasPeriod is the time over which publishes and deliveries are compared, in milliseconds.
	biasPeriod = 100
	// leastDeliveries is how many deliveries a period must have: fewer are not limited by the broker.
	leastDeliveries = 50
	// pacedPeriods follow each free one while pacing helps, so publishers keep a quarter of their rate at least. restPeriods pass
	// before the next attempt when it does not.
	pacedPeriods = 3
	restPeriods  = 30
)

// consumerBias decides when publishes wait for deliveries.
type consumerBias struct {
	began                clock.Even // the present period
	published, delivered int        // in it
	freeRate             int        // deliveries of the last period that was not paced
	paced, rest          int        // periods that are left
	allowed              int        // publishes that may be taken while it paces
	earned               int        // deliveries that have not been added to allowed
}

// advance ends the present period if its time is over, and decides about the next. Pacing begins when publishes clearly
// outnumber many deliveries. It is given up for restPeriods if it has not clearly raised the rate of deliveries.
func (b *consumerBias) advance(now clock.Even) {
	elapsed := now.Sub(b.began)
	if 0 <= elapsed && elapsed < biasPeriod {
		return
	}
	rate := int(int64(b.delivered) * biasPeriod / max(elapsed, biasPeriod))
	switch {
	case b.paced > 0 && !clearlyMore(rate, b.freeRate):
		b.paced, b.rest = 0, restPeriods
	case b.paced > 0:
		b.paced--
	case b.rest > 0:
		b.rest--
	case rate >= leastDeliveries && clearlyMore(b.published, b.delivered):
		b.paced, b.freeRate, b.allowed, b.earned = pacedPeriods, rate, 0, 0
	}
	b.began, b.published, b.delivered = now, 0, 0
}

// holds says whether the next publish has to wait.
func (b *consumerBias) holds() bool { return b.paced > 0 && b.allowed <= 0 }

// countPublish counts a stored publish, which uses up some of the allowance while publishers are paced.
func (b *consumerBias) countPublish(body []byte) {
	b.published += weight(body)
	b.allowed -= weight(body)
}

// countDelivery counts a delivery. Deliveries earn an allowance for publishes, which is granted in portions of
// Limits.PacedPublishes.
func (b *consumerBias) countDelivery(body []byte, limits *Limits) {
	b.delivered += weight(body)
	b.earned += weight(body)
	if limits.hit("PacedPublishes", b.earned >= limits.PacedPublishes) {
		b.allowed, b.earned = b.allowed+b.earned, 0
	}
}

// weight returns as how many messages a body counts, since a large body costs as much as many small ones.
func weight(body []byte) int { return 1 + len(body)/(8<<10) }

// clearlyMore says whether a exceeds b by more than an eighth.
func clearlyMore(a, b int) bool { return 8*a > 9*b }

// caughtUp ends the pacing, because a consumer has room and nothing is ready.
func (b *consumerBias) caughtUp() { b.paced = 0 }

// wake returns the earlier of at, where 0 means never, and the end of a paced period, when the waiting publishes are
// tried again.
func (b *consumerBias) wake(at clock.Even) clock.Even {
	if end := b.began + biasPeriod; b.paced > 0 && (at == 0 || end < at) {
		return end
	}
	return at
}
