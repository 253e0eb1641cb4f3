package info

// Groups are the figures of a queue whose policy divides its messages by a key. A group is the messages of one key.
type Groups struct {
	Ordered bool `json:"ordered" msgpack:"o,omitempty"`
	// Keys counts the groups that have any message. A group is blocked if it has ready messages that must wait for an earlier one.
	Keys            int `json:"keys" msgpack:"k,omitempty"`
	BlockedKeys     int `json:"keys_blocked" msgpack:"bk,omitempty"`
	BlockedMessages int `json:"messages_blocked" msgpack:"bm,omitempty"`
	// Keyless counts the ready messages without a key, which form one group.
	Keyless int `json:"messages_without_key" msgpack:"n,omitempty"`
	// BehindLate counts the messages of an ordered queue that wait for older ones to return from another copy.
	BehindLate int `json:"messages_behind_missing" msgpack:"l,omitempty"`
	// Unscanned counts the messages whose keys the master has yet to read. The other figures leave those messages out.
	Unscanned int `json:"messages_unscanned" msgpack:"u,omitempty"`
	// SharedGroups counts the groups that several keys share, because the node's memory for keys was used up.
	SharedGroups int   `json:"shared_groups" msgpack:"s,omitempty"`
	Memory       int64 `json:"memory" msgpack:"m,omitempty"`
}

// Waiting counts the ready messages that an ordered queue holds back, for either reason.
func (g Groups) Waiting() int { return g.BlockedMessages + g.BehindLate }

// GroupCounts returns the figures of the queue's groups, which are zero if it has none.
func (f Figures) GroupCounts() Groups {
	if f.Groups == nil {
		return Groups{}
	}
	return *f.Groups
}

// KeyReport is a master's answer to a question about the keys of one queue.
type KeyReport struct {
	Longest        []Group `json:"longest,omitempty" msgpack:"g,omitempty"`
	LongestBlocked *Group  `json:"longest_blocked,omitempty" msgpack:"gb,omitempty"`
	// AutoAckConsumers counts the consumers with automatic acknowledgement, and UnlimitedConsumers the others without a prefetch limit.
	AutoAckConsumers   int `json:"consumers_auto_ack" msgpack:"a,omitempty"`
	UnlimitedConsumers int `json:"consumers_without_prefetch" msgpack:"u,omitempty"`
	// Dominant is set only for a queue without groups.
	Dominant *DominantHeader `json:"dominant_header,omitempty" msgpack:"d,omitempty"`
}

// MaxLongestGroups is the greatest length of KeyReport.Longest, and MaxKeyBytes that of a key in a report.
const MaxLongestGroups, MaxKeyBytes = 5, 255

// DominantHeader is a header that has the same Value in so many Messages of those that were Sampled.
type DominantHeader struct {
	Header   string `json:"header" msgpack:"h"`
	Value    string `json:"value" msgpack:"v"`
	Messages int    `json:"messages" msgpack:"m"`
	Sampled  int    `json:"sampled" msgpack:"s"`
}

// HideKeys removes what the report has read from messages, for a user who may not read the queue.
func (r *KeyReport) HideKeys() {
	for i := range r.Longest {
		r.Longest[i].Key = nil
	}
	if r.LongestBlocked != nil {
		r.LongestBlocked.Key = nil
	}
	r.Dominant = nil
}

// Group describes the messages of one key.
type Group struct {
	// Key is "" for the messages without a key, and nil if it is unknown or not shown. It is cut after MaxKeyBytes. A Shared group
	// may also have messages of other keys.
	Key      *string       `json:"key" msgpack:"k"`
	Shared   bool          `json:"shared" msgpack:"s,omitempty"`
	Messages int           `json:"messages_ready" msgpack:"m"`
	Blocker  *GroupBlocker `json:"blocked_by,omitempty" msgpack:"b,omitempty"`
}

// BlockerState says what has become of the message that blocks a group.
type BlockerState string

// These are the values of BlockerState.
const (
	BlockerUnacknowledged BlockerState = "unacknowledged"
	BlockerDelayed        BlockerState = "delayed"     // it waits for a retry
	BlockerDeadLetter     BlockerState = "dead_letter" // it waits until the targets of its dead letter have it
	BlockerMoving         BlockerState = "moving"      // an operator is moving or deleting it
)

// GroupBlocker describes the message that blocks a group. Its times are milliseconds.
type GroupBlocker struct {
	State    BlockerState `json:"state" msgpack:"s"`
	Attempts int          `json:"attempts" msgpack:"a,omitempty"` // the failed ones, if the queue counts them
	RetryIn  int64        `json:"retry_in,omitempty" msgpack:"r,omitempty"`

	// The other fields describe the holder of an unacknowledged message. Channel is zero and ConsumerTag empty after a basic.get, or if the
	// consumer was cancelled. HeldAtLeast says that an earlier master has made the delivery.
	Node        string `json:"node,omitempty" msgpack:"n,omitempty"`
	Channel     PID    `json:"-" msgpack:"c"`
	ConsumerTag string `json:"consumer_tag,omitempty" msgpack:"t,omitempty"`
	Connection  string `json:"connection_name,omitempty" msgpack:"cn,omitempty"`
	HeldFor     int64  `json:"held_for,omitempty" msgpack:"h,omitempty"`
	HeldAtLeast bool   `json:"held_at_least,omitempty" msgpack:"l,omitempty"`
}
