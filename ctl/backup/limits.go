package backup

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/message"
	"warren/dataplane/snapshot"
	"warren/metadata/state"
)

// What a restore does about queues that drop their oldest messages beyond a limit.

// checkRoom refuses to append to a queue whose own messages would be pushed out: no backup has those. The history of
// an exchange is only a copy, and is there to be pushed out.
func (r *restoration) checkRoom(ctx context.Context) error {
	const cure = "raise the limit, or use --queue with --to-queue, or --if-not-empty replace"
	for _, q := range r.active() {
		if r.IfNotEmpty != Append || q.occupied == 0 || state.IsHistoryQueue(q.Name.Name) {
			continue
		}
		now := r.records[q.Name]
		if now.MaxLength != nil && int64(q.occupied+q.readable()) > *now.MaxLength {
			r.refuse(q, "the backup's %d messages would push its own %d out, since its max-length is %d; %s",
				q.readable(), q.occupied, *now.MaxLength, cure)
			continue
		}
		if now.MaxBytes == nil {
			continue
		}
		bytes, err := r.bodyBytes(ctx, q)
		if err != nil {
			return err
		}
		if isStream(now.Type) {
			bytes += streamOverhead * int64(q.occupied+q.readable())
		}
		if q.bytes+bytes > *now.MaxBytes {
			r.refuse(q, "the backup's %d messages would push its own %d out, since its max-length-bytes is %d; %s",
				q.readable(), q.occupied, *now.MaxBytes, cure)
		}
	}
	return nil
}

// streamOverhead is what a stream's retention counts for each message beside its body.
const streamOverhead = 32

// bodyBytes reads a queue's messages in the backup, and returns the size of their bodies. It notes the damaged blocks.
func (r *restoration) bodyBytes(ctx context.Context, q *destination) (bytes int64, _ error) {
	var buffer []byte
	for i, b := range q.source.Blocks {
		data, err := r.dir.Read(b, buffer)
		if err == nil {
			buffer = data
			err = snapshot.Decode(data, b.Positions, func(_ uint64, m message.Message) { bytes += int64(len(m.Body)) })
		}
		if err != nil {
			q.damaged[i] = err
		}
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
	return bytes, nil
}

// announceLimits names the queues that are too short for their messages in the backup.
func (r *restoration) announceLimits(limited []admin.BackupQueue) {
	lengths := make(map[archive.Name]uint64, len(limited))
	for _, l := range limited {
		if l.MaxLength != nil {
			lengths[archive.Name{VHost: l.VHost, Name: l.Name}] = uint64(*l.MaxLength)
		}
	}
	for _, q := range r.active() {
		if most, ok := lengths[q.Name]; ok && q.readable() > most {
			q.excess = q.readable() - most
			r.announce(fmt.Sprintf("%s: its max-length is %d, so it drops the oldest %d of its %d messages unless consumers take "+
				"them (raise the limit, and restore it with --if-not-empty replace)", q.Name, most, q.excess, q.readable()))
		}
	}
}
