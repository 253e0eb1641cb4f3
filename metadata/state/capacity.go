package state

import "strconv"

// ClusterQueueLimit is the configuration key that limits the queues of a cluster, and the Key of the refusal with CodeLimit.
const ClusterQueueLimit = "cluster_queue_limit"

// Declarations are the declarations of queues that a command is, or that an Import holds.
func Declarations(cmd Command) (queues []*DeclareQueue) {
	all := []Command{cmd}
	if c, ok := cmd.(*Import); ok {
		all, _ = c.decode() // Complete refuses what cannot be read
	}
	for _, one := range all {
		if d, ok := one.(*DeclareQueue); ok {
			queues = append(queues, d)
		}
	}
	return queues
}

// QueueLimitError refuses the declaration of a queue in a cluster that has as many as it may.
func QueueLimitError(name string, limit int) *Error {
	return &Error{Code: CodeLimit, Kind: KindQueue, Name: name, Key: ClusterQueueLimit, Detail: strconv.Itoa(limit)}
}
