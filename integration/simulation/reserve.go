package simulation

import (
	"regexp"
	"slices"
)

// copyEvent finds the lines of the log that say whether a copy was synchronised when its queue went down.
var copyEvent = regexp.MustCompile(`msg="(this node's copy follows the master|mirror is synchronised|this node's copy is promoted)" ` +
	`node=(\S+) queue=(\S+) (?:.* peer=(\S+)|.*(the queue was down))?`)

// After is the topology as the nodes' log has left it. A quorum queue may continue from a copy of its reserve whose synchronisation was
// cut short. That copy nacks the repeat of a dead letter which it does not hold any more, so an at-least-once source sends it anew
// (mirroring.md, Origins). Only then may such a queue have a letter twice.
func (t *Topology) After(log string) *Topology {
	type copyOf struct{ queue, node string }
	joining, doubting := map[copyOf]bool{}, map[string]bool{}
	for _, m := range copyEvent.FindAllStringSubmatch(log, -1) {
		switch message, own, peer, wasDown := m[1], (copyOf{m[3], m[2]}), m[4], m[5] != ""; message {
		case "this node's copy follows the master":
			joining[own] = true
		case "mirror is synchronised":
			delete(joining, copyOf{own.queue, peer})
		default:
			doubting[own.queue] = doubting[own.queue] || wasDown && joining[own]
			delete(joining, own)
		}
	}
	after := *t
	after.Queues = slices.Clone(t.Queues)
	for i, q := range after.Queues {
		target := slices.ContainsFunc(t.Queues, func(source Queue) bool { return slices.Contains(source.Letters, q.Name) })
		after.Queues[i].Repeats = q.Repeats || target && q.Members > 0 && doubting[q.Name]
	}
	return &after
}
