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
	// RejectPublish nacks what would exceed the limit.
	RejectPublish
	// RejectPublishDLX does so and dead-letters the publish.
	RejectPublishDLX
)

// Held says whether a restore or an adoption holds a queue (backup.md, Holds).
type Held uint8

// The values of Held.
const (
	NotHeld Held = iota
	// HeldIfRestoring: a restore is unfinished, and holds the queues that it has begun to fill.
	HeldIfRestoring
	// HeldByName: a hold names the queue or its virtual host.
	HeldByName
	// HeldBySeal: the cluster has closed its clients, so the queue does not end with its last consumer either, and what they held
	// loses no attempt.
	HeldBySeal
	// HeldAsTarget: restored messages can move on to it, and its length limit must not cost them.
	HeldAsTarget
)

// Settings are what arguments, policies and holds say of a queue and may change while it runs.
type Settings struct {
	// TTL is how long a message lives in the queue, in milliseconds; it holds for messages that are published from now
	// on.
	TTL Limit
	// Expires is after how many milliseconds without use the queue is deleted.
	Expires Limit
	// Held keeps it from expiring. Its whole time begins when the hold ends.
	Held Held
	// Paused: consumers are given nothing, and a get finds the queue empty.
	Paused bool
	// PriorityTakesOver makes a consumer with a higher priority replace the single active consumer (turns.go).
	PriorityTakesOver bool
	// MaxLength and MaxBytes limit the ready and the delayed messages: their number, and the size of their bodies.
	MaxLength, MaxBytes Limit
	Overflow            Overflow
	// DeliveryLimit is how often a message may be given back; it needs Options.Attempts or Retry.Attempts.
	DeliveryLimit Limit
	// Retry needs CountDeliveries.
	Retry Retry
	// CountDeliveries: an attempt is counted when it begins (attempts.go).
	CountDeliveries bool
	// DeadLetter: what is rejected, expired or dropped goes through the owner as a Letter first.
	DeadLetter bool
	// DeathMarks has no effect. It stays because package declare, which is offered for import, shows it.
	DeathMarks bool
	// Receipts: all nodes run a version that knows protocol.Pause.
	Receipts bool
	// KeepLetters: letters may wait for long, so they count towards the limits.
	KeepLetters bool
	// Majority: while too few members are synchronised, publishes wait instead of being refused, and no removal counts
	// as stable.
	Majority bool
	// Reserve: a member that is not synchronised may continue the queue, so the same holds for removals.
	Reserve bool
	// Dismissible: there is a reserve, and the owner can end it. A purge is not answered before that.
	Dismissible bool
	// Retention needs Options.Log.
	Retention Retention
	// Respite is for how many milliseconds after an interruption a table releases no row by its time
	// (table_respite.go).
	Respite int64
}

// Configure changes the settings; what follows from it happens at the next Flush.
func (p *Process) Configure(s Settings) {
	wasHeld := p.onHold()
	if (s.Held == HeldBySeal) != (p.set.Held == HeldBySeal) {
		p.forgetConsumers()
	}
	p.set.Held = s.Held
	if s != p.set || p.onHold() != wasHeld { // as in RabbitMQ, another policy counts as a use
		p.noteUse()
	}
	counted := p.counter() != nil
	p.set = s
	if !counted {
		p.beginCounting()
	}
}

// SetTime tells the process the time, and advances its statistics and its pacing. The owner calls it before Handle and
// Flush.
func (p *Process) SetTime(now clock.Even) {
	p.consumers.elapse(now.Sub(p.now))
	p.followTrend(now)
	p.now = now
	p.ready.bias.advance(now)
	p.stats.window.Roll(now, &p.stats.tally)
	if p.stats.growth.Due(now) && p.active() {
		p.stats.growth.Measure(now, p.readyCount(), len(p.unacked))
	}
}
