package state

import (
	"fmt"
	"slices"
)

// Numbers of the commands about the life of nodes and of the cluster; see command.go.
const (
	numSetDraining   = 70
	numForgetNode    = 71
	numEnableFeature = 72
)

// SetDraining puts a node into maintenance, or takes it out again. A node in maintenance keeps its copies, but gets no new mirrors and no
// masters. The setting survives a restart of the node. The command is refused with CodeNotFound for an unknown node.
type SetDraining struct {
	Node string `msgpack:"n"`
	On   bool   `msgpack:"o"`
}

// ForgetNode removes a node that is not up from the cluster and from every queue. A queue that is down and waits for the node passes at
// once to a member of LastSynchronised whose node is up, or else to the member that the promotion table chooses. As in RabbitMQ, a queue of
// which no other node has a copy is deleted with its bindings. The command is refused with CodeNotFound for an unknown node, and with
// CodeInUse while the node is up.
type ForgetNode struct {
	Node string `msgpack:"n"`
}

// EnableFeature enables feature flags for good. It is refused with CodeFeature if a node of the cluster does not support one of them. The
// refusal names the flag and the node.
type EnableFeature struct {
	Names []string `msgpack:"n"`
	// Vhosts is filled in by a Preparation if FeatureQueueTypes is among the names: it changes which policies apply.
	Vhosts []VhostPlan `msgpack:"v,omitempty"`
}

func (*SetDraining) number() uint16   { return numSetDraining }
func (*ForgetNode) number() uint16    { return numForgetNode }
func (*EnableFeature) number() uint16 { return numEnableFeature }

// lifecycleCommands returns an empty value of some of the commands, for the decoder's table of types.
func lifecycleCommands() []Command {
	return []Command{
		&SetDraining{}, &ForgetNode{}, &EnableFeature{}, &AddMember{}, &DeleteMember{}, &MarkDeparting{}, &CountLateEnd{}, &ClaimSalvage{},
		&AddStandIn{}, &ReadmitCopy{}, &NotePurge{}, &GiveBack{}, &RaiseFloor{}, &AlterQueue{},
		&ForgetDeleted{}, &DropKeptCopies{}, &UndeleteQueue{}, &UndeleteVhost{}, &ReportFollowing{}, &ReleaseHolder{},
		&DescribeDeletion{}, &ForgetRemoved{}, &DatePurge{},
	}
}

// addFeatures enables feature flags, and keeps the list sorted and without duplicates.
func (s *State) addFeatures(names []string) {
	all := append(slices.Clone(s.features), names...)
	slices.Sort(all)
	s.features = slices.Compact(all)
}

// unsupportedFeature returns the first enabled feature flag that a node with these versions does not support, or "".
func (s *State) unsupportedFeature(v Versions) string {
	for _, f := range s.features {
		if !slices.Contains(v.Features, f) {
			return f
		}
	}
	return ""
}

// setDraining records a node's maintenance, and then lets mirrors and jobs follow: jobs leave a draining node, and a node that is back may
// get mirrors.
func (s *State) setDraining(index uint64, c *SetDraining) Result {
	n, ok := tableGet(&s.nodes, c.Node)
	if !ok {
		return refused(CodeNotFound, KindNode, "", c.Node)
	}
	if n.Draining == c.On {
		return Result{}
	}
	now := *n
	now.Draining = c.On
	if n.Status.Up() {
		now.Status, now.Since = upStatus(c.On), index
	}
	s.putNode(&now)
	if !c.On {
		s.reassignAllQueues(index)
	}
	s.reassignRunners(index)
	return Result{}
}

// upStatus returns the status of a node that is up.
func upStatus(draining bool) NodeStatus {
	if draining {
		return NodeDraining
	}
	return NodeRunning
}

// reassignAllQueues brings the mirrors of every queue in line with its policy again.
func (s *State) reassignAllQueues(index uint64) {
	for _, was := range largeAll(&s.queues) {
		q := was.clone()
		s.assign(q)
		if !slices.Equal(was.Members, q.Members) {
			s.publish(index, q)
		}
	}
}

// ForgottenIncarnation returns the highest incarnation of any node that was forgotten. A new node must begin above it, because it may reuse
// that node's name, and other nodes would take a lower incarnation for one that has ended.
func (s *State) ForgottenIncarnation() uint64 { return s.forgotten }

// forgetNode deletes the record of a node that is not up, and takes the node out of every queue.
func (s *State) forgetNode(index uint64, c *ForgetNode) Result {
	n, ok := tableGet(&s.nodes, c.Node)
	switch {
	case !ok:
		return refused(CodeNotFound, KindNode, "", c.Node)
	case n.Status.Up():
		return Result{Err: &Error{Code: CodeInUse, Kind: KindNode, Name: c.Node, Detail: fmt.Sprintf("it is %s", n.Status)}}
	}
	tableDel(&s.nodes, c.Node)
	if s.remembersForgottenIncarnations() {
		s.forgotten = max(s.forgotten, n.Incarnation)
	}
	s.changes = append(s.changes, Change{Kind: NodeForgotten, OldNode: n})
	for _, was := range largeAll(&s.queues) {
		// The deletion of an earlier queue in this loop may have deleted a holding queue too.
		if !s.wentAlong(was) {
			s.forgetInQueue(index, was, c.Node)
		}
	}
	s.dropFromTombstones(c.Node, func(KeptCopy) bool { return true }) // last, because the loop may have kept a holding queue
	return Result{}
}

// forgetInQueue takes a forgotten node out of one queue. If the queue is down and has waited for that node as its master, another member takes over,
// or the queue waits for another member; it is deleted if no member has a copy.
func (s *State) forgetInQueue(index uint64, was *Queue, node string) {
	if was.member(node) == nil && was.Master != node && !slices.ContainsFunc(was.LastSynchronised, func(p NodeIncarnation) bool { return p.Node == node }) {
		s.reassignQueue(index, was)
		return
	}
	q := was.clone()
	q.Members = slices.DeleteFunc(q.Members, func(m Member) bool { return m.Node == node })
	q.LastSynchronised = slices.DeleteFunc(q.LastSynchronised, func(p NodeIncarnation) bool { return p.Node == node })
	forgotten, _ := was.Member(node)
	s.recordVacancy(q, forgotten) // a successor may be owed the backlog
	q.promoteTornToVoucher()      // if no member vouches any more; see torn.go
	if q.Status == QueueDown && q.member(q.Master) == nil && !s.reviveWithoutMaster(index, q) {
		nextMaster, ok := q.nextMaster()
		if !ok {
			s.unbindHoldingExchanges(was)
			s.dropQueue(was) // nobody has a copy
			return
		}
		q.Master, q.MasterForgotten = nextMaster, s.notesForgottenMaster()
	}
	if len(q.Empty) > 0 { // members have returned without messages, and the queue may have waited for the forgotten node
		s.reviveUnvouched(index, q)
	}
	s.assign(q)
	s.publish(index, q)
}

// reassignQueue brings a queue's mirrors and voters in line with the present nodes, and publishes the queue if they have changed.
func (s *State) reassignQueue(index uint64, was *Queue) {
	q := was.clone()
	s.limitVoters(q)
	s.assign(q)
	if !slices.Equal(was.Members, q.Members) || was.Voters != q.Voters {
		s.publish(index, q)
	}
}

// reviveWithoutMaster tries to revive a queue whose last master is forgotten. It takes a member that vouches and is up, or, if no member vouches any more, the
// one that the policy allows with a loss. It returns false if the queue stays down.
func (s *State) reviveWithoutMaster(index uint64, q *Queue) bool {
	for _, p := range q.LastSynchronised {
		// In a queue that is down, a joining member is one whose node is up.
		if m := q.member(p.Node); m != nil && m.State == MemberJoining && q.Vouches(p.Node) {
			s.continueFromDisk(index, q, &RecoverQueue{Node: m.Node})
			return true
		}
	}
	s.reviveUnvouched(index, q)
	return q.Status == QueueRunning
}

// nextMaster returns the member for which a queue that is down waits once its last master is forgotten: a member that vouches, or else the oldest that was
// ever in a view. ok is false if there is none, which means that no node has a copy.
func (q *Queue) nextMaster() (node string, ok bool) {
	for _, p := range q.LastSynchronised {
		if q.member(p.Node) != nil {
			return p.Node, true
		}
	}
	oldest := Member{}
	for _, m := range q.Members {
		if m.JoinIndex > 0 && (oldest.Node == "" || m.JoinIndex < oldest.JoinIndex) {
			oldest = m
		}
	}
	return oldest.Node, oldest.Node != ""
}
