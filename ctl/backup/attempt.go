package backup

import (
	"context"
	"fmt"
	"sync"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
)

// attempt is what the parts of a restore share: the operator's request, its two ends, and the report so far.
type attempt struct {
	RestoreOptions
	// rehearsal: the cluster is a temporary one, in which no shovel or federation link may run.
	rehearsal bool
	cluster   *cluster
	dir       *archive.Dir
	meter     *meter
	times     translation

	// announced are the obstacles that were told. Definitions are checked more than once.
	announced map[string]bool
	noting    sync.Mutex // guards out.Notes while queues are filled
	out       Restored
}

// read returns the records of one of a queue's blocks with the target's times, in buffer if they fit.
// It returns none for a block that it has noted as damaged.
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

func (a *attempt) note(format string, args ...any) {
	a.noting.Lock()
	defer a.noting.Unlock()
	a.out.Notes = append(a.out.Notes, fmt.Sprintf(format, args...))
}

// tell says at once what the restore is going to change.
func (a *attempt) tell(format string, args ...any) {
	if a.Change != nil {
		a.Change(fmt.Sprintf(format, args...))
	}
}

// refuse leaves a queue as it is.
func (a *attempt) refuse(q *destination, format string, args ...any) {
	q.skipped, q.refusal = true, fmt.Sprintf("%s is left as it is: ", q.Name)+fmt.Sprintf(format, args...)
	a.announce(q.refusal)
}

// choice is IfNotEmpty as it holds for a queue.
func (a *attempt) choice(q *destination) IfNotEmpty {
	if q.spared {
		return Append
	}
	return a.IfNotEmpty
}

// purges reports whether the restore is going to drop the messages that a queue has. A repeat drops none unseen.
func (a *attempt) purges(q *destination) bool {
	return a.choice(q) == Replace && (q.occupied > 0 || q.unknown && !a.out.Resumed)
}

func (a *attempt) announce(obstacle string) {
	if a.Obstacle != nil && !a.announced[obstacle] {
		a.announced[obstacle] = true
		a.Obstacle(obstacle)
	}
}

func (a *attempt) announceReport(report admin.ImportReport) {
	for _, line := range report.Lines {
		a.out.TooFewCopies = a.out.TooFewCopies || line.Cure == admin.CureTooFewCopies
		subject := line.Subject
		if line.Outcome == admin.ImportRefused {
			subject += " is not restored"
		}
		a.announce(fmt.Sprintf("%s: %s (%s)", subject, line.Reason, line.Cure))
	}
	if report.More > 0 {
		a.announce(fmt.Sprintf("%d more warnings are left out (--vhost restores less at a time)", report.More))
	}
}

// lose names at once what the restore will not give back.
func (a *attempt) lose(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	a.announce(text)
	a.out.Losses = append(a.out.Losses, text)
}

// holdBack leaves a restore that has begun in the queue unfinished, so that it can go on later.
func (a *attempt) holdBack(q *destination, reason string) {
	if !q.earlier.Begun && !q.spared {
		a.refuse(q, "%s", reason)
		return
	}
	q.failure = fmt.Errorf("it is held back: %s", reason)
	a.announce(fmt.Sprintf("%s: %v", q.Name, q.failure))
}
