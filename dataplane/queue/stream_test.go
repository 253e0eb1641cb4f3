package queue_test

import (
	"strconv"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

func (f *fake) WatchLog(persisted func(end uint64)) { f.logPersisted = persisted }

func (f *fake) SetSafe(end uint64) { f.safeEnd = end }

func (f *fake) SkipTo(seq uint64) error {
	f.NextSeq = seq
	return nil
}

// numbered takes a body that is a number for the message's position in another stream.
type numbered struct{}

func (numbered) PositionOf(m *message.Message) (uint64, bool) {
	position, err := strconv.ParseUint(string(m.Body), 10, 64)
	return position, err == nil
}

// streamOf is a stream whose messages have the times 1000, 1100 and so on.
func streamOf(t *testing.T, limits queue.Limits, bodies ...string) *rig {
	r := newRig(t, queue.Options{Log: numbered{}, Limits: limits})
	for i, b := range bodies {
		r.at(clock.Even(1000 + 100*i))
		r.fill(b)
	}
	return r
}

func (r *rig) times() (times []clock.Even) {
	for _, seq := range r.b.Seqs {
		times = append(times, r.b.Entries[seq].Message.Expiry)
	}
	return times
}

func TestTimesOfAStreamNeverFall(t *testing.T) {
	r := streamOf(t, queue.Limits{}, "a", "b")
	r.at(500)
	r.fill("c")
	r.failover("c", len(r.b.log), true)
	r.fill("d")
	r.at(2000)
	r.fill("e")
	wantEqual(t, "times", r.times(), []clock.Even{1000, 1100, 1100, 1100, 2000})
}

func TestStreamIsSafeOnlyAsFarAsEnoughCopiesHaveIt(t *testing.T) {
	r := streamOf(t, queue.Limits{}, "a", "b", "c")
	want := func(when string, end uint64) {
		t.Helper()
		wantEqual(t, when, [2]uint64{r.proc.SafeEnd(), r.b.safeEnd}, [2]uint64{end, end})
	}
	want("before anything is persisted", 0)
	r.b.logPersisted(2)
	want("with one message persisted", 2)
	r.proc.SetInSync(false)
	r.b.logPersisted(4)
	want("without a majority", 2)
	r.proc.SetInSync(true)
	want("with the majority back", 4)
}

func TestRetentionRemovesOnlyOldSafeMessages(t *testing.T) {
	const each = 1 + queue.RetainedOverhead
	for name, c := range map[string]struct {
		retention queue.Retention
		safeEnd   uint64
		left      string
	}{
		"no retention":          {queue.Retention{}, 5, "a b c d"},
		"all just fit":          {queue.Retention{MaxBytes: limit(4 * each)}, 5, "a b c d"},
		"two just fit":          {queue.Retention{MaxBytes: limit(2 * each)}, 5, "c d"},
		"three nearly fit":      {queue.Retention{MaxBytes: limit(3*each - 1)}, 5, "c d"},
		"the newest stays":      {queue.Retention{MaxBytes: limit(0), MaxAge: limit(0)}, 5, "d"},
		"unsafe messages stay":  {queue.Retention{MaxBytes: limit(0), MaxAge: limit(0)}, 2, "b c d"},
		"by age":                {queue.Retention{MaxAge: limit(1200)}, 5, "b c d"},
		"the stricter one wins": {queue.Retention{MaxAge: limit(1199), MaxBytes: limit(3 * each)}, 5, "c d"},
	} {
		t.Run(name, func(t *testing.T) {
			r := streamOf(t, queue.Limits{}, "a", "b", "c", "d")
			r.b.logPersisted(c.safeEnd)
			r.set(queue.Settings{Retention: c.retention})
			r.at(2299) // readers have a second for what has become safe
			r.wantHeld("a b c d")
			r.at(2300)
			r.wantHeld(c.left)
		})
	}
}

func TestStreamWakesUntilItsRetentionIsMet(t *testing.T) {
	r := streamOf(t, queue.Limits{FlushRetention: 1}, "a", "b", "c", "d", "e", "f")
	r.b.logPersisted(7)
	r.set(queue.Settings{Retention: queue.Retention{MaxBytes: limit(0)}})
	wantEqual(t, "wake", r.proc.NextWakeTime(), 2500)
	r.at(2500)
	if len(r.b.Seqs) == 1 {
		t.Fatal("one Flush has removed more than its limit allows")
	}
	for i := 0; i < 10 && r.proc.NextWakeTime() == r.now; i++ {
		r.run()
	}
	r.wantHeld("f")
	wantEqual(t, "wake with one message", r.proc.NextWakeTime(), 0)
}

func TestAdoptedMessagesKeepTheirOffsets(t *testing.T) {
	r := streamOf(t, queue.Limits{}, "9")
	r.pub("c", protocol.AdoptMark|1, "2", "5", "5", "none")
	r.stable()
	r.wantHeld("9 2 5 none")
	wantEqual(t, "positions", r.b.Seqs, []uint64{1, 2, 5, 6})
}

func TestRestoredStreamKeepsItsTimesAndOffsets(t *testing.T) {
	r := streamOf(t, queue.Limits{})
	r.at(1000)
	r.beginRestore(false)
	r.restore(1,
		queue.RestoreMessage{Position: 4, Message: message.Message{Expiry: 300}},
		queue.RestoreMessage{Position: 2, Message: message.Message{Expiry: 400}},
		queue.RestoreMessage{Position: 8, Message: message.Message{Expiry: 5000}},
		queue.RestoreMessage{Position: 20})
	wantEqual(t, "positions", r.b.Seqs, []uint64{4, 5, 8, 9})
	wantEqual(t, "times", r.times(), []clock.Even{300, 400, 1000, 1000})
}
