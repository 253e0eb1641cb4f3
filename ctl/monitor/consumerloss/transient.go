package consumerloss

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// keepsUp says whether a queue has only messages that its consumers are just taking. A busy one is never empty.
func keepsUp(q *info.Queue) bool {
	age, known := q.Age()
	return q.Consumers > 0 && (known && age == 0 || !known && q.MessagesReady == 0)
}

// judgeTransient counts what ends with a connection or with a node's process. It reports whether that is the whole queue.
func (p Plan) judgeTransient(q *info.Queue, all *Losses) (whole bool) {
	switch {
	case !slices.Contains(p.Nodes, q.Node), keepsUp(q), state.IsHistoryQueue(q.Name), state.IsTable(q.Name):
	case q.Exclusive && q.MessagesReady > 0:
		all.Exclusive.add(q, q.Messages)
	case q.Exclusive, !p.Restarts, len(q.Mirrors) > 0, q.TypeName() != "classic":
	case q.Durable:
		all.Restart.add(q, q.Messages-min(q.Messages, q.MessagesPersistent))
	default:
		all.Restart.add(q, q.Messages)
		return true
	}
	return q.Exclusive
}
