package selection

import "time"

// Room is how many more messages and bytes a queue can take before a message would be lost, in that queue or in one to which it
// dead-letters. Operators' tools check it before they move or import messages.
type Room struct {
	Messages int64 `msgpack:"messages"`
	Bytes    int64 `msgpack:"bytes"`
	// HasConsumers is set if consumers may make more room. Delay is how long messages stay in delay queues before they reach those consumers.
	HasConsumers bool          `msgpack:"drained"`
	Delay        time.Duration `msgpack:"delay,omitempty"`
	// ReservedMessages and ReservedBytes are the part of the room that is left to other publishers, for as long as consumers make more.
	ReservedMessages int64 `msgpack:"reserved_messages,omitempty"`
	ReservedBytes    int64 `msgpack:"reserved_bytes,omitempty"`
	// Refuses is set if the queue refuses messages beyond the room, and so loses none.
	Refuses bool `msgpack:"refuses,omitempty"`
	// LimitReason is a clause that says what limits the room, unless the queue's own messages simply fill its length limit.
	LimitReason string `msgpack:"beyond,omitempty"`
}

// RoomWait is how long a tool waits for consumers to make room.
const RoomWait = 10 * time.Second

// Take uses up the room for a body, if there is enough. A nil Room has no limit.
func (r *Room) Take(size int64) bool {
	if r == nil {
		return true
	}
	if r.Messages < 1 || r.Bytes < size {
		return false
	}
	r.Messages, r.Bytes = r.Messages-1, r.Bytes-size
	return true
}

// RoomWaiter decides how long a move, an import or a salvage waits for consumers to make room in one queue. It remembers when the wait began.
type RoomWaiter struct{ since time.Time }

// Pause returns how long to wait before measuring the room again for a body of this size. 0 means not to wait, because there is enough
// room, no consumer makes more, or the wait has timed out. The pause grows with the time already waited.
func (p *RoomWaiter) Pause(r *Room, size int64, now time.Time) time.Duration {
	if r == nil || !r.HasConsumers || r.Messages > r.ReservedMessages && r.Bytes >= max(size, r.ReservedBytes) {
		p.since = time.Time{}
		return 0
	}
	if p.since.IsZero() {
		p.since = now
	}
	waited := now.Sub(p.since)
	if waited >= RoomWait+r.Delay {
		return 0
	}
	return min(time.Millisecond+waited/2, 100*time.Millisecond)
}
