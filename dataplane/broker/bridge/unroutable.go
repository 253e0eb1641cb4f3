package bridge

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/metadata/base/retry"
)

// A run, which moves messages from a source queue to a destination, can keep the messages that the destination cannot route, and go on with
// those behind them. A kept message stays unacknowledged at the source. The run stores a copy in a temporary file (diskBuffer), and
// publishes the copies again in periodic rounds.

// Unroutable says what a run in the mode on-confirm does with a message that reaches no queue at the destination.
type Unroutable uint8

const (
	// AwaitQueue is for messages that all go to the same queue. A message that the destination returns is published again before any other.
	// An exchange returns only messages marked OutgoingMessage.Mandatory, and drops the others.
	AwaitQueue Unroutable = iota
	// KeepUnroutable keeps the message until the destination can route it, and moves other messages meanwhile.
	KeepUnroutable
	// DropUnroutable acknowledges the message at the source.
	DropUnroutable
)

const (
	// maxKept is the number of kept messages at which a run stops taking deliveries. Each takes about 200 bytes of memory.
	maxKept = 250_000
	// maxRepeatedBytes bounds the kept messages that are under way to the destination, apart from the first one.
	maxRepeatedBytes = 1 << 20
	// The pause between two rounds doubles from firstRoundPause to lastRetry. After a round in which nothing has arrived, the pause is
	// at least roundPauseFactor times as long as that round, up to longestRoundPause. Many kept messages thus take only a small share
	// of the connection.
	firstRoundPause   = 250 * time.Millisecond
	roundPauseFactor  = 10
	longestRoundPause = 10 * time.Minute
)

// keptMessage is a message that the destination has returned.
type keptMessage struct {
	tag           uint64
	size          int64  // of the delivery, as the source counts it
	route         uint64 // see routeOf
	bodySum       uint32
	exchange, key string
	resume        StreamPosition
	buffered      amqpclient.BufferedMessage
	// inWindow holds the message itself if it could not be put in the disk buffer. It then keeps its room in the run's memory window.
	inWindow *OutgoingMessage
	arrived  bool
}

// keptMessages is the state of a run that keeps unroutable messages.
type keptMessages struct {
	diskBuffer *amqpclient.DiskBuffer
	// all holds the kept messages in the order of their delivery. The first one has not reached the destination yet. Later ones that have
	// are removed when their round ends.
	all   []*keptMessage
	count int // how many have not reached the destination
	// bufferedBytes and windowBytes are the sizes of the messages in the disk buffer and in the window.
	bufferedBytes, windowBytes int64
	// toAcknowledge are the tags of the messages that have arrived, until the source is told.
	toAcknowledge []uint64

	// sinceSubscribe counts the messages that were kept since the present consumer began. They use up its prefetch.
	sinceSubscribe int
	// allowedBytes is the extra allowance for buffered messages that the present consumer's prefetch in bytes includes.
	allowedBytes int64

	round      *round // nil during a pause
	nextRound  time.Time
	idleRounds int // rounds in a row in which nothing has arrived
}

// round is one attempt to publish all kept messages again, oldest first.
type round struct {
	began time.Time
	left  []*keptMessage
	// returned holds the routes for which a message was returned in this round. Other messages with these routes are skipped.
	returned map[uint64]bool
	// underWay holds the messages that await the destination's answer, with their bodies if these are on disk. The allowed number starts at
	// one and grows by one with each answer, so a round costs a single publish if all messages have the same route.
	underWay      map[*keptMessage]*amqpclient.SpooledBody
	underWayBytes int64
	answered      int
	anyArrived    bool
}

// routeOf is a hash of what an exchange routes by: its name, the routing key and the headers.
func routeOf(l OutgoingMessage) uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%q%q", l.Exchange, l.RoutingKey)
	if scanned, err := property.Scan(l.Properties); err == nil {
		h.Write(scanned.Headers)
	}
	return h.Sum64()
}

// mandatory reports whether the destination is asked to return a letter that reaches no queue.
func (r *run) mandatory(l *OutgoingMessage) bool {
	if l.Mandatory || l.Exchange == "" { // a message for the default exchange must reach the queue that it names
		return true
	}
	if r.Unroutable != KeepUnroutable {
		return false
	}
	// RabbitMQ's plugin for delayed messages returns each message that it accepts for later, so every round would add a copy.
	delay := property.Header(l.Properties, "x-delay")
	ms, isInteger := field.Integer(delay)
	delayed := delay != nil && (!isInteger || ms > 0)
	return !delayed || amqpclient.SupportsResends(r.to.Connection().ServerProperties) // SupportsResends: the destination is a Warren, which has no such plugin
}

// noteVerdict applies a confirm or a return to the oldest unanswered letter.
func (r *run) noteVerdict(v amqpclient.Verdict) {
	keep := v == amqpclient.Returned && r.Unroutable == KeepUnroutable
	switch l := r.transfer.OldestUnanswered(); {
	case l.kept != nil: // a kept message that a round has published again
		r.transfer.Confirmed()
		r.noteRepublished(l, !keep)
	case keep:
		r.transfer.SetAside()
		r.held.TakeBack(l.Spooled)
	default:
		r.release(r.transfer.Confirmed())
	}
}

// keep takes charge of a returned letter when all deliveries before it have been acknowledged or kept.
func (r *run) keep(tag uint64, l OutgoingMessage) error {
	k := &r.kept
	m := &keptMessage{tag: tag, size: l.size, route: routeOf(l), bodySum: l.BodyChecksum(), exchange: l.Exchange, key: l.RoutingKey, resume: l.Resume}
	if l.Spooled != nil {
		m.size += int64(l.BodySize())
	}
	if r.Attach != nil { // a broker of AMQP 1.0 may route by any part of a message
		m.route = tag
	}
	var buffered bool
	m.buffered, buffered = k.diskBuffer.Put(l.Content)
	if buffered {
		k.bufferedBytes += m.size
		r.release(l)
	} else {
		m.inWindow = &l
		k.windowBytes += m.size
	}
	k.all = append(k.all, m)
	k.count++
	if k.count == 1 {
		k.idleRounds, k.nextRound = 0, time.Now().Add(firstRoundPause)
		if r.OnUnroutableKept != nil {
			r.OnUnroutableKept()
		}
	}
	if r.fromStream() { // the stream keeps the message anyway, and an acknowledgement only grants credit
		return r.Source.Ack(tag, true)
	}
	k.sinceSubscribe++
	if receiver, ok := r.Source.(*Receiver); ok {
		receiver.leaveUnsettled(tag)
	}
	return nil
}

// keptLimitReached reports whether the run has reached a limit for kept messages, and so asks for no further deliveries.
func (r *run) keptLimitReached() bool {
	return r.kept.count >= cmp.Or(r.maxKeptOverride, maxKept) || r.kept.windowBytes >= r.held.Size()/2
}

// waitsForKeptMessages reports whether the run goes on for the sake of kept messages. A run that has to end leaves them to the source.
func (r *run) waitsForKeptMessages() bool {
	return r.kept.count > 0 && !r.ending && !r.paused && !r.overflowed
}

// needsNewConsumer reports whether kept messages use up half of the consumer's prefetch, by number or by bytes. Prefetches count
// per consumer, and a cancelled consumer's messages stay with the channel. So a new consumer brings the messages behind them.
// The run also needs a new consumer if its prefetch in bytes allows for many messages that have arrived since.
func (r *run) needsNewConsumer() bool {
	k := &r.kept
	if r.consumer == "" || r.fromStream() || k.sinceSubscribe == 0 && k.allowedBytes == 0 {
		return false
	}
	step := r.held.Size() / 4
	// The prefetch in bytes is out of date if the buffered bytes exceed its allowance by a quarter of the window, or have fallen to half of
	// a large allowance.
	hasGrown := k.bufferedBytes-k.allowedBytes >= step
	hasShrunk := k.allowedBytes >= step && k.bufferedBytes <= k.allowedBytes/2
	byteLimitIsOff := hasGrown || hasShrunk
	due := 2*k.sinceSubscribe >= r.prefetch || (byteLimitIsOff && r.limitsBytes())
	return due && 2*r.transfer.InFlight() <= r.prefetch && !r.keptLimitReached() && !r.held.IsCongested()
}

// republishKept begins and ends rounds, and adds the next messages of the present round to the transfer.
func (r *run) republishKept() error {
	k := &r.kept
	if k.round == nil && r.waitsForKeptMessages() && !time.Now().Before(k.nextRound) {
		k.round = &round{began: time.Now(), left: k.all, returned: map[uint64]bool{}, underWay: map[*keptMessage]*amqpclient.SpooledBody{}}
	}
	now := k.round
	if now == nil {
		return nil
	}
	for len(now.left) > 0 && len(now.underWay) < min(now.answered+1, r.Window) && now.underWayBytes < maxRepeatedBytes && r.waitsForKeptMessages() {
		m := now.left[0]
		if r.Attach == nil && !now.returned[m.route] && now.returnWouldBeAmbiguous(m) { // Attach is nil unless the destination speaks AMQP 1.0
			break
		}
		now.left = now.left[1:]
		if now.returned[m.route] {
			continue
		}
		l, err := m.letter()
		if err != nil {
			return err
		}
		now.underWay[m] = l.Spooled
		now.underWayBytes += m.size
		r.transfer.Repeat(l)
	}
	if len(now.underWay) == 0 {
		k.endRound()
	}
	return nil
}

// returnWouldBeAmbiguous reports whether a message in flight has the same routing key and body as m, but another route. A return of one of them could
// be attributed to both, and the other one would then be duplicated in every round.
func (now *round) returnWouldBeAmbiguous(m *keptMessage) bool {
	for other := range now.underWay {
		if other.bodySum == m.bodySum && other.key == m.key && other.route != m.route {
			return true
		}
	}
	return false
}

// letter returns a kept message as it is published again.
func (m *keptMessage) letter() (l OutgoingMessage, err error) {
	if m.inWindow != nil {
		l = *m.inWindow
	} else {
		l.Content, err = m.buffered.Read()
	}
	l.Exchange, l.RoutingKey, l.kept = m.exchange, m.key, m
	return l, err
}

// endRound forgets the messages that have arrived, and sets the time of the next round.
func (k *keptMessages) endRound() {
	pause := firstRoundPause
	if k.round.anyArrived {
		k.idleRounds = 0
		k.all = slices.Clone(slices.DeleteFunc(k.all, func(m *keptMessage) bool { return m.arrived }))
	} else {
		k.idleRounds++
		pause = retry.Backoff{First: firstRoundPause, Max: lastRetry}.Delay(k.idleRounds)
		pause = max(pause, min(roundPauseFactor*time.Since(k.round.began), longestRoundPause))
	}
	k.round, k.nextRound = nil, time.Now().Add(pause)
}

// roundDue returns a channel that fires when the next round is to begin, or nil if no round is waiting to begin.
func (r *run) roundDue() <-chan time.Time {
	if r.kept.round != nil || !r.waitsForKeptMessages() {
		return nil
	}
	return time.After(time.Until(r.kept.nextRound))
}

// noteRepublished records whether a kept message that was published again has arrived.
func (r *run) noteRepublished(l OutgoingMessage, arrived bool) {
	k, m := &r.kept, l.kept
	r.held.TakeBack(l.Spooled)
	delete(k.round.underWay, m)
	k.round.underWayBytes -= m.size
	k.round.answered++
	if !arrived {
		k.round.returned[m.route] = true
		return
	}
	if m.inWindow != nil {
		k.windowBytes -= m.size
		r.release(*m.inWindow)
	} else {
		k.bufferedBytes -= m.size
		k.diskBuffer.Remove(m.buffered)
	}
	m.arrived, m.inWindow, k.round.anyArrived = true, nil, true
	k.count--
	k.toAcknowledge = append(k.toAcknowledge, m.tag)
	for len(k.all) > 0 && k.all[0].arrived {
		k.all = k.all[1:]
	}
}

// acknowledgeKept acknowledges the kept messages that have arrived, and returns their number.
func (r *run) acknowledgeKept() (n int, _ error) {
	tags := r.kept.toAcknowledge
	r.kept.toAcknowledge = nil
	if r.fromStream() { // keep has acknowledged them
		return len(tags), nil
	}
	for _, tag := range tags {
		if err := r.Source.Ack(tag, false); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// oldestKept returns where a stream has to be read again for the kept messages, or nil if the run keeps none.
func (r *run) oldestKept() *StreamPosition {
	if r.kept.count == 0 {
		return nil
	}
	return &r.kept.all[0].resume
}

// reportKept puts the number of kept messages into the job's status.
func (r *run) reportKept() {
	var now keptStatus
	if r.kept.count > 0 {
		oldest := r.kept.all[0]
		now = keptStatus{count: r.kept.count, queue: r.Queue, exchange: oldest.exchange, key: oldest.key, full: r.keptLimitReached()}
	}
	if now != r.reportedKept {
		r.reportedKept = now
		r.Progress.setKept(r, now)
	}
}

// forgetKept frees what the run holds of its kept messages. The source delivers them to the next run.
func (r *run) forgetKept() {
	if r.kept.round != nil {
		for _, body := range r.kept.round.underWay {
			r.held.TakeBack(body)
		}
	}
	r.kept.diskBuffer.Close()
	r.kept = keptMessages{}
	r.reportKept()
}

// keptStatus describes the kept messages of a run by the oldest one.
type keptStatus struct {
	count                int
	queue, exchange, key string
	full                 bool
}

func (s keptStatus) reason() string {
	others := "Other messages are still moved"
	if s.full {
		others = "The shovel has no room to keep more, so the messages behind them wait, too"
	}
	return fmt.Sprintf("the destination cannot route %d of the messages from '%s', which stay at the source and are published again; "+
		"the oldest has exchange %q and routing key %q. %s. Add a binding, or set dest-unroutable to drop",
		s.count, s.queue, s.exchange, s.key, others)
}

// setKept records what one of the job's runs keeps, and logs a warning when that run begins to keep messages or reaches its limit.
func (p *Progress) setKept(r *run, now keptStatus) {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.kept[r]
	begins := was.count == 0 || now.full && !was.full
	if begins || now.count == 0 {
		p.status.Changed = time.Now()
	}
	if now.count == 0 {
		delete(p.kept, r)
		return
	}
	if p.kept == nil {
		p.kept = map[*run]keptStatus{}
	}
	p.kept[r] = now
	if begins {
		p.log.Warn("shovel keeps unroutable messages", "error", now.reason())
	}
}

// keptReason describes the kept messages of all runs of the job. The caller holds mu.
func (p *Progress) keptReason() string {
	var reasons []string
	for _, s := range p.kept {
		reasons = append(reasons, s.reason())
	}
	slices.Sort(reasons)
	return strings.Join(reasons, ". Also, ")
}
