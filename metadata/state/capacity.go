package state

import "strconv"

// ClusterQueueLimit is the configuration key that limits the queues of a cluster, and the Key of the refusal with CodeLimit.
const ClusterQueueLimit = "cluster_queue_limit"

// Declarations returns the queue declarations in a command: the command itself if it is a DeclareQueue, or those inside an Import.
func Declarations(cmd Command) (queues []*DeclareQueue) {
	all := []Command{cmd}
	if c, ok := cmd.(*Import); ok {
		all, _ = c.decode() // Preparation.Complete refuses an import that cannot be decoded
	}
	for _, one := range all {
		if d, ok := one.(*DeclareQueue); ok {
			queues = append(queues, d)
		}
	}
	return queues
}

// QueueLimitError returns the refusal of a queue declaration in a cluster that has reached ClusterQueueLimit.
func QueueLimitError(name string, limit int) *Error {
	return &Error{Code: CodeLimit, Kind: KindQueue, Name: name, Key: ClusterQueueLimit, Detail: strconv.Itoa(limit)}
}
