package queue_test

import (
	"math"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

func TestConsumerCapacity(t *testing.T) {
	r := newRig(t, queue.Options{})
	want := func(when string, share float64, steady bool) {
		t.Helper()
		if c := r.proc.Counters(); math.Abs(c.Capacity-share) > 0.02 || c.IsStable != steady {
			t.Errorf("%s: capacity %.3f, steady: %t; want %.2f, %t", when, c.Capacity, c.IsStable, share, steady)
		}
	}
	r.at(r.now + 1000)
	want("without a consumer", 0, true)
	r.consume("c", 1, origin.Consume{Prefetch: 1})
	want("with one that waits", 1, true)
	for range 300 {
		r.pub("b", 1, "m")
		r.stable()
		r.at(r.now + 75)
		r.ack("c", 1, "m")
		r.at(r.now + 25)
	}
	want("with one that works three quarters of the time", 0.25, false)
	r.pub("b", 1, "m")
	r.stable()
	r.at(r.now + 5000)
	r.at(r.now + 5000)
	want("with one that hangs", 0, true)
	r.pub("b", 1, "n")
	want("before a publish shows in the rates", 0, false)
}

func TestDeathsAreCounted(t *testing.T) {
	for _, letters := range []bool{true, false} {
		var deaths traffic.Deaths
		r := newRig(t, queue.Options{Attempts: inBody{}, Deaths: &deaths})
		r.set(queue.Settings{DeadLetter: letters, DeliveryLimit: limit(0), MaxLength: limit(7), TTL: limit(100)})
		for _, body := range "abcdefghijk" {
			r.pub("b", 1, string(body))
			r.stable()
		}
		for range 4 {
			r.get("c", 1)
		}
		r.ack("c", 1, "e-0")
		r.requeue("c", 1, "f-0")
		r.atts["c"].Reject(ch(1), r.idsOf("c", []string{"g-0", "h-0"}))
		r.at(r.now + 100)
		r.stable()
		r.must(r.proc.LettersDone(positions(r.letters...)))
		for cause, n := range map[info.Cause]uint64{info.OverDeliveryLimit: 1, info.Rejected: 2, info.Expired: 3, info.OverLength: 4} {
			want := info.DiscardCounts{Cause: cause.String(), Quorum: true, Dropped: n}
			if letters {
				want.Dropped, want.DeadLettered = 0, n
			}
			if got := deaths.All()[info.NumCauses+cause]; got != want {
				t.Errorf("%+v, want %+v", got, want)
			}
		}
		if got, want := deaths.Discards(), r.proc.Counters().Discards; got != want {
			t.Errorf("the node has counted %+v, and its only queue %+v", got, want)
		}
	}
}

func TestWaitingDeadLetterIsCountedOnce(t *testing.T) {
	var deaths traffic.Deaths
	r := newRig(t, queue.Options{Attempts: inBody{}, Deaths: &deaths})
	r.set(queue.Settings{DeadLetter: true, KeepLetters: true, Majority: true, DeliveryLimit: limit(0)})
	r.pub("b", 1, "m")
	r.get("c", 1)
	r.requeue("c", 1, "m-0")
	r.stable()
	r.proc.LettersParked(positions(r.letters...))
	r.epoch++
	r.begin(false)
	r.stable()
	if got := deaths.All()[info.NumCauses+info.OverDeliveryLimit]; got.AtLeastOnce != 1 || len(r.letters) != 2 {
		t.Errorf("%+v after %d letters, want one of two", got, len(r.letters))
	}
}
