package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"warren/dataplane/broker/queues/harm"
	"warren/metadata/state"
)

// notePassedOver reports the policies that match queues but do not apply to them, where the import sets the policy or declares the queue.
func (c *checker) notePassedOver() {
	if c.o.SingleObjects { // declarations of single objects, not a file
		return
	}
	changed, declared := map[string][]string{}, map[string][]*state.Queue{}
	for _, cmd := range c.out.Commands {
		switch cmd := cmd.(type) {
		case *state.SetPolicy:
			changed[cmd.Policy.Vhost] = append(changed[cmd.Policy.Vhost], cmd.Policy.Name)
		case *state.DeclareQueue:
			if q, exists := c.s.Queue(cmd.Vhost, cmd.Name); exists {
				declared[cmd.Vhost] = append(declared[cmd.Vhost], q)
			}
		}
	}
	vhosts := slices.AppendSeq(slices.Collect(maps.Keys(changed)), maps.Keys(declared))
	slices.Sort(vhosts)
	for _, vhost := range slices.Compact(vhosts) {
		var all []*state.Queue
		if len(changed[vhost]) > 0 {
			all = c.s.VhostQueues(vhost)
		}
		slices.SortFunc(declared[vhost], func(a, b *state.Queue) int { return cmp.Compare(a.Name, b.Name) })
		for _, p := range slices.Concat(c.s.Policies(vhost, false), c.s.Policies(vhost, true)) { // policies, then operator policies
			queues := declared[vhost]
			if slices.Contains(changed[vhost], p.Name) {
				queues = all
			}
			for _, sentence := range harm.SkipWarnings(p, queues, false) {
				c.noteChange(fmt.Sprintf("policy '%s' in vhost '%s'", p.Name, p.Vhost), sentence, "as in RabbitMQ; each type of queue needs a policy of its own")
			}
		}
	}
}

// noteUnmet reports the policies of the import whose queues would refuse every publish.
func (c *checker) noteUnmet() {
	if c.o.SingleObjects { // declarations of single objects, not a file
		return
	}
	nodes := c.s.Nodes()
	for _, cmd := range c.out.Commands {
		set, ok := cmd.(*state.SetPolicy)
		if !ok || len(nodes) == 0 { // a file may be checked without a cluster
			continue
		}
		if sentence, fatal := harm.UnmetMirroring(&set.Policy, nodes); fatal {
			c.noteChange(fmt.Sprintf("policy '%s' in vhost '%s'", set.Policy.Name, set.Policy.Vhost), sentence,
				"lower ha-min-in-sync, or give the queues more copies")
		}
	}
}
