package simulation

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// This file has the trials (copies_trial_test.go) of a backlog that returns. A history of copies ends with a few of them, and the staged
// cases in copies_returns_ci_test.go play them with fixed choices.

// trialsPerHistory is how many different trials a history plays.
const trialsPerHistory = 2

var trials = []struct {
	name string
	play func(*trial)
}{
	{"a worker holds the backlog", func(r *trial) { r.workerHoldsBacklog(randomSettlements(r)) }},
	{"a publisher streams", (*trial).publisherStreams},
	{"a stale mirror joins", func(r *trial) {
		r.staleMirrorJoins(time.Duration(r.rng.IntN(2))*upTo(r.rng, 4*r.c.o.Path.Latency), r.rng.IntN(2) == 0)
	}},
	{"the backlog has many gaps", func(r *trial) { r.backlogHasGaps(3000, oneOf(r.rng, noConsumer, newConsumer, holdingConsumer)) }},
	{"the loss is unknown", (*trial).lossIsUnknown},
	{"the holder's disk is full", (*trial).holderIsFull},
	{"newer values fill the queue", func(r *trial) { r.newerValuesAreQueued(r.rng.IntN(2) == 0, false) }},
}

// playTrials plays trials with random choices. The other queues are at rest by then, so they add little to the nodes' expenses.
func (h *copyHistory) playTrials() {
	for i, chosen := range h.rng.Perm(len(trials))[:trialsPerHistory] {
		queue := fmt.Sprint("trial", i+1)
		h.c.Note(fmt.Sprintf("trial for %s: %s", queue, trials[chosen].name))
		nodes := slices.Clone(h.c.Nodes)
		h.rng.Shuffle(len(nodes), func(a, b int) { nodes[a], nodes[b] = nodes[b], nodes[a] })
		plan := trialPlan{
			allNodes: h.rng.IntN(2) == 0, synchronised: h.rng.IntN(6) == 0, powerFailure: h.rng.IntN(3) == 0,
			interlude: oneOf(h.rng, masterStays, masterStays, masterMoves, masterRestarts, masterIsKilled),
		}
		h.c.awaitVoters(h.running)
		r := h.c.newTrial(queue, h.rng, plan, nodes...)
		trials[chosen].play(r)
		_ = r.conn.Close() // an interlude may have closed it
		for _, queue := range copiedQueues {
			h.c.awaitRefills(queue)
		}
	}
}

// disposition is how a worker settles a message.
type disposition string

const (
	acknowledge disposition = "acknowledge"
	requeue     disposition = "requeue"
	reject      disposition = "reject"
)

// moment is when a worker settles a message.
type moment int

const (
	beforeCrash moment = iota
	afterCrash
	afterPromotion
	duringReturn
	afterReturn
	moments // how many there are
)

// settlement is what a worker does with a message that it holds.
type settlement struct {
	disposition disposition
	moment      moment
}

func randomSettlements(r *trial) []settlement {
	plan := make([]settlement, 20+r.rng.IntN(40))
	for i := range plan {
		plan[i] = settlement{oneOf(r.rng, acknowledge, acknowledge, requeue, reject), moment(r.rng.IntN(int(moments)))}
	}
	return plan
}

// workerHoldsBacklog has a worker hold a backlog across the crash, and settle each message as the plan says.
func (r *trial) workerHoldsBacklog(plan []settlement) {
	letters := r.declareLetters()
	r.declare(lettersTo(letters))
	r.publish(len(plan), 100)
	w := r.holdBacklog()
	r.addMirrors()
	unacknowledged := len(plan)
	settle := func(now moment, longestPause time.Duration) {
		for _, i := range r.rng.Perm(len(plan)) {
			if plan[i].moment != now {
				continue
			}
			time.Sleep(upTo(r.rng, longestPause))
			if plan[i].disposition == acknowledge {
				must(r.c.t, w.held[i].Ack(false))
				unacknowledged--
			} else {
				must(r.c.t, w.held[i].Reject(plan[i].disposition == requeue))
			}
		}
	}
	settle(beforeCrash, r.c.o.Path.Latency)
	r.crash()
	settle(afterCrash, 100*time.Millisecond)
	r.awaitSuccessor()
	if r.c.figures(r.queue).Lost > 0 {
		r.c.situations.reach(heldBacklogAway)
	}
	settle(afterPromotion, 100*time.Millisecond)
	r.c.expect(10*time.Second, "an acknowledged message still counts as lost", func() error {
		if q := r.c.figures(r.queue); !q.Known || int(q.Lost) > unacknowledged {
			return fmt.Errorf("%s counts %d (known: %t), and only %d messages are not acknowledged", r.queue, q.Lost, q.Known, unacknowledged)
		}
		return nil
	})
	r.playInterlude(true)
	r.old.startIfDown()
	r.awaitInView(r.old)
	settle(duringReturn, 4*r.c.o.Path.Latency)
	r.c.awaitRefills(r.queue)
	settle(afterReturn, 100*time.Millisecond)
	r.awaitReturn()

	times := func(usual int, special disposition) func(int) (int, int) {
		return func(number int) (least, most int) {
			if plan[number].disposition == special {
				return usual + 1, usual + 1
			}
			return usual, usual
		}
	}
	r.expectTimes("a worker that stays connected does not get a held message once, and once more for a requeue",
		append(w.end(r), r.takeAll(r.queue)...), times(1, requeue))
	r.expectTimes("the dead letters are not the rejected messages, each once", r.takeAll(letters), times(0, reject))
}

// awaitInView returns at the moment when the first node applies the entry that brings a node's copy into the view.
func (r *trial) awaitInView(n *Node) {
	for began := time.Now(); ; time.Sleep(r.c.o.Path.Latency / 2) {
		q, _ := r.c.witness.record(r.queue)
		if m, member := q.Member(n.Name()); member && m.State == state.MemberUp {
			return
		}
		if time.Since(began) > mending {
			r.c.t.Fatalf("a copy does not join its queue again\n%s in %+v", n.Name(), *q)
		}
	}
}

// publisherStreams crashes a master that has stored publishes which no mirror has received. The publisher's node repeats those.
func (r *trial) publisherStreams() {
	const backlog = 10
	r.declare(nil)
	r.publish(backlog, 100)
	r.addMirrors()
	ch := r.channel()
	var confirms []*rabbit.DeferredConfirmation
	stream := func(count int) {
		for range count {
			confirms = append(confirms, r.send(ch, 100))
			time.Sleep(2 * time.Millisecond)
		}
	}
	stream(r.rng.IntN(30))
	// What the master sends in its last moments is still on the line when its machine fails.
	mend := r.c.cut(func(from, _ string) bool { return from == r.old.Machine.Name })
	firstOfTail := r.name(r.published)
	stream(20 + r.rng.IntN(30))
	r.crash()
	if _, stored := r.old.readDisk()[firstOfTail]; stored && !r.synchronised {
		r.c.situations.reach(unconfirmedTail)
	}
	stream(r.rng.IntN(30))
	r.awaitSuccessor()
	mend()
	for _, d := range confirms {
		d.Wait()
	}
	r.playInterlude(false)
	r.awaitReturn()
	r.expectTimes("a publish that was sent once is not stored once", r.takeAll(r.queue), func(number int) (least, most int) {
		if number >= backlog && !confirms[number-backlog].Acked() {
			return 0, 1
		}
		return 1, 1
	})
}

// staleMirrorJoins has consumers acknowledge messages while the only mirror is away, and crashes the master so long after that mirror has
// entered the view again. With mirrorFails, the mirror's node crashes too, at the moment when its copy is named master.
func (r *trial) staleMirrorJoins(delay time.Duration, mirrorFails bool) {
	const backlog, consumed = 30, 20
	r.allNodes, r.synchronised = false, true
	r.declare(nil)
	r.publish(backlog, 100)
	r.addMirrors()
	must(r.c.t, r.mirror.Stop())
	w := r.holdBacklog()
	for _, d := range w.held[:consumed] {
		must(r.c.t, d.Ack(false))
	}
	w.end(r)
	time.Sleep(3 * time.Second) // the master stores the acknowledgements, and the clients' node forgets them
	logged := len(r.c.log.text())
	r.mirror.startIfDown()
	r.awaitInView(r.mirror)
	time.Sleep(delay)
	r.crash()
	if mirrorFails {
		r.crashMirrorOnceNamed()
	}
	time.Sleep(regrouping) // the mirror is named master, and has time to withdraw
	log := r.c.log.text()
	if !regexp.MustCompile(`copy follows the master.* queue=` + r.queue + ` `).MatchString(log[min(logged, len(log)):]) {
		r.c.situations.reach(crashBeforeBaseline)
	}
	r.playInterlude(false)
	r.awaitReturn()
	r.expectTimes("a queue does not hold exactly the messages that nobody has acknowledged", r.takeAll(r.queue),
		func(number int) (least, most int) {
			if number < consumed {
				return 0, 0
			}
			return 1, 1
		})
}

// crashMirrorOnceNamed kills the mirror's node as soon as the metadata have named its copy master, and starts the node again.
func (r *trial) crashMirrorOnceNamed() {
	for began := time.Now(); time.Since(began) < regrouping; time.Sleep(r.c.o.Path.Latency / 2) {
		if q, _ := r.c.witness.record(r.queue); masterOf(q) == r.mirror.Name() {
			r.c.Note("crash of " + r.mirror.Name())
			r.mirror.Kill()
			r.c.situations.reach(namedMirrorFails)
			r.mirror.startIfDown()
			return
		}
	}
}

// fillWithGaps leaves a backlog in which a message has been acknowledged between any two. A worker holds that backlog.
func (r *trial) fillWithGaps(backlog, size int) *holdingWorker {
	r.declare(nil)
	r.publish(2*backlog, size)
	w := r.holdBacklog()
	for number := 1; number < len(w.held); number += 2 {
		must(r.c.t, w.held[number].Ack(false))
	}
	return w
}

func evenOnes(number int) (least, most int) { return 1 - number%2, 1 - number%2 }

// consumption says who consumes while a backlog returns.
type consumption string

const (
	noConsumer      consumption = "no consumer"
	newConsumer     consumption = "a new consumer"     // it acknowledges each message as that comes
	holdingConsumer consumption = "a holding consumer" // it has held the backlog, and acknowledges the messages in random order
)

// A node pays for each batch of a return and for each burst of acknowledgements with a commit, which writes whole blocks. Histories have
// batches of one message, and the blocks would then hide any other cost. So a return is measured with larger batches and bursts.
const (
	measuredBatchBytes = 2000
	measuredBurst      = 16
	// returnOverhead is what a returning message may weigh beyond its body, in bytes: its frames and records, and its share of a batch.
	returnOverhead = 200
)

// backlogHasGaps bounds the bytes that the nodes write and send for the return of a backlog with as many gaps as messages.
func (r *trial) backlogHasGaps(backlog int, consumer consumption) {
	const size = 100
	r.synchronised = false
	w := r.fillWithGaps(backlog, size)
	if consumer != holdingConsumer {
		w.end(r)
	}
	r.addMirrors()
	r.crash()
	r.awaitSuccessor()
	r.playInterlude(consumer == holdingConsumer)
	if consumer == newConsumer {
		w = r.startWorker(0)
	}
	expenses := r.c.checkExpenses()
	expenses.missing.Add(int64(backlog * (size + returnOverhead) * r.mirrors()))
	if consumer != noConsumer {
		expenses.removed.Add(int64(backlog * (size + returnOverhead)))
	}
	usual := r.c.o.Flow.Mirror.BatchBytes
	r.c.o.Flow.Mirror.BatchBytes = measuredBatchBytes // for the process that gives the backlog
	r.old.startIfDown()
	r.awaitInView(r.old)
	r.c.o.Flow.Mirror.BatchBytes = usual
	if consumer == holdingConsumer {
		for burst := range slices.Chunk(r.rng.Perm(backlog), measuredBurst) {
			for _, i := range burst {
				must(r.c.t, w.held[2*i].Ack(false))
			}
			time.Sleep(r.c.o.Path.Latency)
		}
	}
	r.awaitSynchronised()
	expenses.endStretch(fmt.Sprintf("the return of %d messages between gaps, with %s", backlog, consumer))
	r.c.situations.reach(returnWithGaps)
	r.awaitReturn()

	const rule = "a backlog with gaps does not return exactly"
	switch consumer {
	case noConsumer:
		r.expectTimes(rule, r.takeAll(r.queue), evenOnes)
	case newConsumer:
		r.expectTimes(rule, append(w.end(r), r.takeAll(r.queue)...), evenOnes)
	case holdingConsumer:
		r.expectTimes(rule, append(w.end(r), r.takeAll(r.queue)...), exactlyOnce)
	}
}

// lossIsUnknown has a master name its messages in too few ranges, so that the promoted mirror cannot tell how many it lacks.
func (r *trial) lossIsUnknown() {
	r.synchronised = false
	usual := r.c.o.Flow.Mirror.HeldRanges
	r.c.o.Flow.Mirror.HeldRanges = 2 // only for the process that is about to crash
	must(r.c.t, r.old.Stop())
	r.c.awaitNodes()
	r.c.o.Flow.Mirror.HeldRanges = usual
	r.fillWithGaps(10, 100).end(r)
	r.addMirrors()
	r.crash()
	r.awaitSuccessor()
	if r.c.figures(r.queue).LostMore {
		r.c.situations.reach(unknownLoss)
	}
	r.playInterlude(false)
	r.awaitReturn()
	r.expectTimes("a backlog of unknown size does not return exactly", r.takeAll(r.queue), evenOnes)
}

// holderIsFull has the old master return with so little free space that it can give its backlog, but cannot take the newer messages.
func (r *trial) holderIsFull() {
	r.synchronised = false
	r.declare(nil)
	r.publish(20, 100)
	r.addMirrors()
	r.crash()
	r.awaitSuccessor()
	r.publish(10, 100)
	r.playInterlude(false)
	free := r.old.disk.occupy(int64(r.old.conf.DiskFree.Absolute) * 3 / 4)
	r.old.startIfDown()
	r.c.expectNoHolder(r.queue)
	if !slices.ContainsFunc(r.c.figures(r.queue).InSync, func(m info.PID) bool { return m.Node == r.old.Name() }) {
		r.c.situations.reach(unfillableHolder)
	}
	free()
	r.awaitReturn()
	r.expectTimes("the backlog of a full holder does not return exactly", r.takeAll(r.queue), exactlyOnce)
}

// newerValuesAreQueued has a queue with room for one value take 100 newer ones while its value from before the crash is missing.
func (r *trial) newerValuesAreQueued(withLetters, failsAgain bool) {
	const newest = 100
	r.synchronised = false
	letters, args := r.declareLetters(), rabbit.Table{"x-max-length": 1}
	if withLetters {
		maps.Copy(args, lettersTo(letters))
	}
	r.declare(args)
	r.publish(1, 10)
	r.addMirrors()
	r.crash()
	r.awaitSuccessor()
	r.publish(newest, 10)
	if failsAgain {
		second := r.master()
		second.sees(r.queue, "has a synchronised mirror", func(q info.Queue) bool { return len(q.InSync) > 0 })
		time.Sleep(time.Second)
		second.Kill()
		if second == r.clients {
			r.clients = r.mirror
		}
		r.awaitSuccessor()
	}
	taken := r.takeAll(r.queue)
	r.awaitReturn()
	r.expectTimes("a queue with room for one value delivers more than the newest", append(taken, r.takeAll(r.queue)...),
		func(number int) (least, most int) { return number / newest, number / newest })

	dead := r.takeAll(letters)
	r.expectTimes("the dead letters are not the values that were pushed out, each once", dead, func(number int) (least, most int) {
		if withLetters && number < newest {
			return 1, 1
		}
		return 0, 0
	})
	for _, d := range dead {
		if reason := d.Headers["x-first-death-reason"]; reason != "maxlen" {
			r.c.t.Errorf("%s has died of %v", nameIn(d.Body), reason)
		}
	}
}
