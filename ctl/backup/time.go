package backup

import (
	"context"
	"time"

	"warren/ctl/backup/archive"
	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/clock"
)

// Messages expire by their cluster's even time: a steady clock that can differ from real time and from that of other clusters. This file
// translates the times in a backup to the even time of the cluster that it is restored into (docs/design/time.md).

// leastShift is the smallest difference between two clocks, in milliseconds, that is corrected. A smaller one may just be the latency of an
// answer.
const leastShift = 1000

// clocks are the cluster's time and this machine's at the moment of the cluster's description.
func (c *cluster) clocks() *archive.Clocks {
	return &archive.Clocks{Calendar: c.info.Calendar, Even: c.info.Time, Tool: c.describedAt.UTC().Truncate(time.Millisecond)}
}

// now is the cluster's time.
func (c *cluster) now() clock.Reading {
	return c.info.Calendar.Read(c.info.Time.Add(time.Since(c.describedAt).Milliseconds()))
}

// translation turns the even times of a backup into those of the target.
type translation struct {
	source clock.Calendar
	target clock.Reading
	// shift is added to each deadline, so that a message has as long to live or to wait as it had at the backup, less the time since.
	shift int64
	// reset is RestoreOptions.ResetExpiry.
	reset bool
}

// newTranslation measures the time since the backup both by the two clusters' clocks and by the tool's, and uses the shorter result. So
// wrong clocks at one site make no message expire early.
func newTranslation(from archive.Clocks, target clock.Reading, tool time.Time) translation {
	// A backup from data directories has no reading of its cluster's time (from.Even is 0). The shift then comes from the two clusters'
	// offsets from real time alone.
	shift := from.Calendar.Offset() - target.Offset()
	if from.Even != 0 {
		byClusters := int64(target.Real - from.Calendar.Read(from.Even).Real)
		passed := max(min(byClusters, tool.Sub(from.Tool).Milliseconds()), 0)
		shift = target.Even.Sub(from.Even) - passed
	}
	if max(shift, -shift) < leastShift {
		shift = 0
	}
	return translation{source: from.Calendar, target: target, shift: shift}
}

// deadline translates an expiry, or the time at which a message is due.
func (t translation) deadline(at clock.Even) clock.Even {
	if at == 0 {
		return 0
	}
	return max(at.Add(t.shift), 1)
}

// timeOf translates a message's Expiry. In a stream, that field is the time of arrival, which keeps its real time unless that would shorten
// the message's life.
func (t translation) timeOf(q *archive.Queue, at clock.Even) clock.Even {
	if t.reset && !isStream(q.Type) {
		return 0
	}
	if !isStream(q.Type) || at == 0 {
		return t.deadline(at)
	}
	instant := t.source.OfQueue(q.ID).Real(at)
	kept := max(t.target.Even.Add(int64(instant-t.target.Real)), 1)
	if q.MaxAge != nil {
		return max(kept, t.deadline(at))
	}
	return kept
}

// dues translates the times at which delayed retries are due.
func (t translation) dues(of snapshot.RetryTimes) (shifted snapshot.RetryTimes) {
	for _, pair := range of {
		shifted = append(shifted, [2]uint64{pair[0], uint64(t.deadline(clock.Even(pair[1])))})
	}
	return shifted
}

// block translates the records of a block. It returns data itself if the two clusters have the same time.
func (t translation) block(q *archive.Queue, b archive.Block, data []byte) ([]byte, error) {
	sameInstants := len(t.source) <= 1 && t.source.Offset() == t.target.Offset()
	if t.shift == 0 && !t.reset && (sameInstants || !isStream(q.Type)) {
		return data, nil
	}
	translated := make([]byte, 0, len(data))
	err := snapshot.Decode(data, b.Positions, func(position uint64, m message.Message) {
		m.Expiry = t.timeOf(q, m.Expiry)
		translated = snapshot.AppendRecord(translated, position, &m)
	})
	if err != nil {
		return nil, err
	}
	return translated, nil
}

// planTime sets up the translation of the backup's times to the cluster's. It must come before any message is read.
func (a *attempt) planTime(ctx context.Context) (err error) {
	from := a.out.Backup.Clocks
	if from == nil {
		from, err = a.estimateClocks(ctx)
	}
	if err == nil {
		a.times = newTranslation(*from, a.cluster.now(), time.Now())
		a.times.reset = a.ResetExpiry
	}
	return err
}
