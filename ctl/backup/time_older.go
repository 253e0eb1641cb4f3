package backup

import (
	"context"
	"math"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/analysis"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// A backup of a version before 0.6 does not record how far its cluster's clock was from real time, so this file estimates that from the
// messages. A running queue drops its first message when it expires. So if a first message seems to have expired long before the backup,
// the cluster's clock was behind. If a message seems to have arrived after the backup, the clock was ahead.

// expiryLag is how long a queue may take to drop an expired message.
const expiryLag = 10 * time.Second

// clockBounds are bounds on the cluster's time at the backup, derived from its messages.
type clockBounds struct {
	after       clock.Even // the latest arrival
	surelyAfter clock.Even // the latest arrival that does not depend on the queue's TTL, which may have been lowered since
	before      clock.Even // the earliest expiry of a message at the head of its queue
}

// estimateClocks guesses the clocks of a backup that has not recorded them, from the times in its messages. If those show
// that the cluster's time was off, the latest arrival is taken for the moment of the backup, so that no message expires
// early.
func (a *attempt) estimateClocks(ctx context.Context) (*archive.Clocks, error) {
	b := a.out.Backup
	// A backup from the data directories of stopped nodes does not show when its cluster last ran.
	if b.FromData {
		return &archive.Clocks{}, nil
	}
	objects, _, err := catalogOf(b)
	if err != nil {
		return nil, err
	}
	declared, err := catalog.DeclaredQueues(objects)
	if err != nil {
		return nil, err
	}
	rules := map[archive.Name]admin.BackupQueue{}
	for _, q := range analysis.Queues(declared, nil) {
		rules[archive.Name{VHost: q.VHost, Name: q.Name}] = q
	}
	found := clockBounds{before: math.MaxInt64}
	for i := 0; i < len(b.Queues) && ctx.Err() == nil; i++ {
		found.addQueue(a.dir, &b.Queues[i], rules[b.Queues[i].Name])
	}
	finished := clock.Exact(b.Finished)
	var offset int64 // real time minus the cluster's time, in milliseconds
	switch lag := expiryLag.Milliseconds(); {
	case found.surelyAfter.Sub(finished.Even) > lag:
		offset = finished.Even.Sub(found.surelyAfter)
		a.note("the backup is of a version before 0.6, and its cluster's time was ahead by at least %s; its messages are dated that much earlier",
			admin.FormatDuration(-time.Duration(offset)*time.Millisecond))
	// no evidence, or an arrival after that expiry shows that a queue was merely stalled
	case found.after == 0, found.after.Sub(found.before) > lag:
	case found.before < clock.Exact(b.Began().Add(-expiryLag)).Even:
		offset = finished.Even.Sub(found.after)
		a.note("the backup is of a version before 0.6, and its cluster's time was behind by up to %s; its messages are dated that much later",
			admin.FormatDuration(time.Duration(offset)*time.Millisecond))
	}
	return &archive.Clocks{Calendar: clock.Calendar{{Offset: offset}}}, ctx.Err()
}

// addQueue adds the evidence of the messages in a queue's first and last block. It skips damaged blocks, which the restore
// reports later.
func (t *clockBounds) addQueue(dir *archive.Dir, q *archive.Queue, rules admin.BackupQueue) {
	if len(q.Blocks) == 0 || state.IsHoldingQueue(q.Name.Name) && !isDelayQueue(q.Name.Name) {
		return
	}
	for _, i := range slices.Compact([]int{0, len(q.Blocks) - 1}) {
		b := q.Blocks[i]
		data, err := dir.Read(b, nil)
		if err != nil {
			continue
		}
		first := i == 0
		_ = snapshot.Decode(data, b.Positions, func(position uint64, m message.Message) {
			arrival, end := estimateLifetime(&m, q, rules)
			byItself, _ := estimateLifetime(&m, q, admin.BackupQueue{})
			t.after, t.surelyAfter = max(t.after, arrival), max(t.surelyAfter, byItself)
			if b.Redelivered.Has(position) || b.Counts.Of(position) > 0 { // a consumer may have held the message, and held messages do not expire
				return
			}
			if first && end != 0 {
				t.before = min(t.before, end)
			}
			first = false
		})
	}
}

// estimateLifetime estimates when a message arrived and when its queue drops it. Each result is 0 if it cannot be estimated. The only time
// that a message stores is Expiry: its arrival in a stream, its due time in a delay queue, and otherwise its arrival plus the shorter of
// the queue's TTL and the message's own.
func estimateLifetime(m *message.Message, q *archive.Queue, rules admin.BackupQueue) (arrival, end clock.Even) {
	if isStream(q.Type) {
		if rules.MaxAge != nil && q.Messages() > 1 { // the newest message stays
			end = m.Expiry.Add(*rules.MaxAge)
		}
		return m.Expiry, end
	}
	if isDelayQueue(q.Name.Name) { // an overdue delayed message may just be waiting for its target
		headers, _ := property.HeadersOf(m.Properties) // the headers were parsed when the message was delayed
		return m.Expiry.Add(-exchange.Delay(headers)), 0
	}
	var lives []int64
	if rules.TTL != nil {
		lives = append(lives, *rules.TTL)
	}
	p, _ := property.Decode(m.Properties) // unreadable properties have no expiration
	if own, err := property.ParseExpiration([]byte(p.Expiration)); err == nil {
		lives = append(lives, own)
	}
	if m.Expiry == 0 || len(lives) == 0 {
		return 0, m.Expiry
	}
	return m.Expiry.Add(-slices.Min(lives)), m.Expiry
}
