package check

import (
	"fmt"
	"slices"

	"warren/dataplane/broker/queues/harm"
	"warren/metadata/state"
)

// notePassedOver reports the policies that match queues but do not apply to them, in the virtual hosts where the import sets a policy or
// declares a queue.
func (c *checker) notePassedOver() {
	if c.o.SingleObjects { // declarations of single objects, not a file
		return
	}
	touched := map[string]bool{}
	for _, cmd := range c.out.Commands {
		switch cmd := cmd.(type) {
		case *state.SetPolicy:
			touched[cmd.Policy.Vhost] = true
		case *state.DeclareQueue:
			touched[cmd.Vhost] = true
		}
	}
	for _, v := range c.s.Vhosts() {
		if !touched[v.Name] {
			continue
		}
		queues := c.s.VhostQueues(v.Name)
		for _, p := range slices.Concat(c.s.Policies(v.Name, false), c.s.Policies(v.Name, true)) { // policies, then operator policies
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
