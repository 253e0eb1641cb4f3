package state

// numLeaveOutMirror is the number of LeaveOutMirror; see command.go.
const numLeaveOutMirror = 101

// LeaveOutMirror takes a silent or slow mirror out of the view, as DropMirror does, but only if the queue keeps enough synchronised
// copies (metadata.md, Silent and slow mirrors). A confirm waits for every member of the view, so the master proposes the command to let
// its publishers go on. It is refused with CodeStale if the member is not in the view with that join index, or if the epoch is another, and
// with CodeLastSynchronised if too few copies would be left.
type LeaveOutMirror struct {
	Queue     uint64 `msgpack:"q"`
	Epoch     uint64 `msgpack:"e"` // of the master that proposes it
	Node      string `msgpack:"n"`
	JoinIndex uint64 `msgpack:"j"`
}

func (*LeaveOutMirror) number() uint16 { return numLeaveOutMirror }

// CanSpare reports whether the queue has enough synchronised copies without the mirror on a node: at least two, and at least as many as a
// confirm needs.
func (q *Queue) CanSpare(node string) bool {
	others := 0
	for _, m := range q.Members {
		if m.State == MemberUp && m.Synchronised && m.Node != node {
			others++
		}
	}
	return q.Status == QueueRunning && node != q.Master && others >= max(2, q.MinCopies())
}

func (s *State) leaveOutMirror(index uint64, c *LeaveOutMirror) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.Node)
	switch {
	case m == nil || m.State != MemberUp || m.JoinIndex != c.JoinIndex || q.Epoch != c.Epoch:
		return staleForQueue(q, "%s joined at %d is not in the view of epoch %d", c.Node, c.JoinIndex, c.Epoch)
	case !q.CanSpare(c.Node):
		return Result{Queue: q.ID, Err: &Error{Code: CodeLastSynchronised, Kind: KindQueue, Vhost: q.Vhost, Name: q.Name, Have: c.Node}}
	}
	m.State, m.Synchronised = MemberJoining, false
	s.publish(index, q)
	return r
}
