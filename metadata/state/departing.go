package state

import "fmt"

// numMarkDeparting is the number of MarkDeparting; see command.go.
const numMarkDeparting = 140

// MarkDeparting (FeatureRelease3) marks a node that is not up as about to be removed, or clears the mark. Two operators may each remove a
// node at the same time. If the two nodes have the only copies of a queue, each removal looks safe by itself. The Raft log orders the
// marks, so the later removal sees the earlier one, and does not count on that node's copies. The mark is also cleared when the node
// starts. The command is refused with CodeNotFound for an unknown node, and with CodeInUse while the node is up.
type MarkDeparting struct {
	Node string `msgpack:"n"`
	On   bool   `msgpack:"o"`
}

func (*MarkDeparting) number() uint16 { return numMarkDeparting }

func (s *State) markDeparting(index uint64, c *MarkDeparting) Result {
	was, ok := tableGet(&s.nodes, c.Node)
	switch {
	case !ok:
		return refused(CodeNotFound, KindNode, "", c.Node)
	case was.Status.Up():
		return Result{Err: &Error{Code: CodeInUse, Kind: KindNode, Name: c.Node, Detail: fmt.Sprintf("it is %s", was.Status)}}
	case c.On == (was.Departing != 0):
		return Result{}
	}
	now := *was
	now.Departing = 0
	if c.On {
		now.Departing = index // the mark is the command's index in the Raft log, which orders the marks
	}
	s.putNode(&now)
	return Result{}
}
