package check

import (
	"fmt"
	"slices"
	"strings"

	"warren/metadata/placement"
	"warren/metadata/state"
)

// UnmetMirroring describes the mirroring that a policy demands and these nodes cannot provide, even when all of them are up. sentence is empty if
// they can provide it. fatal means that the policy's queues refuse every publish.
func UnmetMirroring(p *state.Policy, nodes []*state.Node) (sentence string, fatal bool) {
	var names []string
	for _, n := range nodes {
		if !n.Witness {
			names = append(names, n.Name)
		}
	}
	ha := p.Definition.HA()
	// copies is the most copies that a queue of this policy can get, and limit says why.
	copies, limit := len(names), fmt.Sprintf("the cluster has only %d nodes for queues", len(names))
	if len(names) == 1 {
		limit = "the cluster has only one node for queues"
	}
	var unknownNodes []string
	switch ha.Mode {
	case "":
		return "", false
	case placement.ModeExactly:
		if ha.Count < copies {
			copies, limit = ha.Count, fmt.Sprintf("ha-params allows only %d", ha.Count)
		}
	case placement.ModeNodes:
		listed := slices.Compact(slices.Sorted(slices.Values(ha.Nodes)))
		unknownNodes = slices.DeleteFunc(slices.Clone(listed), func(name string) bool { return slices.Contains(names, name) })
		copies = len(listed) - len(unknownNodes)
		limit = fmt.Sprintf("ha-params names only %d of the cluster's nodes for queues", copies)
	}
	switch {
	case ha.MinInSync > max(copies, 1):
		return fmt.Sprintf("its queues refuse every publish: ha-min-in-sync demands %d synchronised copies, and %s", ha.MinInSync, limit), true
	case len(unknownNodes) > 0:
		return "its ha-params names " + strings.Join(unknownNodes, " and ") + ", which the cluster does not have as nodes for queues", false
	case ha.Mode == placement.ModeExactly && ha.Count > copies:
		return fmt.Sprintf("it asks for %d copies, and %s", ha.Count, limit), false
	}
	return "", false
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
		if sentence, fatal := UnmetMirroring(&set.Policy, nodes); fatal {
			c.noteChange(fmt.Sprintf("policy '%s' in vhost '%s'", set.Policy.Name, set.Policy.Vhost), sentence,
				"lower ha-min-in-sync, or give the queues more copies")
		}
	}
}
