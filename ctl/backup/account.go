package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/snapshot"
	"warren/metadata/state"
)

// maxRewinds is how often one call begins a queue anew that has lost messages.
const maxRewinds = 3

// count asks a queue what has become of its messages. If some are not accounted for, the queue is to be filled anew:
// they were purged, or were transient when all its nodes stopped, or a failover or a disk has lost them.
func (r *restoration) count(ctx context.Context, q *destination) error {
	p, err := r.step(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepCount})
	if err != nil {
		return err
	}
	q.account, q.newest = p.Account, p.Newest
	if p.Account.Total() >= q.readable() {
		return nil
	}
	lost := q.readable() - p.Account.Total()
	if q.rewinds >= maxRewinds {
		return admin.Errorf(admin.CodeRefused, "it has lost %d messages of the backup again, after %d new beginnings", lost, maxRewinds)
	}
	q.rewind()
	r.noteLoss(q)
	note := fmt.Sprintf("%s had lost %d of its restored messages, by a purge or a crash, so it was restored anew", q.Name, lost)
	if p.Account.Consumed > 0 {
		note += fmt.Sprintf("; %d that were consumed come again, as redelivered", p.Account.Consumed)
	}
	if p.Account.PassedOn > 0 || q.rules.Moves && !p.Account.Holding {
		note += "; what it had passed on reaches its targets again"
	}
	if isStream(q.source.Type) {
		note += "; its readers get the messages again, at new offsets"
	}
	r.note("%s", note)
	return nil
}

// rewind has a queue that was counted filled anew.
func (q *destination) rewind() {
	q.rewinds++
	q.claimed, q.filled = false, false
	q.redelivered = q.redelivered || q.account.Consumed > 0 || q.account.Delivering
}

// countFailed asks the queues that were given up how many messages of the backup they have so far.
func (r *restoration) countFailed(ctx context.Context) {
	failed := filter(r.queues, func(q *destination) bool { return q.failure != nil && (q.claimed || q.earlier.Begun) })
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	// One that does not answer keeps its last count, and its failure says why.
	_ = each(ctx, queuesAtOnce, failed, func(ctx context.Context, q *destination) error {
		p, err := r.ask(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepCount})
		if err == nil && p.Begun && p.Waiting == "" {
			q.account, q.newest, q.number = p.Account, p.Newest, p.Number
		}
		return nil
	})
}

// account completes the result with a line for each queue, and with the reasons for what is lacking.
func (r *restoration) account() {
	slices.SortFunc(r.queues, func(a, b *destination) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name.Name, b.Name.Name))
	})
	for _, q := range r.queues {
		if q.skipped && q.refusal == "" {
			continue
		}
		line := q.line(r.DryRun)
		r.out.Queues = append(r.out.Queues, line)
		switch {
		case q.refusal != "":
			r.out.Losses = append(r.out.Losses, q.refusal)
		case q.failure != nil:
			r.out.Failures = append(r.out.Failures, fmt.Sprintf("%s: %v", q.Name, q.failure))
		case q.behind:
			r.out.Failures = append(r.out.Failures, fmt.Sprintf("%s: not all mirrors are synchronised; see the alarms "+
				"and the logs of their nodes", q.Name))
		}
		if errors.Is(q.failure, errOvertaken) {
			r.out.Rival = "Another restore has taken some of the queues, so let it end; " + rivalCure
		}
		r.noteOffsets(q)
		r.accountForLetters(q, line)
		if dropped := line.Dropped - line.Unrouted; dropped > q.excess && !r.rehearsal && !state.IsHoldingQueue(q.Name.Name) {
			r.note("%s has dropped %d messages of the backup that no warning has named: they have expired, or other "+
				"publishes have pushed them over its limit; the backup still has them", q.Name, dropped-q.excess)
		}
		if q.refusal == "" && line.Lacking() > 0 {
			r.out.Losses = append(r.out.Losses, q.damage()...)
		}
	}
	if r.out.Failures = append(r.out.Failures, r.waits...); r.ForwardAnyway {
		r.accountForGaps()
	}
}

// line is the queue's account. A crash can have a removal counted twice, so the counts are cut to what the backup has.
func (q *destination) line(dryRun bool) RestoredQueue {
	line := RestoredQueue{Name: q.Name, InBackup: q.source.Messages()}
	switch {
	case q.skipped, dryRun && q.failure != nil:
	case dryRun:
		line.Dropped = min(q.excess, q.readable())
		line.Messages = q.readable() - line.Dropped
		if q.rules.Moves {
			line.Waiting, line.Dropped = line.Dropped, 0
		}
	default:
		held := min(q.account.Held, line.InBackup)
		line.Consumed = min(q.account.Consumed, line.InBackup-held)
		line.Messages = held + line.Consumed
		left := min(q.account.Dropped, line.InBackup-line.Messages)
		line.Waiting = min(q.account.Waiting, left)
		line.PassedOn = min(q.account.PassedOn, left-line.Waiting)
		line.Dropped = left - line.Waiting - line.PassedOn
		line.Unrouted = min(q.account.Unrouted, line.Dropped)
	}
	return line
}

// readable is how many of the queue's messages are not in blocks that were found damaged.
func (q *destination) readable() uint64 {
	n := q.source.Messages()
	for i := range q.damaged {
		n -= q.source.Blocks[i].Positions.Count()
	}
	return n
}

// damage has a sentence for each damaged file of the queue.
func (q *destination) damage() (sentences []string) {
	var files []string
	lost, causes := map[string]uint64{}, map[string]error{}
	for i, b := range q.source.Blocks {
		if q.damaged[i] == nil {
			continue
		}
		if causes[b.File] == nil {
			causes[b.File], files = q.damaged[i], append(files, b.File)
		}
		lost[b.File] += b.Positions.Count()
	}
	for _, file := range files {
		sentences = append(sentences, fmt.Sprintf("%d messages of %s are not restored: %v", lost[file], q.source.Name, causes[file]))
	}
	return sentences
}

// noteMissing names the selected queues that the backup lacks, and the earlier backups that have them.
func (r *restoration) noteMissing(sh *shelf) {
	missing := slices.DeleteFunc(slices.Clone(r.out.Backup.Missing), func(m archive.Missing) bool { return !r.includes(m.Name) })
	if len(missing) == 0 {
		return
	}
	last := sh.lastWith(r.out.Backup)
	for _, m := range missing {
		text := fmt.Sprintf("the backup lacks messages of %s", m)
		if id := last[m.Name]; id != "" {
			text += fmt.Sprintf("; restore it with --queue and --id %s", id)
		}
		r.out.Losses = append(r.out.Losses, text)
	}
}
