package admin

import (
	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
)

// Requests about the copies of all queues, and about what became of them and would.
const (
	// ListCopies lists where the copies of a virtual host's queues are, or of all for "". The metadata answer it alone.
	ListCopies List[Named, QueueCopies] = "list_copies"
	// ListSynchronisations lists the queues with mirrors that are not synchronised, in all virtual hosts.
	ListSynchronisations List[None, Synchronisation] = "list_synchronisations"
	// History lists what happened, as this node knows it, newest first.
	History List[history.Query, history.Event] = "history"
	// TryPolicy says what setting a policy would do. It changes nothing. Errors: those of SetPolicy.
	TryPolicy Query[PolicyTrial, PolicyOutcome] = "try_policy"
	// PolicyWarnings is PolicyOutcome.Warnings alone, for which no other node is asked.
	PolicyWarnings Query[PolicyTrial, []string] = "policy_warnings"
	// ClearingWarnings says what queues would lose without a policy, of which only the name and the virtual host count.
	ClearingWarnings Query[PolicyTrial, []string] = "policy_warnings_on_clear"
	// PolicySingleCopies counts the messages that still have only one copy in the queues of a policy that is set. Only the name and the
	// virtual host of the policy count.
	PolicySingleCopies Query[PolicyTrial, SingleCopies] = "policy_single_copies"
)

// QueueCopies are the places of a queue. Wanted is how many its policy asks for, as far as the cluster has nodes.
type QueueCopies struct {
	VHost     string `msgpack:"vhost"`
	Name      string `msgpack:"name"`
	Policy    string `msgpack:"policy"`
	Status    string `msgpack:"status"` // running, down
	Master    string `msgpack:"master"` // of a queue that is down, the last one
	Mirrored  bool   `msgpack:"mirrored"`
	Exclusive bool   `msgpack:"exclusive"`
	Wanted    int    `msgpack:"wanted"`
	Copies    []Copy `msgpack:"copies"`
}

// Copy is one place of a queue. State is that of a RingMember.
type Copy struct {
	Node         string `msgpack:"node"`
	State        string `msgpack:"state"`
	Synchronised bool   `msgpack:"synchronised"`
}

// Synchronisation is a queue with its mirrors that are not synchronised. Manual: an operator has to begin it, by the queue's policy. How
// far it is stands in the queue's figures, if it is running.
type Synchronisation struct {
	Queue   info.Queue `msgpack:"queue"`
	Mirrors []string   `msgpack:"mirrors"`
	Manual  bool       `msgpack:"manual"`
}

// Fates are queues that have something in common: how many, and the first of them.
type Fates struct {
	Count  int         `msgpack:"count" json:"count"`
	Queues []QueueFate `msgpack:"queues" json:"queues"`
}

// QueueFate is a queue, and the node to which its master would move, if to any.
type QueueFate struct {
	VHost string `msgpack:"vhost" json:"vhost"`
	Name  string `msgpack:"name" json:"name"`
	To    string `msgpack:"to" json:"to,omitempty"`
}

// PolicyTrial is a policy that is not set.
type PolicyTrial struct {
	Policy   info.Policy `msgpack:"policy"`
	Operator bool        `msgpack:"operator"`
}

// PolicyOutcome is what setting a policy would do. Matches are all queues that would have it. Changes are those whose copies would be on
// other nodes; Unmirrored, those that would lose their last mirror. Bytes and Messages would have to be copied to new mirrors, unless they may fill up with new messages alone.
type PolicyOutcome struct {
	Matches    Fates         `msgpack:"matches" json:"matches"`
	Unmirrored int           `msgpack:"unmirrored" json:"unmirrored"`
	Changes    int           `msgpack:"changes" json:"changes"`
	Queues     []CopiesMoved `msgpack:"queues" json:"queues"` // the first of those that change
	Added      int           `msgpack:"added" json:"added"`   // mirrors, of all queues
	Dropped    int           `msgpack:"dropped" json:"dropped"`
	Messages   uint64        `msgpack:"messages" json:"messages"`
	Bytes      uint64        `msgpack:"bytes" json:"bytes"`
	// PassedOver says for which queues it would be passed over because of their type.
	PassedOver []string `msgpack:"passed_over" json:"passed_over,omitempty"`
	// Warnings say which queues would have fewer copies or a weaker guarantee, and whose dead letters would have no route.
	Warnings []string `msgpack:"warnings" json:"warnings,omitempty"`
	// SingleCopies are the messages that would keep only one copy until an operator synchronises their queues.
	SingleCopies SingleCopies `msgpack:"single_copies" json:"single_copies"`
}

// SingleCopies counts the messages of queues whose mirrors all wait for sync_queue.
type SingleCopies struct {
	// Messages is an upper bound, because it includes the messages that were published after a mirror had joined.
	Messages uint64 `msgpack:"messages" json:"messages"`
	// Queues is the number of queues that hold Messages.
	Queues int `msgpack:"queues" json:"queues"`
	// Uncounted is the number of further queues, whose masters are down or did not answer in time.
	Uncounted int `msgpack:"uncounted" json:"uncounted"`
	// Names are the first few of all those queues: the longest ones, and then the uncounted ones.
	Names []string `msgpack:"names" json:"names"`
}

// CopiesMoved are the nodes that a queue would get copies on, and lose copies from.
type CopiesMoved struct {
	VHost   string   `msgpack:"vhost" json:"vhost"`
	Name    string   `msgpack:"name" json:"name"`
	Added   []string `msgpack:"added" json:"added"`
	Dropped []string `msgpack:"dropped" json:"dropped"`
}
