package queue_test

import (
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

func TestFailedRetriesCountUntilAMessageIsFinished(t *testing.T) {
	r := withDelayed(t, queue.Options{}, "m")
	want := func(want info.RequeueStats) {
		t.Helper()
		if got := r.proc.ConsumerProgress().Retries; got != want {
			t.Fatalf("the retries are %+v, want %+v", got, want)
		}
	}
	r.consume("c", 1, origin.Consume{Prefetch: 1})
	want(info.RequeueStats{})
	r.at(100)
	r.requeue("c", 1, "m-1")
	r.at(300)
	r.requeue("c", 1, "m-2")
	want(info.RequeueStats{Times: 2, First: 100, Last: 300})
	r.pub("b", 1, "n")
	r.ack("c", 1, "n-0")
	want(info.RequeueStats{})
}

func TestExpiriesCountWhileNobodyAttends(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{TTL: limit(100)})
	r.at(10)
	r.pub("b", 1, "m", "n")
	r.stable()
	r.at(500)
	if w := r.proc.ConsumerProgress(); w.Attended != 10 || w.Expired != 2 {
		t.Errorf("without a consumer the figures are %+v", w)
	}
	r.consume("c", 1, origin.Consume{})
	r.at(900)
	if w := r.proc.ConsumerProgress(); w.Attended != 900 || w.Expired != 0 {
		t.Errorf("with a consumer the figures are %+v", w)
	}
}
