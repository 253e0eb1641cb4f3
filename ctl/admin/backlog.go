package admin

// Backlog says why a queue has the messages that it has.
type Backlog struct {
	Cause string `msgpack:"cause" json:"cause"`
	// Trouble: it has lasted for long enough that an operator should look.
	Trouble bool   `msgpack:"trouble" json:"trouble"`
	Text    string `msgpack:"text" json:"text"`
	// Stuck counts the consumers that are, as far as the master has named them.
	Stuck int `msgpack:"stuck" json:"-"`
	// HasRoom: the stuck consumers could take further messages, and none is ready. So they hold up only what they have,
	// as do consumers that wait for a batch to fill, or for the time of a scheduled task.
	HasRoom bool `msgpack:"has_room,omitempty" json:"-"`
	// Waiting is for how many seconds messages have been ready without a break.
	Waiting int64 `msgpack:"waiting" json:"-"`
}

// Causes of a Backlog.
const (
	BacklogPaused     = "paused"
	BacklogStuck      = "stuck_consumer"
	BacklogBlocked    = "blocked_consumer"
	BacklogReturning  = "returning"
	BacklogNoConsumer = "no_consumer"
	BacklogBusy       = "busy"
	BacklogShrinking  = "shrinking"
	BacklogIntended   = "intended"
	BacklogUnknown    = "unknown"
)

// Trouble is something about a queue that its length does not show.
type Trouble struct {
	Cause string `msgpack:"cause" json:"cause"`
	Text  string `msgpack:"text" json:"text"`
}

// Causes of a Trouble. The first four are those of slow confirms.
const (
	TroubleDisk      = "disk"
	TroubleLink      = "link"
	TroubleProcessor = "processor"
	TroubleLoad      = "load"
	TroubleRejecting = "rejecting"
	TroubleDropped   = "dead_letters_dropped"
	TroubleExpiring  = "expiring"
	TroubleFull      = "full"
)
