package queue_test

import (
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// Consumers behind a full link are given nothing, and others are served meanwhile; with room they go on.
func TestFullLink(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("b", 1, origin.Consume{Tag: "x "})
	r.proc.Room(nid("b"), 0)
	r.pub("a", 2, "m1", "m2")
	r.want()
	r.consume("c", 1, origin.Consume{Tag: "y ", Prefetch: 1})
	r.want("c1 y m1")
	if !r.proc.Room(nid("b"), 1) {
		t.Error("the consumer did not wait for room")
	}
	r.want("b1 x m2")
	r.pub("a", 2, "m3")
	if r.proc.Room(nid("b"), 0) {
		t.Error("no room was given")
	}
	r.proc.Room(nid("b"), 1<<20)
	r.want("b1 x m3")
}

// A node of an older version takes no large messages. Its publishers are told; for its consumers they wait, and others may take them.
func TestOldNode(t *testing.T) {
	r := newRig(t, queue.Options{})
	const most = 1000
	r.proc.Largest(nid("b"), most)
	r.atts["b"].Largest(nid("a"), most)
	large := string(make([]byte, most))
	r.pub("b", 1, "m1", large, "m2")
	r.stable()
	r.want("b1 nacked 2-2", "b1 confirmed 1-1", "b1 confirmed 3-3")
	r.wantHeld("m1 m2")

	r.consume("b", 2, origin.Consume{Tag: "x ", NoAck: true})
	r.want("b2 x m1", "b2 x m2")
	r.pub("a", 1, large, "m3")
	r.want()
	r.get("b", 3)
	if r.call.Get != nil {
		t.Error("a get took a message that is too large")
	}
	r.get("c", 1)
	r.want("c1 "+large, "b2 x m3")
}
