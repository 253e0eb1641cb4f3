package admin

import (
	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
)

// Requests about the copies of queues, the cluster's history, and the effects that a policy would have.
const (
	// ListCopies lists where the copies of a virtual host's queues are, or those of all virtual hosts for "". It reads only the metadata.
	ListCopies List[ObjectName, QueueCopies] = "list_copies"
	// ListSynchronisations lists the queues with mirrors that are not synchronised, in all virtual hosts.
	ListSynchronisations List[None, Synchronisation] = "list_synchronisations"
	// History lists what happened, as this node knows it, newest first.
	History List[history.Query, history.Event] = "history"
	// TryPolicy says what setting a policy would do. It changes nothing. Errors: those of SetPolicy.
	TryPolicy Query[PolicyTrial, PolicyOutcome] = "try_policy"
	// TryClearing returns the effects of clearing a policy, and changes nothing. Only the policy's name and virtual host are used.
	TryClearing Query[PolicyTrial, []info.Effect] = "try_clearing"
)

// QueueCopies lists the copies of a queue. Wanted is how many its policy asks for, limited by the number of nodes.
type QueueCopies struct {
	VHost     string `msgpack:"vhost"`
	Name      string `msgpack:"name"`
	Policy    string `msgpack:"policy"`
	Status    string `msgpack:"status"` // running, down
	Master    string `msgpack:"master"` // the last master, if the queue is down
	Mirrored  bool   `msgpack:"mirrored"`
	Exclusive bool   `msgpack:"exclusive"`
	Wanted    int    `msgpack:"wanted"`
	Copies    []Copy `msgpack:"copies"`
}

// Copy is one copy of a queue. State has the values of a RingMember's state.
type Copy struct {
	Node         string `msgpack:"node"`
	State        string `msgpack:"state"`
	Synchronised bool   `msgpack:"synchronised"`
}

// Synchronisation is a queue with its mirrors that are not synchronised. Manual means that the queue's policy requires an operator to start
// the synchronisation. The progress of a running one is in the queue's figures.
type Synchronisation struct {
	Queue   info.Queue `msgpack:"queue"`
	Mirrors []string   `msgpack:"mirrors"`
	Manual  bool       `msgpack:"manual"`
}

// QueueGroup is a group of queues with the same outcome: their number, and the first few of them.
type QueueGroup struct {
	Count  int             `msgpack:"count" json:"count"`
	Queues []AffectedQueue `msgpack:"queues" json:"queues"`
}

// AffectedQueue is a queue, and the node to which its master would move, if to any.
type AffectedQueue struct {
	VHost string `msgpack:"vhost" json:"vhost"`
	Name  string `msgpack:"name" json:"name"`
	To    string `msgpack:"to" json:"to,omitempty"`
}

// PolicyTrial is a policy to evaluate without setting it. Operator marks an operator policy.
type PolicyTrial struct {
	Policy   info.Policy `msgpack:"policy"`
	Operator bool        `msgpack:"operator"`
}

// PolicyOutcome describes what setting a policy would do. Matches are all queues that would get it. Changes counts the queues whose copies
// would be on other nodes, and Unmirrored those that would lose their last mirror. Bytes and Messages are the backlog of the queues
// that would get new mirrors. Each message counts once, however many mirrors need it.
type PolicyOutcome struct {
	Matches    QueueGroup    `msgpack:"matches" json:"matches"`
	Unmirrored int           `msgpack:"unmirrored" json:"unmirrored"`
	Changes    int           `msgpack:"changes" json:"changes"`
	Queues     []CopyChanges `msgpack:"queues" json:"queues"` // the first few of the queues that change
	Added      int           `msgpack:"added" json:"added"`   // mirrors added, over all queues
	Dropped    int           `msgpack:"dropped" json:"dropped"`
	Messages   uint64        `msgpack:"messages" json:"messages"`
	Bytes      uint64        `msgpack:"bytes" json:"bytes"`
	// SkippedQueues names the queues that the policy matches, but would not apply to because of their type.
	SkippedQueues []string `msgpack:"passed_over" json:"passed_over,omitempty"`
	// Warnings say which queues would lose messages, copies or a guarantee, and whose dead letters would have no route.
	Warnings []string `msgpack:"warnings" json:"warnings,omitempty"`
	// Effects are all effects of the policy. SkippedQueues, Warnings and SingleCopies repeat them in other forms.
	Effects []info.Effect `msgpack:"effects" json:"effects"`
	// SingleCopies are the messages that would keep only one copy until an operator synchronises their queues.
	SingleCopies SingleCopies `msgpack:"single_copies" json:"single_copies"`
	// Exchanges are the exchanges that would get the policy.
	Exchanges ExchangeMatches `msgpack:"exchanges" json:"exchanges"`
}

// ExchangeMatches counts the exchanges of a policy, and names the first few of them.
type ExchangeMatches struct {
	Count int      `msgpack:"count" json:"count"`
	Names []string `msgpack:"names" json:"names"`
}

// SingleCopies counts the messages of queues whose mirrors all wait for sync_queue.
type SingleCopies struct {
	// Messages is an upper bound, because it includes the messages that were published after a mirror had joined.
	Messages uint64 `msgpack:"messages" json:"messages"`
	// Queues is the number of queues that hold Messages.
	Queues int `msgpack:"queues" json:"queues"`
	// Uncounted is the number of further queues, whose masters are down or did not answer in time.
	Uncounted int `msgpack:"uncounted" json:"uncounted"`
	// Names are the first few of all those queues.
	Names []string `msgpack:"names" json:"names"`
}

// CopyChanges lists the nodes on which a queue would gain copies, and those on which it would lose them.
type CopyChanges struct {
	VHost   string   `msgpack:"vhost" json:"vhost"`
	Name    string   `msgpack:"name" json:"name"`
	Added   []string `msgpack:"added" json:"added"`
	Dropped []string `msgpack:"dropped" json:"dropped"`
}
