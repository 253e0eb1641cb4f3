package mqtt

import (
	"testing"

	"warren/dataplane/door/mqtt/packet"
)

// The node keeps the refused messages of such a client to repeat them, and no queue's window counts them meanwhile.
func TestUnansweredMessagesOfAnOlderClientAreBoundedInBytes(t *testing.T) {
	c := &conn{version: packet.V311}
	o := &c.out
	o.conn = c
	large := &packet.Packet{Type: packet.Publish, QoS: 1, ID: 1, Payload: make([]byte, 4<<20)}
	var seqs []uint64
	for o.mayPublish() {
		seqs = append(seqs, o.expectConfirm(large, false))
	}
	if len(seqs) > 16 {
		t.Fatalf("the node takes %d messages of 4 MiB without an answer", len(seqs))
	}
	o.phase = closed // so that no writer starts
	o.Confirm(seqs[:1], true)
	if !o.mayPublish() {
		t.Error("an answer makes no room")
	}
}
