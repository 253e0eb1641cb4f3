package forecast

import "slices"

// This file counts the votes of the metadata's Raft group. A node that stops cleanly gives up its vote if the remaining nodes would
// otherwise be no majority, and gets the vote back after its return. If A and B of three voters stop one after the other, for example, both
// give up their votes, and C goes on as the only voter. A node that is killed keeps its vote, so killing A and B would pause C.

// MaxVoters is the maximum number of voters. Further nodes are not waiting for a vote, since they get none until a voter leaves.
const MaxVoters = 7

// Votes are the voters of the metadata's Raft group, and how many of them are up.
type Votes struct{ Voters, Up int }

// Needed is how many voters are a majority.
func (v Votes) Needed() int { return v.Voters/2 + 1 }

// Majority says whether the cluster can decide anything.
func (v Votes) Majority() bool { return v.Up >= v.Needed() }

func countVotes(voters, up []string) Votes {
	votes := Votes{Voters: len(voters)}
	for _, voter := range voters {
		if slices.Contains(up, voter) {
			votes.Up++
		}
	}
	return votes
}

// YieldingVoters returns the voters that give up their votes when self stops cleanly, so that the staying nodes are a majority: first those that
// have stopped before, and self last. It returns none if the staying nodes are a majority anyway, or cannot become one.
func YieldingVoters(voters, stopped, staying []string, self string) (names []string) {
	stay := 0
	for _, voter := range voters {
		switch {
		case voter == self:
		case slices.Contains(staying, voter):
			stay++
		case slices.Contains(stopped, voter):
			names = append(names, voter)
		}
	}
	if slices.Contains(voters, self) {
		names = append(names, self)
	}
	before, after := Votes{len(voters), stay}, Votes{len(voters) - len(names), stay}
	if before.Majority() || !after.Majority() {
		return nil
	}
	return names
}

// voteless returns the running nodes, apart from those in going, that this node or some voter does not know as voters. A vote that only the
// leader knows of is lost with the leader.
func (c Cluster) voteless(going []string) (names []string) {
	// Silent nodes do not answer, and Unwritable nodes have disks that accept no writes.
	gone := slices.Concat(going, c.Silent, c.Unwritable, c.Stopping)
	for _, n := range c.Nodes {
		// Serving lists the nodes that say that they serve clients, even if the metadata do not show their start yet.
		runs := (n.Status.Up() || slices.Contains(c.Serving, n.Name)) && !slices.Contains(gone, n.Name)
		unaware := func(voter string) bool {
			known := c.VotersKnownTo[voter] // empty if it has not said
			return len(known) > 0 && !slices.Contains(known, n.Name)
		}
		if runs && (!slices.Contains(c.Voters, n.Name) || slices.ContainsFunc(c.Voters, unaware)) {
			names = append(names, n.Name)
		}
	}
	return names
}

// noteAwaitedVotes sets AwaitedVotes if a crash of the stopping node would cost the majority before the pending votes are given.
func (r *simulation) noteAwaitedVotes(node string) {
	voters := slices.DeleteFunc(slices.Clone(r.voters), func(v string) bool { return slices.Contains(r.voteless, v) })
	others := slices.DeleteFunc(r.up(), func(n string) bool { return n == node })
	if len(voters) < MaxVoters && !countVotes(voters, others).Majority() {
		r.AwaitedVotes = r.voteless
	}
}
