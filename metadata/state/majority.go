package state

import (
	"fmt"
	"slices"
)

// This file manages the members of quorum queues and streams, which confirm only while a majority of their voters is synchronised
// (docs/design/metadata.md, Quorum queues). A queue's members are called its group, and Queue.Voters is the number of which the majority is
// taken. These voters have nothing to do with those of the metadata's Raft group.

// Numbers of the commands; see command.go.
const (
	numAddMember    = 90
	numDeleteMember = 91
)

// AddMember gives a node a copy of a quorum queue or stream, whose group grows by one. Result.Created is false if the node has a copy
// already. The command is refused with CodeInvalid for a classic queue, with CodeNoNode if the node may not get a copy, and with
// CodeQueueDown if the queue has no master.
type AddMember struct {
	Queue uint64 `msgpack:"q"`
	Node  string `msgpack:"n"`
}

// DeleteMember removes a node's copy of a quorum queue or stream, whose group shrinks by one. It changes nothing if the node has no copy.
// It is refused with CodeInUse for the master, which has to be moved first, and with CodeInvalid for a classic queue, for the last member,
// and if a policy keeps the group at its size. It is also refused with CodeQueueDown if the queue has no master, and with CodeStale if View
// does not match.
type DeleteMember struct {
	Queue uint64 `msgpack:"q"`
	Node  string `msgpack:"n"`
	// View (FeatureRelease3) is the version of the view in which the removal was found to be safe. 0 accepts any view.
	View uint64 `msgpack:"v,omitempty"`
}

func (*AddMember) number() uint16    { return numAddMember }
func (*DeleteMember) number() uint16 { return numDeleteMember }

// MinCopies is how many synchronised copies a confirm needs, the master included: a majority of the voters, or ha-min-in-sync.
func (q *Queue) MinCopies() int {
	switch {
	case q.Type.ByMajority():
		return q.Voters/2 + 1
	case q.Mirrored():
		return q.Effective.HA().MinInSync
	}
	return 1
}

// WantedMembers is how many members a quorum queue or stream is to have. A size of maxGroupSize stands for a member on every node that can
// carry queues.
func (q *Queue) WantedMembers(s *State) int {
	if n := q.placementRule().Count; n < maxGroupSize {
		return n
	}
	return s.dataNodeCount()
}

// SynchronisedCopies is how many copies in the view hold everything, the master included.
func (q *Queue) SynchronisedCopies() int { return countSynchronised(q) }

// MembersUp is how many members' nodes are up.
func (q *Queue) MembersUp() int { return len(q.Members) - len(q.membersByAge(MemberAway)) }

// HasMinCopies reports whether the queue may confirm.
func (q *Queue) HasMinCopies() bool { return q.SynchronisedCopies() >= q.MinCopies() }

// InReserve reports whether the node's copy is not synchronised and yet holds every message that was confirmed.
func (q *Queue) InReserve(node string) bool { return hasPlace(q.Reserve, node) }

func hasPlace(places []NodeIncarnation, node string) bool {
	return slices.ContainsFunc(places, func(p NodeIncarnation) bool { return p.Node == node })
}

// permanentMemberCount counts the queue's members, without those that are leaving or temporary, and without the stand-ins for members that still have their places.
func (q *Queue) permanentMemberCount() (n int) {
	for _, m := range q.Members {
		if !m.Leaving && !m.Temporary && (m.Replaces == "" || q.member(m.Replaces) == nil) {
			n++
		}
	}
	return n
}

// dataNodeCount is how many nodes of the cluster can carry queues, up or not.
func (s *State) dataNodeCount() (n int) {
	for _, node := range tableAll(&s.nodes) {
		if !node.Witness {
			n++
		}
	}
	return n
}

// admitVoters raises the number of voters of a quorum queue or stream towards its number of members, but only as far as the synchronised members
// remain a majority. So publishers never wait because a group grows.
func (q *Queue) admitVoters() {
	if q.Type.ByMajority() {
		// n synchronised members are a majority of at most 2n-1 voters. The rule's Count is the size of the group.
		q.Voters = max(q.Voters, min(q.placementRule().Count, q.permanentMemberCount(), 2*countSynchronised(q)-1))
	}
}

// limitVoters keeps the voters within the group's size and the cluster's.
func (s *State) limitVoters(q *Queue) {
	if q.Type.ByMajority() {
		q.Voters = max(1, min(q.Voters, q.placementRule().Count, s.dataNodeCount()))
	}
}

// updateReserve updates q.Reserve; was is the record before the change, and damaged names the nodes that have reported incomplete copies.
// While a queue has too few copies to confirm, a synchronised member that leaves its view misses nothing that is confirmed, so it can
// continue the queue if the other copies are lost. The reserve ends when the queue can confirm again, or has continued with a loss.
func (s *State) updateReserve(q, was *Queue, damaged []string) {
	classicWithMinimum := !q.Type.ByMajority() && q.Durable && q.MinCopies() > 1 && s.classicQueuesKeepReserve()
	keeps := q.Type.ByMajority() || classicWithMinimum
	if !keeps || q.HasMinCopies() || q.LastLossEpoch != was.LastLossEpoch {
		q.Reserve = nil
		return
	}
	for _, m := range was.Members {
		now := q.member(m.Node)
		if m.Synchronised && now != nil && now.State != MemberUp && !q.InReserve(m.Node) {
			q.Reserve = append(q.Reserve, NodeIncarnation{m.Node, m.Incarnation})
		}
	}
	q.Reserve = slices.DeleteFunc(q.Reserve, func(p NodeIncarnation) bool {
		m := q.member(p.Node)
		return m == nil || m.Synchronised || slices.Contains(damaged, p.Node)
	})
}

// addReserveToVouchers adds the reserve of a queue that is down to the members that vouch for it.
func (q *Queue) addReserveToVouchers() {
	if q.Status != QueueDown {
		return
	}
	for _, p := range q.Reserve {
		if !hasPlace(q.LastSynchronised, p.Node) {
			q.LastSynchronised = append(q.LastSynchronised, p)
		}
	}
}

// cloneQuorumQueue returns a clone of the running quorum queue or stream whose members a command changes. If there is none, it returns the refusal and false.
func (s *State) cloneQuorumQueue(id uint64) (*Queue, Result, bool) {
	q, r, ok := s.cloneQueueByID(id)
	switch {
	case !ok:
		return nil, r, false
	case !q.Type.ByMajority():
		return nil, groupRefusal(q, CodeInvalid, "it is a classic queue; policies place its mirrors"), false
	case q.Status != QueueRunning:
		return nil, queueDown(q), false
	}
	return q, r, true
}

// groupRefusal returns the refusal of AddMember or DeleteMember, with a formatted detail.
func groupRefusal(q *Queue, code Code, format string, args ...any) Result {
	return Result{Queue: q.ID, Err: &Error{Code: code, Kind: KindQueue, Vhost: q.Vhost, Name: q.Name, Detail: fmt.Sprintf(format, args...)}}
}

func (s *State) addMember(index uint64, c *AddMember) Result {
	q, r, ok := s.cloneQuorumQueue(c.Queue)
	if !ok || q.member(c.Node) != nil {
		return r
	}
	n, known := tableGet(&s.nodes, c.Node)
	switch {
	case !known || !n.Status.Up():
		return groupRefusal(q, CodeNoNode, "node %s is not running", c.Node)
	case n.Witness:
		return groupRefusal(q, CodeNoNode, "node %s is a witness, and stores no messages", c.Node)
	case n.Status == NodeDraining:
		return groupRefusal(q, CodeNoNode, "node %s is in maintenance; revive it first", c.Node)
	}
	q.Members = append(q.Members, Member{Node: c.Node, Incarnation: n.Incarnation, State: MemberJoining})
	q.GroupSize = max(q.GroupSize, q.permanentMemberCount())
	q.setEffective(q.Effective) // rewrites the mirroring keys of the effective policy for the new GroupSize
	s.publish(index, q)
	r.Created = true
	return r
}

func (s *State) deleteMember(index uint64, c *DeleteMember) Result {
	q, r, ok := s.cloneQuorumQueue(c.Queue)
	if !ok || q.member(c.Node) == nil {
		return r
	}
	switch {
	case c.View != 0 && c.View != q.ViewVersion:
		return staleForQueue(q, "view is %d, not %d", q.ViewVersion, c.View)
	case len(q.Members) == 1:
		return groupRefusal(q, CodeInvalid, "the last node cannot be removed")
	case c.Node == q.Master:
		return groupRefusal(q, CodeInUse, "its leader is on node %s", c.Node)
	}
	q.Members = slices.DeleteFunc(q.Members, func(m Member) bool { return m.Node == c.Node })
	q.forgetVoucher(c.Node)
	if target, _ := q.Effective.Int("target-group-size"); int(target) > q.permanentMemberCount() {
		return groupRefusal(q, CodeInvalid, "its policy keeps %d members (target-group-size); lower that first", target)
	}
	q.GroupSize = q.permanentMemberCount()
	q.setEffective(q.Effective)
	s.assign(q)
	s.publish(index, q)
	return r
}
