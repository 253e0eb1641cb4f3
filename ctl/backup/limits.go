package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/message"
	"warren/metadata/state"
)

// What a restore does about queues that drop their oldest messages beyond a limit.

// foreseeLimits announces what the policies of the backup do to the queues that the cluster has, before they are
// created. It gives the records of those queues the limits that they will have.
func (r *restoration) foreseeLimits(ctx context.Context) error {
	if r.rehearsal || !slices.ContainsFunc(r.early, catalog.IsPolicy) {
		return nil
	}
	defined, err := r.askToDefine(ctx, r.early, true, true)
	r.announceReport(defined.Report)
	for _, l := range defined.Limited {
		name := archive.Name{VHost: l.VHost, Name: l.Name}
		if record, exists := r.records[name]; exists {
			record.MaxLength, record.MaxBytes = l.MaxLength, l.MaxBytes
			r.records[name] = record
		}
	}
	return err
}

// checkRoom refuses to append to a queue whose own messages would be pushed out: no backup has those.
func (r *restoration) checkRoom(ctx context.Context) error {
	const cure = "raise the limit, or use --queue with --to-queue, or --if-not-empty replace; " +
		"--allow-overflow accepts the loss"
	if r.AllowOverflow {
		return nil
	}
	for _, q := range r.active() {
		if err := r.checkRoomForRest(ctx, q); err != nil {
			return err
		}
		if r.IfNotEmpty != Append || q.occupied == 0 {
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
		if err := r.readAhead(ctx, q); err != nil {
			return err
		}
		bytes := q.contents.bytes + overheadOf(now.Type)*int64(q.occupied+q.readable())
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
		bytes, number := overheadOf(now.Type)*(int64(p.Messages)+int64(rest)), uint64(0)
		err := r.scan(ctx, q, func(m *message.Message) {
			if number++; number > p.Number {
				bytes += int64(len(m.Body))
			}
		})
		if err != nil {
			return err
		}
		fits = p.Bytes+bytes <= *now.MaxBytes
	}
	if !fits {
		q.failure = fmt.Errorf("the remaining %d messages of the backup would push its own out; raise its length limit", rest)
	}
	return nil
}
