package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/ctl/backup/archive"
	"warren/dataplane/base/files/vfs"
)

// This file has the standby keep the messages that its primary has lost, purged or deleted, and describes them for the operator
// (docs/design/standby.md, Kept parts).

const (
	// maxGivenUp is how many entries Record.GivenUp has at most.
	maxGivenUp = 5
	// givenUpShownFor is how long the status shows such an entry.
	givenUpShownFor = 7 * 24 * time.Hour
	// maxKeptLines is how many of the newest kept parts the follower describes. It prints each line once, when the part is new.
	maxKeptLines = 16
)

// Notice is a sentence about a single event.
type Notice struct {
	Time time.Time `json:"time"`
	Text string    `json:"text"`
}

// RecentlyGivenUp describes the kept parts that were removed before their time in the last week.
func (r *Record) RecentlyGivenUp() []string {
	texts := []string{}
	for _, n := range r.GivenUp {
		if time.Since(n.Time) < givenUpShownFor {
			texts = append(texts, fmt.Sprintf("at %s %s", n.Time.UTC().Format(time.RFC3339), n.Text))
		}
	}
	return texts
}

// KeptQueue describes the messages of one queue in a kept part.
type KeptQueue struct {
	archive.Name
	// Backup is the part's ID, by which warren backup restore and Release choose it. Moment is the time of the cut.
	Backup   string
	Moment   time.Time
	Cause    archive.Cause
	Messages uint64
	// Until is when the follower removes the messages. It is zero if they stay until they are released.
	Until time.Time
}

// keptQueues describes the queues of a kept part. keepDeleted is how long the primary keeps a deleted queue.
func keptQueues(part *archive.Backup, keepDeleted time.Duration) (kept []KeptQueue) {
	for i := range part.Queues {
		q := &part.Queues[i]
		kept = append(kept, KeptQueue{
			Name: q.Name, Backup: part.ID, Moment: part.Finished, Cause: q.Kept.Cause, Messages: q.Messages(), Until: part.KeptUntil(q, keepDeleted),
		})
	}
	return kept
}

// IsLoss reports whether the messages are gone from the primary, or out of its reach, although nobody has removed them.
func (k KeptQueue) IsLoss() bool { return !archive.Claim{Cause: k.Cause}.IsRemoval() }

// String names the messages, and says what has happened to them.
func (k KeptQueue) String() string {
	event := map[archive.Cause]string{
		archive.CauseLost:    "from before the primary lost messages of it",
		archive.CauseUnread:  "which later cuts could not read in full",
		archive.CausePurged:  "from before a purge or a deletion of messages",
		archive.CauseDeleted: "from before its deletion",
	}[k.Cause]
	return fmt.Sprintf("%d messages of %s, %s", k.Messages, k.Name, cmp.Or(event, string(k.Cause)))
}

// describePart names one queue of a kept part, and counts the others. A queue that has lost messages is preferred, since it is the most urgent.
func describePart(part *archive.Backup) string {
	kept := keptQueues(part, 0)
	named := kept[max(0, slices.IndexFunc(kept, KeptQueue.IsLoss))]
	if len(kept) == 1 {
		return named.String()
	}
	return fmt.Sprintf("%s, among %d messages of %d queues", named, part.Messages(), len(kept))
}

// cuts returns the IDs of the cuts that a take-over can use, the newest first. The last complete cut stays whole beside a partial one,
// because filling the gaps of the partial cut from it could lose a message that moved between queues in the meantime.
func (r *Record) cuts() (ids []string) {
	for _, cut := range []*Cut{r.Partial, r.Complete} {
		if cut != nil {
			ids = append(ids, cut.Backup)
		}
	}
	return ids
}

// sweep removes the earlier cuts except for their kept parts, and records the parts that it gives up. Only damage is an error. For any other
// failure the next round has a note, and tries again.
func (k *cutWriter) sweep(ctx context.Context, o archive.SweepOptions) error {
	o.Cuts, o.MaxBytes, o.Now, o.FatesOf = k.cuts(), k.MaxKept, k.primary.Info().Time, k.primary.Fates
	if len(o.Cuts) == 0 {
		return nil
	}
	r, err := k.sweeper.Sweep(ctx, k.dir, o)
	k.recordGivenUp(r, o.MakeRoom)
	k.sweepNote = ""
	switch {
	case errors.As(err, new(*archive.DamageError)):
		return err
	case errors.Is(err, vfs.ErrLocked):
		k.sweepNote = "the directory grows for as long as another command reads it"
	case err != nil:
		k.sweepNote = "the directory grows, because earlier cuts cannot be removed: " + err.Error()
	}
	return nil
}

// recordGivenUp adds the parts that a sweep has removed before their time to the record.
func (k *cutWriter) recordGivenUp(r archive.SweepResult, diskFull bool) {
	if len(r.GivenUp)+len(r.Unreadable) == 0 {
		return
	}
	reason := fmt.Sprintf("the kept messages exceeded their share of the disk (--max-kept), or %d parts", archive.MaxKeptParts)
	if diskFull {
		reason = "the disk was full"
	}
	var texts []string
	for _, err := range r.Unreadable {
		texts = append(texts, fmt.Sprintf("the standby removed a damaged backup: %v", err))
	}
	for _, part := range r.GivenUp {
		texts = append(texts, fmt.Sprintf("the standby gave up %s, because %s", describePart(part), reason))
	}
	for _, text := range texts {
		k.tell("Warning: " + text)
		k.GivenUp = append(k.GivenUp, Notice{time.Now(), text})
	}
	k.GivenUp = k.GivenUp[max(0, len(k.GivenUp)-maxGivenUp):]
	_ = k.save() // the next round saves the record again, and reports a failing disk
}

// keptLines are the follower's lines about the kept parts.
func (k *cutWriter) keptLines() (lines []string) {
	parts := k.sweeper.Parts()
	for _, part := range slices.Backward(parts[:min(len(parts), maxKeptLines)]) {
		level := "Note"
		if slices.ContainsFunc(keptQueues(part, 0), KeptQueue.IsLoss) {
			level = "Warning"
		}
		lines = append(lines, fmt.Sprintf("%s: the standby keeps %s; warren standby status says how to restore backup %s",
			level, describePart(part), part.ID))
	}
	return lines
}

// readKept describes the kept parts of a directory, the oldest first. It goes on after a manifest that it cannot read.
func readKept(dir *archive.Dir, r *Record) (kept []KeptQueue, _ error) {
	ids, failure := dir.IDs()
	ids = slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(r.cuts(), id) })
	for _, id := range ids {
		b, _, err := dir.Load(id)
		failure = cmp.Or(failure, err)
		if err == nil && b.IsKeptPart() {
			kept = append(kept, keptQueues(b, r.KeepDeleted)...)
		}
	}
	return kept, failure
}

// Release removes the kept part with this ID from a standby's directory, and describes what it has removed. With an empty id it removes all
// kept parts. A running follower pauses meanwhile. Errors: those of Read, and archive.ErrNotKept.
func Release(ctx context.Context, path, id string) (released []KeptQueue, _ error) {
	if _, err := Read(path); err != nil {
		return nil, err
	}
	held, err := lock(ctx, path, promoteLock)
	if err != nil {
		return nil, err
	}
	defer held.Close()
	dir, err := takeFromFollower(ctx, path)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	parts, err := dir.Release(id)
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		released = append(released, keptQueues(part, 0)...)
	}
	return released, nil
}
