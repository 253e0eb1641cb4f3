package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/link"
	"warren/metadata/base/retry"
	"warren/metadata/raftstore"
)

// This file lets a node that has lost its disk find its old cluster again. A node that joined by hand has no list of peers, so only the old
// members' attempts to connect to it, their calls, tell it where it belongs (metadata.md, An empty node without peers). A caller claims
// this node if its cluster still counts the node as a member. A node is fresh from an empty start until it has found other members.

const (
	maxCallers   = 64
	claimTimeout = time.Second // the initial timeout of each question to a caller
	claimPoll    = time.Second
)

// RecordCaller records a node that has tried to link to this one; see link.Config.
func (m *Members) RecordCaller(h link.Hello) {
	m.contacted.Store(true)
	m.noteRival(h)                                                                                   // records a caller of another cluster
	listed := slices.ContainsFunc(m.cfg.Peers, func(p config.Peer) bool { return p.Node == h.Node }) // configured peers are asked anyway
	if listed || h.Cluster == "" || h.Addr == "" || h.Node == m.cfg.Self || !m.cfg.Data.Identity().Fresh {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	_, known := m.callers[h.Node]
	if known || len(m.callers) < maxCallers {
		m.callers[h.Node] = datadir.Caller{Node: h.Node, Address: h.Addr, Cluster: h.Cluster}
	}
	if !known {
		wake(m.called)
	}
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// currentCallers returns the callers, sorted by name. It returns none once the node is no longer fresh.
func (m *Members) currentCallers() (callers []datadir.Caller) {
	if !m.cfg.Data.Identity().Fresh {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.callers {
		callers = append(callers, c)
	}
	slices.SortFunc(callers, func(a, b datadir.Caller) int { return strings.Compare(a.Node, b.Node) })
	return callers
}

// verdict is a caller's answer to whether this node is a member of its cluster.
type verdict uint8

const (
	undecided   verdict = iota // the caller does not answer, or its cluster has no leader
	stillMember                // this node is a member there, or the cluster was recovered and waits for it
	forgotten                  // the cluster's leader says that this node is not a member
	callerMoved                // the caller is not in that cluster any more
)

// askCaller asks a caller whether it is still in the cluster for which it called, and whether that cluster counts this node as a member.
func (m *Members) askCaller(ctx context.Context, c datadir.Caller) verdict {
	put := func(kind string) (answer, error) {
		ctx, cancel := context.WithTimeout(ctx, retry.Backoff{First: claimTimeout, Max: askTimeout}.Delay(int(m.callerTimeouts.Load())))
		defer cancel()
		a, err := ask(ctx, m.cfg.Links, c.Address, question{Kind: kind, Node: m.cfg.Self})
		if ctx.Err() != nil && kind == askStanding { // A timeout of askKnows does not count, because it can also mean that there is no leader.
			m.callerTimeouts.Add(1)
		}
		return a, err
	}
	// askStanding asks which cluster the caller is in, and askKnows asks whether this node is a member there.
	switch a, err := put(askStanding); {
	case err != nil:
		return undecided
	case a.Excluded: // the cluster was recovered without this node, and waits for it
		return stillMember
	case a.Cluster != c.Cluster:
		return callerMoved
	}
	switch a, err := put(askKnows); {
	case err != nil:
		return undecided
	case a.Known:
		return stillMember
	}
	return forgotten
}

// askCallers asks all callers, drops those that have no claim to this node, and stores the rest on disk. via is a caller that would admit
// this node, if there is one.
func (m *Members) askCallers(ctx context.Context) (left []datadir.Caller, via *raftstore.Peer) {
	callers := m.currentCallers()
	verdicts := make([]verdict, len(callers))
	var wg sync.WaitGroup
	for i, c := range callers {
		wg.Go(func() { verdicts[i] = m.askCaller(ctx, c) })
	}
	wg.Wait()
	disowning := map[string]bool{} // the clusters that have forgotten this node
	for i, c := range callers {
		disowning[c.Cluster] = disowning[c.Cluster] || verdicts[i] == forgotten
	}
	m.mu.Lock()
	for i, c := range callers {
		if verdicts[i] == callerMoved || disowning[c.Cluster] {
			delete(m.callers, c.Node)
			continue
		}
		left = append(left, c)
		if verdicts[i] == stillMember && via == nil {
			via = &raftstore.Peer{Name: c.Node, Addr: c.Address}
		}
	}
	m.mu.Unlock()
	if err := m.cfg.Data.SetCallers(left); err != nil {
		m.cfg.Log.Warn("could not store which cluster has called this node", "error", err)
	}
	return left, via
}

func callerNames(callers []datadir.Caller) (names []string) {
	for _, c := range callers {
		names = append(names, c.Node)
	}
	return names
}

// Claim implements raftstore's Config.Claim. It tells an empty node whether to join a caller's cluster, or to wait, instead of forming a
// new cluster.
func (m *Members) Claim(ctx context.Context) raftstore.Claim {
	callers, via := m.askCallers(ctx)
	switch names := callerNames(callers); {
	case via != nil:
		return raftstore.Claim{Via: via}
	case len(callers) > 0:
		return raftstore.Claim{Waiting: fmt.Sprintf("%s called it as a member of a cluster that has no majority now: start the other nodes "+
			"of that cluster. If too many have lost their disks, run 'warren recover' on one that has its data. If all are lost for good, "+
			"stop this node and run: %s --lost %s", strings.Join(names, ", "), m.cfg.RecoverCommand, strings.Join(names, " --lost "))}
	}
	// Early makes the node wait: nobody has called so far, but an old cluster may still do so until listenUntil.
	return raftstore.Claim{Early: m.cfg.Data.Identity().Fresh && time.Now().Before(m.listenUntil)}
}

// isOnlyMember says whether this node is the only member of a cluster.
func (m *Members) isOnlyMember() bool {
	members, err := m.metadata.Members()
	return err == nil && len(members) == 1 && members[0].Name == m.cfg.Self
}

// ClaimConflict returns why this node must not serve clients, if it has formed a cluster of its own although another cluster claims it. Otherwise
// it returns "".
func (m *Members) ClaimConflict() string {
	why, _ := m.claimReason.Load().(string)
	return why
}

// setClaimed computes the result of ClaimConflict from the callers that claim this node, and reports whether it has changed.
func (m *Members) setClaimed(callers []datadir.Caller) (changed bool) {
	why, before := "", m.ClaimConflict()
	own := m.cfg.Data.Identity().Cluster // a node that is just joining this node's cluster calls too
	callers = slices.DeleteFunc(slices.Clone(callers), func(c datadir.Caller) bool { return c.Cluster == own })
	if len(callers) > 0 && m.isOnlyMember() {
		why = fmt.Sprintf("it started empty and formed a cluster of its own, but is a member of the cluster of %s. What clients have stored "+
			"here is kept. To let it rejoin: stop it, save its messages with %s, move %s away, and start it. To keep it apart: run "+
			"'rabbitmqctl -n %s forget_cluster_node %s'",
			strings.Join(callerNames(callers), ", "), RescueCommand, m.cfg.DataDir, callers[0].Node, m.cfg.Self)
	}
	m.claimReason.Store(why)
	return why != before
}

// WatchCallers keeps ClaimConflict up to date until ctx ends or the node is not fresh any more. It calls changed at each change, and at once if
// the node is claimed already.
func (m *Members) WatchCallers(ctx context.Context, changed func()) {
	if m.ClaimConflict() != "" {
		changed()
	}
	tick := time.NewTicker(claimPoll)
	defer tick.Stop()
	for m.cfg.Data.Identity().Fresh || m.ClaimConflict() != "" {
		select {
		case <-ctx.Done():
			return
		case <-m.called:
		case <-tick.C:
		}
		var callers []datadir.Caller
		if m.isOnlyMember() {
			callers, _ = m.askCallers(ctx)
		}
		if ctx.Err() == nil && m.setClaimed(callers) {
			changed()
		}
	}
}
