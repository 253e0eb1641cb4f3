package info

import "warren/metadata/base/clock"

// Queue describes one queue to operators. Its own fields come from the metadata, and Figures from the queue's master.
type Queue struct {
	Name            string    `json:"name"`
	VHost           string    `json:"vhost"`
	Node            string    `json:"node"` // the master's node; for a queue that is down, that of its last master
	Durable         bool      `json:"durable"`
	AutoDelete      bool      `json:"auto_delete"`
	Exclusive       bool      `json:"exclusive"`
	Arguments       Arguments `json:"arguments"`
	Policy          string    `json:"policy"` // name of the policy in effect, or empty
	OperatorPolicy  string    `json:"operator_policy"`
	EffectivePolicy JSON      `json:"effective_policy_definition"`     // both policies merged: an object, or empty if there is none
	PID             PID       `json:"-" msgpack:"pid"`                 // of the master; zero while the queue is down
	OwnerPID        PID       `json:"-" msgpack:"owner_pid"`           // the connection that owns an exclusive queue
	State           string    `json:"state"`                           // running, down, syncing, stopped, …
	Mirrored        bool      `json:"-" msgpack:"mirrored"`            // a policy mirrors the queue, though it may have no mirror
	Mirrors         []PID     `json:"-" msgpack:"slaves"`              // the mirrors that are up, oldest first
	InSync          []PID     `json:"-" msgpack:"synchronised_slaves"` // those of Mirrors that are synchronised, in the same order
	StandIns        []string  `json:"-" msgpack:"stand_ins,omitempty"` // nodes of temporary substitute mirrors, which get no backlog
	Returning       []string  `json:"-" msgpack:"returning,omitempty"` // the nodes of a running queue's members that are not in its ring yet
	Replicas        []string  `json:"-" msgpack:"replicas"`            // all nodes of a quorum queue or stream, up or not
	Type            string    `json:"-" msgpack:"queue_type"`          // classic, quorum or stream
	// SynchronisedCopies counts the master, too. A confirm needs MinCopies of them: a majority, or ha-min-in-sync.
	SynchronisedCopies int `json:"synchronised_copies"`
	MinCopies          int `json:"min_copies"`
	// Confirms says how publishes are confirmed at present; see the Confirms constants.
	Confirms  string `json:"confirms"`
	Protected bool   `json:"protected_from_deletion"`
	Paused    bool   `json:"paused" msgpack:"paused,omitempty"`
	// FormerDeclarations is the number of former declarations that the queue still admits from clients after alter_queue has changed it.
	FormerDeclarations int `json:"-" msgpack:"former_declarations,omitempty"`
	CopiesWanted       int `json:"copies_wanted"` // by the policy, including the master, and at most one per node; 0: not requested

	Figures
}

// Values of Queue.Confirms. It is empty for a queue that is down.
const (
	ConfirmsReplicated = "replicated" // on several disks
	ConfirmsOneDisk    = "one_disk"
	ConfirmsRefused    = "refused" // ha-min-in-sync nacks publishes
	ConfirmsWaiting    = "waiting" // publishers wait for a majority
)

// TypeName is the queue's type.
func (q *Queue) TypeName() string {
	if q.Type == "" {
		return "classic"
	}
	return q.Type
}

// Online returns the nodes of a quorum queue or stream that are in its ring, the leader first.
func (q *Queue) Online() []string {
	online := []string{}
	if q.State != "down" && q.State != "unknown" {
		online = append(online, q.Node)
	}
	for _, m := range q.Mirrors {
		online = append(online, m.Node)
	}
	return online
}

// Figures are the statistics that only a queue's master can report. Message bytes count only bodies.
type Figures struct {
	// Empty fields are omitted, because most figures of most queues are zero, and a list may have a hundred thousand rows.
	//lint:ignore U1000 the encoder reads the tag
	_msgpack struct{} `msgpack:",omitempty"`

	ID       uint64 `json:"-" msgpack:"id"`    // the queue's ID, set in replies between nodes
	Known    bool   `json:"-" msgpack:"known"` // the master answered; if not, all other figures are zero
	TimedOut bool   `json:"-" msgpack:"late"`  // the master is up, but did not answer in time

	Messages                   uint64 `json:"messages"`
	MessagesReady              uint64 `json:"messages_ready"`
	MessagesUnacknowledged     uint64 `json:"messages_unacknowledged"`
	MessagesPersistent         uint64 `json:"messages_persistent"`
	MessagesRAM                uint64 `json:"messages_ram"`
	MessageBytes               uint64 `json:"message_bytes"`
	MessageBytesReady          uint64 `json:"message_bytes_ready"`
	MessageBytesUnacknowledged uint64 `json:"message_bytes_unacknowledged" msgpack:"message_bytes_unack"`
	MessageBytesPersistent     uint64 `json:"message_bytes_persistent" msgpack:"message_bytes_persis"`
	MessageBytesRAM            uint64 `json:"message_bytes_ram"`
	Footprint                  uint64 `json:"-" msgpack:"footprint"` // the bytes that the messages count for in a quota
	Memory                     uint64 `json:"memory"`                // bytes of the master's index and of the bodies that it holds in memory
	Consumers                  uint64 `json:"consumers"`
	ExclusiveConsumerTag       string `json:"exclusive_consumer_tag"` // of the exclusive consumer
	ExclusiveConsumerPID       PID    `json:"-" msgpack:"exclusive_consumer_pid"`

	// MessagesDelayed counts the messages that wait for a retry. They are included in Messages, and their bodies in MessageBytesReady.
	// NextRetry and LastRetry are the times of the earliest and the latest retry.
	MessagesDelayed uint64     `json:"messages_delayed"`
	NextRetry       clock.Even `json:"-" msgpack:"next_retry"`
	LastRetry       clock.Even `json:"-" msgpack:"last_retry"`

	// Groups is nil unless the queue divides its messages by a key.
	Groups *Groups `json:"-" msgpack:"groups"`

	// MessagesDLX are dead letters that wait for their targets. With at-least-once dead-lettering they count among Messages.
	MessagesDLX uint64 `json:"messages_dlx"`
	// StalledLetters counts the waiting dead letters whose target queues have accepted none for a second.
	StalledLetters uint64 `json:"-" msgpack:"stalled_letters,omitempty"`
	// PublishesWaiting have reached the master and are not stored yet: they wait for a majority, the ring or room on the disk.
	PublishesWaiting uint64 `json:"publishes_waiting"`

	SingleActiveConsumerTag string `json:"single_active_consumer_tag"`

	// ConsumerCapacity is the share of the last seconds in which a consumer had room for a message; 0 without consumers.
	ConsumerCapacity float64 `json:"consumer_capacity"`

	// HeadTimestamp is the timestamp property of the oldest message that is still in the queue, or 0 if it has none.
	HeadTimestamp int64 `json:"head_message_timestamp"`
	// OldestArrival is when the oldest message arrived. It is 0 if the queue is empty, or the master's version does not report it.
	// OldestAge is that message's age in seconds; see Age. OldestAgeAtLeast means that the age is only a lower bound, because the message
	// arrived before ages were recorded.
	OldestArrival    clock.Even `json:"-" msgpack:"oldest_arrival"`
	OldestAge        int64      `json:"-" msgpack:"oldest_age"`
	OldestAgeAtLeast bool       `json:"oldest_message_age_at_least,omitempty"`

	// ConsumerProgress describes the consumers' progress, and is nil for an empty queue. UnackedStats describes each consumer's
	// unacknowledged deliveries, and is filled in only on request.
	ConsumerProgress *ConsumerProgress `json:"-" msgpack:"work"`
	UnackedStats     []UnackedStats    `json:"-" msgpack:"holdings"`

	// Active is the single active consumer of the queue, or zero if there is none.
	Active ConsumerID `json:"-" msgpack:"active_consumer"`

	MessageStats Messages `json:"message_stats"`      // since the master began to run on its present node
	Discarded    Discards `json:"messages_discarded"` // over the same period

	// FailureRates is nil if the rates are unknown.
	FailureRates *FailureRates `json:"warren_failure_rates" msgpack:"fr"`

	// Each of these describes an ongoing problem, and is nil otherwise (docs/reference/rules/vitals.md).
	Rejections     *Rejections     `json:"-" msgpack:"rejections"`
	DroppedLetters *DroppedLetters `json:"-" msgpack:"dropped_letters"`
	Overflow       *Overflow       `json:"-" msgpack:"overflow"`
	// ReturnLoss predicts how many messages would be destroyed if the consumers requeued their deliveries. It is nil if no message is
	// unacknowledged.
	ReturnLoss *ReturnLoss `json:"-" msgpack:"return_loss"`
	// LimitIncrease is by how much a switch to a standby cluster or a restore from a backup has raised the queue's length limits.
	LimitIncrease LimitIncrease `json:"-" msgpack:"surplus"`
	// SyncStall is nil unless a synchronisation has made no progress for a while.
	SyncStall *SyncStall `json:"-" msgpack:"sync_stall,omitempty"`
	// ExcludedMirrors maps the node of each mirror that the master has removed from the ring to the reason, worded as a clause.
	ExcludedMirrors map[string]string `json:"-" msgpack:"left_out"`
	// EndsWithMove is set if moving the master would delete the queue; see EndsWithMoveText.
	EndsWithMove bool `json:"-" msgpack:"ends_with_move,omitempty"`
	// MoveAbandoned says why the master gave up its last planned move and continues in the same epoch.
	MoveAbandoned string `json:"-" msgpack:"move_abandoned,omitempty"`
	// Altered is the Raft index of the queue's last change by alter_queue. It is 0 until the master has put that change into effect.
	Altered uint64 `json:"-" msgpack:"altered,omitempty"`

	// Lost counts the messages that the queue is known to have lost through disk failures and promotions of unsynchronised mirrors.
	// LostMore means that an unknown number of further messages were lost.
	Lost     uint64 `json:"messages_lost" msgpack:"lost"`
	LostMore bool   `json:"messages_lost_unknown" msgpack:"lost_more"`
	// InDoubt counts the lost messages that a copy offered too late, when its node came back. They may never have been confirmed to a
	// publisher. KnownLost excludes them.
	InDoubt uint64 `json:"-" msgpack:"in_doubt"`
	// Regained counts the messages that have ever left Lost: they have returned to their positions, or were acknowledged or purged meanwhile.
	Regained uint64 `json:"-" msgpack:"regained,omitempty"`
	// LostPositions are where lost messages stood in the queue, as far as that is known: "13-20, 33".
	LostPositions string `json:"messages_lost_positions" msgpack:"lost_positions"`
	// RoomReserved counts the lost messages that another copy may still give back, if a length limit would drop them from a full queue.
	RoomReserved uint64 `json:"-" msgpack:"room_reserved,omitempty"`

	// MirrorLag is the number of the master's operations that the slowest mirror has not received yet. MirrorWindow is the fill level of
	// the flow-control window that holds publishers back; 1 means full.
	MirrorLag    uint64  `json:"mirror_lag"`
	MirrorWindow float64 `json:"mirror_window"`
	// MirrorLagSeconds is for how long the slowest mirror is behind; less than a quarter of a second counts as 0.
	MirrorLagSeconds float64 `json:"mirror_lag_seconds"`

	// SyncWaitsFor names what a synchronisation is waiting for, such as its turn or space on a mirror's disk. It is empty if it does not
	// wait.
	SyncWaitsFor string `json:"sync_waits_for" msgpack:"sync_waits_for,omitempty"`
	// SyncCancelled lists the nodes of the mirrors whose synchronisation an operator has cancelled.
	SyncCancelled []string `json:"-" msgpack:"sync_cancelled,omitempty"`

	// The fields from here on describe the synchronisation in progress, if Syncing is set. The remaining work is an estimate.
	Syncing       bool    `json:"-" msgpack:"is_syncing"`
	SyncMessages  uint64  `json:"sync_messages" msgpack:"syncing"` // transferred so far
	SyncToGo      uint64  `json:"sync_messages_to_go" msgpack:"sync_to_go"`
	SyncBytes     uint64  `json:"sync_bytes"` // transferred so far
	SyncBytesToGo uint64  `json:"sync_bytes_to_go"`
	SyncRate      float64 `json:"sync_messages_rate" msgpack:"sync_rate"` // messages per second
	SyncTimeToGo  float64 `json:"sync_time_to_go"`                        // seconds; unknown while SyncRate is 0
}

// Age returns the age of the oldest message in seconds, or 0 for an empty queue, and whether the age is known.
func (f *Figures) Age() (seconds int64, known bool) {
	return f.OldestAge, f.Known && (f.OldestArrival != 0 || f.Messages == 0)
}

// KnownLost returns the number of lost messages that operators are shown.
func (f *Figures) KnownLost() uint64 { return f.Lost - min(f.Lost, f.InDoubt) }

// SyncStall is a synchronisation that makes no progress.
type SyncStall struct {
	Node    string `msgpack:"node"` // the node of a mirror that waits
	Seconds int64  `msgpack:"seconds"`
	Cause   string `msgpack:"cause"` // the reason, worded as a clause
}

// ConsumerID names a consumer of a queue. Number is unique among its node's consumers of the queue; 0: there is none, or it is not known.
type ConsumerID struct {
	Node        string `json:"node"`
	Incarnation uint64 `json:"incarnation"`
	Number      uint64 `json:"number"`
}

// EndsWithMoveText explains Figures.EndsWithMove to operators.
const EndsWithMoveText = "it is an auto-delete queue whose consumers all have x-cancel-on-ha-failover, so a move deletes it with its messages"
