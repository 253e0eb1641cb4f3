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
	r.proc.SetLinkRoom(nid("b"), 0)
	r.pub("a", 2, "m1", "m2")
	r.want()
	r.consume("c", 1, origin.Consume{Tag: "y ", Prefetch: 1})
	r.want("c1 y m1")
	if !r.proc.SetLinkRoom(nid("b"), 1) {
		t.Error("the consumer did not wait for room")
	}
	r.want("b1 x m2")
	r.pub("a", 2, "m3")
	if r.proc.SetLinkRoom(nid("b"), 0) {
		t.Error("no room was given")
	}
	r.proc.SetLinkRoom(nid("b"), 1<<20)
	r.want("b1 x m3")
}
