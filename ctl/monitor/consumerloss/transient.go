package consumerloss

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// keepsUp says whether a queue's consumers keep up with its publishers, so that it has no backlog. The number of messages cannot show that,
// because a busy queue is never empty.
func keepsUp(q *info.Queue) bool {
	age, known := q.Age()
	return q.Consumers > 0 && (known && age == 0 || !known && q.MessagesReady == 0)
}

// addTransientLosses counts the messages of q that the plan destroys because the queue is exclusive, or because they are transient and their
// node restarts. It reports whether the whole queue disappears.
func (p Plan) addTransientLosses(q *info.Queue, all *Losses) (whole bool) {
	// The first case skips queues on other nodes, queues without a backlog, and the internal queues of history exchanges and MQTT. The
	// third skips an exclusive queue without ready messages, and a queue that is not restarted or has other copies. A restart costs any
	// other durable queue its transient messages, and a transient queue all messages.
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
