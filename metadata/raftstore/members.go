package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/base/retry"
	"warren/metadata/forecast"
	"warren/metadata/placement"
	"warren/metadata/state"
)

// This file manages who belongs to the Raft group of the metadata, who votes in it, and who leads it. A member is a node in Raft's
// configuration, and the state is the replicated metadata, which has its own list of nodes. A node joins without a vote, and gets one once
// it is up.

// MaxVoters is the maximum number of voters. Further nodes are non-voters, and get a vote when there are fewer voters (metadata.md, Reads
// and writes).
const MaxVoters = forecast.MaxVoters

// maintainPause is how often the leader compares the group's configuration with the nodes of the state.
const maintainPause = 300 * time.Millisecond

// maintainMembers keeps Raft's configuration and the state consistent while this node leads. It gives a vote to members that are up, updates changed
// addresses, and forgets nodes that have left the group.
func (s *Store) maintainMembers(ctx context.Context) {
	tick := time.NewTicker(maintainPause)
	defer tick.Stop()
	said := "" // the previous error, so that a lasting failure is logged once
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		err := s.maintainMembersOnce(ctx)
		text := ""
		if err != nil {
			text = err.Error()
		}
		if err != nil && text != said && !isRetryable(err) && ctx.Err() == nil {
			s.log.Warn("could not update the members of the metadata group, trying again", "error", err)
		}
		said = text
	}
}

// voteTimeout bounds AwaitVote: the leader gives one vote in each maintainPause.
const voteTimeout = 10 * maintainPause

// LacksVote reports whether this node is a non-voter although there are fewer than MaxVoters voters.
func (s *Store) LacksVote() bool {
	voters := s.Voters()
	return len(voters) < MaxVoters && !slices.Contains(voters, s.cfg.Self)
}

// AwaitVote waits until this node, which is up, has got its vote, but for a few seconds at most.
func (s *Store) AwaitVote(ctx context.Context) {
	leader, _ := s.Leader()
	waiting, cancel := context.WithTimeout(ctx, voteTimeout+2*tripsPerDial*s.cfg.RoundTrip(leader))
	defer cancel()
	if !retry.Until(waiting, func() bool { return !s.LacksVote() }) && ctx.Err() == nil {
		s.log.Warn("this node has no vote yet; look at cluster_status before you stop another one")
	}
}

// maintainMembersOnce takes one step to bring Raft's configuration in line with the state. It demotes a surplus voter, gives a vote to a member that is fit for
// it, or updates an address. If none of these is needed, it forgets the nodes that have left the group.
func (s *Store) maintainMembersOnce(ctx context.Context) error {
	if voters := s.Voters(); len(voters) > MaxVoters { // a node of an under-represented zone has been given an extra vote
		surplus := placement.SurplusVoter(voters, s.cfg.Self, s.placement())
		s.log.Info("node gives its vote up, so that the voters are spread over the zones", "node", surplus)
		return s.serve(ctx, request{Kind: kindDemote, Name: surplus}).err()
	}
	fit := s.nextMemberToPromote(ctx) // first, since the members may change during its requests
	members, err := s.Members()
	if err != nil {
		return err
	}
	var nodes []*state.Node
	s.View(func(st *state.State) { nodes = st.Nodes() })
	up := map[string]bool{}
	for _, n := range nodes {
		up[n.Name] = n.Status.Up()
	}
	voters := 0
	for _, m := range members {
		if m.Voter {
			voters++
		}
	}
	for _, m := range members {
		addr := raft.ServerAddress(s.addressOf(m))
		moved := string(addr) != m.Addr
		switch {
		// AddVoter also updates a voter's address. With MaxVoters voters, the new vote is an extra one, and the next step demotes another
		// voter.
		case m.Voter && moved, !m.Voter && up[m.Name] && m.Name == fit && voters <= MaxVoters:
			s.log.Info("node is now a voter of the metadata group", "node", m.Name, "address", string(addr))
			return s.awaitFuture(ctx, func() raft.Future { return s.raft.AddVoter(raft.ServerID(m.Name), addr, 0, enqueueTimeout) })
		case moved:
			return s.awaitFuture(ctx, func() raft.Future { return s.raft.AddNonvoter(raft.ServerID(m.Name), addr, 0, enqueueTimeout) })
		}
	}
	return s.forgetDeparted(ctx, members, nodes)
}

// nextMemberToPromote returns the member that should get a vote next, or "". That is a member that is up and confirms that it has metadata, provided
// that there are fewer than MaxVoters voters or its zone has too few. The member is asked because one that has lost its disk may still
// count as up. Such a member casts no vote until a leader has sent it the configuration, so a group that needed its vote would never get a
// leader.
func (s *Store) nextMemberToPromote(ctx context.Context) string {
	members, err := s.Members()
	if err != nil {
		return ""
	}
	for _, name := range placement.Candidates(s.Voters(), MaxVoters, s.placement()) {
		if i := slices.IndexFunc(members, func(m Member) bool { return m.Name == name }); i >= 0 && s.hasMetadata(ctx, members[i]) {
			return name
		}
	}
	return ""
}

// placement returns the nodes of the state as package placement sees them.
func (s *Store) placement() (nodes []placement.Node) {
	s.View(func(st *state.State) { nodes = st.Placement() })
	return nodes
}

// hasMetadata asks a member whether it holds the metadata of a cluster. No answer counts as no.
func (s *Store) hasMetadata(ctx context.Context, m Member) bool {
	if s.cfg.Ask == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, enterTimeout+tripsPerDial*s.cfg.RoundTrip(m.Name))
	defer cancel()
	a, err := s.cfg.Ask(ctx, Peer{m.Name, s.addressOf(m)})
	return err == nil && a.JoinState == Established
}

// addressOf returns where a member is reached now: the address from Config.AddressOf, or else the one in Raft's configuration.
func (s *Store) addressOf(m Member) string {
	if s.cfg.AddressOf != nil {
		if a := s.cfg.AddressOf(m.Name); a != "" {
			return a
		}
	}
	return m.Addr
}

// forgetDeparted proposes ForgetNode, which removes a node from the state and from all its queues, for nodes that are in the state but no
// longer in Raft's configuration. Such a node has left, because the configuration changes before the state both when a node leaves and when
// it joins.
func (s *Store) forgetDeparted(ctx context.Context, members []Member, nodes []*state.Node) error {
	for _, n := range nodes {
		if n.Status.Up() || slices.ContainsFunc(members, func(m Member) bool { return m.Name == n.Name }) {
			continue
		}
		r, err := s.Propose(ctx, &state.ForgetNode{Node: n.Name})
		if err == nil {
			err = r.Refusal()
		}
		if err != nil {
			return fmt.Errorf("forget %s: %w", n.Name, err)
		}
	}
	return nil
}

// awaitsForgetting reports whether the state still has a record of a node that forgetDeparted is going to forget. If the node were admitted
// before that, its queues would wait for its lost disk, instead of continuing as the cluster's recovery has told the operator.
func (s *Store) awaitsForgetting(name string) (awaits bool) {
	s.View(func(st *state.State) { _, awaits = st.Node(name) })
	return awaits
}

// Admit adds an empty node to the group as a non-voter. The node gets a vote once it is up. If it is a member already, it loses its vote
// until then.
func (s *Store) Admit(ctx context.Context, p Peer) error {
	if err := s.changeMember(ctx, request{Kind: kindAdmit, Name: p.Name, Addr: p.Addr}); err != nil {
		return fmt.Errorf("admit %s to the metadata group: %w", p.Name, err)
	}
	return nil
}

// admit is the leader's side of Admit. It adds an empty node as a member without a vote. If the node is a member already, it has lost its disk, and
// loses its vote.
func (s *Store) admit(ctx context.Context, req request) reply {
	id := raft.ServerID(req.Name)
	ms, err := s.Members()
	if err != nil {
		return reply{Failed: err.Error()}
	}
	if req.Name == s.cfg.Self {
		return reply{Failed: "a node of that name leads the group"}
	}
	member := slices.ContainsFunc(ms, func(m Member) bool { return m.Name == req.Name })
	// ExcludedNodes lists the nodes without which the cluster was recovered (Recover).
	if !member && slices.Contains(s.cfg.ExcludedNodes, req.Name) && s.awaitsForgetting(req.Name) {
		return reply{Failed: "the cluster was recovered without it, and has not given up its copies yet"}
	}
	if slices.ContainsFunc(ms, func(m Member) bool { return m.Name == req.Name }) {
		s.log.Warn("member of the metadata group has lost its disk; adding it again", "node", req.Name)
		// The node is demoted and not removed. If it were no member even for a moment, it could be forgotten, together with the queues that
		// only it had.
		if err := s.awaitFuture(ctx, func() raft.Future { return s.raft.DemoteVoter(id, 0, enqueueTimeout) }); err != nil {
			return configured(err)
		}
	}
	return configured(s.awaitFuture(ctx, func() raft.Future { return s.raft.AddNonvoter(id, raft.ServerAddress(req.Addr), 0, enqueueTimeout) }))
}

// KnowsMember asks the leader whether a node is a member of the group.
func (s *Store) KnowsMember(ctx context.Context, name string) (bool, error) {
	rep, err := s.ask(ctx, request{Kind: kindKnows, Name: name})
	if err != nil {
		return false, fmt.Errorf("ask whether %s is a member: %w", name, err)
	}
	return rep.Yes, nil
}

// knows is the leader's side of KnowsMember. It answers only after a barrier has shown that the configuration is committed.
func (s *Store) knows(ctx context.Context, req request) reply {
	term := s.raft.CurrentTerm()
	ms, err := s.Members()
	if err != nil {
		return reply{Failed: err.Error()}
	}
	// Raft shows a change of the members before it is committed, and the next leader may drop it.
	if err := s.awaitFuture(ctx, func() raft.Future { return s.raft.Barrier(enqueueTimeout) }); err != nil || s.raft.CurrentTerm() != term {
		return reply{Retry: true}
	}
	return reply{Yes: slices.ContainsFunc(ms, func(m Member) bool { return m.Name == req.Name })}
}

// StepDown hands the leadership, if this node has it, to one of the voters in to. It returns when another node leads, or with an error if
// none of them could take over.
func (s *Store) StepDown(ctx context.Context, to []string) error {
	if !s.IsLeader() {
		return nil
	}
	ms, err := s.Members()
	if err != nil {
		return err
	}
	err = errors.New("no other voter is up")
	for _, m := range ms {
		if !m.Voter || m.Name == s.cfg.Self || !slices.Contains(to, m.Name) || ctx.Err() != nil {
			continue
		}
		if err = s.transfer(ctx, m); err == nil || !s.IsLeader() {
			return nil
		}
	}
	return fmt.Errorf("transfer Raft leadership: %w", err)
}

// transfer hands leadership to a member. Raft refuses that for a moment after it has answered an earlier attempt.
func (s *Store) transfer(ctx context.Context, to Member) error {
	term := s.raft.CurrentTerm()
	// s.transfers has the last term in which Raft was asked to hand each member the leadership. A second attempt in that term could block
	// Raft; see requestElection.
	if before, _ := s.transfers.Swap(to.Name, term); before == term {
		return s.requestElection(ctx, to)
	}
	for {
		err := s.awaitFuture(ctx, func() raft.Future {
			return s.raft.LeadershipTransferToServer(raft.ServerID(to.Name), raft.ServerAddress(to.Addr))
		})
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return err
		}
		if !retry.Sleep(ctx, retryPause) {
			return err
		}
	}
}

// requestElection has a member start an election, without bringing its log up to date first. A second transfer to a member that
// takes no entries would block inside hashicorp/raft, which then refuses every change whenever this node leads.
func (s *Store) requestElection(ctx context.Context, to Member) error {
	ctx, cancel := context.WithTimeout(ctx, s.raft.ReloadableConfig().ElectionTimeout)
	defer cancel()
	s.trans.goUntilClosed(func() {
		req := &raft.TimeoutNowRequest{RPCHeader: s.header()}
		if s.trans.TimeoutNow(raft.ServerID(to.Name), raft.ServerAddress(to.Addr), req, &raft.TimeoutNowResponse{}) != nil {
			cancel()
		}
	})
	if !retry.Until(ctx, func() bool { return !s.IsLeader() }) {
		return fmt.Errorf("%s has not taken over", to.Name)
	}
	return nil
}

// Yield is a node's last step before a clean stop while other nodes stay up. If the staying nodes would lose their majority by the stop,
// this node gives up its vote, and so do the members that have stopped cleanly before it. So the last running node of three can go on alone
// after the other two were stopped cleanly. They get their votes back when they are up again. This node must not lead (StepDown).
func (s *Store) Yield(ctx context.Context, staying []string) error {
	var stopped []string
	s.View(func(st *state.State) {
		for _, n := range st.Nodes() {
			if n.Status == state.NodeStopped {
				stopped = append(stopped, n.Name)
			}
		}
	})
	for _, name := range forecast.YieldingVoters(s.Voters(), stopped, staying, s.cfg.Self) {
		if _, err := s.ask(ctx, request{Kind: kindDemote, Name: name}); err != nil {
			return fmt.Errorf("give up the vote of %s: %w", name, err)
		}
	}
	return nil
}
