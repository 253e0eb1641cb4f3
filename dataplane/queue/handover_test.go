package queue_test

import (
	"slices"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// move is a planned move whose receipts come at once.
func (r *rig) move(to string) {
	r.t.Helper()
	r.proc.BeginHandover()
	r.run()
	r.wantMissing(nil, nil)
	r.completeMove(to)
}

func (r *rig) completeMove(to string) {
	r.t.Helper()
	r.must(r.proc.CompleteHandover())
	r.proc.Suspend()
	r.proc = queue.New(r.opt) // nothing that the old master knows may help
	r.proc.Configure(r.settings)
	r.epoch++
	r.b, r.master = r.b.promote(r.epoch, len(r.b.log)), to
	r.proc.SetTime(r.now)
	r.b.ev = r.proc
	r.must(r.proc.SetNodes(r.ups()))
	r.must(r.proc.Promote(r.b, r.epoch, false))
	r.proc.CatchUp()
	for _, n := range r.names() {
		r.wires[n] = nil
	}
	r.run()
}

func (r *rig) wantMissing(all, atRisk []string) {
	r.t.Helper()
	gotAll, gotAtRisk := r.proc.MissingReceipts()
	if !slices.Equal(gotAll, all) || !slices.Equal(gotAtRisk, atRisk) {
		r.t.Fatalf("the receipts of %v are missing, with messages at risk for %v; want %v and %v", gotAll, gotAtRisk, all, atRisk)
	}
}

func (r *rig) wantCounts(ready, unacked int) {
	r.t.Helper()
	if c := r.proc.Counters(); c.Ready != ready || c.Unacked != unacked || c.Defects != 0 {
		r.t.Fatalf("%d messages are ready and %d held, with %d defects; want %d and %d", c.Ready, c.Unacked, c.Defects, ready, unacked)
	}
}

// relink begins a new session of a node with the same master.
func (r *rig) relink(n string) {
	r.atts[n].LinkDown(nid(r.master))
	r.atts[n].LinkUp(nid(r.master))
	r.run()
}

func TestMoveWaitsForDeliveriesUnderWay(t *testing.T) {
	takers := map[string]func(*rig){
		"consumer": func(r *rig) { r.consume("c", 1, origin.Consume{NoAck: true}) },
		"get": func(r *rig) {
			_, err := r.atts["c"].Get(ch(1), true)
			r.must(err)
			r.run()
		},
	}
	for name, take := range takers {
		r := newRig(t, queue.Options{})
		t.Log(name)
		r.pub("b", 1, "m")
		r.stable()
		r.want("b1 confirmed 1-1")
		r.slow("c")
		take(r)
		r.wantHeld("")
		r.proc.BeginHandover()
		r.want()
		r.wantMissing([]string{"c"}, []string{"c"})
		r.arrive("c")
		r.want("c1 m")
		r.wantMissing(nil, nil)
	}
}

// A move that waits for a slow node lets the others go on. The slow node gets nothing more, so the second round is short.
func TestPostponedMove(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("b", 1, origin.Consume{})
	r.consume("c", 1, origin.Consume{NoAck: true})
	r.slow("c")
	r.pub("a", 1, "m1", "m2")
	r.stable()
	r.proc.BeginHandover()
	r.want("a1 confirmed 1-2", "b1 m1")
	r.wantMissing([]string{"c"}, []string{"c"})
	r.pub("b", 2, "m3")
	r.stable()
	r.want()
	r.proc.PostponeHandover()
	r.run()
	r.stable()
	r.want("b2 confirmed 1-1", "b1 m3")
	r.arrive("c")
	r.pub("a", 1, "m4", "m5")
	r.want("c1 m2", "b1 m4", "b1 m5")
	r.proc.BeginHandover()
	r.wantMissing([]string{"b"}, nil)
	r.run()
	r.proc.CancelHandover()
	r.run()
	r.ack("b", 1, "m1", "m3", "m4", "m5")
	r.pub("a", 1, "m6", "m7")
	r.wantCounts(0, 1) // each consumer has got one
}

// A node of the previous release leaves its session when the request for its receipt arrives, and ignores what follows.
func TestCancelledMoveDeliversNothingInVain(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("c", 1, origin.Consume{NoAck: true})
	r.slow("c")
	r.pub("a", 1, "m1")
	r.proc.BeginHandover()
	r.pub("a", 1, "m2")
	r.proc.CancelHandover()
	r.run()
	r.arrive("c")
	r.want("c1 m1", "c1 m2")
}

func TestLateNodeGoesOnPublishing(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("c", 1, origin.Consume{NoAck: true})
	r.slow("c")
	r.pub("a", 1, "m1")
	r.proc.BeginHandover()
	r.run()
	r.proc.PostponeHandover()
	r.pub("c", 2, "m2")
	r.wantHeld("m2")
}

// The consumer takes one message at a time, so the publishes that the move has held must not come all at once.
func TestPauseCostsNoMessage(t *testing.T) {
	queues := map[string]queue.Settings{
		"drop-head":      {MaxLength: limit(1)},
		"reject-publish": {MaxLength: limit(1), Overflow: queue.RejectPublish},
		"no length":      {MaxLength: limit(0)},
		"no time":        {TTL: limit(0)},
	}
	ends := map[string]func(*rig){
		"move":   func(r *rig) { r.completeMove("b") },
		"cancel": func(r *rig) { r.proc.CancelHandover() },
	}
	for kind, settings := range queues {
		for name, end := range ends {
			t.Run(kind+"/"+name, func(t *testing.T) {
				r := newRig(t, queue.Options{})
				r.at(1000)
				r.set(settings)
				r.consume("c", 1, origin.Consume{Prefetch: 1})
				r.proc.BeginHandover()
				r.pub("a", 1, "m1", "m2", "m3", "m4")
				r.wantHeld("")
				end(r)
				for _, body := range []string{"m1", "m2", "m3", "m4"} {
					r.want("c1 " + body)
					r.ack("c", 1, body)
				}
			})
		}
	}
}

func TestCatchingUpEnds(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{MaxLength: limit(1)})
	r.consume("c", 1, origin.Consume{Prefetch: 1})
	r.move("b")
	r.pub("a", 1, "m1", "m2", "m3")
	r.wantHeld("m1 m2")
	r.at(r.proc.NextWakeTime())
	r.wantHeld("m1 m3")
	r.move("a") // the queue is full, so its consumer does not keep up
	r.pub("a", 1, "m4")
	r.wantHeld("m1 m4")
}

func TestMessageGetsItsChanceBeforeAMove(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.at(1000)
	r.set(queue.Settings{TTL: limit(0)})
	r.consume("c", 1, origin.Consume{})
	_, err := r.atts["a"].Publish(ch(1), message.Message{Body: []byte("m")})
	r.must(err)
	for _, o := range r.atts["a"].Outputs() {
		r.must(r.proc.Handle(nid("a"), o.Message))
	}
	r.proc.BeginHandover()
	if missing, _ := r.proc.MissingReceipts(); len(missing) == 0 {
		t.Fatal("the move may go on before the message was offered")
	}
	r.want("c1 m")
	r.wantMissing(nil, nil)
}

func TestReturnComesBeforeALaterGetAfterAPause(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("m1 m2")
	r.get("c", 1)
	r.proc.BeginHandover()
	r.want("c1 m1")
	r.requeue("c", 1, "m1")
	r.get("c", 1)
	r.proc.CancelHandover()
	r.want("c1 m1 again")
}

func TestMoveWaitsForTheAnswerToAPurge(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("m1 m2")
	r.called(r.atts["c"].Purge(ch(1)))
	r.proc.BeginHandover()
	r.run()
	r.wantMissing([]string{"c"}, nil)
	r.stable()
	r.wantMissing(nil, nil)
	if r.call == nil || r.call.Messages != 2 {
		t.Errorf("the purge was answered with %+v", r.call)
	}
}

func TestMoveRepeatsNoHandledReturn(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(retrying())
	r.fill("m")
	r.get("c", 1)
	r.atts["c"].Requeue(ch(1), []uint64{1})
	r.run()
	r.at(100)
	r.get("c", 1)
	r.atts["c"].RequeueWithoutPenalty(ch(1))
	r.atts["c"].CloseChannel(ch(1))
	r.run()
	r.move("b")
	r.wantCounts(1, 0)
}

// The expired messages wait for their dead letters, and the new master needs several Flushes to find them all.
func TestExpiredLettersDoNotFillTheQueueAfterAFailover(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{FlushDiscards: 1}})
	r.at(1000)
	r.set(queue.Settings{TTL: limit(0), DeadLetter: true, MaxLength: limit(1), Overflow: queue.RejectPublish})
	r.fill("m1 m2 m3 m4")
	r.cut["c"] = true
	r.failover("b", len(r.b.log), true)
	r.pub("b", 2, "m5")
	r.die("c")
	r.wantHeld("m1 m2 m3 m4 m5")
}

func TestMoveWaitsForNoNodeWhoseLinkIsDown(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("c", 1, origin.Consume{})
	r.slow("c")
	r.pub("b", 1, "m")
	r.proc.BeginHandover()
	r.wantMissing([]string{"c"}, nil)
	r.proc.LinkDown(nid("c"))
	r.wantMissing(nil, nil)
}

// The deliveries that a client has not read need their part of its window under every later master, too.
func TestNewSessionGrantsOnlyWhatIsLeftOfTheWindow(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{ConsumerCount: 2}})
	r.consume("c", 1, origin.Consume{NoAck: true})
	r.pub("b", 1, "m1", "m2", "m3", "m4", "m5")
	r.stable()
	r.want("b1 confirmed 1-5", "c1 m1", "c1 m2")
	r.move("b")
	r.relink("c")
	r.move("a")
	r.want()
	size := protocol.Size(&message.Message{Body: []byte("m1")})
	r.atts["c"].Taken(1, 1, size)
	r.want("c1 m3")
	r.atts["c"].Taken(1, 2, 2*size)
	r.want("c1 m4", "c1 m5")
}

func TestHeldBytesAreKnownAfterAMove(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.pub("b", 1, "a long message", "m2")
	r.stable()
	r.get("c", 1)
	r.move("b")
	if c := r.proc.Counters(); c.UnackedBytes != 14 || c.ReadyBytes != 2 {
		t.Errorf("%d bytes are held and %d ready, want 14 and 2", c.UnackedBytes, c.ReadyBytes)
	}
	r.set(queue.Settings{MaxBytes: limit(5)})
	r.wantHeld("a long message m2")
}

// Nacked publishes that wait for their dead letters stay dead, whether their master hands over or dies after it has parked them.
func TestRefusedMessagesDoNotBecomeReady(t *testing.T) {
	changes := map[string]func(*rig){
		"move": func(r *rig) { r.move("b") },
		"failover": func(r *rig) {
			r.proc.LettersParked(positions(r.letters...))
			r.stable()
			r.failover("b", len(r.b.log), true)
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, queue.Options{})
			r.set(queue.Settings{DeadLetter: true, MaxLength: limit(1), Overflow: queue.RejectPublishDLX})
			r.pub("c", 1, "m1", "m2", "m3")
			r.stable()
			r.want("c1 nacked 2-3", "c1 confirmed 1-1", "letter m2 3", "letter m3 3")
			change(r)
			r.wantCounts(1, 0)
			r.stable()
			r.want("letter m2 3", "letter m3 3")
		})
	}
}

// Adopted messages may exceed a length limit until somebody else publishes, under whichever master.
func TestAdoptedBacklogOutlivesAMove(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{MaxLength: limit(1)})
	r.pub("c", 1|protocol.AdoptMark, "m1", "m2", "m3")
	r.stable()
	r.atts["c"].CloseChannel(ch(1 | protocol.AdoptMark))
	r.run()
	r.move("b")
	r.move("a")
	r.wantHeld("m1 m2 m3")
	r.pub("b", 2, "m4")
	r.wantHeld("m4")
	adopted := func(o backingqueue.Origin) bool { return o.ID.Channel&protocol.AdoptMark != 0 }
	if slices.ContainsFunc(r.b.Origins(), adopted) {
		t.Errorf("the origin of the adopted messages is still open: %v", r.b.Origins())
	}
}

func TestEndsWithMove(t *testing.T) {
	cancels := func(args []byte) bool { return len(args) > 0 }
	r := newRig(t, queue.Options{AutoDelete: true})
	want := func(ends bool) {
		t.Helper()
		if r.proc.EndsWithMove(cancels) != ends {
			t.Fatalf("with %d consumers, want %t", r.proc.Counters().Consumers, ends)
		}
	}
	want(false)
	r.consume("b", 1, origin.Consume{Args: []byte("cancel")})
	want(true)
	r.consume("c", 1, origin.Consume{})
	want(false)
}

// The leases end while the master reads a message, so that it begins its term again. The earlier delivery is still under way.
func TestMoveWaitsForDeliveriesFromBeforeARestartedTerm(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("c", 1, origin.Consume{NoAck: true})
	r.slow("c")
	r.pub("a", 1, "m1")
	_, err := r.atts["a"].Publish(ch(1), message.Message{Body: []byte("m2")})
	r.must(err)
	for _, o := range r.atts["a"].Outputs() {
		r.must(r.proc.Handle(nid("a"), o.Message))
	}
	_, _, err = r.proc.Flush(true, func() bool { return false })
	r.must(err)
	r.proc.BeginHandover()
	r.run()
	r.wantMissing([]string{"c"}, []string{"c"})
	r.arrive("c")
	r.wantMissing(nil, nil)
	r.proc.CancelHandover()
	r.want("c1 m1", "c1 m2")
}

func TestHandoverMarksTheLettersOfAQueueWithRetries(t *testing.T) {
	r := newRig(t, queue.Options{})
	settings := retrying()
	settings.DeadLetter, settings.MaxLength = true, limit(0)
	r.set(settings)
	r.pub("b", 1, "m")
	r.must(r.proc.CompleteHandover())
	if r.b.Returns(1) <= queue.DeathMark {
		t.Error("the message is not marked")
	}
}
