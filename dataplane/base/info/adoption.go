package info

// Adoption describes the move of a virtual host from a RabbitMQ cluster (the old one) to Warren, or back.
type Adoption struct {
	VHost string `json:"vhost"`
	Home  string `json:"home"`  // the cluster that serves its clients: old or warren
	Phase string `json:"phase"` // settled, or a step of a move to the other cluster: preparing, copying, cutting
	Node  string `json:"node"`  // the node that moves the messages
	// Moved is how many messages that node has moved since the last move began.
	Moved uint64 `json:"messages_moved"`
	// Left is how many messages that node knows to be still in the cluster that they are leaving.
	Left uint64 `json:"messages_left"`
	// Withheld is the number of queues that deliver nothing to their consumers until the move has ended.
	Withheld int `json:"queues_withheld"`
	// Problem is why the last attempt failed, or why the counts of Old or Warren are missing.
	Problem string      `json:"problem"`
	Old     VHostCounts `json:"old"`
	Warren  VHostCounts `json:"warren"`
	// Uses are the other virtual hosts that this one's shovels and federation upstreams use.
	Uses []string `json:"uses_vhosts,omitempty"`
}

// The values of Adoption.Home.
const (
	HomeOld    = "old"
	HomeWarren = "warren"
)

// VHostCounts counts the queues, messages and clients of a virtual host in one cluster. RabbitMQ's figures are up to five seconds old.
type VHostCounts struct {
	Known    bool   `json:"known"` // the cluster has answered
	Queues   int    `json:"queues"`
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"message_bytes"`
	// Clients counts the direct connections, and Passed those that Warren forwards. Named lists the user and address of the first few
	// direct ones.
	Clients int      `json:"clients"`
	Passed  int      `json:"clients_passed_through"`
	Named   []string `json:"clients_named"`
	// Labels describes the clients of Named for display, including the names of connections and devices.
	Labels []string `json:"-" msgpack:"client_labels,omitempty"`
}

// QueueMoveCounts counts a queue's messages in a move. Messages that were found, but are neither moved nor left, have expired or were
// dead-lettered.
type QueueMoveCounts struct {
	Queue string `json:"queue"`
	Found uint64 `json:"found"`
	Moved uint64 `json:"moved"`
	Left  uint64 `json:"left"`
	// Problem is why the queue cannot move, or cannot be counted.
	Problem string `json:"problem"`
	// Stays is set if queues of this kind are never moved.
	Stays bool `json:"stays"`
}
