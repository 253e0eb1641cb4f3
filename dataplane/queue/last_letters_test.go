package queue_test

import (
	"slices"
	"testing"

	"warren/dataplane/queue"
)

func TestExpiryWaitsWhileItsDeadLettersArrive(t *testing.T) {
	r := newRig(t, queue.Options{})
	settings := queue.Settings{DeadLetter: true}
	settings.TTL.Set, settings.TTL.Value = true, 10
	settings.Expires.Set, settings.Expires.Value = true, 2000
	r.set(settings)
	r.pub("b", 1, "1", "2", "3", "4")
	r.stable()
	expired := func(after int64) bool {
		r.at(r.now.Add(after))
		r.stable()
		return slices.Contains(r.seen, "expires")
	}
	for i := range 3 {
		if expired(4000) {
			t.Fatalf("the queue expires after %d letters", i)
		}
		r.done(i)
	}
	if !expired(5000) {
		t.Error("a letter that does not arrive keeps the queue")
	}
}
