package forecast

import "slices"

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

// Yielding are the voters whose votes go when self stops in good order, so that those who stay are a majority: the ones
// that have stopped before, and self last. None go if those who stay are a majority anyway, or cannot become one.
func Yielding(voters, stopped, staying []string, self string) (names []string) {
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
