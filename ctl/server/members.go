package server

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/queueadmin"
	"warren/dataplane/stream"
	"warren/metadata/forecast"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// memberHandlers returns the handlers that show, add and delete the members of quorum queues and streams.
func (a replicaAdmin) memberHandlers() []admin.Handler {
	change := func(do memberChange) func(context.Context, admin.MemberRequest) error {
		return func(ctx context.Context, t admin.MemberRequest) error {
			q, err := a.queueOfType(t)
			if err != nil {
				return err
			}
			return memberRefusal(do(ctx, q, t))
		}
	}
	return []admin.Handler{
		admin.HandleList(admin.MemberStatus, a.memberStatus),
		admin.HandleChangingList(admin.Grow, a.grow),
		admin.HandleChangingList(admin.Shrink, a.shrink),
		admin.HandleAction(admin.AddMember, change(a.addMember)),
		admin.HandleAction(admin.DeleteMember, change(a.deleteMember)),
	}
}

// memberChange adds or deletes the member that t names.
type memberChange func(ctx context.Context, q *state.Queue, t admin.MemberRequest) error

func (a replicaAdmin) addMember(ctx context.Context, q *state.Queue, t admin.MemberRequest) error {
	return a.n.Masters.AddMember(ctx, q, t.Node)
}

// deleteMember removes a queue's member. Unless it is forced, it passes on which nodes are silent or cannot write, so that the safety check
// does not rely on their copies.
func (a replicaAdmin) deleteMember(ctx context.Context, q *state.Queue, t admin.MemberRequest) error {
	if _, has := q.Member(t.Node); !has && !a.hasNode(t.Node) {
		return errors.New("node " + t.Node + " is not a member of the cluster")
	}
	var doubtful []string
	if !t.Force {
		// The survey asks the nodes for their health, as for a forecast of t.Node's stop. Only its lists of silent and unwritable nodes are
		// used.
		asked := a.prober.Survey(ctx).Complete(forecast.Cluster{}, t.Node)
		doubtful = append(asked.Silent, slices.DeleteFunc(asked.Unwritable, func(node string) bool { return node == t.Node })...)
	}
	return a.n.Masters.DeleteMember(ctx, q, t.Node, t.Force, doubtful...)
}

// memberRefusal translates the error of adding or deleting a member. It gives only the reason where the metadata state one, because the
// operator has already named the queue.
func memberRefusal(err error) error {
	if e, ok := errors.AsType[*queueadmin.UnsafeError](err); ok {
		return admin.Errorf(admin.CodeUnsafe, "%s", e.Text)
	}
	if e, ok := errors.AsType[*state.Error](err); ok && e.Detail != "" {
		return admin.Errorf(admin.CodeRefused, "%s", e.Detail)
	}
	return manualActionError(err)
}

func (a replicaAdmin) queueOfType(t admin.MemberRequest) (*state.Queue, error) {
	q, err := a.queue(t.VHost, t.Name)
	if err == nil && q.DeclaredType().String() != t.Type {
		return nil, admin.Errorf(admin.CodeQueueType, "%s", q.DeclaredType())
	}
	return q, err
}

// memberStatus describes each member of a queue in the Raft terms that RabbitMQ's tools use, although Warren replicates queues through a
// ring.
func (a replicaAdmin) memberStatus(ctx context.Context, t admin.MemberRequest) (out []admin.MemberState, _ error) {
	q, err := a.queueOfType(t)
	if err != nil {
		return nil, err
	}
	// A mark says how far one copy has received and persisted the queue's operations. Raft's commit index is shown as the lowest persisted
	// mark.
	marks, committed := a.n.Masters.Watermarks(ctx, q), uint64(math.MaxUint64)
	for _, mark := range marks {
		committed = min(committed, mark.Persisted)
	}
	readers, knowledge := a.streamReaders(ctx, q), a.prober.Visibility()
	for _, m := range q.Members {
		m = memberAwayIfUnreachable(m, knowledge)
		one := admin.MemberState{Node: m.Node, Role: "noproc", Term: q.Epoch} // RabbitMQ's word for a member that is not running
		if mark, ok := marks[m.Node]; ok {
			one.Answered, one.Received, one.Persisted, one.Committed = true, mark.Received, mark.Persisted, committed
			if s := mark.Stream; s != nil {
				one.Stream = &admin.StreamCopy{
					First: stream.Offset(s.First), Last: stream.Offset(s.End) - 1, Safe: stream.Offset(s.Safe) - 1, Files: s.Files, Readers: readers[m.Node],
				}
			}
		}
		switch {
		case m.State == state.MemberUp && m.Node == q.Master:
			one.Role, one.Membership = "leader", "voter"
		case m.Synchronised:
			one.Role, one.Membership = "follower", "voter"
		case m.State != state.MemberAway:
			one.Role, one.Membership = "follower", "promotable"
		}
		out = append(out, one)
	}
	slices.SortFunc(out, func(a, b admin.MemberState) int { return strings.Compare(a.Node, b.Node) })
	return out, nil
}

// streamReaders counts the consumers of a stream by the node whose copy they read. Those of nodes that do not answer are missing.
func (a replicaAdmin) streamReaders(ctx context.Context, q *state.Queue) map[string]int {
	readers := map[string]int{}
	if q.Type != state.Stream {
		return readers
	}
	_ = admin.ListConsumers.Each(ctx, a.self, admin.ObjectName{VHost: q.Vhost}, func(c info.Consumer) error {
		if c.Queue != q.Name {
			return nil
		}
		// A consumer is counted at its own node if that node has a synchronised copy, and otherwise at the master.
		if m, _ := q.Member(c.Channel.Node); m.Synchronised {
			readers[m.Node]++
		} else {
			readers[q.Master]++
		}
		return nil
	})
	return readers
}

// queuePatterns makes a filter for queues from regular expressions for the virtual host and the name. An empty pattern matches every name.
func queuePatterns(vhostPattern, queuePattern string) (func(*state.Queue) bool, error) {
	vhosts, err := policy.NewMatcher(vhostPattern)
	if err != nil {
		return nil, refusal(err)
	}
	queues, err := policy.NewMatcher(queuePattern)
	if err != nil {
		return nil, refusal(err)
	}
	return func(q *state.Queue) bool {
		in, err := vhosts.Match(q.Vhost)
		if err != nil || !in {
			return false
		}
		in, err = queues.Match(q.Name)
		return err == nil && in
	}, nil
}

// grow adds a member on g.Node to each matching quorum queue that has none there. With g.Even, it chooses only queues with an even number
// of members.
func (a replicaAdmin) grow(ctx context.Context, g admin.GrowRequest) ([]admin.ResizeResult, error) {
	matches, err := queuePatterns(g.VHostPattern, g.QueuePattern)
	if err != nil {
		return nil, err
	}
	return a.resize(ctx, admin.MemberRequest{Node: g.Node}, 1, a.addMember, func(q *state.Queue, member bool) bool {
		return !member && (!g.Even || len(q.Members)%2 == 0) && matches(q)
	})
}

func (a replicaAdmin) shrink(ctx context.Context, t admin.Removal) ([]admin.ResizeResult, error) {
	return a.resize(ctx, admin.MemberRequest{Node: t.Name, Force: t.Force}, -1, a.deleteMember, func(_ *state.Queue, member bool) bool { return member })
}

// resize applies change to each quorum queue that chosen selects. by is the resulting change in the number of members, 1 or -1. A failure
// for one queue does not stop the others.
func (a replicaAdmin) resize(ctx context.Context, t admin.MemberRequest, by int, change memberChange,
	chosen func(q *state.Queue, member bool) bool) (out []admin.ResizeResult, _ error) {
	node := t.Node
	if !a.hasNode(node) {
		return nil, admin.Errorf(admin.CodeNotFound, "%s", node)
	}
	var queues []*state.Queue
	a.n.View(func(s *state.State) { queues = s.Queues() })
	for _, q := range queues {
		if _, member := q.Member(node); q.DeclaredType() != state.Quorum || !chosen(q, member) {
			continue
		}
		one := admin.ResizeResult{VHost: q.Vhost, Name: q.Name, Size: len(q.Members) + by}
		if err := change(ctx, q, t); ctx.Err() != nil {
			return out, refusal(ctx.Err())
		} else if err != nil {
			one.Size, one.Error = len(q.Members), admin.TextOf(memberRefusal(err))
		}
		out = append(out, one)
	}
	return out, nil
}
