package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/message"
	"warren/dataplane/snapshot"
	"warren/metadata/state"
)

// What a restore does about queues that drop their oldest messages beyond a limit.

// foreseeLimits gives the records of the queues the limits that they will have under the policies of the backup.
func (r *restoration) foreseeLimits(ctx context.Context) error {
	policies := slices.DeleteFunc(slices.Clone(r.early), func(o catalog.Object) bool {
		return o.Kind != catalog.Policy && o.Kind != catalog.OperatorPolicy
	})
	if r.IfNotEmpty != Append || len(policies) == 0 {
		return nil
	}
	defined, err := r.askToDefine(ctx, policies, true, true)
	for _, l := range defined.Limited {
		name := archive.Name{VHost: l.VHost, Name: l.Name}
		if record, exists := r.records[name]; exists {
			record.MaxLength, record.MaxBytes = l.MaxLength, l.MaxBytes
			r.records[name] = record
		}
	}
	return err
}

// checkRoom refuses to append to a queue whose own messages would be pushed out: no backup has those. The history of
// an exchange is only a copy, and is there to be pushed out.
func (r *restoration) checkRoom(ctx context.Context) error {
	const cure = "raise the limit, or use --queue with --to-queue, or --if-not-empty replace"
	for _, q := range r.active() {
		if err := r.checkRoomForRest(ctx, q); err != nil {
			return err
		}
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
		bytes, err := r.bodyBytes(ctx, q, 0)
		if err != nil {
			return err
		}
		if isStream(now.Type) {
			bytes += admin.StreamOverhead * int64(q.occupied+q.readable())
		}
		if q.bytes+bytes > *now.MaxBytes {
			r.refuse(q, "the backup's %d messages would push its own %d out, since its max-length-bytes is %d; %s",
				q.readable(), q.occupied, *now.MaxBytes, cure)
		}
	}
	return nil
}

// checkRoomForRest gives a queue up that has got messages of others since an earlier attempt, if the rest of the backup
// would push those out. The restore stays unfinished, so that it can go on when there is room.
func (r *restoration) checkRoomForRest(ctx context.Context, q *destination) error {
	p, now := q.earlier, r.records[q.Name]
	if !p.Begun || uint64(p.Messages) <= p.Number || p.Number >= q.readable() || state.IsHistoryQueue(q.Name.Name) {
		return nil
	}
	rest := q.readable() - p.Number
	fits := now.MaxLength == nil || int64(p.Messages)+int64(rest) <= *now.MaxLength
	if fits && now.MaxBytes != nil {
		bytes, err := r.bodyBytes(ctx, q, p.Number)
		if err != nil {
			return err
		}
		if isStream(now.Type) {
			bytes += admin.StreamOverhead * (int64(p.Messages) + int64(rest))
		}
		fits = p.Bytes+bytes <= *now.MaxBytes
	}
	if !fits {
		q.failure = fmt.Errorf("the remaining %d messages of the backup would push its own out; raise its length limit", rest)
	}
	return nil
}

// bodyBytes reads a queue's messages in the backup, and returns the size of their bodies, except for the first skip.
// It notes the damaged blocks.
func (r *restoration) bodyBytes(ctx context.Context, q *destination, skip uint64) (bytes int64, _ error) {
	var buffer []byte
	var number uint64
	for i, b := range q.source.Blocks {
		data, err := r.dir.Read(b, buffer)
		if err == nil {
			buffer = data
			err = snapshot.Decode(data, b.Positions, func(_ uint64, m message.Message) {
				if number++; number > skip {
					bytes += int64(len(m.Body))
				}
			})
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
