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

func (f *fake) ConsumerStats() queue.ConsumerStats { return f.consumerStats }

func (f *fake) KeepConsumerStats(s queue.ConsumerStats) { f.consumerStats = s }

// task has a client get a new message, and acknowledge it after millis.
func (w *workshop) task(millis int64) {
	bodies := w.publish(1)
	w.get("c", 1)
	w.at(w.now.Add(millis))
	w.ack("c", 1, bodies...)
}

func (w *workshop) wantTaskTimes(usual, longest int64) {
	w.t.Helper()
	work := w.proc.ConsumerProgress()
	wantEqual(w.t, "usual and longest time", [2]int64{work.Usual, work.Longest}, [2]int64{usual, longest})
}

func (w *workshop) wantTrend(period, change, finished, repeats int64) {
	w.t.Helper()
	work := w.proc.ConsumerProgress()
	got := [4]int64{work.Period, work.Change, work.Finished, work.Repeats}
	wantEqual(w.t, "period, change, finished and repeats", got, [4]int64{period, change, finished, repeats})
}

func TestTrendCoversAtLeastFifteenSeconds(t *testing.T) {
	w := newWorkshop(t)
	w.publish(6)
	w.finish("1")
	w.called(w.atts["c"].Get(ch(1), true))
	w.consume("c", 1, origin.Consume{Prefetch: 1})
	for range 3 {
		w.requeue("c", 1, "3")
	}
	for _, passed := range []int64{10_000, 15_000, 29_999} {
		w.at(morning.Add(passed))
		w.wantTrend(passed, 4, 2, 2)
	}
	w.at(morning + 30_000)
	w.publish(1)
	w.wantTrend(15_000, 1, 0, 0)
	w.at(morning + 100_000)
	w.wantTrend(15_000, 0, 0, 0)
	wantEqual(t, "last time without a ready message", w.proc.ConsumerProgress().Dry, morning)
	w.at(morning) // the clock is set back
	w.wantTrend(0, 0, 0, 0)
}

func TestLongTasksLengthenTheTrend(t *testing.T) {
	w := newWorkshop(t)
	w.task(50_000)
	w.at(w.now + 1000_000)
	w.wantTrend(100_000, 0, 0, 0)
}

func TestTaskTimesAreAveragedAndTheLongestIsKeptForADay(t *testing.T) {
	w := newWorkshop(t)
	w.task(1600)
	w.wantTaskTimes(1600, 1600)
	w.task(3200)
	w.wantTaskTimes(1700, 3200)
	w.at(w.now + 24*3600_000 - 100)
	w.task(100)
	w.wantTaskTimes(1600, 3200)
	w.task(1600)
	w.wantTaskTimes(1600, 1600)
}

func TestWaitingBehindALargePrefetchIsNoWork(t *testing.T) {
	w := newWorkshop(t)
	w.consume("c", 1, origin.Consume{})
	for _, b := range w.publish(2 * info.MaxAssumedInProgress) {
		w.at(w.now + 100)
		w.ack("c", 1, b)
	}
	wantEqual(t, "longest time", w.proc.ConsumerProgress().Longest, 100*info.MaxAssumedInProgress)
}

func TestNewMasterTimesOnlyTasksWhoseBeginningItKnows(t *testing.T) {
	w := newWorkshop(t)
	w.consume("c", 1, origin.Consume{})
	w.publish(info.MaxAssumedInProgress + 3)
	w.failover("b", len(w.b.log), true)
	w.at(w.now + 700)
	w.ack("c", 1, "1")
	w.wantTaskTimes(0, 0)
	w.at(w.now + 300)
	w.ack("c", 1, "2")
	w.wantTaskTimes(300, 300)
	w.at(w.now + 900)
	w.ack("c", 1, "3") // so few may be worked at in parallel
	w.wantTaskTimes(300, 300)
}

func TestWorkNamesTheConsumersThatHoldMessages(t *testing.T) {
	w := newWorkshop(t)
	w.consume("c", 1, origin.Consume{Tag: "slow", Prefetch: 1})
	w.publish(1)
	wantEqual(t, "the fullest while nobody holds several", w.proc.ConsumerProgress().Fullest, nil)
	w.at(morning + 1000)
	w.consume("b", 2, origin.Consume{Tag: "full", Prefetch: 3})
	w.publish(3)
	w.consume("c", protocol.ResendMark|3, origin.Consume{Tag: "shovel", Prefetch: 4})
	w.publish(4)
	w.at(morning + 2000)
	w.ack("b", 2, "2")
	w.consume("c", 4, origin.Consume{Tag: "idle"})
	slow := info.UnackedConsumer{
		Channel: info.PID{Node: "c", Creation: 1, ID: 1, Serial: 1}, Tag: "slow", Messages: 1, Since: morning, Reached: morning, Prefetch: 1,
	}
	full := info.UnackedConsumer{
		Channel: info.PID{Node: "b", Creation: 1, ID: 1, Serial: 2}, Tag: "full", Messages: 2,
		Since: morning + 2000, Reached: morning + 1000, Prefetch: 3,
	}
	wantEqual(t, "quiet consumers", w.proc.ConsumerProgress().Quiet, []info.UnackedConsumer{slow, full})
	wantEqual(t, "the fullest", w.proc.ConsumerProgress().Fullest, &full)
	w.failover("b", len(w.b.log), true)
	wantEqual(t, "quiet since before this master", w.proc.ConsumerProgress().Quiet[0].Earlier, true)
}

func TestHoldingsTellTheAgeOfEachConsumersOldestMessage(t *testing.T) {
	w := newWorkshop(t)
	w.consume("c", 1, origin.Consume{Prefetch: 2})
	w.publish(1)
	w.failover("b", len(w.b.log), true)
	w.at(morning + 2000)
	w.publish(2)
	w.consume("c", 2, origin.Consume{})
	w.at(morning + 5000)
	wantEqual(t, "holdings", w.proc.UnackedStats(), []info.UnackedStats{
		{Consumer: info.ConsumerID{Node: "c", Incarnation: 1, Number: 1}, Messages: 2, Age: 5, AgeAtLeast: true},
		{Consumer: info.ConsumerID{Node: "c", Incarnation: 1, Number: 2}, Messages: 1, Age: 3},
	})
}

func TestOldestReturnedMessageIsFollowedWhileItStays(t *testing.T) {
	w := newWorkshop(t)
	want := func(when string, want info.RequeueStats) {
		t.Helper()
		wantEqual(t, when, w.proc.ConsumerProgress().Poison, want)
	}
	w.publish(3)
	w.get("c", 1)
	w.requeue("c", 1, "1")
	want("after a look", info.RequeueStats{})
	w.consume("c", 1, origin.Consume{})
	w.requeue("c", 1, "2")
	w.at(morning + 10)
	w.requeue("c", 1, "2", "3")
	want("the older of two", info.RequeueStats{Times: 2, First: morning, Last: morning + 10})
	w.atts["c"].Return(ch(1), w.idsOf("c", []string{"1"}), origin.Return{ByClient: true, Cause: protocol.Failed})
	w.run()
	want("a still older one", info.RequeueStats{Times: 1, First: morning + 10, Last: morning + 10})
	w.ack("c", 1, "1")
	want("after it has left", info.RequeueStats{})
	w.atts["c"].CloseChannel(ch(1))
	w.run()
	want("after its worker has gone", info.RequeueStats{Times: 1, First: morning + 10, Last: morning + 10, Abandoned: true})
}

func TestGetAttendsToAQueue(t *testing.T) {
	w := newWorkshop(t)
	w.task(500)
	attended := w.now
	w.at(w.now + 1000)
	wantEqual(t, "attended", w.proc.ConsumerProgress().Attended, attended)
}

func TestQueueHasConsumersOfItsOwnWhenTheyStayOrComeBack(t *testing.T) {
	leave := func(w *workshop) { w.called(w.atts["c"].Cancel(ch(1), "")) }
	stay := func(millis clock.Even, tasks int) func(*workshop) {
		return func(w *workshop) {
			w.consume("c", 1, origin.Consume{})
			w.settle(tasks, (*rig).ack)
			w.at(w.now + millis)
		}
	}
	pause := func(millis clock.Even) func(*workshop) { return func(w *workshop) { w.at(w.now + millis) } }
	type steps []func(*workshop)
	for name, c := range map[string]struct {
		steps    steps
		consumed bool
	}{
		"works for a minute":      {steps{stay(60_000, 1)}, true},
		"works for less":          {steps{stay(59_999, 1), leave, pause(60_000)}, false},
		"only waits":              {steps{stay(60_000, 0)}, false},
		"waits and leaves":        {steps{stay(60_000, 0), leave}, true},
		"comes back":              {steps{stay(0, info.MaxAssumedInProgress), leave, pause(60_000), stay(0, 1)}, true},
		"comes back early":        {steps{stay(0, info.MaxAssumedInProgress), leave, pause(59_999), stay(0, 1)}, false},
		"comes back for a few":    {steps{stay(0, info.MaxAssumedInProgress-1), leave, pause(60_000), stay(0, 1)}, false},
		"takes many in one visit": {steps{stay(0, 2*info.MaxAssumedInProgress), leave, pause(60_000)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorkshop(t)
			for _, step := range c.steps {
				step(w)
			}
			wantEqual(t, "consumed", w.proc.ConsumerProgress().Consumed, c.consumed)
			w.failover("b", len(w.b.log), true)
			wantEqual(t, "consumed, for the next master", w.proc.ConsumerProgress().Consumed, c.consumed)
		})
	}
}

func TestTaskTimesAreStoredOnlyWhenTheyHaveChangedMuch(t *testing.T) {
	w := newWorkshop(t)
	for i, step := range []struct{ pause, task, storedLongest int64 }{
		{0, 100, 100},       // the first
		{0, 300, 100},       // too soon
		{59_600, 100, 300},  // a minute after the first
		{60_000, 600, 300},  // only twice as long
		{0, 601, 601},       // more than twice as long
		{0, 15_000, 601},    // too soon, and still a short task
		{0, 16_000, 16_000}, // a long task
		{0, 20_000, 16_000}, // only a quarter longer
		{0, 20_001, 20_001},
	} {
		w.at(w.now.Add(step.pause))
		w.task(step.task)
		wantEqual(t, "stored longest time after task "+strconv.Itoa(i), w.b.consumerStats.Longest, step.storedLongest)
	}
	usual := w.proc.ConsumerProgress().Usual
	w.failover("b", len(w.b.log), true)
	w.wantTaskTimes(usual, 20_001)
}

func TestMessageIsNotBlamedForAReturnThatNoClientCaused(t *testing.T) {
	for name, excuse := range map[string]func(w *workshop){
		"the client has not seen it": func(w *workshop) { w.atts["c"].MarkUnseen(ch(1), w.idsOf("c", []string{"1"})) },
		"without penalty":            func(w *workshop) { w.atts["c"].RequeueWithoutPenalty(ch(1)) },
	} {
		w := newWorkshop(t)
		w.publish(1)
		w.consume("c", 1, origin.Consume{})
		excuse(w)
		w.atts["c"].CloseChannel(ch(1))
		w.run()
		wantEqual(t, name, w.proc.ConsumerProgress().Poison, info.RequeueStats{})
	}
}
