package why

import (
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

const now = 10_000_000

// judged checks the verdict on a queue. Without a cause there must be none.
func judged(t *testing.T, name string, q Queue, cause string, trouble bool, text string) {
	t.Helper()
	var got admin.BacklogDiagnosis
	if b := Backlog(q, func(info.PID) Client { return Client{} }); b != nil {
		got = *b
	}
	if got.Cause != cause || got.NeedsAttention != trouble || !strings.Contains(got.Text, text) {
		t.Errorf("%s: the verdict is %+v, want %q, trouble %v and %q", name, got, cause, trouble, text)
	}
}

func TestRetriesThatAllFail(t *testing.T) {
	delaying := func(messages uint64, r info.RequeueStats) Queue {
		return Queue{Figures: info.Figures{
			Messages: messages, MessagesDelayed: messages, Consumers: 1, OldestAge: 200, ConsumerProgress: &info.ConsumerProgress{Now: now, Dry: now, Retries: r},
		}}
	}
	long := info.RequeueStats{Times: 90, First: now - 180_000, Last: now - 1000}
	judged(t, "many", delaying(64, long), admin.BacklogReturning, true, "The same messages keep coming back: in the last 3 minutes, 90 delayed")
	judged(t, "few", delaying(3, long), admin.BacklogReturning, false, "has 3 messages")
	judged(t, "others are finished", delaying(64, info.RequeueStats{}), "", false, "")
	judged(t, "one burst", delaying(64, info.RequeueStats{Times: 64, First: now - 180_000, Last: now - 179_000}), "", false, "")
	deserted := delaying(64, long)
	deserted.Consumers, deserted.MessagesDelayed, deserted.MessagesReady = 0, 0, 64
	judged(t, "deserted", deserted, admin.BacklogNoConsumer, false, "has no consumer")
}

func TestDesertedQueueWhoseMessagesExpireYoung(t *testing.T) {
	expiring := func(consumed bool, alone, expired int64) Queue {
		return Queue{Figures: info.Figures{Messages: 30, MessagesReady: 30, OldestAge: 30, ConsumerProgress: &info.ConsumerProgress{
			Now: now, Dry: now - 30_000, Expiring: true, Consumed: consumed, Attended: now - clock.Even(alone), Expired: expired,
		}}}
	}
	judged(t, "deserted", expiring(true, 180_000, 150), admin.BacklogNoConsumer, true, "150 messages expired in the last 3 minutes")
	judged(t, "restarting", expiring(true, 40_000, 10), admin.BacklogNoConsumer, false, "has no consumer;")
	judged(t, "periodic job", expiring(true, 180_000, 0), admin.BacklogNoConsumer, false, "has no consumer;")
	judged(t, "delay queue", expiring(false, 180_000, 150), admin.BacklogIntended, false, "delays messages")
}

func TestFirstMinuteOfAHang(t *testing.T) {
	holding := func(consumers uint64, millis ...clock.Even) Queue {
		w := &info.ConsumerProgress{Now: now, Dry: now - 48_000, Usual: 23, Period: 20_000}
		for _, m := range millis {
			w.Quiet = append(w.Quiet, info.UnackedConsumer{Messages: 1, Since: now - m})
		}
		return Queue{Figures: info.Figures{Messages: 50, MessagesReady: 40, Consumers: consumers, OldestAge: 48, ConsumerProgress: w}}
	}
	const long = 48_000
	judged(t, "all hang", holding(2, 49_000, long), admin.BacklogBusy, false, "no message was settled for 48 s, while one used to take 23 ms")
	judged(t, "one works", holding(2, long, 10), admin.BacklogBusy, false, "a message is held for 23 ms")
	judged(t, "more than are named", holding(20, long, long, long, long, long, long, long, long), admin.BacklogBusy, false, "settled for 20 s")
	single := holding(3, long)
	single.SingleActiveConsumerTag = "first"
	judged(t, "single active", single, admin.BacklogBusy, false, "settled for 48 s")
}

func TestPausedQueueTellsOfHeldMessages(t *testing.T) {
	q := Queue{Paused: true, Figures: info.Figures{Known: true, Messages: 5, MessagesUnacknowledged: 5}}
	judged(t, "held", q, admin.BacklogPaused, false, "no message is ready. Consumers still hold 5 messages.")
}

func TestQuietConsumerWithRoomHoldsUpNothingElse(t *testing.T) {
	for name, tc := range map[string]struct {
		prefetch uint32
		ready    uint64
		hasRoom  bool
	}{
		"a batch is filling": {100, 0, true}, "no prefetch": {0, 0, true}, "its prefetch is used up": {5, 0, false}, "messages wait": {100, 1, false},
	} {
		work := &info.ConsumerProgress{Now: now, Usual: 20, Quiet: []info.UnackedConsumer{{Messages: 5, Prefetch: tc.prefetch, Since: now - 300_000}}}
		q := Queue{Figures: info.Figures{Messages: 5 + tc.ready, MessagesReady: tc.ready, Consumers: 1, ConsumerProgress: work}}
		if b := Backlog(q, func(info.PID) Client { return Client{} }); b.Cause != admin.BacklogStuck || b.HasRoom != tc.hasRoom {
			t.Errorf("%s: the verdict is %+v", name, b)
		}
	}
}
