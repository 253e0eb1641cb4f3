package queueadmin

import (
	"context"
	"fmt"
	"strings"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file helps a rebalancing shortly after a restart of a node. It waits until the node's links and mirrors are back, since the node
// could get no masters before that. Afterwards it explains to the operator why some masters have not moved.

// A node that has just started serves before its links to distant nodes are up, and before its copies have rejoined their queues. An
// operator's command at that moment waits for both, with the following timeouts. The links' round trips are added to them.
const (
	catchUpTimeout = 500 * time.Millisecond
	// linkTimeout applies to a node that has just started, and so has not measured its round trips. Setting up a link with TLS, including
	// its first heartbeats, takes eight round trips. A node that is really silent is declared down sooner, which ends the wait.
	linkTimeout = 12 * time.Second
	// returnTimeout is the wait for the next step of any returning mirror, and returnLimit bounds the wait for all of them.
	returnTimeout = 3 * time.Second
	returnLimit   = 30 * time.Second
)

// Refresh updates this node's knowledge of the other nodes, as far as a short wait allows. It catches up with the leader of the metadata,
// and gives the nodes that are up the time to connect to this node.
func (m *Masters) Refresh(ctx context.Context) {
	asking, cancel := context.WithTimeout(ctx, m.peers.Timeout(catchUpTimeout))
	defer cancel()
	if m.metadata.CatchUp(asking) != nil {
		return // without a leader, the metadata do not say who is up
	}
	began := time.Now()
	retry.Until(ctx, func() bool {
		// Peers.Timeout adds the links' round trips to a duration. The wait ends after twice that allowance, but not before the node has
		// run for linkTimeout.
		overdue := time.Since(began) >= 2*m.peers.Timeout(0) && m.peers.Uptime() >= linkTimeout
		return overdue || len(m.peers.SilentNodes()) == 0
	})
}

// awaitReturningMirrors lets a rebalancing wait for returning mirrors that could take masters once they are synchronised. It counts the
// steps that those mirrors have left: entering the view, and being synchronised. It returns when none is left, when the count has
// not changed for returnTimeout, or after returnLimit.
func (m *Masters) awaitReturningMirrors(ctx context.Context, match func(*state.Queue) bool) {
	began := time.Now()
	for before, changed := 0, began; time.Since(began) < m.peers.Timeout(returnLimit); {
		s, steps := m.spread(match), 0
		for _, q := range s.queues {
			if mirror, found := s.unsynchronisedTarget(q); found {
				steps++
				if mirror.State != state.MemberUp {
					steps++
				}
			}
		}
		if steps != before {
			before, changed = steps, time.Now()
		}
		if steps == 0 || time.Since(changed) >= m.peers.Timeout(returnTimeout) || !retry.Sleep(ctx, 2*syncPoll) {
			return
		}
	}
}

// unsynchronisedTarget finds an unsynchronised mirror of q to which the master should move if the mirror were synchronised. A temporary stand-in, which
// gets only new messages, does not count, since nothing synchronises it.
func (s spread) unsynchronisedTarget(q *state.Queue) (mirror state.Member, found bool) {
	for _, m := range q.Members {
		if m.Synchronised || m.StandsInTemporarily() {
			continue
		}
		// place returns the candidate to which the master should move for an even spread, or "".
		if s.place(q, m.Node) != "" {
			return m, true
		}
	}
	return mirror, false
}

// stayed returns, by node, a sentence for the operator on why a rebalancing has left the node with more masters than the average. failed
// has the errors of the failed moves by queue ID. A node has no sentence if only the policies keep its masters there. A remark on the
// unavailable nodes, which concerns no node in particular, is appended to the entry of the first node.
func (s spread) stayed(failed map[uint64]error, unavailableNodes []string) map[string]string {
	reasons := map[string]string{}
	for _, q := range s.queues {
		if s.place(q, s.nodes...) == "" || reasons[q.Master] != "" {
			continue
		}
		var reason string
		if err := failed[q.ID]; err != nil {
			reason = err.Error()
		} else if mirror, found := s.unsynchronisedTarget(q); found {
			reason = fmt.Sprintf("the mirror of %s on %s is not synchronised", nameOf(q), mirror.Node)
		} else if to := s.lessLoadedMirror(q); to != "" {
			reason = fmt.Sprintf("%s has changed meanwhile, and could now move to %s", nameOf(q), to)
		} else {
			continue
		}
		kept := s.masters[q.Master]
		// fairShare is the average rounded up, which may equal kept. The sentence always names a lower share than kept.
		reasons[q.Master] = fmt.Sprintf("%s keeps %d masters, and its share is %d: %s", q.Master, kept, min(s.fairShare(), kept-1), reason)
	}
	if len(unavailableNodes) > 0 && len(s.nodes) > 0 {
		first := s.nodes[0]
		passed := "; nodes that are stopping or do not answer got no masters: " + strings.Join(unavailableNodes, ", ")
		reasons[first] = strings.TrimPrefix(reasons[first]+passed, "; ")
	}
	return reasons
}
