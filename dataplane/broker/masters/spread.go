package masters

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync"
	"time"

	"warren/dataplane/info"
	"warren/metadata/placement"
	"warren/metadata/state"
)

// NodeMasters is how many masters of the queues in question a node has.
type NodeMasters struct {
	Node    string
	Masters int
}

// recount is how often a rebalancing looks at what others have changed.
const recount = time.Second

// ErrRebalancing: this node is rebalancing already.
var ErrRebalancing = errors.New("a rebalancing is in progress on this node")

// Rebalance spreads the masters of mirrored queues that match chooses over the nodes that may have masters: from each that has more than
// its share, smallest queues first, to the synchronised mirror on the node with the fewest. What is left over then goes to nodes without a
// copy, which get one first (ha-mode exactly): so nodes that were added get their share. Queues that are deleted or change meanwhile are passed
// over. Before all that, copies are spread over the zones. It returns what the nodes have in the end, by name; nil if no queue is in question.
// stayed has a sentence for each node that keeps masters which should have moved.
func (m *Masters) Rebalance(
	ctx context.Context, match func(*state.Queue) bool,
) (counts []NodeMasters, stayed map[string]string, _ error) {
	if !m.rebalancing.TryLock() {
		return nil, nil, ErrRebalancing
	}
	defer m.rebalancing.Unlock()
	m.Refresh(ctx)
	m.awaitMirrors(ctx, match)
	queues, failed := m.spread(match).queues, map[uint64]error{}
	if len(queues) == 0 {
		return nil, nil, nil
	}
	var size sync.Map
	if _, err := m.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error {
		size.Store(q.ID, f.Messages)
		return nil
	}); err != nil {
		return nil, nil, err
	}
	messages := func(q *state.Queue) uint64 { m, _ := size.Load(q.ID); k, _ := m.(uint64); return k }
	sort.SliceStable(queues, func(i, j int) bool { return messages(queues[i]) < messages(queues[j]) })
	repair := func(ctx context.Context, _ spread, q *state.Queue) error { return m.repairZones(ctx, q) }
	for _, step := range []func(context.Context, spread, *state.Queue) error{repair, m.toMirror, m.toNewNode} {
		s, counted := m.spread(match), time.Now()
		for _, q := range queues {
			if ctx.Err() != nil {
				return nil, nil, ctx.Err()
			}
			now, known := m.record(q.ID)
			if !known || now.Epoch != q.Epoch {
				continue
			}
			if time.Since(counted) > recount { // a walk over all queues for each of them would take hours in a large cluster
				s, counted = m.spread(match), time.Now()
			}
			err := step(ctx, s, now)
			if after, known := m.record(q.ID); known {
				s.moved(now.Master, after.Master)
			}
			if err != nil {
				failed[q.ID] = err
			}
			if errors.Is(err, state.ErrFeature) {
				m.log.Warn("rebalancing skips nodes that have no copy of a queue", "error", err)
				break
			}
			if err != nil {
				m.log.Warn("could not move a master while rebalancing", "queue", q.Name, "vhost", q.Vhost, "error", err)
			}
		}
	}
	s := m.spread(match)
	return s.nodes, s.stayed(failed, m.absent()), nil
}

// toMirror moves the master of q from a node above its share to a synchronised mirror on a node below it, if there is one.
func (m *Masters) toMirror(ctx context.Context, s spread, q *state.Queue) error {
	if to := s.lighter(q); to != "" {
		return m.transferIntact(ctx, q, to)
	}
	return nil
}

// toNewNode moves the master of q to a node below its share that has no copy of q. A mirror first gives its place to that node,
// and stays until the new copy is complete.
func (m *Masters) toNewNode(ctx context.Context, s spread, q *state.Queue) error {
	from, to := s.newHome(q)
	if to == "" {
		return nil
	}
	if err := m.checkSurvives(ctx, q); err != nil {
		return err
	}
	err := m.moveMirror(ctx, q, from, to)
	q, known := m.record(q.ID)
	if err != nil || !known {
		return err
	}
	return m.transferIntact(ctx, q, to)
}

// spread counts the masters of the matching queues on the nodes that are not absent.
func (m *Masters) spread(match func(*state.Queue) bool) (s spread) {
	absent := m.absent()
	m.metadata.View(func(st *state.State) {
		nodes := slices.DeleteFunc(st.Nodes(), func(n *state.Node) bool { return slices.Contains(absent, n.Name) })
		s = spreadOf(nodes, st.Queues(), match)
		s.zones = st.Placement()
	})
	return s
}

// spread is how the masters of some mirrored queues are spread over the nodes that may have any.
type spread struct {
	queues []*state.Queue
	nodes  []NodeMasters
	share  int // what no node should exceed
	zones  []placement.Node
}

// moved counts one master less on from, and one more on to.
func (s *spread) moved(from, to string) {
	if i := s.at(from); i >= 0 {
		s.nodes[i].Masters--
	}
	if i := s.at(to); i >= 0 {
		s.nodes[i].Masters++
	}
}

// spreadOf counts the masters of the running mirrored queues that match, on the nodes that may have masters, and computes each
// node's share.
func spreadOf(nodes []*state.Node, queues []*state.Queue, match func(*state.Queue) bool) (s spread) {
	for _, n := range nodes {
		if n.Status == state.NodeRunning && !n.Witness {
			s.nodes = append(s.nodes, NodeMasters{Node: n.Name})
		}
	}
	for _, q := range queues {
		if q.Status != state.QueueRunning || !q.Mirrored() || !match(q) {
			continue
		}
		s.queues = append(s.queues, q)
		if i := s.at(q.Master); i >= 0 {
			s.nodes[i].Masters++
		}
	}
	if len(s.nodes) > 0 {
		s.share = (len(s.queues) + len(s.nodes) - 1) / len(s.nodes)
	}
	return s
}

// at returns the index of a node in s.nodes, or -1 if the node may have no masters.
func (s *spread) at(node string) int {
	return slices.IndexFunc(s.nodes, func(n NodeMasters) bool { return n.Node == node })
}

// newHome is the node without a copy of q where its master should go, and the mirror that gives its place to it; "" if it should stay.
// A temporary member has no place to give.
func (s spread) newHome(q *state.Queue) (from, to string) {
	mode, _, _ := q.Effective.Placement()
	if mode != placement.ModeExactly || q.Status != state.QueueRunning || !s.crowded(q) {
		return "", ""
	}
	fewest := s.share
	for _, n := range s.nodes {
		if _, member := q.Member(n.Node); member || n.Masters >= fewest {
			continue
		}
		for _, m := range q.Members {
			if m.State == state.MemberUp && m.Node != q.Master && !m.Temporary && q.KeepsZones(m.Node, n.Node, s.zones) {
				from, to, fewest = m.Node, n.Node, n.Masters
			}
		}
	}
	return from, to
}

// lighter returns the node with the fewest masters, below its share, that has a synchronised mirror of q. It returns "" if there
// is none, or if the master's node is within its share.
func (s spread) lighter(q *state.Queue) (to string) {
	if !s.crowded(q) || q.Status != state.QueueRunning {
		return ""
	}
	fewest := s.share
	for _, m := range q.Members {
		i := s.at(m.Node)
		if i >= 0 && m.State == state.MemberUp && m.Synchronised && s.nodes[i].Masters < fewest {
			to, fewest = m.Node, s.nodes[i].Masters
		}
	}
	return to
}
