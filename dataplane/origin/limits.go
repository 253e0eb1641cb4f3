package origin

import (
	"cmp"

	"warren/dataplane/queue/protocol"
)

// Limits holds every window, cap and batch size of an attachment. Users cannot set them. Tests make them small, so that
// short histories reach them. A field that is zero has its default, and the smallest legal value is 1.
type Limits struct {
	// Publishes and Bytes bound the publishes that are kept until they are confirmed. Beyond them publishers are blocked, so Bytes is
	// exceeded by at most one message.
	Publishes int
	Bytes     int64
	// Unsent is how many bytes of publishes may wait for a link that is full.
	Unsent int64
	// BatchItems and BatchBytes limit the size of one protocol message to the master. BatchItems is at most protocol.MaxItems.
	BatchItems, BatchBytes int
	// RecentReturns is how many of its latest requeues the node repeats in a new session (returns.go). An older requeue that the master has
	// missed skips its retry delay.
	RecentReturns int

	// Reached, if not nil, is called with the name of a field whenever that limit takes effect. It is also called with PublishCount or
	// PublishBytes when the master's window is used up, which only the attachment can see.
	Reached func(name string)
}

// WithDefaults returns l with the default value in each field that is zero.
func (l Limits) WithDefaults() Limits {
	bytes := cmp.Or(l.Bytes, 16<<20)
	return Limits{
		Publishes:     cmp.Or(l.Publishes, 16384),
		Bytes:         bytes,
		Unsent:        cmp.Or(l.Unsent, min(bytes, 256<<10)),
		BatchItems:    cmp.Or(l.BatchItems, protocol.MaxItems),
		BatchBytes:    cmp.Or(l.BatchBytes, protocol.BatchBytes),
		RecentReturns: cmp.Or(l.RecentReturns, 4096),
		Reached:       l.Reached,
	}
}

// checkReached returns reached. If reached is true, it also calls Reached with the name of the limit.
func (l *Limits) checkReached(name string, reached bool) bool {
	if reached && l.Reached != nil {
		l.Reached(name)
	}
	return reached
}

// batchFull reports whether a message to the master that has so many items takes no further one.
func (a *Attachment) batchFull(items int) bool {
	return a.cfg.Limits.checkReached("BatchItems", items >= a.cfg.Limits.BatchItems)
}

// publishBatchFull is batchFull for a Publish, whose items have so many bytes.
func (a *Attachment) publishBatchFull(m *protocol.Publish, bytes int64) bool {
	return a.batchFull(len(m.Items)) || a.cfg.Limits.checkReached("BatchBytes", bytes >= int64(a.cfg.Limits.BatchBytes))
}
