package state

import "warren/metadata/policy"

// MayKeepRemoved reports whether the queue is of a kind whose removed messages can be kept. The other kinds have nothing on disk, vanish
// with their connection, or drop old messages as their purpose.
func (q *Queue) MayKeepRemoved() bool {
	return q.Durable && !q.Exclusive && q.Type != Stream && !IsHistoryQueue(q.Name) && !q.IsTable()
}

// KeepsRemoved returns the value of the policy key keep-removed that applies to the queue.
func (q *Queue) KeepsRemoved() string {
	if !q.MayKeepRemoved() {
		return policy.KeepNone
	}
	if value, set := q.Effective.String(policy.KeepRemoved); set {
		return value
	}
	return policy.KeepUnconsumed
}
