package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// alter gives the master other options, and restarts its term after a handover.
func (r *rig) alter(o queue.Options) {
	r.t.Helper()
	o.Altered = true
	r.proc.Alter(o)
	wantEqual(r.t, "it awaits a restart", r.proc.AwaitsRestart(), true)
	r.proc.BeginHandover()
	r.run()
	r.wantMissing(nil, nil)
	r.must(r.proc.Restart())
	r.run()
	wantEqual(r.t, "it awaits a restart", r.proc.AwaitsRestart(), false)
}

func TestNewPrioritiesOrderTheBacklogAndRepeatNoDelivery(t *testing.T) {
	r := newRig(t, queue.Options{})
	for _, m := range []message.Message{{Body: body("held")}, {Body: body("low")}, {Body: body("high"), Priority: 2}} {
		r.send("b", 1, m)
	}
	r.stable()
	r.consume("c", 1, origin.Consume{Tag: "t ", Prefetch: 1, CancelOnFailover: true})
	r.want("b1 confirmed 1-3", "c1 t held")
	r.alter(queue.Options{Priorities: 3})
	r.want()
	r.ack("c", 1, "held")
	r.want("c1 t high")
}

func TestNewSingleActiveConsumerWaitsUntilTheOthersHoldNothing(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("b", 1, origin.Consume{Tag: "t ", Prefetch: 1})
	r.consume("c", 1, origin.Consume{Tag: "t ", Prefetch: 1})
	r.pub("a", 1, "m1", "m2", "m3", "m4")
	r.stable()
	r.want("a1 confirmed 1-4", "b1 t m1", "c1 t m2")
	r.alter(queue.Options{SingleActive: true})
	r.ack("b", 1, "m1")
	r.want()
	r.ack("c", 1, "m2")
	r.want("b1 t m3")

	r.alter(queue.Options{})
	r.want("c1 t m4")
}

func TestOptionsOfAMirrorChangeAtOnce(t *testing.T) {
	mirror := queue.New(queue.Options{})
	mirror.Alter(queue.Options{Priorities: 3})
	wantEqual(t, "it awaits a restart", mirror.AwaitsRestart(), false)
}

// attemptCounter counts attempts without writing them into messages.
type attemptCounter struct{}

func (attemptCounter) Mark(m message.Message, _ int) message.Message { return m }
func (attemptCounter) Annotate(properties, _ []byte) []byte          { return properties }

func TestDeliveriesBeforeTheQueueCountedCostNoAttempt(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.pub("a", 1, "m1")
	r.stable()
	r.get("b", 1)
	r.requeue("b", 1, "m1")
	r.want("a1 confirmed 1-1", "b1 m1")
	r.set(queue.Settings{CountDeliveries: true, DeliveryLimit: queue.Limit{Set: true, Value: 1}})
	r.alter(queue.Options{Attempts: attemptCounter{}})
	r.get("b", 1)
	r.requeue("b", 1, "m1")
	r.want("b1 m1 again")
	r.wantCounts(1, 0)
}
