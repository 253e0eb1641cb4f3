package selection

import "time"

// Room is what a queue can take without a loss.
type Room struct {
	Messages int64 `msgpack:"messages"`
	Bytes    int64 `msgpack:"bytes"`
	// Drained: consumers may make more, but only after the Delay of the queues before them.
	Drained bool          `msgpack:"drained"`
	Delay   time.Duration `msgpack:"delay,omitempty"`
	// So much of it is left to other publishers for as long as consumers make more.
	ReservedMessages int64 `msgpack:"reserved_messages,omitempty"`
	ReservedBytes    int64 `msgpack:"reserved_bytes,omitempty"`
	// Refuses: beyond it, the queue refuses messages, and loses none.
	Refuses bool `msgpack:"refuses,omitempty"`
	// Beyond says in a clause what is in the way of more, unless that is the queue's own length limit.
	Beyond string `msgpack:"beyond,omitempty"`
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

// Patience decides how long a move, an import or a salvage waits for room in one queue.
type Patience struct{ since time.Time }

// Pause says after how long the room has to be measured again for a body. With 0, the room as it is decides.
func (p *Patience) Pause(r *Room, size int64, now time.Time) time.Duration {
	if r == nil || !r.Drained || r.Messages > r.ReservedMessages && r.Bytes >= max(size, r.ReservedBytes) {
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
