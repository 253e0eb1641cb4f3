package queue_test

import (
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// outrankedConsumer returns a queue whose active consumer x holds m1 and has room for more, while z with a higher priority waits.
func outrankedConsumer(t *testing.T) *rig {
	r := newRig(t, queue.Options{SingleActive: true})
	r.set(queue.Settings{PriorityTakesOver: true})
	r.consume("a", 1, origin.Consume{Tag: "x "})
	r.consume("b", 1, origin.Consume{Tag: "y "})
	r.pub("c", 2, "m1")
	r.want("a1 x m1")
	r.consume("c", 1, origin.Consume{Tag: "z ", Priority: 5})
	r.pub("c", 2, "m2")
	r.want()
	return r
}

func TestHigherPriorityReplacesTheActiveConsumerOnceThatHasSettled(t *testing.T) {
	r := outrankedConsumer(t)
	r.ack("a", 1, "m1")
	r.want("c1 z m2")
	r.die("c")
	r.want("a1 x m2 again") // x has kept its place before y
}

func TestActiveConsumerGoesOnIfTheHigherPriorityLeavesFirst(t *testing.T) {
	r := outrankedConsumer(t)
	_, err := r.atts["c"].Cancel(ch(1), "z ")
	r.must(err)
	r.want("a1 x m2")
}
