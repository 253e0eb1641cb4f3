package fair

import "warren/dataplane/base/deque"

// Lanes is the number of lanes that a queue has. Each lane is one flow, so that the queue's frames in one lane need not wait for those in
// another.
const Lanes = 4

// Flow names a stream of frames. The frames of one flow keep their order; frames of different flows may overtake each other. The flows of
// one Queue share that queue's turns.
type Flow struct {
	Queue uint64
	Lane  uint8 // below Lanes
}

// Limits of a Scheduler, in bytes.
const (
	// backlogTurns is how much data, counted in turns, may wait in total before the flows are told that they are full. The flows share it
	// equally.
	backlogTurns = 8
	// leastShare is the share that a flow has at least.
	leastShare = 8 << 10
	// overhead is what a frame costs besides its body.
	overhead = 32
)

// Frame is one frame of a flow. The scheduler keeps Parts, so their bytes must not change any more.
type Frame struct {
	Kind  uint8
	Parts [][]byte
}

// Piece is a frame or a part of one.
type Piece struct {
	Kind   uint8
	Parts  [][]byte
	Len    int    // bytes in Parts
	Size   int    // bytes of the whole frame
	Offset int    // where in the frame the piece begins
	Stream uint64 // identifies a frame that is sent in several pieces, from 1; otherwise 0
}

// Last tells whether the piece ends its frame.
func (p *Piece) Last() bool { return p.Offset+p.Len == p.Size }

// Scheduler holds the frames that wait for one link, and shares the link among the queues by deficit round robin. Create it with New.
type Scheduler struct {
	turn   int // bytes that a queue may send in a round
	bytes  int
	queues map[uint64]*queue
	// newQueues and oldQueues list the queues that have frames, or have just sent their last. The new ones had nothing to send for a round,
	// and go first.
	newQueues, oldQueues deque.Deque[*queue]

	streams uint64   // highest stream number given to a frame
	free    []uint64 // stream numbers that can be reused
	drained []Flow
}

// queue holds the waiting frames of all flows with the same Flow.Queue. They share one credit, and its lanes take turns.
type queue struct {
	id     uint64
	credit int // bytes that it may send in this turn
	bytes  int
	lane   uint8 // whose turn it is
	lanes  [Lanes]lane
}

// lane holds the waiting frames of one flow, in order.
type lane struct {
	frames deque.Deque[pendingFrame]
	bytes  int
	full   bool // its owner was told that it is full
}

// pendingFrame is a frame of which sent bytes have been taken. stream is its number if it leaves in pieces, and otherwise 0.
type pendingFrame struct {
	Frame
	size, sent int
	stream     uint64
}

// New makes a Scheduler. turn is how many bytes a queue may send before others have their turn, and the size of pieces.
func New(turn int) *Scheduler {
	return &Scheduler{turn: turn, queues: map[uint64]*queue{}}
}

// SetTurn changes the bytes of a turn, for the frames that leave from now on.
func (s *Scheduler) SetTurn(bytes int) { s.turn = bytes }

// Waiting is the number of bytes that wait.
func (s *Scheduler) Waiting() int { return s.bytes }

// Push adds a frame to a flow. It returns how many bytes the flow may add before it is full; 0 or less: it is full, and should
// add nothing before Drained names it. A frame is always taken, so that a flow exceeds its share by one frame at most.
func (s *Scheduler) Push(f Flow, fr Frame) (room int) {
	q := s.queues[f.Queue]
	if q == nil {
		q = &queue{id: f.Queue, credit: s.turn, lane: f.Lane}
		s.queues[f.Queue] = q
		s.newQueues.Push(q)
	}
	size := 0
	for _, p := range fr.Parts {
		size += len(p)
	}
	l := &q.lanes[f.Lane]
	l.frames.Push(pendingFrame{Frame: fr, size: size})
	l.bytes += size + overhead
	q.bytes += size + overhead
	s.bytes += size + overhead
	room = s.FlowLimit() - l.bytes
	l.full = l.full || room <= 0
	return room
}

// HasFrames says whether frames of the flow wait.
func (s *Scheduler) HasFrames(f Flow) bool {
	q := s.queues[f.Queue]
	return q != nil && q.lanes[f.Lane].frames.Len() > 0
}

// FlowLimit is how many bytes of one flow may wait.
func (s *Scheduler) FlowLimit() int {
	return max(backlogTurns*s.turn/max(1, len(s.queues)), leastShare)
}

// Next takes out what is to be sent next. ok is false if nothing waits.
func (s *Scheduler) Next() (p Piece, ok bool) {
	for {
		line := &s.newQueues
		if line.Len() == 0 {
			line = &s.oldQueues
		}
		if line.Len() == 0 {
			return Piece{}, false
		}
		q := *line.At(0)
		switch {
		case q.bytes == 0 && line == &s.newQueues:
			s.oldQueues.Push(line.Pop()) // it cannot count as new again before the other queues have had a turn
		case q.bytes == 0:
			delete(s.queues, line.Pop().id)
		case q.credit <= 0:
			q.credit += s.turn
			q.lane++
			s.oldQueues.Push(line.Pop())
		default:
			return s.take(q), true
		}
	}
}

// take removes the next piece from q, which has frames, and charges it to q's credit. A flow that was full and has fallen to half of its share is
// noted for Drained.
func (s *Scheduler) take(q *queue) Piece {
	for q.lane %= Lanes; q.lanes[q.lane].frames.Len() == 0; q.lane = (q.lane + 1) % Lanes {
	}
	l := &q.lanes[q.lane]
	w := l.frames.At(0)
	p := Piece{Kind: w.Kind, Len: w.size - w.sent, Size: w.size, Offset: w.sent}
	if p.Len > s.turn+s.turn/8 { // a small remainder would cost more as a piece of its own than it delays others
		p.Len = s.turn
		if w.stream == 0 {
			w.stream = s.name()
		}
	}
	p.Stream, p.Parts = w.stream, w.cut(p.Len)
	cost := p.Len
	if p.Last() {
		cost += overhead
		if w.stream != 0 {
			s.free = append(s.free, w.stream)
		}
		l.frames.Pop()
	}
	q.credit -= max(cost, 1)
	l.bytes -= cost
	q.bytes -= cost
	s.bytes -= cost
	if l.full && l.bytes <= s.FlowLimit()/2 {
		l.full = false
		s.drained = append(s.drained, Flow{q.id, q.lane})
	}
	return p
}

// name returns an unused stream number for a frame that leaves in pieces.
func (s *Scheduler) name() uint64 {
	if n := len(s.free); n > 0 {
		stream := s.free[n-1]
		s.free = s.free[:n-1]
		return stream
	}
	s.streams++
	return s.streams
}

// cut removes the next n bytes from the frame, and returns them without copying.
func (w *pendingFrame) cut(n int) [][]byte {
	w.sent += n
	if w.sent == w.size {
		return w.Parts
	}
	var piece [][]byte
	for n > 0 {
		p := w.Parts[0]
		if len(p) > n {
			w.Parts[0] = p[n:]
			return append(piece, p[:n:n])
		}
		piece = append(piece, p)
		n -= len(p)
		w.Parts = w.Parts[1:]
	}
	return piece
}

// Drained returns, once, the flows that were full and have room again.
func (s *Scheduler) Drained() []Flow {
	d := s.drained
	s.drained = nil
	return d
}
