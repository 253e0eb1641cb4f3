package backingqueue

import (
	"slices"

	"warren/metadata/base/clock"
)

// This file describes removals whose messages a store keeps for a replay (package removed). The values of Cause and Keep are stored, and
// are sent to other nodes.

// Cause says why a message has left its queue. The zero value stands for a removal that is never kept, such as a move to another queue.
type Cause uint8

// These are the causes of a removal. Deleted is an operator's deletion of selected messages.
const (
	Purged Cause = iota + 1
	Deleted
	Expired
	OverLength
	Rejected
	OverDeliveryLimit
	Acknowledged
)

var causeNames = []string{"", "purged", "deleted", "expired", "maxlen", "rejected", "delivery_limit", "acknowledged"}

// String returns the name by which operators know the cause.
func (c Cause) String() string {
	if int(c) >= len(causeNames) {
		return "unknown"
	}
	return causeNames[c]
}

// ParseCause is the inverse of Cause.String.
func ParseCause(name string) (c Cause, known bool) {
	i := slices.Index(causeNames, name)
	return Cause(max(i, 0)), i > 0
}

// Causes is a set of causes, with one bit for each.
type Causes uint8

// ByOperator are the causes that result from a command, and AnyCause are all causes.
const (
	ByOperator = Causes(1<<Purged | 1<<Deleted)
	AnyCause   = ^Causes(1)
)

// CausesOf returns the set of the given causes.
func CausesOf(causes ...Cause) (set Causes) {
	for _, c := range causes {
		set |= 1 << c
	}
	return set
}

// Has reports whether the set contains a cause.
func (set Causes) Has(c Cause) bool { return set&(1<<c) != 0 }

// Keep says which removed messages of a queue are kept.
type Keep uint8

// With KeepUnconsumed, all causes but Acknowledged are kept.
const (
	KeepNone Keep = iota
	KeepUnconsumed
	KeepAll
)

// Causes returns the causes that are kept.
func (k Keep) Causes() Causes {
	switch k {
	case KeepAll:
		return AnyCause
	case KeepUnconsumed:
		return AnyCause &^ CausesOf(Acknowledged)
	}
	return 0
}

// Removal describes a removal whose messages are kept.
type Removal struct {
	VHost, Name string // of the queue, so that the messages can be found after the queue's deletion
	Cause       Cause
	At          clock.Even // by the master's clock, so that all copies agree
	// EpochOf returns the epoch that has assigned a position.
	EpochOf func(seq uint64) uint64
}

// Keeping tells a store which of a queue's removals its copy keeps from now on. A search uses these reports to tell the periods without
// removals from those about which a node knows nothing.
type Keeping struct {
	// Keep is KeepNone while the copy lacks messages or misses operations.
	Keep Keep
	At   clock.Even
	// FromStart says that the queue has never had a message, so the copy has missed no removal.
	FromStart bool
	// Resumed says that the queue continues from this copy, so nothing was removed while the copy was closed.
	Resumed bool
}
