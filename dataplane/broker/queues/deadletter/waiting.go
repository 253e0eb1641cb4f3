package deadletter

import (
	"maps"
	"slices"
	"time"

	"warren/dataplane/base/minheap"
	"warren/dataplane/broker/declare"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// Dead letters ("letters") for a target queue that is down, full or silent wait in a line of that target. They are parked: their messages
// stay in the source queue's store and do not count towards its limit of letters in flight, so letters for other targets can pass them. One
// letter at a time probes the target, and the line's window grows with each letter that the target accepts. Times are in intervals, the
// calls of Retry.

// RetryInterval is how often the owner calls Retry while the outbox is Busy.
const RetryInterval = 200 * time.Millisecond

const (
	maxPause               = 5       // most intervals between two probes
	silentAfter            = 5       // intervals without an answer after which a target gets a line
	stalledAfter           = 5       // intervals in which a target has taken no letter of its line, after which they count as stalled
	maxLineLetters         = 256     // letters of one line that may be in flight
	maxLineBytes           = 4 << 20 // total size of those letters
	rerouteCount           = 256     // letters without a target that one round tries to route
	refusalsBeforeYielding = 3       // refusals after which a large letter lets smaller ones go first
)

// unrouted stands for the target of letters that have to be kept and that no queue takes. No queue has this ID.
const unrouted backingqueue.ID = 0

// line holds the letters that wait for one target.
type line struct {
	waiting  []waiter // a heap
	inFlight int      // letters in flight
	bytes    int64    // total size of the letters in flight
	window   int      // how many may be in flight; 0 until the next probe
	pause    int      // intervals from one probe to the next
	// probeAt is the interval from which the next probe may be sent.
	probeAt        uint64
	lastProgressAt uint64 // the interval in which the line was opened, or the target last took a letter
	logged         bool   // a warning that the line has stalled was logged
	failed         bool   // the target has refused a letter, or was down
	// smallest is the size of the smallest body that has waited in the line.
	smallest int64
}

// flight is a letter on its way to one target.
type flight struct {
	letter *letter
	target backingqueue.ID
}

// waiter is a letter in one line. A letter with several targets can have a different place in each of their lines.
type waiter struct {
	letter *letter
	place  uint64
}

// behindAll is added to the place of a letter that is sent only when no other letter waits in its line.
const behindAll = 1 << 63

// byPlace orders a heap of waiting letters, with the lowest place on top.
var byPlace = minheap.Order[waiter]{Less: func(a, b waiter) bool { return a.place < b.place }}

// lineOf finds or opens the line of a target.
func (o *Outbox) lineOf(target backingqueue.ID) *line {
	ln := o.lines[target]
	if ln != nil {
		return ln
	}
	ln = &line{pause: 1, probeAt: o.intervals + 1, lastProgressAt: o.intervals, smallest: 1 << 62}
	for f := range o.flights {
		if f.target == target {
			ln.inFlight++
			ln.bytes += f.letter.totalSize
		}
	}
	o.lines[target] = ln
	return ln
}

// parkInLine parks a letter at a place in the line of a target, and returns that line.
func (o *Outbox) parkInLine(l *letter, target backingqueue.ID, place uint64) *line {
	ln := o.lineOf(target)
	byPlace.Push(&ln.waiting, waiter{l, place})
	ln.smallest = min(ln.smallest, l.size)
	o.park(l)
	return ln
}

// again puts a letter that its target did not take into the target's line, and closes the line's window until the next
// probe. The pause between probes doubles up to maxPause. refused is false if the target is down or deleted. That says nothing
// about the letter, which therefore keeps its place.
func (o *Outbox) again(l *letter, target backingqueue.ID, refused bool) {
	l.failed = true
	place := l.order
	if refused {
		place = o.placeAfterRefusal(l, target)
	}
	ln := o.parkInLine(l, target, place)
	ln.failed = true
	if ln.window > 0 {
		ln.window, ln.probeAt = 0, o.intervals+uint64(ln.pause)
		ln.pause = min(2*ln.pause, maxPause)
	}
}

// placeAfterRefusal counts a refusal, and returns the letter's new place in the line of the target that has refused it.
//
// A letter that exceeds the target's whole limit of bytes would hold up the line until somebody raises the limit, so all other
// letters go first. A large letter that would fit into an empty target may still never find enough room. After several refusals it
// goes to the present end of the line, unless it is a message of MQTT, which promises the order of messages.
func (o *Outbox) placeAfterRefusal(l *letter, target backingqueue.ID) uint64 {
	if q, exists := o.targets.QueueByID(target); exists {
		if limit := declare.SettingsFromRecord(q).MaxBytes; limit.Set && l.size > limit.Value {
			return behindAll + o.nextOrder()
		}
	}
	// Released marks the messages of an MQTT table. A letter counts as large only if it has more than twice the size of the smallest one in
	// the line.
	if o.to.Released || l.size/2 <= o.lineOf(target).smallest {
		return l.order
	}
	if l.refusals == nil {
		l.refusals = map[backingqueue.ID]int{}
	}
	l.refusals[target]++
	if l.refusals[target] < refusalsBeforeYielding {
		return l.order
	}
	return o.nextOrder()
}

// park notes, once for each letter, that it waits. Take reports that to the owner, so that the letter leaves its
// queue's window.
func (o *Outbox) park(l *letter) {
	if !l.parked {
		l.parked = true
		o.parked = append(o.parked, l.at)
	}
}

// Busy reports whether letters wait for an answer or for another attempt.
func (o *Outbox) Busy() bool { return len(o.flights) > 0 || len(o.lines) > 0 }

// ExpectedAnswers returns the targets whose answer to a letter is expected soon, because the letter is in flight and not parked.
func (o *Outbox) ExpectedAnswers() (targets map[backingqueue.ID]bool) {
	targets = map[backingqueue.ID]bool{}
	for f := range o.flights {
		if !f.letter.parked {
			targets[f.target] = true
		}
	}
	return targets
}

// AwaitsSilentTarget reports whether a parked letter is on its way to a target that has neither refused it nor is known to be down.
func (o *Outbox) AwaitsSilentTarget() bool {
	if len(o.lines) == 0 {
		return false
	}
	for f := range o.flights {
		if f.letter.parked && !f.letter.failed {
			return true
		}
	}
	return false
}

// AwaitsFailedTarget reports whether letters wait for a target that has refused one of them or was down, and was not only silent.
func (o *Outbox) AwaitsFailedTarget() bool {
	for _, ln := range o.lines {
		if ln.failed {
			return true
		}
	}
	return false
}

// Stalled counts the letters whose targets accept none at present. A letter that waits for several targets counts once for each.
func (o *Outbox) Stalled() (n uint64) {
	for _, ln := range o.lines {
		if o.isStalled(ln) {
			n += uint64(len(ln.waiting) + ln.inFlight)
		}
	}
	return n
}

// isStalled reports whether the target of a line has taken no letter for more than stalledAfter intervals.
func (o *Outbox) isStalled(ln *line) bool { return o.intervals-ln.lastProgressAt > stalledAfter }

// Retry probes the targets for which letters wait, and finds those that do not answer. q and to are as in Send.
func (o *Outbox) Retry(q *state.Queue, to declare.DeadLetters) {
	o.q, o.to = q, to
	o.intervals++
	for f, since := range o.flights {
		if o.intervals-since > silentAfter {
			o.lineOf(f.target)
			o.park(f.letter)
		}
	}
	for _, target := range slices.Sorted(maps.Keys(o.lines)) {
		ln := o.lines[target]
		if to.Due && !ln.logged && o.isStalled(ln) { // Due: the letters are delayed or released messages, not really dead
			ln.logged = true
			if to.Released {
				o.log.Warn("wills or messages with QoS 2 wait: a queue that they go to is full or down")
			} else {
				o.log.Warn("delayed messages are overdue: a queue that they go to is full or down", "exchange", to.Exchange)
			}
		}
		switch {
		case o.intervals < ln.probeAt:
		case target == unrouted:
			o.reroute(ln)
		default:
			ln.window = max(ln.window, 1)
			o.sendFromLine(target, ln)
		}
	}
}

// sendFromLine sends as many letters as the window of a line allows, and closes the line if it is empty.
func (o *Outbox) sendFromLine(target backingqueue.ID, ln *line) {
	for len(ln.waiting) > 0 && ln.inFlight < ln.window && ln.bytes < maxLineBytes {
		o.resend(byPlace.Pop(&ln.waiting).letter, target)
	}
	if len(ln.waiting) == 0 && ln.inFlight == 0 {
		delete(o.lines, target)
	}
}

// reroute routes some of the letters again that had no target. Those that still have none go to the end of the line.
// The next round follows soon if any letter has found a target.
func (o *Outbox) reroute(ln *line) {
	ln.probeAt = o.intervals + maxPause
	for range min(len(ln.waiting), rerouteCount) {
		l := byPlace.Pop(&ln.waiting).letter
		l.order = o.nextOrder()
		o.resend(l, unrouted)
		if !l.missing[unrouted] { // missing holds the targets for which the letter still waits
			ln.probeAt = o.intervals + 1
		}
	}
	if len(ln.waiting) == 0 {
		delete(o.lines, unrouted)
	}
}

// resend reads a parked letter and publishes it to the target that it has waited for. If the exchange no longer routes it there, the letter
// goes to its present targets instead.
func (o *Outbox) resend(l *letter, target backingqueue.ID) {
	id := o.id(l.at)
	if o.tracked[id] != l {
		return
	}
	stored, held := o.source.LetterAt(l.at)
	if !held { // a consumer has acknowledged the message after all
		o.forget(id, l)
		return
	}
	stored.Arrived = l.queuedAt
	a := o.address(&stored, l.died)
	if slices.Contains(a.targets, target) {
		o.publish(l, target, a.message.WithFanOut(len(a.targets)), true)
		return
	}
	delete(l.missing, target)
	l.targets = slices.DeleteFunc(l.targets, func(t backingqueue.ID) bool { return t == target })
	o.dispatch(l, a, true)
	// The letter is finished once it waits for no target. It counts as lost if no target has stored it.
	if len(l.missing) > 0 {
		return
	}
	if !l.arrived {
		o.countMisses(l.died.Even, a.misses...)
		o.source.LetterLost(l.at)
	}
	o.done = append(o.done, l.at)
}
