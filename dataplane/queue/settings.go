package queue

import "warren/metadata/base/clock"

// Limit is a number that may be set or not; the zero value is "no limit".
type Limit struct {
	Set   bool
	Value int64
}

// OrNil is the value, or nil if the limit is not set.
func (l Limit) OrNil() *int64 {
	if !l.Set {
		return nil
	}
	return &l.Value
}

// Overflow says what a full queue does (RabbitMQ's x-overflow).
type Overflow uint8

// The kinds of Overflow.
const (
	// DropHead drops the oldest ready messages, with reason maxlen where there is a dead letter exchange.
	DropHead Overflow = iota
	// RejectPublish nacks a publish that would exceed the limit.
	RejectPublish
	// RejectPublishDLX nacks such a publish and also dead-letters it.
	RejectPublishDLX
)

// Held says whether a queue is protected from expiry, and why: by a restore from a backup, by an adoption from another cluster, or by a
// seal, in which the cluster admits no clients during a switch of sites (backup.md, Holds).
type Held uint8

// The values of Held.
const (
	NotHeld Held = iota
	// HeldIfRestoring means that a restore is unfinished. It protects the queue if it has begun to fill it.
	HeldIfRestoring
	// HeldByName means that a hold names the queue or its virtual host.
	HeldByName
	// HeldBySeal means that the cluster has closed its clients. The queue is then not auto-deleted with its last consumer either, and the
	// messages that the clients held are requeued without counting an attempt.
	HeldBySeal
	// HeldAsTarget means that restored messages can be dead-lettered to this queue, and its length limit must not drop them.
	HeldAsTarget
)

// Settings are the properties of a queue that may change while it runs. They come from its arguments, policies and holds.
type Settings struct {
	// TTL is how long a message lives in the queue, in milliseconds; it holds for messages that are published from now
	// on.
	TTL Limit
	// Expires is after how many milliseconds without use the queue is deleted.
	Expires Limit
	// Held keeps the queue from expiring. The full Expires period begins when the hold ends.
	Held Held
	// Paused stops all deliveries to consumers, and a get finds the queue empty.
	Paused bool
	// PriorityTakesOver makes a consumer with a higher priority replace the single active consumer (turns.go).
	PriorityTakesOver bool
	// MaxLength and MaxBytes limit the ready and the delayed messages: their number, and the size of their bodies.
	MaxLength, MaxBytes Limit
	Overflow            Overflow
	// DeliveryLimit is how often a message may be given back; it needs Options.Attempts or Retry.Attempts.
	DeliveryLimit Limit
	// Groups divides the messages by a key.
	Groups Groups
	// Retry configures delayed retries. It needs CountDeliveries.
	Retry Retry
	// CountDeliveries counts a delivery attempt when it begins, and not when the message comes back (attempts.go). The broker sets it for
	// quorum queues and for queues with delayed retries.
	CountDeliveries bool
	// DeadLetter is set if the queue has a dead letter exchange. Rejected, expired and dropped messages are then output as Letters before
	// they are removed.
	DeadLetter bool
	// KeepLetters is set for at-least-once dead-lettering (x-dead-letter-strategy), in which a dead letter stays in this queue until its
	// targets accept it. Waiting dead letters then count towards the length limits.
	KeepLetters bool
	// Majority is set if the queue needs a majority of its copies. While too few members are synchronised, publishes then wait instead of
	// being refused, and no removal counts as stable.
	Majority bool
	// Reserve is set if the queue has a reserve: members that have left it, but may still continue it. While too few members are
	// synchronised, no removal then counts as stable, as with Majority.
	Reserve bool
	// Dismissible is set if the queue has a reserve that the owner can dismiss, that is, bar from continuing the queue. A purge is not
	// answered until the owner has done so, because a copy from the reserve would bring the purged messages back.
	Dismissible bool
	// Retention limits the size and age of a stream. It needs Options.Log.
	Retention Retention
	// Respite is the grace period, in milliseconds, after an interruption of service, in which a key-value table carries out no timed
	// release of a row (table_respite.go).
	Respite int64
}

// Configure changes the settings. They take effect at the next Flush.
func (p *Process) Configure(s Settings) {
	wasHeld := p.onHold()
	if (s.Held == HeldBySeal) != (p.set.Held == HeldBySeal) {
		p.forgetConsumers()
	}
	p.set.Held = s.Held
	if s != p.set || p.onHold() != wasHeld { // as in RabbitMQ, another policy counts as a use
		p.noteUse()
	}
	// counter is nil unless the queue counts delivery attempts. A queue that begins to count must not take its older "delivered" marks for
	// attempts.
	counted := p.counter() != nil
	regroups := s.Groups != p.set.Groups && p.opt.Priorities == 0 && p.state != idle
	p.set = s
	if regroups {
		p.ready.chooseOrder()
	}
	if !counted {
		p.beginCounting()
	}
}

// SetTime tells the process the time, and advances its statistics and its pacing. The owner calls it before Handle and
// Flush.
func (p *Process) SetTime(now clock.Even) {
	p.consumers.elapse(now.Sub(p.now))
	p.sampleTrend(now)
	p.now = now
	p.ready.bias.advance(now)
	p.stats.window.Roll(now, &p.stats.counters)
	if p.stats.growth.Due(now) && p.active() {
		p.stats.growth.Measure(now, p.readyCount(), p.outstanding())
	}
}

// Now returns the time that SetTime was last given.
func (p *Process) Now() clock.Even { return p.now }
