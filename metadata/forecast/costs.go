package forecast

import (
	"fmt"
	"strings"
)

// ClusterCosts describes the harm that the forecast predicts for the cluster as a whole, in clauses without a full stop. It returns nothing
// if the cluster would go on serving.
func (o Outcome) ClusterCosts() []string {
	switch {
	case len(o.BrokenLinks) > 0:
		// This case and the next add a remark to the other costs. They clear their field in this copy of o, so that the recursive call
		// finds those costs. A BrokenLink says that one running node cannot reach another.
		cost := o.BrokenLinks[0].cost()
		o.BrokenLinks = nil
		return append(o.ClusterCosts(), cost)
	case (o.NoMajority || o.NoService) && len(o.Unwritable) > 0:
		note := " (the disk of " + strings.Join(o.Unwritable, " and of ") + " takes no writes)"
		o.Unwritable = nil
		return []string{o.ClusterCosts()[0] + note}
	case o.NoMajority:
		return []string{fmt.Sprintf("the cluster would be without its majority (%d of %d voters up, %d needed), so all nodes would pause",
			o.Votes.Up, o.Votes.Voters, o.Votes.Needed())}
	case o.LostLogins != "":
		return []string{"no node would serve clients who log in through " + o.LostLogins + ", since the others cannot use that service"}
	case o.LostProtocol != "":
		return []string{"no node would serve clients of " + o.LostProtocol + ", since the others that may have that listener are down, " +
			"out of service or turn them away"}
	case o.NoService:
		return []string{"no node would serve clients"}
	case len(o.AwaitedVotes) > 0:
		return []string{"the cluster would be without its majority if the stop ended in a crash or a kill, since the vote of " +
			strings.Join(o.AwaitedVotes, " and of ") + " on the metadata does not count yet"}
	}
	return nil
}

func (c BrokenLink) String() string {
	if c.OnlyNew {
		return c.From + " cannot open new connections to " + c.To
	}
	return c.From + " cannot reach " + c.To
}

func (c BrokenLink) cost() string {
	if c.OnlyNew {
		return "an election might fail or a node be unable to rejoin, since " + c.String()
	}
	return "nodes might pause and queues hang, since " + c.String()
}

// Costs returns ClusterCosts, followed by a clause for each kind of harm to queues, the worst first. Exclusive queues are left out, because
// they are meant to end with their connections.
func (o Outcome) Costs() []string {
	costs := o.ClusterCosts()
	left := o.Only(func(f QueueOutcome) bool { return !f.Before.Exclusive })
	for _, harm := range []struct {
		holds func(QueueOutcome) bool
		text  string
	}{
		{func(f QueueOutcome) bool { return f.NoPolicyNodeLeft && f.Deleted() }, "would be deleted, since its policy allows no other node"},
		{QueueOutcome.Deleted, "would be deleted"},
		{func(f QueueOutcome) bool { return f.LosesHolder }, "would not get back the confirmed messages that are missing since a promotion"},
		{func(f QueueOutcome) bool { return f.LosesMessages && !f.LossIsTemporary }, "would lose confirmed messages"},
		{func(f QueueOutcome) bool { return f.LossIsTemporary }, "would lack confirmed messages until a node with a complete copy is back"},
		{QueueOutcome.GoesDown, "would be down"},
		{func(f QueueOutcome) bool { return f.TooFewNodes }, "would have fewer nodes than ha-min-in-sync demands, and refuse every publish"},
		{QueueOutcome.RefusesPublishes, "would have too few synchronised copies to confirm a publish"},
	} {
		if hit := left.Where(harm.holds); len(hit) > 0 {
			costs = append(costs, subject(hit)+" "+harm.text)
			left = left.Only(func(f QueueOutcome) bool { return !harm.holds(f) }) // each queue is named only under its worst harm
		}
	}
	return costs
}

// subject names the queues as the subject of a clause: one queue by its name, and several by their number and an example.
func subject(outcomes []QueueOutcome) string {
	first := outcomes[0].Before
	if len(outcomes) == 1 {
		return fmt.Sprintf("queue '%s' in vhost '%s'", first.Name, first.Vhost)
	}
	return fmt.Sprintf("%d queues, such as '%s' in vhost '%s',", len(outcomes), first.Name, first.Vhost)
}
