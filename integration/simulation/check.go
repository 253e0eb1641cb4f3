package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

type place struct {
	queue string
	m     Message
}

// Missing lists the confirmed messages that a queue has not delivered and had taken from it yet. One that was rejected has to be in all
// queues of its dead letters; one may have gone there by itself if its queue has a limit or a time to live. A message that was not confirmed
// may be lost, even if somebody saw it.
func (t *Topology) Missing(events []Event) (missing []string) {
	done, confirmed := map[place]bool{}, map[Message]bool{}
	acked, repeatable := map[place]bool{}, t.repeatable(events)
	last, published := map[place]int{}, map[Message]int{}
	healed, lost := 0, map[string]int{} // the last events of these kinds; lost by the queue of the consumer
	for i, e := range events {
		last[place{e.Queue, e.Message}] = i
		confirmed[e.Message] = confirmed[e.Message] || e.Kind == Confirmed
		switch e.Kind {
		case Acked, Rejected, AutoAcked:
			done[place{e.Queue, e.Message}] = true
			if e.Kind == Acked {
				acked[place{e.Queue, e.Message}] = true
			}
		case Published:
			published[e.Message] = i
		case Healed:
			healed = i
		case Lost:
			lost[e.Queue] = i
		}
	}
	want := func(queue string, m Message, why string) {
		if q := t.queue(queue); q.polled() && !done[place{queue, m}] {
			queue = q.Letters[0]
		}
		sentInVain := t.queue(queue).AutoAck && published[m] < max(healed, lost[queue])
		if !done[place{queue, m}] && !automaticAck.allows(sentInVain) {
			missing = append(missing, fmt.Sprintf("%s in %s, which was %s", m, queue, why))
		}
	}
	for i, e := range events {
		switch e.Kind {
		case Confirmed:
			for _, q := range t.route(e.Message.Publisher).Queues {
				want(q, e.Message, "confirmed")
			}
		case Rejected:
			if !confirmed[e.Message] || lostConsumer.allows(last[place{e.Queue, e.Message}] != i) {
				continue
			}
			if at := (place{e.Queue, e.Message}); repeatable[at] && acked[at] { // the other delivery was acknowledged
				continue
			}
			for _, q := range t.queue(e.Queue).Letters {
				want(q, e.Message, "rejected from "+e.Queue)
			}
		}
	}
	return append(missing, unpaid(events)...)
}

// repeatable returns the messages that a queue may deliver again although a connected consumer holds or has settled them: those that have
// come back from quarantine, and all messages of a queue that Reverts. The clients of STOMP and AMQP 1.0 do not read the header x-salvaged.
func (t *Topology) repeatable(events []Event) map[place]bool {
	repeatable := map[place]bool{}
	for _, e := range events {
		if e.Kind != Delivered {
			continue
		}
		if q := t.queue(e.Queue); q.Reverts || returnedTwice.allows(e.Salvaged || q.Regains && (q.STOMP || q.AMQP10)) {
			repeatable[place{e.Queue, e.Message}] = true
		}
	}
	return repeatable
}

// noticed is how long a client may take to notice that it has lost its connection: a node that is cut off closes its clients when it knows.
const noticed = 5 * time.Second

// skew is by how much the nodes may differ in the time that they share.
const skew = 200 * time.Millisecond

// judge goes through a history.
type judge struct {
	t         *Topology
	wrong     []string
	lost      map[int]time.Duration // when a session ended
	published map[Message]time.Duration
	confirmed map[Message]time.Duration
	undone    map[Message]bool // rolled back
	acked     map[place]int    // by which session
	held      map[place]int    // by which session
	seen      map[place]bool
	repeated  map[place]bool   // its last delivery had the mark
	marked    map[place]bool   // delivered as a repeat, at any time
	unmarked  map[place]bool   // delivered as new, so far
	safe      map[Message]bool // confirmed, at any time
	unsafe    map[int]int      // by session: the deliveries of its present batch that were never confirmed
	newest    map[lineage]int
	ranked    map[int][]Event // deliveries from queues with priorities, by session

	repeatable map[place]bool // see Topology.repeatable
}

type lineage struct {
	session   int
	publisher string
	priority  uint8
}

// Judge lists what must not happen at any time: messages that nobody published there, deliveries without a cause or the mark of a repeated
// one, first deliveries out of their publisher's order, more deliveries than a consumer wants, more messages than a queue may hold, and
// messages that expire early or late.
func (t *Topology) Judge(events []Event) []string {
	j := &judge{
		t: t, lost: map[int]time.Duration{}, published: map[Message]time.Duration{}, confirmed: map[Message]time.Duration{}, undone: map[Message]bool{},
		acked: map[place]int{}, held: map[place]int{}, seen: map[place]bool{}, newest: map[lineage]int{}, ranked: map[int][]Event{},
		marked: map[place]bool{}, unmarked: map[place]bool{}, safe: map[Message]bool{}, unsafe: map[int]int{},
		repeated: map[place]bool{}, repeatable: t.repeatable(events),
	}
	for _, e := range events {
		if e.Kind == Lost {
			j.lost[e.Session] = e.At - e.Silent
		}
		if e.Kind == Confirmed {
			j.safe[e.Message] = true
		}
		if e.Kind == Delivered && e.Redelivered {
			j.marked[place{e.Queue, e.Message}] = true
		}
	}
	turns, attempts, retries := newTurnJudge(j, events), newAttemptJudge(j), newRetryJudge(j)
	for _, e := range events {
		j.event(&e)
		turns.event(&e)
		attempts.event(&e)
		retries.event(&e)
	}
	return j.wrong
}

func (j *judge) event(e *Event) {
	at := place{e.Queue, e.Message}
	switch e.Kind {
	case Published:
		j.published[e.Message] = e.At
	case Confirmed:
		j.confirmed[e.Message] = e.At
	case RolledBack:
		j.undone[e.Message] = true
	case Acked, Rejected:
		j.acked[at] = e.Session
		delete(j.held, at)
	case Returned, AutoAcked: // a failover may undo an automatic acknowledgement
		delete(j.held, at)
	case Counted:
		if most := j.t.queue(e.Queue).Limit; most > 0 && e.Count > most {
			j.complain(e, fmt.Sprintf("%d messages are ready, at most %d may", e.Count, most))
		}
	case Delivered:
		j.delivered(e, at)
	}
}

func (j *judge) complain(e *Event, text string) {
	j.wrong = append(j.wrong, fmt.Sprintf("%s in %s at %s: %s", e.Message, e.Queue, e.At, text))
}

// connected says whether a session goes on for so long after e that its node cannot have given it up by then.
func (j *judge) connected(session int, e *Event) bool {
	end, over := j.lost[session]
	return !over || end > e.At+noticed
}

func (j *judge) delivered(e *Event, at place) {
	published, known := j.published[e.Message]
	direct := slices.Contains(j.t.route(e.Message.Publisher).Queues, e.Queue)
	switch {
	case !known:
		j.complain(e, "nobody published it")
	case j.undone[e.Message]:
		j.complain(e, "its transaction was rolled back")
	case !direct && !j.letter(e) && j.t.route(e.Message.Publisher).Latecomer != e.Queue:
		j.complain(e, "it was not published to this queue")
	}
	first := !e.Redelivered
	if q := j.t.queue(e.Queue); q.mayRepeat() || !direct && j.repeatable[at] {
		first = q.InOrder && !j.seen[at] && !j.marked[at] // a marked one may be the first copy, which a lost consumer held
	} else {
		j.once(e, at)
	}
	j.seen[at] = true
	j.prefetch(e)
	j.expiry(e, published)
	delay := j.t.route(e.Message.Publisher).Delay
	if e.At < published+delay-sharedTime.grants(skew) {
		j.complain(e, fmt.Sprintf("it came before its time: it was published at %s", published))
	}
	if direct && first && !delayedOrder.allows(delay > 0) {
		j.order(e)
	}
	if j.t.queue(e.Queue).Ranked {
		j.rank(e)
	}
}

// prefetch checks how much a consumer holds.
func (j *judge) prefetch(e *Event) {
	if e.Count <= 1 {
		delete(j.unsafe, e.Session)
	}
	if e.Count-j.unsafe[e.Session] > e.Limit && !j.t.queue(e.Queue).Reverts {
		j.complain(e, fmt.Sprintf("the consumer has %d deliveries, and wants %d", e.Count, e.Limit))
	}
	if uncountedDelivery.allows(!j.safe[e.Message]) {
		j.unsafe[e.Session]++
	}
}

// waking is how long a node that was suspended takes to find that it was declared down.
const waking = time.Second

// once checks that a repeated delivery has a cause and its mark.
func (j *judge) once(e *Event, at place) {
	if first := !e.Redelivered && !j.unmarked[at]; first {
		j.unmarked[at] = true
		if lateDelivery.allows(j.seen[at] && !j.connected(e.Session, e)) {
			return
		}
	}
	// A late repetition has its mark, and the node closes its connections as soon as it wakes.
	end, over := j.lost[e.Session]
	if lateDelivery.allows(over && end <= e.At+waking && e.Redelivered && j.repeated[at]) {
		return
	}
	j.repeated[at] = e.Redelivered
	if e.Redelivered && j.repeatable[at] {
		j.held[at] = e.Session
		return
	}
	if by, ok := j.acked[at]; ok && !lostConsumer.allows(!j.connected(by, e)) {
		j.complain(e, fmt.Sprintf("delivered again, though consumer %d has acknowledged it and is still connected", by))
	}
	if by, ok := j.held[at]; ok && !lostConsumer.allows(!j.connected(by, e)) {
		j.complain(e, fmt.Sprintf("delivered again, though consumer %d has it and is still connected", by))
	}
	j.held[at] = e.Session
	if j.seen[at] && !e.Redelivered {
		j.complain(e, "delivered again without the mark of a repeated delivery")
	}
}

// order checks a first delivery: only a message of a higher priority may have overtaken it.
func (j *judge) order(e *Event) {
	own := lineage{session: e.Session, publisher: e.Message.Publisher}
	if j.t.queue(e.Queue).Ranked {
		own.priority = e.Message.priority()
	}
	for p := range own.priority + 1 {
		if last := j.newest[lineage{own.session, own.publisher, p}]; last > e.Message.Number {
			j.complain(e, fmt.Sprintf("delivered for the first time after number %d", last))
		}
	}
	j.newest[own] = e.Message.Number
}

// rank checks that, once a message was confirmed, only those of a lower priority came before it that were under way already.
func (j *judge) rank(e *Event) {
	before := j.ranked[e.Session]
	j.ranked[e.Session] = append(before, *e)
	confirmed, sure := j.confirmed[e.Message]
	if !sure || e.Redelivered {
		return
	}
	lower := 0
	for i := len(before) - 1; i >= 0 && before[i].At > confirmed; i-- {
		if before[i].Message.priority() < e.Message.priority() {
			lower++
		}
	}
	if lower > e.Limit {
		j.complain(e, fmt.Sprintf("it waited for %d messages of a lower priority", lower))
	}
}

// expiry checks the time of a message that expires, or has. What counts is when it was asked for: the network may hold up the answer.
func (j *judge) expiry(e *Event, published time.Duration) {
	confirmed, sure := j.confirmed[e.Message]
	if ttl := j.t.queue(e.Queue).TTL; ttl > 0 && sure && e.At-e.Waited > confirmed+ttl+sharedTime.grants(skew) {
		j.complain(e, fmt.Sprintf("it has expired: it was confirmed at %s, and asked for at %s", confirmed, e.At-e.Waited))
	}
	for _, q := range j.t.Queues {
		if q.TTL > 0 && slices.Contains(q.Letters, e.Queue) && e.At < published+q.TTL {
			j.complain(e, fmt.Sprintf("it expired too early: it was published at %s", published))
		}
	}
}

// letter says whether a message may be in a queue as a dead letter.
func (j *judge) letter(e *Event) bool {
	for _, from := range j.t.route(e.Message.Publisher).Queues {
		if slices.Contains(j.t.queue(from).Letters, e.Queue) {
			return true
		}
	}
	return false
}

// Unserved are those of the publishers that have no confirm of something that they published within the events.
func Unserved(events []Event, publishers []string) []string {
	published, served := map[Message]bool{}, map[string]bool{}
	for _, e := range events {
		switch {
		case e.Kind == Published:
			published[e.Message] = true
		case e.Kind == Confirmed && published[e.Message]:
			name, _, _ := strings.Cut(e.Message.Publisher, ".")
			served[name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(publishers), func(p string) bool { return served[p] })
}

// withoutConfirm returns those of the publishers that have got no confirm after the given time.
func withoutConfirm(events []Event, publishers []string, after time.Duration) []string {
	confirmed := map[string]bool{}
	for _, e := range events {
		if e.Kind == Confirmed && e.At > after {
			name, _, _ := strings.Cut(e.Message.Publisher, ".")
			confirmed[name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(publishers), func(p string) bool { return confirmed[p] })
}

// Confessions are the lines of a log in which nodes admit a defect or a loss.
func Confessions(log string, rot bool) (lines []string) {
	for line := range strings.Lines(log) {
		has := func(text string) bool { return strings.Contains(line, text) }
		ended := has("has ended by itself") && !unwritableDisk.allows(has(unix.EIO.Error()) || has(unix.ENOSPC.Error()))
		if ended || has("protocol invariant violated") || has("are damaged") || has("messages_lost=") && !rottenCopy.allows(rot) {
			lines = append(lines, line)
		}
	}
	return lines
}
