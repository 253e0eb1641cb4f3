package queuehost

import (
	"warren/dataplane/base/info"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/ages"
	"warren/metadata/base/clock"
)

// Now implements mirror.Calendar.
func (e env) Now() clock.Even { return e.c.process.Now() }

// oldest caches the facts about a queue's oldest message that the queue's figures need, because the message may have to be read from the
// disk.
type oldest struct {
	epoch, seq uint64
	timestamp  int64
	expires    bool
	death      string // why the message was dead-lettered here; "" if it was not, or ever died in this queue
}

// describeOldest adds the age, the timestamp and other facts of the oldest message to the figures. seq is that message's position,
// or 0 if the queue is empty. The message is read only when another one has become the oldest.
func (c *queueCopy) describeOldest(f *info.Figures, seq uint64) {
	if seq == 0 {
		return
	}
	arrival := c.replica.Arrivals().Of(seq, c.process.Now())
	f.OldestArrival, f.OldestAgeAtLeast = arrival.Since(), arrival.IsLowerBound()
	*f = withCurrentAges(*f, c.process.Now())
	if c.oldest.seq != seq || c.oldest.epoch != c.q.Epoch {
		cursor := c.replica.Store().Cursor() // A separate cursor leaves the consumers' read-ahead buffer alone.
		defer cursor.Release()
		e, held, err := cursor.Get(seq)
		if err != nil || !held { // the store reports damage by itself
			return
		}
		p, _ := property.Decode(e.Message.Properties) // the properties were checked when the message was published
		c.oldest = oldest{c.q.Epoch, seq, int64(p.Timestamp), e.Message.Expiry != 0, property.DeathElsewhere(p.Headers, c.q.Name)}
	}
	f.HeadTimestamp = c.oldest.timestamp
	if f.ConsumerProgress != nil {
		// ConsumerProgress describes the consumers' progress. Its Expiring says that the oldest message will expire into a dead letter exchange.
		f.ConsumerProgress.Expiring, f.ConsumerProgress.Death = f.ConsumerProgress.Expiring && c.oldest.expires, c.oldest.death
	}
}

// withCurrentAges updates the ages in cached figures to the time now.
func withCurrentAges(f info.Figures, now clock.Even) info.Figures {
	if f.OldestArrival != 0 {
		f.OldestAge = ages.Seconds(f.OldestArrival, now)
	}
	if f.ConsumerProgress != nil && f.ConsumerProgress.Now != now {
		f.ConsumerProgress = new(*f.ConsumerProgress) // a copy, so that the cached figures stay unchanged
		f.ConsumerProgress.Now = now
	}
	return f
}

// calendar returns the calendar that converts the times of the queue's messages to dates.
func (c *queueCopy) calendar() clock.Calendar {
	return c.host.cfg.Clock.Calendar().OfQueue(uint64(c.id))
}
