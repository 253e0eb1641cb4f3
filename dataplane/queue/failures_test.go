package queue_test

import (
	"strconv"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// morning is a time that is far from 0, as on a real clock.
const morning clock.Even = 100_000_000

// workshop is a queue whose messages are numbered, and are settled on channel 1 of node c. Its clock begins at morning.
type workshop struct {
	*rig
	published int
}

func newWorkshop(t *testing.T) *workshop {
	w := &workshop{rig: newRig(t, queue.Options{})}
	w.at(morning)
	return w
}

// publish publishes so many messages, and returns their bodies.
func (w *workshop) publish(count int) (bodies []string) {
	for range count {
		w.published++
		bodies = append(bodies, strconv.Itoa(w.published))
		w.fill(strconv.Itoa(w.published))
	}
	return bodies
}

// settle publishes so many messages, which the consumer settles at once.
func (w *workshop) settle(count int, how func(r *rig, node string, channel uint64, bodies ...string)) {
	how(w.rig, "c", 1, w.publish(count)...)
}

// failFor has a consumer reject one message now, and the rest of count after millis.
func (w *workshop) failFor(millis int64, count int) {
	w.consume("c", 1, origin.Consume{})
	w.settle(1, (*rig).reject)
	w.at(w.now.Add(millis))
	w.settle(count-1, (*rig).reject)
}

func (w *workshop) wantFailing(when string, want bool) {
	w.t.Helper()
	wantEqual(w.t, "consumers are reported as failing "+when, w.proc.Rejections() != nil, want)
}

func TestTenRejectionsOverAMinuteAreReported(t *testing.T) {
	for _, c := range []struct {
		millis   int64
		count    int
		reported bool
	}{{60_000, 10, true}, {59_999, 10, false}, {60_000, 9, false}} {
		w := newWorkshop(t)
		w.failFor(c.millis, c.count)
		w.at(w.now + 5000)
		w.wantFailing("", c.reported)
	}
}

func TestRunOfRejectionsHasItsFigures(t *testing.T) {
	w := newWorkshop(t)
	w.failFor(60_000, 10)
	w.set(queue.Settings{DeadLetter: true})
	w.settle(3, (*rig).reject)
	w.proc.FailedBefore()
	w.settle(1, (*rig).ack)
	w.at(w.now + 2000)
	want := &info.Rejections{Run: info.Run{Messages: 12, First: 62_000, Last: 2000}, Acknowledged: 1, Discarded: 10}
	wantEqual(t, "run", w.proc.Rejections(), want)
}

func TestBurstOfRejectionsIsReportedAfterAMinute(t *testing.T) {
	for _, count := range []int{99, 100} {
		w := newWorkshop(t)
		w.failFor(0, count)
		w.at(morning + 59_999)
		w.wantFailing("within the minute", false)
		w.at(morning + 60_000)
		w.wantFailing("after the minute", count == 100)
	}
}

func TestOperatorWhoDiscardsManyIsNoFailingConsumer(t *testing.T) {
	w := newWorkshop(t)
	for _, b := range w.publish(100) {
		w.get("c", 1)
		w.reject("c", 1, b)
	}
	w.at(morning + 60_000)
	w.wantFailing("", false)
}

func TestAcknowledgementsOutweighRejections(t *testing.T) {
	for _, c := range []struct {
		rejected, acked int
		reported        bool
	}{{19, 2, true}, {18, 2, false}, {200, 9, true}, {200, 10, false}} {
		for _, noAck := range []bool{false, true} {
			w := newWorkshop(t)
			w.failFor(60_000, c.rejected)
			w.consume("c", 1, origin.Consume{Tag: "better", Priority: 1, NoAck: noAck})
			w.settle(c.acked, (*rig).ack)
			w.wantFailing("", c.reported)
		}
	}
}

func TestRunOfRejectionsEndsWithTime(t *testing.T) {
	for acked, lasts := range []clock.Even{3600_000, 15_000} {
		w := newWorkshop(t)
		w.failFor(60_000, 10)
		w.settle(acked, (*rig).ack)
		w.at(w.now + lasts)
		w.wantFailing("at the last moment", true)
		w.at(w.now + 1)
		w.wantFailing("afterwards", false)
	}
}

func TestOnlyReturnsThatAConsumerAsksForCountAsFailures(t *testing.T) {
	for name, c := range map[string]struct {
		channel  uint64
		how      origin.Return
		get      bool
		reported bool
	}{
		"nack":           {channel: 1, how: origin.Return{ByClient: true}, reported: true},
		"not asked for":  {channel: 1, how: origin.Return{Cause: protocol.Failed}},
		"no penalty":     {channel: 1, how: origin.Return{ByClient: true, Cause: protocol.NoPenalty}},
		"shovel":         {channel: protocol.ResendMark | 1, how: origin.Return{ByClient: true}},
		"a look at them": {channel: 1, how: origin.Return{ByClient: true}, get: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorkshop(t)
			if !c.get {
				w.consume("c", c.channel, origin.Consume{})
			}
			for range 11 {
				bodies := w.publish(1)
				w.get("c", c.channel)
				w.atts["c"].Return(ch(c.channel), w.idsOf("c", bodies), c.how)
				w.run()
				w.get("c", 2)
				w.at(w.now + 6000)
			}
			w.wantFailing("", c.reported)
		})
	}
}

func TestOneMessageThatBlocksABacklogIsReported(t *testing.T) {
	for _, c := range []struct {
		behind, returns int
		reported        bool
	}{{10, 10, true}, {9, 10, false}, {10, 9, false}} {
		w := newWorkshop(t)
		w.consume("c", 1, origin.Consume{Prefetch: 1})
		w.publish(1 + c.behind)
		for range c.returns {
			w.at(w.now + 10_000)
			w.requeue("c", 1, "1")
		}
		w.wantFailing("", c.reported)
	}
}

func TestQueueIsNotSteadyWhileAFindingMayEnd(t *testing.T) {
	for _, count := range []int{9, 10} {
		w := newWorkshop(t)
		w.failFor(60_000, count)
		for range 20 {
			w.at(w.now + 60_000)
		}
		wantEqual(t, "steady", w.proc.Counters().IsStable, count < 10)
		w.at(w.now + 3600_000)
		wantEqual(t, "steady after the run", w.proc.Counters().IsStable, true)
	}
}

func TestFullQueueIsReportedOnceItsLimitHasCostAMessage(t *testing.T) {
	for _, c := range []struct {
		settings queue.Settings
		want     info.Overflow
	}{
		{queue.Settings{MaxLength: limit(2)}, info.Overflow{}},
		{queue.Settings{MaxBytes: limit(5), DeadLetter: true}, info.Overflow{Lettered: true}},
		{queue.Settings{MaxBytes: limit(5), Overflow: queue.RejectPublish, DeadLetter: true}, info.Overflow{Refuses: true}},
		{queue.Settings{MaxLength: limit(2), Overflow: queue.RejectPublishDLX}, info.Overflow{Refuses: true}},
		{queue.Settings{MaxLength: limit(2), Overflow: queue.RejectPublishDLX, DeadLetter: true}, info.Overflow{Refuses: true, Lettered: true}},
	} {
		w := newWorkshop(t)
		w.set(c.settings)
		w.fill("aa bb")
		wantEqual(t, "before a message is lost", w.proc.Overflow(), nil)
		w.fill("cc")
		w.at(morning + 60_000)
		wantEqual(t, "while it is full", w.proc.Overflow(), &c.want)
		w.fill("dd")
		w.get("c", 1)
		w.at(morning + 119_999)
		wantEqual(t, "shortly after it was full", w.proc.Overflow(), &c.want)
		w.at(morning + 120_000)
		wantEqual(t, "a minute later", w.proc.Overflow(), nil)
	}
}

func TestQueueWithRoomForAnAverageMessageIsNotFull(t *testing.T) {
	w := newWorkshop(t)
	w.set(queue.Settings{MaxBytes: limit(10)})
	w.fill("aa bb cc dd ee ff")
	w.at(morning + 60_000)
	wantEqual(t, "without room", w.proc.Overflow(), &info.Overflow{})
	w.get("c", 1)
	wantEqual(t, "with room for one message", w.proc.Overflow(), nil)
}

// A consumer that crashes has rejected nothing.
func TestRunWithoutAnAnswerIsNoRunOfRejections(t *testing.T) {
	w := newWorkshop(t)
	w.publish(20)
	for channel := range uint64(15) {
		w.consume("c", channel+1, origin.Consume{Prefetch: 1})
		w.at(w.now.Add(6000))
		w.atts["c"].CloseChannel(ch(channel + 1))
		w.run()
	}
	if r := w.proc.Rejections(); r == nil || !r.Unanswered {
		t.Fatalf("after crashes the run is %+v, want it unanswered", r)
	}
	_, returns := w.proc.StateOf(w.proc.ConsumerProgress().PoisonSeq)
	wantEqual(t, "returns of the poison message", returns, 15)
	w.consume("c", 20, origin.Consume{Prefetch: 1})
	w.reject("c", 20, "1")
	wantEqual(t, "unanswered after a rejection", w.proc.Rejections().Unanswered, false)
}
