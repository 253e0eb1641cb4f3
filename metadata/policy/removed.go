package policy

// KeepRemoved is the key that says which of a queue's removed messages are kept for a replay.
const KeepRemoved = "keep-removed"

// These are the values of KeepRemoved. KeepUnconsumed is the default, and KeepAll adds the acknowledged messages.
const (
	KeepNone       = "none"
	KeepUnconsumed = "unconsumed"
	KeepAll        = "all"
)
