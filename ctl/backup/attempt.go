package backup

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
)

// attempt is the state that the parts of one call of Restore share: the operator's options, the backup directory, the target cluster, and
// the report so far.
type attempt struct {
	RestoreOptions
	// rehearsal is true if the cluster is a temporary one, in which no shovel or federation link may run.
	rehearsal bool
	cluster   *cluster
	dir       *archive.Dir
	meter     *meter
	times     translation // converts the backup's times to the target cluster's

	// warned holds the obstacles already reported, because definitions are checked more than once.
	warned  map[string]bool
	notesMu sync.Mutex // guards out.Notes while queues are filled
	out     RestoreResult
}

// read returns the records of one of a queue's blocks, translated to the target cluster's time, in buffer if they fit. If
// the block is damaged and Reread cannot replace it, read notes that in q.damaged and returns nil without an error.
func (a *attempt) read(ctx context.Context, q *destination, block int, buffer []byte) ([]byte, error) {
	data, damage := a.dir.Read(q.source.Blocks[block], buffer)
	if damage != nil && a.Reread != nil {
		var err error
		if data, err = a.Reread(ctx, q.source, q.source.Blocks[block]); err != nil {
			return nil, err
		}
	}
	if data != nil {
		data, damage = a.times.block(q.source, q.source.Blocks[block], data)
	}
	if data == nil {
		q.damaged[block] = damage
	}
	return data, nil
}

// isRelated reports whether the cluster once had the backup's definitions: it is the backup's own cluster, or has replaced that one.
func (a *attempt) isRelated() bool {
	own := a.cluster.info
	return a.out.Backup.Cluster == own.ID || slices.Contains(own.Predecessors, a.out.Backup.Cluster)
}

// isWhole reports whether neither the restore nor the backup is limited to some virtual hosts.
func (a *attempt) isWhole() bool { return len(a.VHosts) == 0 && len(a.out.Backup.VHosts) == 0 }

// note adds a line to the result's Notes.
func (a *attempt) note(format string, args ...any) {
	a.notesMu.Lock()
	defer a.notesMu.Unlock()
	a.out.Notes = append(a.out.Notes, fmt.Sprintf(format, args...))
}

// tellOperator reports at once to the operator what the restore is going to change.
func (a *attempt) tellOperator(format string, args ...any) {
	if a.OnChange != nil {
		a.OnChange(fmt.Sprintf(format, args...))
	}
}

// refuseQueue takes a queue out of the restore, and tells the operator why.
func (a *attempt) refuseQueue(q *destination, format string, args ...any) {
	q.skipped, q.refusal = true, fmt.Sprintf("%s is left as it is: ", q.Name)+fmt.Sprintf(format, args...)
	a.warnOnce(q.refusal)
}

// ifNotEmptyFor returns what to do if the queue already has messages. It is the option IfNotEmpty, except that a spared queue is appended
// to. A queue is spared from a purge (noPurge) if its messages came after the first attempt. Those messages are in no backup, and the
// operator who asked for replace had not seen them.
func (a *attempt) ifNotEmptyFor(q *destination) IfNotEmpty {
	if q.noPurge {
		return Append
	}
	return a.IfNotEmpty
}

// willPurge reports whether the restore is going to drop the messages that a queue has. A resumed restore purges no queue that
// has failed to say whether it has messages.
func (a *attempt) willPurge(q *destination) bool {
	return a.ifNotEmptyFor(q) == Replace && (q.ownMessages > 0 || q.unknown && !a.out.Resumed)
}

// warnOnce reports an obstacle to the operator, once for each text.
func (a *attempt) warnOnce(obstacle string) {
	if a.OnObstacle != nil && !a.warned[obstacle] {
		a.warned[obstacle] = true
		a.OnObstacle(obstacle)
	}
}

// warnOfReport announces each line of the cluster's report about definitions.
func (a *attempt) warnOfReport(report admin.ImportReport) {
	for _, line := range report.Lines {
		a.out.TooFewCopies = a.out.TooFewCopies || line.Remedy == admin.RemedyTooFewCopies
		subject := line.Subject
		if line.Outcome == admin.ImportRefused {
			subject += " is not restored"
		}
		a.warnOnce(fmt.Sprintf("%s: %s (%s)", subject, line.Reason, line.Remedy))
	}
	if report.OmittedLines > 0 {
		a.warnOnce(fmt.Sprintf("%d more warnings are left out (--vhost restores less at a time)", report.OmittedLines))
	}
}

// reportLoss announces something that the restore will not give back, and adds it to the result's Losses.
func (a *attempt) reportLoss(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	a.warnOnce(text)
	a.out.Losses = append(a.out.Losses, text)
}

// holdBack restores no messages to a queue in this attempt. If an earlier attempt has begun to fill the queue, or the queue is spared, the
// restore stays unfinished so that it can be resumed. Otherwise the queue is taken out of the restore.
func (a *attempt) holdBack(q *destination, reason string) {
	if !q.earlier.Begun && !q.noPurge {
		a.refuseQueue(q, "%s", reason)
		return
	}
	q.failure = fmt.Errorf("it is held back: %s", reason)
	a.warnOnce(fmt.Sprintf("%s: %v", q.Name, q.failure))
}
