package info

// Adoption is a virtual host that is taken over from another cluster.
type Adoption struct {
	VHost string `json:"vhost"`
	Home  string `json:"home"`  // the cluster that serves its clients: old or warren
	Phase string `json:"phase"` // settled; or on the way to the other cluster: preparing, copying, cutting
	Node  string `json:"node"`  // that moves the messages
	// Moved is how many messages that node has moved since the last move began.
	Moved uint64 `json:"messages_moved"`
	// Left is how many messages that node knows to be still in the cluster that they are leaving.
	Left uint64 `json:"messages_left"`
	// Withheld is how many queues give their consumers nothing until the move has ended.
	Withheld int `json:"queues_withheld"`
	// Problem is why the last attempt failed, or why a census is missing.
	Problem string `json:"problem"`
	Old     Census `json:"old"`
	Warren  Census `json:"warren"`
	// Uses are the other virtual hosts that its shovels and upstreams use.
	Uses []string `json:"uses_vhosts,omitempty"`
}

// Homes of an Adoption.
const (
	HomeOld    = "old"
	HomeWarren = "warren"
)

// Census is what one cluster has of a virtual host. RabbitMQ's figures are up to five seconds old.
type Census struct {
	Known    bool   `json:"known"` // the cluster has answered
	Queues   int    `json:"queues"`
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"message_bytes"`
	// Clients are connected directly, Passed through Warren. Named are the first few of the former: user and address.
	Clients int      `json:"clients"`
	Passed  int      `json:"clients_passed_through"`
	Named   []string `json:"clients_named"`
	// Labels are Named for people, with the names of connections and devices.
	Labels []string `json:"-" msgpack:"client_labels,omitempty"`
}

// QueueAccount is what has become of a queue's messages in a move. What is neither moved nor left has expired, or was dead-lettered.
type QueueAccount struct {
	Queue string `json:"queue"`
	Found uint64 `json:"found"`
	Moved uint64 `json:"moved"`
	Left  uint64 `json:"left"`
	// Problem is why the queue cannot move, or cannot be counted.
	Problem string `json:"problem"`
	// Stays: queues of its kind do not move.
	Stays bool `json:"stays"`
}
