package admin

// BacklogDiagnosis is the diagnosis of why messages wait in a queue.
type BacklogDiagnosis struct {
	Cause string `msgpack:"cause" json:"cause"`
	// NeedsAttention is true if the backlog has lasted long enough that an operator should look.
	NeedsAttention bool   `msgpack:"trouble" json:"trouble"`
	Text           string `msgpack:"text" json:"text"`
	// Message is the id of the message that keeps coming back, and Park the command that moves it aside. Both are empty for other causes.
	Message string `msgpack:"message,omitempty" json:"message,omitempty"`
	Park    string `msgpack:"park,omitempty" json:"park,omitempty"`
	// Stuck counts the stuck consumers that the queue's master has named.
	Stuck int `msgpack:"stuck" json:"-"`
	// HasRoom is true if the stuck consumers could take further messages, and none is ready. They then delay only the messages that they
	// hold, as do consumers that wait for a batch to fill or for a scheduled time.
	HasRoom bool `msgpack:"has_room,omitempty" json:"-"`
	// Waiting is for how many seconds messages have been ready without a break.
	Waiting int64 `msgpack:"waiting" json:"-"`
}

// Causes of a BacklogDiagnosis.
const (
	BacklogPaused     = "paused"
	BacklogStuck      = "stuck_consumer"   // a consumer holds messages and does not finish them
	BacklogBlocked    = "blocked_consumer" // a consumer may be waiting to publish while publishers are blocked
	BacklogReturning  = "returning"        // the same messages keep coming back
	BacklogNoConsumer = "no_consumer"
	BacklogBusy       = "busy" // consumers are at work, but the backlog does not shrink
	BacklogShrinking  = "shrinking"
	BacklogIntended   = "intended" // the queue is meant to keep messages, as a stream is
	BacklogUnknown    = "unknown"
)

// QueueProblem is a problem of a queue that its length does not show, such as slow confirms or dropped messages.
type QueueProblem struct {
	Cause string `msgpack:"cause" json:"cause"`
	Text  string `msgpack:"text" json:"text"`
}

// Causes of a QueueProblem. The first four are those of slow confirms.
const (
	ProblemDisk      = "disk"
	ProblemLink      = "link"
	ProblemProcessor = "processor"
	ProblemLoad      = "load" // messages probably wait behind earlier ones, or are large
	ProblemRejecting = "rejecting"
	ProblemDropped   = "dead_letters_dropped"
	ProblemExpiring  = "expiring"
	ProblemFull      = "full"
)
