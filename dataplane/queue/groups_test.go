package queue_test

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/base/memory"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// byWord takes a body without its digits for the key.
type byWord struct{}

func (byWord) Of(m *message.Message) string { return strings.TrimRight(string(m.Body), "0123456789") }

func fair() queue.Settings { return queue.Settings{Groups: queue.Groups{Key: byWord{}}} }
func ordered() queue.Settings {
	return queue.Settings{Groups: queue.Groups{Key: byWord{}, Ordered: true}}
}

// grouped returns a queue whose backlog precedes its settings.
func grouped(t *testing.T, opt queue.Options, s queue.Settings, bodies string) *rig {
	r := newRig(t, opt)
	r.fill(bodies)
	r.set(s)
	r.stable()
	return r
}

func (r *rig) wantGroups(want info.Groups) {
	r.t.Helper()
	got := *r.proc.GroupFigures()
	got.Ordered, got.Memory = false, 0
	wantEqual(r.t, "the figures of the groups", got, want)
}

func TestKeysTakeTurns(t *testing.T) {
	for _, reads := range []int{0, 1} {
		r := grouped(t, queue.Options{Limits: queue.Limits{FlushReads: reads}}, fair(), "x1 x2 x3 y1 y2")
		r.fill("z1 x4 7")
		r.wantGroups(info.Groups{Keys: 4, Keyless: 1})
		r.consume("b", 2, origin.Consume{})
		r.want("b2 x1", "b2 y1", "b2 z1", "b2 7", "b2 x2", "b2 y2", "b2 x3", "b2 x4")
		r.ack("b", 2, "x1", "x2", "x3", "x4", "y1", "y2", "z1", "7")
		r.wantGroups(info.Groups{})
	}
}

func TestRequeuedMessageReturnsToTheFrontOfItsKey(t *testing.T) {
	r := grouped(t, queue.Options{Attempts: inBody{}}, fair(), "x1 x2 y1")
	r.consume("b", 2, origin.Consume{Prefetch: 1})
	r.want("b2 x1-0")
	r.requeue("b", 2, "x1-0")
	r.want("b2 y1-0")
	r.ack("b", 2, "y1-0")
	r.want("b2 x1-1 again")
}

func TestOrderedKeyHasOneMessageOutstanding(t *testing.T) {
	r := grouped(t, queue.Options{}, ordered(), "x1 x2 x3 y1 y2")
	r.consume("b", 2, origin.Consume{})
	r.want("b2 x1", "b2 y1")
	r.wantGroups(info.Groups{Keys: 2, BlockedKeys: 2, BlockedMessages: 3})
	r.get("c", 1)
	r.want()
	r.requeue("b", 2, "x1")
	r.want("b2 x1 again")
	r.ack("b", 2, "y1")
	r.want() // the removal is not on the disks yet
	r.stable()
	r.want("b2 y2")
}

func TestOrderedKeyWaitsUntilItsMessageIsOnTheDisks(t *testing.T) {
	r := grouped(t, queue.Options{}, ordered(), "")
	r.pub("b", 1, "x1")
	r.get("c", 1)
	r.want()
	r.stable()
	r.want("b1 confirmed 1-1", "c1 x1")
}

// Without the barrier, x2 would be outstanding when x1 comes again.
func TestAcknowledgementThatDiesWithTheMasterReordersNoKey(t *testing.T) {
	r := grouped(t, queue.Options{}, ordered(), "x1 x2")
	r.get("a", 2)
	r.want("a2 x1")
	r.consume("b", 2, origin.Consume{})
	r.stable()
	kept := len(r.b.log)
	r.ack("a", 2, "x1")
	r.want()
	r.failover("b", kept, true)
	r.stable()
	r.want("b2 x1 again")
}

func TestNewMasterLearnsWhichKeysAreBlocked(t *testing.T) {
	r := grouped(t, queue.Options{}, ordered(), "x1 x2 y1")
	r.get("c", 1)
	r.want("c1 x1")
	r.failover("b", len(r.b.log), true)
	r.consume("b", 2, origin.Consume{})
	r.stable()
	r.want("b2 y1")
	r.ack("c", 1, "x1")
	r.stable()
	r.want("b2 x2")
}

func TestRetryAndDeadLetterHoldUpOnlyTheirKeys(t *testing.T) {
	s := retrying()
	s.Groups, s.DeadLetter = ordered().Groups, true
	r := grouped(t, queue.Options{}, s, "x1 x2 x3 y1 y2 z1 z2")
	r.at(1000)
	r.consume("b", 2, origin.Consume{Tag: "worker "})
	r.want("b2 worker x1-0", "b2 worker y1-0", "b2 worker z1-0")
	r.requeue("b", 2, "x1-0")
	r.reject("b", 2, "y1-0")
	r.stable()
	r.want(letterOf("y1", queue.ReasonRejected))

	report := r.proc.KeyReport()
	wantEqual(t, "the consumers without a prefetch limit", report.UnlimitedConsumers, 1)
	var described []string
	for _, g := range append(report.Longest, *report.LongestBlocked) {
		described = append(described, fmt.Sprint(*g.Key, " ", g.Messages, " ", g.Blocker.State, " ", g.Blocker.RetryIn, " ", g.Blocker.ConsumerTag))
	}
	wantEqual(t, "the longest groups", described, []string{"x 2 delayed 100 ", "y 1 dead_letter 0 ", "z 1 unacknowledged 0 worker ", "x 2 delayed 100 "})

	r.must(r.proc.LettersDone(positions(r.letters...)))
	r.want()
	r.stable()
	r.want("removedLetter 1", "b2 worker y2-0")
	r.at(1100)
	r.want("b2 worker x1-1 again")
}

func TestFloodPushesOutOnlyItsOwnMessages(t *testing.T) {
	for _, s := range []queue.Settings{fair(), ordered()} {
		s.MaxLength = limit(5)
		r := grouped(t, queue.Options{}, s, "quiet1")
		r.fill("x1 y1 x2 y2 x3 y3 x4 y4")
		r.wantHeld("quiet1 x3 y3 x4 y4")
		r.fill("a1 b1 c1") // once all keys are equally long, the oldest message goes
		r.wantHeld("x4 y4 a1 b1 c1")
		r.wantGroups(info.Groups{Keys: 5})
	}
}

func TestFloodOfLargeMessagesPushesOutNoSmallOnes(t *testing.T) {
	large := strings.Repeat("0", 30)
	for _, s := range []queue.Settings{fair(), ordered()} {
		s.MaxBytes = limit(100)
		r := grouped(t, queue.Options{}, s, "a1 a2 a3 a4 a5")
		r.fill("x1" + large + " x2" + large + " x3" + large + " x4" + large)
		r.wantHeld("a1 a2 a3 a4 a5 x3" + large + " x4" + large)
	}
}

func TestDeliveredAndRequeuedBytesCountForTheirKey(t *testing.T) {
	s := fair()
	s.MaxBytes = limit(20)
	r := grouped(t, queue.Options{}, s, "x1000000000 x2 a1 a2")
	r.get("c", 1)
	r.fill("a3 a4 a5 a6 a7 a8 a9 b1")
	r.wantHeld("x1000000000 x2 a2 a3 a4 a5 a6 a7 a8 a9 b1")
	r.requeue("c", 1, "x1000000000")
	r.stable()
	r.wantHeld("x2 a4 a5 a6 a7 a8 a9 b1") // x has 13 bytes, so a goes first from 16 to 12
}

func TestFloodPushesOutNoRetryOfAnotherKey(t *testing.T) {
	s := retrying()
	s.Groups, s.MaxLength = fair().Groups, limit(3)
	r := grouped(t, queue.Options{}, s, "quiet1")
	r.get("c", 1)
	r.requeue("c", 1, "quiet1-0")
	r.fill("x1 x2 x3 x4")
	r.wantHeld("quiet1 x3 x4")
}

func TestOrderedKeyAtItsLengthLimitIsStillServed(t *testing.T) {
	s := ordered()
	s.MaxLength = limit(2)
	r := grouped(t, queue.Options{}, s, "x1 x2")
	r.pub("b", 1, "x3") // drops x1, and nothing becomes stable
	r.consume("c", 1, origin.Consume{})
	r.want("c1 x2")
}

func TestFullQueueOfBlockedKeysRefusesPublishes(t *testing.T) {
	s := ordered()
	s.MaxLength, s.Overflow = limit(1), queue.RejectPublish
	r := grouped(t, queue.Options{}, s, "x1 x2")
	r.consume("c", 1, origin.Consume{})
	r.want("c1 x1")
	r.pub("a", 1, "y1")
	r.stable()
	r.want("a1 nacked 1-1")
}

func TestMessagesExpireBehindABlockedKeyAfterTheirChance(t *testing.T) {
	s := ordered()
	s.TTL = limit(0)
	r := grouped(t, queue.Options{}, s, "")
	r.at(1000)
	r.consume("c", 1, origin.Consume{})
	r.pub("b", 1, "x1", "x2")
	r.stable()
	r.want("b1 confirmed 1-2", "c1 x1")
	r.wantHeld("x1")
	r.ack("c", 1, "x1")
	r.wantGroups(info.Groups{})
}

func TestPurgeLeavesAKeyBlocked(t *testing.T) {
	r := grouped(t, queue.Options{}, ordered(), "x1 x2 y1 y2")
	r.get("c", 1)
	r.called(r.atts["b"].Purge(ch(2)))
	r.fill("x3 y3")
	r.consume("b", 2, origin.Consume{})
	r.want("b2 y3")
}

func TestOperatorsRemovalsLeaveTheCountsExact(t *testing.T) {
	r := grouped(t, queue.Options{}, ordered(), "x1 x2 x3 x4 x5 y1 y2 z1")
	r.get("c", 1)
	r.want("c1 x1")
	for _, seq := range []uint64{3, 4, 6, 8} {
		r.proc.Lend(seq, 2)
	}
	r.consume("b", 2, origin.Consume{})
	r.want() // a lent message holds up its key
	r.proc.PutBack(6)
	r.proc.Discard([]uint64{3, 4, 8}, true)
	r.want("b2 y1")
	r.wantGroups(info.Groups{Keys: 2, BlockedKeys: 2, BlockedMessages: 3})
	r.ack("c", 1, "x1")
	r.stable()
	r.ack("b", 2, "x2")
	r.stable()
	r.want("b2 x2", "b2 x5")
}

// regaining is a queue.Copies.
type regaining bool

func (r *regaining) MayRegain() bool { return bool(*r) }

func TestOrderedQueueServesOnlyWhatPrecedesItsLateMessages(t *testing.T) {
	copies := new(regaining(true))
	r := grouped(t, queue.Options{Copies: copies}, ordered(), "x1 y1 z1 y2 z2")
	r.promoteWithout(2, 3)
	r.consume("b", 2, origin.Consume{})
	r.stable()
	r.want("b2 x1")
	r.wantGroups(info.Groups{Keys: 3, BehindLate: 2})
	r.regain(2)
	r.stable()
	r.stable()
	r.want("b2 y1 again")
	*copies = false
	r.run()
	r.stable()
	r.want("b2 z2")
}

func TestFairQueueGoesOnWithoutItsLateMessages(t *testing.T) {
	r := grouped(t, queue.Options{Copies: new(regaining(true))}, fair(), "x1 x2")
	r.promoteWithout(1)
	r.consume("b", 2, origin.Consume{})
	r.want("b2 x2")
	r.regain(1)
	r.want("b2 x1 again")
}

func TestKeysBeyondTheMemoryShareGroupsAndKeepTheirOrder(t *testing.T) {
	pool := memory.NewPool(1)
	r := grouped(t, queue.Options{KeyMemory: pool}, ordered(), "x1 y1")
	r.wantGroups(info.Groups{Keys: 2, SharedGroups: 1})
	r.consume("b", 2, origin.Consume{})
	r.want("b2 x1", "b2 y1")
	r.ack("b", 2, "x1")
	r.pub("c", 1, "y2", "z1") // there is room for one key again
	r.stable()
	r.want("b2 z1", "c1 confirmed 1-2")
	r.proc.Resign()
	wantEqual(t, "the memory of keys after the term", pool.Used(), 0)
}

func TestRemovingThePolicyRestoresTheOrderOfArrival(t *testing.T) {
	pool := memory.NewPool(1 << 20)
	r := grouped(t, queue.Options{KeyMemory: pool}, ordered(), "x1 x2 x3 y1")
	r.consume("b", 2, origin.Consume{})
	r.want("b2 x1", "b2 y1")
	r.set(queue.Settings{})
	r.want("b2 x2", "b2 x3")
	wantEqual(t, "the memory of keys", pool.Used(), 0)
}

func TestPurgeRepeatsNoDeliveryWithoutAcknowledgement(t *testing.T) {
	s := fair()
	s.TTL = limit(1000)
	r := newRig(t, queue.Options{Limits: queue.Limits{FlushDeliveries: 1, CallDelay: 1}})
	r.set(s)
	r.fill("x1 x2 x3 x4 x5 x6")
	r.set(queue.Settings{Groups: s.Groups, TTL: s.TTL, Paused: true})
	r.consume("c", 1, origin.Consume{NoAck: true})
	r.proc.Configure(s)
	r.called(r.atts["b"].Purge(ch(2)))
	r.want("c1 x1", "c1 x2")
}

func TestFloodOfRetriesPushesOutNoReadyMessageOfAnotherKey(t *testing.T) {
	s := retrying()
	s.Groups, s.MaxLength = fair().Groups, limit(5)
	r := grouped(t, queue.Options{}, s, "x1 x2 x3")
	for _, body := range []string{"x1-0", "x2-0", "x3-0"} {
		r.get("c", 1)
		r.requeue("c", 1, body)
	}
	r.fill("y1 y2 x4")
	r.wantHeld("x2 x3 y1 y2 x4")
}

func TestLargeRetriesBehindASmallOnePushOutNoReadyMessage(t *testing.T) {
	large := "x2" + strings.Repeat("0", 30)
	s := retrying()
	s.Groups, s.MaxBytes = fair().Groups, limit(40)
	r := grouped(t, queue.Options{}, s, "x1 "+large)
	for _, body := range []string{"x1-0", large + "-0"} {
		r.get("c", 1)
		r.requeue("c", 1, body)
	}
	r.fill("a1 a2 a3 a4 a5")
	r.wantHeld("a1 a2 a3 a4 a5")
}

func TestKeyWaitsForTheRemovalOfItsReadyMessage(t *testing.T) {
	r := grouped(t, queue.Options{}, ordered(), "x1 x2")
	r.proc.Lend(1, 2)
	r.proc.Discard([]uint64{1}, true)
	r.consume("b", 2, origin.Consume{})
	r.want()
	r.stable()
	r.want("b2 x2")
}

func TestBlockedKeysNeitherStopNorDrainAFederationLink(t *testing.T) {
	r := grouped(t, queue.Options{Limits: queue.Limits{PublishCount: 3}}, ordered(), "x1 x2")
	r.consume("b", 2, origin.Consume{})
	wantEqual(t, "the demand with a blocked key", r.proc.Demand(), queue.Demand{Consumers: true, Waiting: true})
	r.fill("x3 x4")
	wantEqual(t, "the demand with a long backlog", r.proc.Demand(), queue.Demand{Consumers: true})
}
