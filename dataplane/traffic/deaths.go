package traffic

import (
	"sync/atomic"

	"warren/dataplane/info"
)

// Deaths counts the messages that the queues of a node give up. Its methods may be called from any goroutine.
type Deaths struct{ dropped, lettered [info.Causes]atomic.Uint64 }

// Count adds n messages, which became dead letters or not. It may be called on nil.
func (d *Deaths) Count(cause info.Cause, lettered bool, n uint64) {
	switch {
	case d == nil:
	case lettered:
		d.lettered[cause].Add(n)
	default:
		d.dropped[cause].Add(n)
	}
}

// All returns the counts of every cause.
func (d *Deaths) All() (all []info.Deaths) {
	for c := range info.Causes {
		all = append(all, info.Deaths{Cause: c.String(), Dropped: d.dropped[c].Load(), DeadLettered: d.lettered[c].Load()})
	}
	return all
}
