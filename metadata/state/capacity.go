package state

import "strconv"

// ClusterQueueLimit is the configuration key that limits the queues of a cluster, and the Key of the refusal with CodeLimit.
const ClusterQueueLimit = "cluster_queue_limit"

// Declarations returns the declarations of the queues that a command may create: the command itself if it is a DeclareQueue, or those
// inside an Import. The declarations of the queues that an undeletion brings back have only their names. The leader counts the declarations
// against ClusterQueueLimit before it proposes the command; Apply does not check that limit.
func (s *State) Declarations(cmd Command) (queues []*DeclareQueue) {
	switch c := cmd.(type) {
	case *UndeleteQueue:
		return []*DeclareQueue{{Vhost: c.Vhost, Name: c.Name}}
	case *UndeleteVhost:
		if t, kept := tableGet(&s.tombstones, c.Tombstone); kept {
			for _, d := range t.Queues {
				queues = append(queues, &DeclareQueue{Vhost: t.Vhost, Name: d.Queue.Name})
			}
		}
		return queues
	}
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
