package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"warren/ctl/backup/archive"
	"warren/metadata/state"
)

// This file turns the state of a restore into its result for the operator. A destination is the state of one queue while it is restored,
// and its account counts what has become of the restored messages: they are still in the queue (Held), were consumed, or have left it
// otherwise (Dropped). Of the last kind, some have reached another queue (PassedOn), some are still to go there (Waiting), and some were to
// go there but reached no queue (Unrouted).

// account completes the result of a restore with a line for each queue, and with the reasons for missing messages.
func (r *restoreJob) account() {
	slices.SortFunc(r.queues.all, func(a, b *destination) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name.Name, b.Name.Name))
	})
	for _, q := range r.queues.all {
		// A queue that was skipped without a refusal was left out at the operator's request.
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
			r.out.TakeoverAdvice = "Another restore has taken some of the queues, so let it end; " + rivalCure
		}
		r.noteOffsets(q)
		r.forwarder.accountForLetters(q, line)
		// The expected drops were announced before, and unrouted messages are reported separately, so only the other drops get a note.
		if dropped := line.Dropped - line.Unrouted; dropped > q.expectedDrops && !r.rehearsal && !state.IsHoldingQueue(q.Name.Name) {
			r.note("%s has dropped %d messages of the backup that no warning has named: they have expired, or other "+
				"publishes have pushed them over its limit; the backup still has them", q.Name, dropped-q.expectedDrops)
		}
		if q.refusal == "" && line.Unaccounted() > 0 {
			r.out.Losses = append(r.out.Losses, q.damage()...)
		}
	}
	r.out.Failures = append(r.out.Failures, r.forwarder.waits...)
	if r.ForwardAnyway {
		r.forwarder.accountForGaps()
	}
}

// line is the queue's row in the result; in a dry run it is a forecast. A crash can have a removal counted twice, so the
// counts are capped at what the backup has.
func (q *destination) line(dryRun bool) RestoredQueue {
	line := RestoredQueue{Name: q.Name, InBackup: q.source.Messages()}
	switch {
	case q.skipped, dryRun && q.failure != nil:
	case dryRun:
		line.Dropped = min(q.expectedDrops, q.readable())
		line.Messages = q.readable() - line.Dropped
		// In a queue that passes messages on (Moves), the expected drops are not lost, but wait to move on.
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

// damage returns one sentence for the operator about each damaged backup file of the queue.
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
func (r *restoreJob) noteMissing(sh *candidates) {
	missing := slices.DeleteFunc(slices.Clone(r.out.Backup.Missing), func(m archive.MissingQueue) bool { return !r.includes(m.Name) })
	if len(missing) == 0 {
		return
	}
	last := sh.lastFullBackups(r.out.Backup)
	for _, m := range missing {
		text := fmt.Sprintf("the backup lacks messages of %s", m)
		if id := last[m.Name]; id != "" {
			text += fmt.Sprintf("; restore it with --queue and --id %s", id)
		}
		r.out.Losses, r.out.NotInBackup = append(r.out.Losses, text), append(r.out.NotInBackup, text)
	}
}
