package queue

import (
	"maps"
	"math"
	"slices"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file tests rules that depend only on the state of a Process, and need neither a Backing nor nodes.

func TestPacingDecisionAtTheEndOfAPeriod(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after consumerBias
	}{
		{"a flood begins pacing", consumerBias{published: 100, delivered: 50}, consumerBias{paced: pacedPeriods, freeRate: 50}},
		{"too few deliveries do not", consumerBias{published: 100, delivered: 49}, consumerBias{}},
		{"an eighth more publishes are no flood", consumerBias{published: 90, delivered: 80}, consumerBias{}},
		{"a rest goes on", consumerBias{published: 100, delivered: 50, rest: 1}, consumerBias{}},
		{"credit is kept between tries", consumerBias{credit: 3}, consumerBias{credit: 3}},
		{"success earns credit", consumerBias{paced: 2, delivered: 9, credit: 1}, consumerBias{paced: 1, credit: 2}},
		{"failure spends it", consumerBias{paced: 2, credit: failureCost}, consumerBias{}},
		{"failure without credit begins a rest", consumerBias{paced: 2, credit: failureCost - 1}, consumerBias{rest: restPeriods}},
	} {
		b := c.before
		b.advance(0)
		b.advance(biasPeriod - 1)
		if b != c.before {
			t.Errorf("%s: the period has ended early: %+v", c.name, b)
		}
		b.advance(biasPeriod)
		c.after.began = biasPeriod
		if b != c.after {
			t.Errorf("%s: the state is %+v, want %+v", c.name, b, c.after)
		}
	}
}

func TestDeliveriesAdmitPacedPublishesByWeightAndInPortions(t *testing.T) {
	b, limits := consumerBias{paced: 1}, &Limits{PacedPublishes: 4}
	b.countDelivery(make([]byte, 16<<10), limits)
	if !b.holds() {
		t.Fatal("a delivery with the weight 3 has admitted publishes")
	}
	b.countDelivery(nil, limits)
	admitted := 0
	for ; !b.holds(); admitted++ {
		b.countPublish(nil)
	}
	if admitted != 4 {
		t.Errorf("%d publishes were admitted, want 4", admitted)
	}
}

// servingProcess returns a master at the time 1000 without a Backing.
func servingProcess(o Options) *Process {
	p := New(o)
	p.reset()
	p.state, p.now = serving, 1000
	return p
}

func TestRoomOfAConsumerIsItsTightestLimit(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*consumer)
		want   int64
	}{
		{"its credit in messages", func(*consumer) {}, 10},
		{"its credit in bytes", func(c *consumer) { c.credit.Bytes = 300 }, 3},
		{"bytes are rounded up", func(c *consumer) { c.credit.Bytes = 301 }, 4},
		{"no bytes", func(c *consumer) { c.credit.Bytes = 0 }, 0},
		{"its link", func(c *consumer) { c.node.room = 200 }, 2},
		{"its prefetch", func(c *consumer) { c.args.Prefetch, c.unacked = 5, 2 }, 3},
		{"a prefetch without acknowledgements", func(c *consumer) { c.args.Prefetch, c.args.NoAck = 5, true }, 10},
		{"its quota", func(c *consumer) { c.args.Credited, c.args.Quota, c.sent = true, 6, 2 }, 4},
	} {
		n := &node{term: &servingProcess(Options{}).term, open: true, attached: true, room: math.MaxInt64}
		k := &consumer{node: n, credit: protocol.Credit{Count: 10, Bytes: 1 << 20}}
		c.change(k)
		if got := k.room(100); got != c.want {
			t.Errorf("%s: there is room for %d messages, want %d", c.name, got, c.want)
		}
	}
}

func TestOnlyMessagesThatCouldExpireWhileAQueueCatchesUpWait(t *testing.T) {
	for life, want := range map[int64]bool{catchUpMillis: true, catchUpMillis + 1: false} {
		p := servingProcess(Options{})
		p.state = gathering
		p.CatchUp()
		own := p.awaitsConsumers(&message.Message{Expiry: p.now.Add(life)})
		p.set.TTL = Limit{Set: true, Value: life}
		if ofQueue := p.awaitsConsumers(&message.Message{}); own != want || ofQueue != want {
			t.Errorf("with %d ms to live, a message waits: %v by its own time, %v by the queue's; want %v", life, own, ofQueue, want)
		}
	}
}

func TestOnlyAShovelTakesOverFromItsOwnConsumer(t *testing.T) {
	const shovel = 1 | protocol.ResendMark
	a, b := &node{}, &node{}
	on := func(n *node, connection, channel uint64) *consumer {
		return &consumer{node: n, args: protocol.Consumer{Connection: connection, Channel: channel}}
	}
	for _, c := range []struct {
		name           string
		active, former *consumer
		want           bool
	}{
		{"on the same channel", on(a, 0, shovel), on(a, 0, shovel), true},
		{"on another channel", on(a, 0, shovel), on(a, 0, shovel+1), false},
		{"on another connection", on(a, 0, shovel), on(a, 1, shovel), false},
		{"on another node", on(a, 0, shovel), on(b, 0, shovel), false},
		{"ended before a failover on the same node", on(a, 0, shovel), &consumer{shovelNode: a}, true},
		{"ended before a failover on another node", on(a, 0, shovel), &consumer{shovelNode: b}, false},
		{"a client on the same channel", on(a, 1, 1), on(a, 1, 1), false},
	} {
		if got := c.active.replacesCarrier(c.former); got != c.want {
			t.Errorf("%s: the consumer takes over: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestMessagesOfEndedConsumersAreChargedToOneDummyForEachKind(t *testing.T) {
	a, b := &node{}, &node{}
	active, waiting := &consumer{node: a}, &consumer{node: a}
	all := turns{activeConsumer: active}
	holders := []*consumer{
		all.holder(active, a, false), all.holder(waiting, a, true), all.holder(waiting, a, false), all.holder(nil, a, false),
		all.holder(nil, b, false), all.holder(nil, a, true), all.holder(nil, a, true), all.holder(nil, b, true),
	}
	distinct := slices.Compact(holders)
	if len(distinct) != 5 || distinct[0] != active || distinct[1] != waiting || !slices.Equal(all.former, distinct[1:]) {
		t.Fatalf("the holders are %v, and the active consumer waits for %v", distinct, all.former)
	}
	for i, want := range []*node{nil, a, b} {
		if dummy := distinct[2+i]; !dummy.gone || dummy.shovelNode != want {
			t.Errorf("dummy %d is %+v", i, dummy)
		}
	}
}

func TestWhichCallsEndAQueue(t *testing.T) {
	for _, c := range []struct {
		op         protocol.Op
		autoDelete bool
		consumers  int
		want       bool
	}{
		{protocol.OpPrepareDelete, false, 2, true},
		{protocol.OpCancel, true, 1, true},
		{protocol.OpCancel, true, 2, false},
		{protocol.OpCancel, false, 1, false},
		{protocol.OpGet, true, 1, false},
	} {
		p := servingProcess(Options{AutoDelete: c.autoDelete})
		p.consumers.count = c.consumers
		if got := p.endsQueue(&protocol.Call{Op: c.op}); got != c.want {
			t.Errorf("%+v: the call ends the queue: %v", c, got)
		}
	}
}

func TestAutoDeleteQueueIsAboutToGoWithItsLastConsumer(t *testing.T) {
	pend := func(p *Process, op protocol.Op, n *node) {
		p.calls = []pendingCall{{node: n, call: &protocol.Call{Op: op}}}
	}
	for _, c := range []struct {
		name   string
		change func(*Process)
		want   bool
	}{
		{"the consumer stays", func(*Process) {}, false},
		{"it has left", func(p *Process) { p.consumers.count = 0 }, true},
		{"there never was one", func(p *Process) { p.consumers.count, p.lifetime.hadConsumer = 0, false }, false},
		{"it has left an ordinary queue", func(p *Process) { p.consumers.count, p.opt.AutoDelete = 0, false }, false},
		{"its cancel is due", func(p *Process) { pend(p, protocol.OpCancel, &node{}) }, true},
		{"its cancel is not due", func(p *Process) { pend(p, protocol.OpCancel, &node{paused: true}) }, false},
		{"another consumer stays", func(p *Process) { p.consumers.count = 2; pend(p, protocol.OpCancel, &node{}) }, false},
		{"a deletion waits, which may be refused", func(p *Process) { pend(p, protocol.OpPrepareDelete, &node{}) }, false},
	} {
		p := servingProcess(Options{AutoDelete: true})
		p.consumers.count, p.lifetime.hadConsumer = 1, true
		c.change(p)
		if got := p.aboutToGo(); got != c.want {
			t.Errorf("%s: the queue is about to go: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestCallIsDueOnceItsPublishIsHandled(t *testing.T) {
	for _, c := range []struct {
		arrived, handled uint64
		held, want       bool
	}{{4, 4, false, false}, {5, 0, false, true}, {6, 4, true, false}, {6, 5, true, true}} {
		p := servingProcess(Options{})
		n := &node{refs: map[uint64]*originState{1: {arrived: c.arrived, handledInSession: c.handled}}}
		if c.held {
			n.held.Push(protocol.PublishItem{})
		}
		p.calls = []pendingCall{{node: n, call: &protocol.Call{Op: protocol.OpGet, After: protocol.PublishRef{Ref: 1, Number: 5}}}}
		if got := p.hasServableGet(); got != c.want {
			t.Errorf("%+v: a get after publish 5 is due: %v", c, got)
		}
	}
}

func TestDeletionWaitsForLettersAnewLongAfterItsLastWait(t *testing.T) {
	p := servingProcess(Options{})
	p.letters.out = 1
	for _, step := range []struct {
		passed clock.Even
		want   bool
	}{{0, true}, {lettersTimeout - 1, true}, {lettersTimeout, false}, {2*lettersTimeout - 1, false}, {2 * lettersTimeout, true}} {
		p.now = 1000 + step.passed
		if got := p.awaitsLetters(); got != step.want {
			t.Errorf("after %d ms the deletion waits: %v, want %v", step.passed, got, step.want)
		}
	}
}

func TestOnlyLettersOfOldMessagesExtendTheWaitOfAnExpiry(t *testing.T) {
	for _, c := range []struct {
		seq   uint64
		calls int
		want  clock.Even
	}{{4, 0, 1000 + lettersTimeout}, {5, 0, 0}, {4, 1, 0}} {
		p := servingProcess(Options{})
		p.lifetime.expiringBelow, p.calls = 5, make([]pendingCall, c.calls)
		p.extendExpiryWait(c.seq)
		if got := p.lifetime.letterWaitDeadline; got != c.want {
			t.Errorf("%+v: the deadline is %d", c, got)
		}
	}
}

func TestQueueWakesAtTheEndOfCatchingUpOnlyForWaitingPublishes(t *testing.T) {
	for _, c := range []struct {
		waiting     bool
		until, want clock.Even
	}{{true, 1001, 1001}, {false, 1001, 0}, {true, 1000, 0}} {
		p := servingProcess(Options{})
		p.waiting, p.catchUpUntil = c.waiting, c.until
		if got := p.NextWakeTime(); got != c.want {
			t.Errorf("%+v: the queue wakes at %d", c, got)
		}
	}
}

func TestWhenAcknowledgementsAreWithheld(t *testing.T) {
	for _, c := range []struct {
		set             Settings
		throttled, want bool
	}{
		{Settings{}, false, false},
		{Settings{Reserve: true}, false, true},
		{Settings{Reserve: true}, true, false},
		{Settings{Majority: true}, true, true},
	} {
		p := servingProcess(Options{})
		p.set, p.tooFewInSync, p.peers = c.set, true, []*node{{throttled: c.throttled}}
		if got := p.withholdsAckRelease(); got != c.want {
			t.Errorf("with Reserve %v, Majority %v and throttled %v, they are withheld: %v", c.set.Reserve, c.set.Majority, c.throttled, got)
		}
	}
}

func TestLetterLeavesOnceItsBarrierIsStoredAndTheWindowHasRoom(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Process)
		want   bool
	}{
		{"the barrier is not stored", func(*Process) {}, false},
		{"it is stable", func(p *Process) { p.stable = 5 }, true},
		{"the present copies have it", func(p *Process) { p.stableWithheld = 5 }, true},
		{"they are no majority", func(p *Process) { p.stableWithheld, p.set.Majority = 5, true }, false},
		{"the window is full", func(p *Process) { p.stable, p.letters.outBytes = 5, 100 }, false},
	} {
		p := servingProcess(Options{Limits: Limits{LetterBytes: 100}})
		p.letters.barrier, p.letters.behindBarrier = 5, 1
		c.change(p)
		if got := p.letters.due(); got != c.want {
			t.Errorf("%s: the letter leaves: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestPausedNodeIsAwaitedUntilItsLastReceipt(t *testing.T) {
	p := servingProcess(Options{})
	for _, paused := range []bool{true, false} {
		n := &node{paused: paused, receiptsOwed: 2}
		n.sent.messages, p.peers = true, []*node{n}
		n.takeReceipt()
		if p.AwaitsPausedNode() != paused || !n.sent.messages {
			t.Errorf("with paused %v and one receipt owed: awaited %v, deliveries at risk %v", paused, p.AwaitsPausedNode(), n.sent.messages)
		}
		n.takeReceipt()
		if p.AwaitsPausedNode() || n.sent.messages == paused {
			t.Errorf("with paused %v and no receipt owed: awaited %v, deliveries at risk %v", paused, p.AwaitsPausedNode(), n.sent.messages)
		}
	}
}

func TestRegularConsumers(t *testing.T) {
	type visit struct {
		passed           clock.Even
		consumers        int
		settled, noAcked int
	}
	const many = info.MaxAssumedInProgress
	for _, c := range []struct {
		name   string
		since  clock.Even
		visits []visit
		want   bool
	}{
		{"one that stays and works", 1000, []visit{{stayMillis, 1, 1, 0}}, true},
		{"one that works without acknowledgements", 1000, []visit{{stayMillis, 1, 0, 1}}, true},
		{"one that has stayed too briefly", 1000, []visit{{stayMillis - 1, 0, 1, 0}}, false},
		{"one that stays idle", 1000, []visit{{stayMillis, 1, 0, 0}}, false},
		{"one that leaves after a long idle stay", 1000, []visit{{stayMillis, 0, 0, 0}}, true},
		{"none", 0, []visit{{stayMillis, 0, 0, 0}}, false},
		{"a job that comes back", 0, []visit{{0, 0, many, 0}, {stayMillis, 0, many + 1, 0}}, true},
		{"a job that has come once", 0, []visit{{stayMillis, 0, many + 1, 0}}, false},
	} {
		p := servingProcess(Options{})
		p.progress.consumerPresence.since = c.since
		var got bool
		for _, v := range c.visits {
			p.now, p.consumers.count, p.progress.consumerPresence.settled = 1000+v.passed, v.consumers, int64(v.settled)
			for range v.noAcked {
				p.stats.counters[info.DeliveredNoAck]++
			}
			got = p.hasRegularConsumers()
		}
		if got != c.want {
			t.Errorf("%s: the queue has regular consumers: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestRemovalDropsExactlyTheNotesOfItsRange(t *testing.T) {
	for last, want := range map[uint64][]uint64{3: {1, 5, 20}, 5: {1, 20}, 19: {1, 20}, 20: {1}} {
		n := notes{bySeq: map[uint64][]byte{1: {0}, 2: {0}, 3: {0}, 5: {0}, 20: {0}}}
		n.removed([]backingqueue.Range{{First: 2, Last: last}})
		if got := slices.Sorted(maps.Keys(n.bySeq)); !slices.Equal(got, want) {
			t.Errorf("the removal of 2 to %d leaves the notes of %v, want %v", last, got, want)
		}
	}
}

func TestConsecutivePositionsShareARange(t *testing.T) {
	var rs []backingqueue.Range
	r := priorities{levels: make([]level, 1)}
	for _, seq := range []uint64{3, 4, 5, 4, 7} {
		rs = addRange(rs, seq)
		r.add(0, seq)
	}
	var line []backingqueue.Range
	for r.levels[0].line.Len() > 0 {
		line = append(line, r.levels[0].line.Pop())
	}
	want := []backingqueue.Range{{First: 3, Last: 5}, {First: 4, Last: 4}, {First: 7, Last: 7}}
	if !slices.Equal(rs, want) || !slices.Equal(line, want) {
		t.Errorf("the ranges are %v, and those of a level %v; want %v", rs, line, want)
	}
}

func TestShorteningChangesOnlyRetriesThatWaitLonger(t *testing.T) {
	times := dueTimes{1: 10, 2: 20, 3: 30}
	w := waitlist{times: times}
	for seq, due := range times {
		w.add(seq, due)
	}
	var changed []uint64
	w.shorten(20, func(seq uint64, due clock.Even) { changed, times[seq] = append(changed, seq), due })
	if !slices.Equal(changed, []uint64{3}) || times[3] != 20 {
		t.Errorf("the times of %v were changed to %v", changed, times)
	}
}

func TestWhichLettersAreShelteredDuringAHold(t *testing.T) {
	for _, c := range []struct {
		kept     bool
		overflow Overflow
		want     bool
	}{{false, RejectPublish, true}, {true, RejectPublish, false}, {true, DropHead, true}} {
		p := servingProcess(Options{})
		p.set = Settings{Held: HeldBySeal, Overflow: c.overflow}
		if got := p.shelters(&originState{kept: c.kept}); got != c.want {
			t.Errorf("%+v: the letter is sheltered: %v", c, got)
		}
	}
}

func TestOnlyAChannelOfTheNodeItselfGivesMessagesBack(t *testing.T) {
	for id, want := range map[backingqueue.OriginID]bool{
		{Node: "a", Channel: protocol.GiveBackMark}:                true,
		{Node: "a", Channel: protocol.GiveBackMark, Connection: 1}: false,
		{Node: "a", Channel: 1}:                                    false,
	} {
		if got := (&originState{id: id}).returnsQuarantined(); got != want {
			t.Errorf("%+v gives messages back: %v", id, got)
		}
	}
}

func TestWaitingRestoreAddsNothingToAQueueThatTakesNoPublishes(t *testing.T) {
	for name, change := range map[string]func(*Process){
		"is frozen":              func(p *Process) { p.frozenBy = &node{} },
		"is being moved":         func(p *Process) { p.handingOver = true },
		"has too few in sync":    func(p *Process) { p.tooFewInSync = true },
		"is gathering its nodes": func(p *Process) { p.state = gathering },
	} {
		p := servingProcess(Options{})
		change(p)
		h := heldRestore{restore: Restore{p: p}, messages: make([]RestoreMessage, 1)}
		if _, result := h.takeNext(p); result != isWaiting {
			t.Errorf("a queue that %s gives the result %d", name, result)
		}
	}
}

func TestConfirmNamesOnlyPublishesOfThePresentSessionOfAnOpenChannel(t *testing.T) {
	for _, c := range []struct {
		name   string
		origin originState
		want   int
	}{
		{"such a publish", originState{handledInSession: 1}, 1},
		{"none has come in this session", originState{}, 0},
		{"the origin is of an earlier session", originState{handledInSession: 1, session: 9}, 0},
		{"the channel is closed", originState{handledInSession: 1, closing: true, stored: 2}, 0},
		{"it is confirmed already", originState{handledInSession: 1, confirmed: 1}, 0},
	} {
		p := servingProcess(Options{})
		c.origin.node = p.node(protocol.NodeID{Name: "a"})
		c.origin.node.open = true
		p.origins[c.origin.id] = &c.origin
		p.Confirmable(c.origin.id, 1)
		if len(p.outs) != c.want {
			t.Errorf("%s: %d confirms are sent, want %d", c.name, len(p.outs), c.want)
		}
	}
}

func TestConfirmHasAtMostBatchItemsResults(t *testing.T) {
	p := servingProcess(Options{Limits: Limits{BatchItems: 2}})
	n := p.node(protocol.NodeID{Name: "a"})
	n.open = true
	for ref := range uint64(3) {
		n.result(protocol.Result{Ref: ref, Last: 1})
	}
	if len(p.outs) != 2 {
		t.Errorf("three results are sent in %d messages, want 2", len(p.outs))
	}
}

func TestOnlyMissingMessagesOfAnOriginUpToANumberAreForgotten(t *testing.T) {
	a, b := backingqueue.OriginID{Node: "a"}, backingqueue.OriginID{Node: "b"}
	p := servingProcess(Options{})
	p.missing = map[missingKey]*missing{{a, 2}: {}, {a, 3}: {}, {b, 1}: {}}
	p.forgetMissingUpTo(a, 2)
	if left := slices.SortedFunc(maps.Keys(p.missing), compareMissing); !slices.Equal(left, []missingKey{{b, 1}, {a, 3}}) {
		t.Errorf("%v are left", left)
	}
}

func TestQueueBeginsToCountOnlyIfItHasNotCountedBefore(t *testing.T) {
	counts := struct{ AttemptMarker }{}
	for _, c := range []struct {
		before, after AttemptMarker
		want          bool
	}{{nil, counts, true}, {counts, counts, false}, {nil, nil, false}} {
		p := servingProcess(Options{Attempts: c.before})
		p.altered = &alterable{attempts: c.after}
		if got := p.adoptAltered(); got != c.want {
			t.Errorf("%+v: it begins to count: %v", c, got)
		}
	}
}

func TestOnlyARequeueByAConsumerIsAnAnswer(t *testing.T) {
	for _, c := range []struct {
		outcome  protocol.Outcome
		consumer *consumer
		want     bool
	}{{protocol.Requeued, &consumer{}, true}, {protocol.Requeued, nil, false}, {protocol.Acked, &consumer{}, false}} {
		p := servingProcess(Options{})
		p.noteOutcome(&unacked{consumer: c.consumer}, &protocol.Ack{Outcome: c.outcome, ByClient: true})
		if got := p.progress.rejections.answered; got != c.want {
			t.Errorf("%+v: it is an answer: %v", c, got)
		}
	}
}

func TestOnlyWhatAClientsConsumerSettlesShowsARegularConsumer(t *testing.T) {
	for _, c := range []struct {
		delivery unacked
		want     int64
	}{{unacked{consumer: &consumer{}}, 1}, {unacked{consumer: &consumer{}, carried: true}, 0}, {unacked{}, 0}} {
		p := servingProcess(Options{})
		p.noteSettled(1, &c.delivery, &protocol.Ack{Outcome: protocol.Acked})
		if got := p.progress.consumerPresence.settled; got != c.want {
			t.Errorf("%+v: %d messages count, want %d", c.delivery, got, c.want)
		}
	}
}
