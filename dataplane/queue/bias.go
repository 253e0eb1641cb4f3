package queue

import "warren/metadata/base/clock"

// A flood of publishes uses up the CPU time that acknowledgements and deliveries need, so the backlog grows. The queue then paces its
// publishers: it accepts only as many messages as it delivers. But a queue must also hold a backlog for consumers that are slow by
// themselves. To distinguish the two cases, the queue tries pacing and checks whether the delivery rate rises.
const (
	// biasPeriod is the time over which publishes and deliveries are compared, in milliseconds.
	biasPeriod = 100
	// leastDeliveries is the least number of deliveries in a period for pacing to begin. With fewer, the broker is not the bottleneck.
	leastDeliveries = 50
	// While pacing helps, each unpaced period is followed by pacedPeriods paced ones. One period in four is thus unpaced, so publishers
	// keep at least a quarter of their rate. If pacing does not help, restPeriods pass before the next try.
	pacedPeriods = 3
	restPeriods  = 30
	// A paced period that raises the delivery rate earns one credit, up to mostCredit. A period that does not costs failureCost, which is
	// more, so that consumers whose rate merely varies do not earn endless tries.
	mostCredit  = 8
	failureCost = 2
)

// consumerBias favours consumers over publishers: it decides when publishes have to wait for deliveries.
type consumerBias struct {
	began                clock.Even // start of the present period
	published, delivered int        // weighted counts in the present period
	freeRate             int        // deliveries of the last period that was not paced
	paced, rest          int        // periods left of pacing, and of the rest after a failed try
	credit               int        // what pacing has earned by helping, and may spend on failures without a rest
	allowed              int        // publishes that may still be accepted during pacing
	earned               int        // deliveries that have not been added to allowed
}

// advance ends the present period if its time is over, and decides about the next. Pacing begins when there are many deliveries and clearly
// more publishes. It ends with a period in which it has not clearly raised the rate of deliveries. The rates of such short periods vary
// much, so the rest of restPeriods follows only if pacing has no credit left from earlier periods in which it helped.
func (b *consumerBias) advance(now clock.Even) {
	elapsed := now.Sub(b.began)
	if 0 <= elapsed && elapsed < biasPeriod {
		return
	}
	rate := int(int64(b.delivered) * biasPeriod / max(elapsed, biasPeriod))
	switch {
	case b.paced > 0 && clearlyMore(rate, b.freeRate):
		b.paced, b.credit = b.paced-1, min(b.credit+1, mostCredit)
	case b.paced > 0 && b.credit >= failureCost:
		b.paced, b.credit = 0, b.credit-failureCost
	case b.paced > 0:
		b.paced, b.credit, b.rest = 0, 0, restPeriods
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
	if limits.checkReached("PacedPublishes", b.earned >= limits.PacedPublishes) {
		b.allowed, b.earned = b.allowed+b.earned, 0
	}
}

// weight returns the number of messages that a body counts as, since a large body costs as much as many small ones.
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
