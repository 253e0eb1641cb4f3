package command

import (
	"fmt"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
)

// poolPairs returns the node's memory pools for messages, with their use and limits, for the JSON output of memory_breakdown.
func poolPairs(plan admin.MemoryPlan, percent func(bytes uint64) float64) (pairs format.Map) {
	for _, p := range plan.Pools {
		pairs = append(pairs, format.Pair{Name: p.Name, Value: map[string]any{
			"bytes": p.Used, "percentage": percent(p.Used), "limit": p.Limit, "waiting": p.Waiting,
			"waiters": textList(p.Waiters),
		}})
	}
	return pairs
}

// poolText describes the memory pools as text, for memory_breakdown. plan may be nil.
func poolText(plan *admin.MemoryPlan, unit string) string {
	if plan == nil {
		return ""
	}
	var b strings.Builder
	b.WriteString("\nPools of messages, within heap_in_use\n\n")
	for _, p := range plan.Pools {
		fmt.Fprintf(&b, "%s: %s of %s", p.Name, inUnit(p.Used, unit), inUnit(p.Limit, unit))
		if p.Waiting > 0 {
			fmt.Fprintf(&b, ", %d waiting: %q", p.Waiting, p.Waiters)
		}
		b.WriteByte('\n')
	}
	fmt.Fprintf(&b, "\nOn disk for slow clients: %s\n", inUnit(plan.Spooled, unit))
	fmt.Fprintf(&b, "New clients are refused above %s; refused so far: %d\n", inUnit(plan.AdmissionLimit, unit), plan.Refused)
	return b.String()
}
