package queue_test

import (
	"strings"
	"testing"

	"warren/dataplane/base/memory"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
)

// scarceMemory has no room for deliveries to the node named full, and counts the bodies that are sent.
type scarceMemory struct {
	full      string
	noHoards  bool
	bodyBytes int64
}

func (m *scarceMemory) HasRoom(to protocol.NodeID, _ int64) bool   { return to.Name != m.full }
func (m *scarceMemory) MayExceedUnackedLimit(protocol.NodeID) bool { return !m.noHoards }
func (m *scarceMemory) Charge(_ protocol.NodeID, body, _ int64)    { m.bodyBytes += body }

func TestConsumerWithoutMemoryGetsOneSmallMessageAtATime(t *testing.T) {
	permits := &scarceMemory{full: "c"}
	r := newRig(t, queue.Options{Permits: permits, Limits: queue.Limits{ConsumerCount: 2}})
	r.fill("a b c")
	r.consume("c", 1, origin.Consume{})
	r.want("c1 a")
	r.atts["c"].Taken(r.atts["c"].ConsumerID(ch(1), ""), 1, 1+protocol.Overhead)
	r.want("c1 b")
	permits.full = ""
	r.want("c1 c")
	wantEqual(t, "bytes that were charged", permits.bodyBytes, 3)
}

func TestLargeMessageStaysReadyAndUnreadWithoutMemory(t *testing.T) {
	for _, priorities := range []int{0, 3} {
		permits := &scarceMemory{full: "c"}
		r := newRig(t, queue.Options{Permits: permits, Priorities: priorities})
		r.send("b", 1, message.Message{Body: make([]byte, memory.ConsumerAllowance+1)})
		r.b.read = func() { t.Error("the message was read although there is no memory for it") }
		r.consume("c", 1, origin.Consume{})
		r.call = nil
		r.get("c", 2)
		r.wantCounts(1, 0)
		wantEqual(t, "answer to the get", r.call, nil)
		r.b.read = nil
		r.consume("b", 1, origin.Consume{})
		r.wantCounts(0, 1)
	}
}

func TestAllowanceCoversTheWholeMessage(t *testing.T) {
	for beyond := range 2 {
		r := newRig(t, queue.Options{Permits: &scarceMemory{full: "c"}})
		r.send("b", 1, message.Message{Body: make([]byte, memory.ConsumerAllowance-protocol.Overhead+beyond)})
		r.consume("c", 1, origin.Consume{})
		r.wantCounts(beyond, 1-beyond)
	}
}

func TestConsumerThatHoldsManyNeedsAPermitForMore(t *testing.T) {
	permits := &scarceMemory{noHoards: true}
	r := newRig(t, queue.Options{Permits: permits})
	r.fill(strings.Repeat("m ", memory.UnackedLimit+2))
	r.consume("c", 1, origin.Consume{})
	r.wantCounts(2, memory.UnackedLimit)
	permits.noHoards = false
	r.run()
	r.wantCounts(0, memory.UnackedLimit+2)
}
