package command

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
)

// This file prints the progress and the results of the "warren backup" commands, and turns the results into exit codes. The account of a
// restored queue says what became of each backed-up message.

// backupProgress shows the progress of a "warren backup" command on standard error: as a bar on a terminal, and otherwise as a line every
// few seconds.
type backupProgress struct {
	env   Env
	unit  string
	quiet bool

	mu           sync.Mutex
	line         progress
	began, shown time.Time
	first        uint64 // progress at the time began
}

func (c *backupCall) showProgress(unit string) *backupProgress {
	p := &backupProgress{env: c.env, unit: unit, quiet: c.cc.Bool("quiet") || c.cc.Bool("q")}
	if isTerminal(c.env.Stderr) {
		p.line.w = c.env.Stderr
	}
	return p
}

func (p *backupProgress) show(done, total uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	every := 5 * time.Second
	if p.line.w != nil {
		every = 200 * time.Millisecond
	}
	if p.began.IsZero() { // measure the rate from the first report, without the waiting before it
		p.began, p.shown, p.first = time.Now(), time.Now(), done
	}
	if p.quiet || done <= p.first || time.Since(p.shown) < every {
		return
	}
	p.shown = time.Now()
	rate := float64(done-p.first) / time.Since(p.began).Seconds()
	text := bar(p.unit, done, total, rate, time.Duration(float64(total-done)/rate*float64(time.Second)))
	p.line.draw(text)
	if p.line.w == nil {
		print(p.env.Stderr, text+"\n")
	}
}

func (p *backupProgress) waiting(q archive.Name, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.line.end()
	print(p.env.Stderr, fmt.Sprintf("Waiting for %s: %s\n", q, reason))
}

func (p *backupProgress) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.line.end()
}

func sizeText(bytes int64) string {
	switch {
	case bytes >= 1e9:
		return fmt.Sprintf("%.1f GB", float64(bytes)/1e9)
	case bytes >= 1e6:
		return fmt.Sprintf("%.1f MB", float64(bytes)/1e6)
	}
	return fmt.Sprintf("%.1f kB", float64(bytes)/1e3)
}

func (c *backupCall) sayNotes(notes []string) {
	for _, note := range notes {
		c.printInfo("Note: %s", note)
	}
}

// sayCreated prints the result of "backup create", and fails if the backup is partial.
func (c *backupCall) sayCreated(b *backup.CreateResult) error {
	c.sayNotes(b.Notes)
	c.printInfo("Backup %s is %s: %d messages in %d queues; copied %d messages, %s", b.ID, backupStatus(b.Backup), b.Messages(), len(b.Queues),
		b.Copied, sizeText(b.Written))
	if b.Complete() {
		return nil
	}
	lines := []string{fmt.Sprintf("backup %s lacks messages of these queues:", b.ID)}
	for _, m := range b.Missing {
		lines = append(lines, m.String())
	}
	return errorf(exitUnavailable, "%s", strings.Join(lines, "\n"))
}

func backupStatus(b *archive.Backup) string {
	if b.IsKeptPart() {
		return "kept"
	}
	return completeness(b.Complete())
}

func completeness(complete bool) string {
	if complete {
		return "complete"
	}
	return "partial"
}

func backupColumns() []string {
	return []string{"id", "finished", "status", "cluster", "vhosts", "queues", "messages"}
}

// vhostsText describes the virtual hosts that a backup covers.
func vhostsText(vhosts []string) string {
	if len(vhosts) == 0 {
		return "all"
	}
	return strings.Join(vhosts, ",")
}

// listBackups prints a row for each backup, and notes damaged and unfinished backups on standard error.
func (c *backupCall) listBackups(dir *archive.Dir, ids []string) error {
	sizes, err := dir.DataFiles()
	if err != nil {
		return err
	}
	rows := c.rows(backupColumns(), true)
	var unreadable error
	var damage string
	for _, id := range ids {
		b, _, err := dir.Load(id)
		if err != nil {
			unreadable = errors.Join(unreadable, err)
			continue
		}
		status := backupStatus(b)
		if err := b.CheckFileSizes(sizes); err != nil {
			status = "damaged"
			damage += fmt.Sprintf("Backup %s is damaged: %v; warren backup verify says what it has lost\n", b.ID, err)
		}
		row := []any{b.ID, b.Finished.Format(time.RFC3339), status, b.ClusterName, vhostsText(b.VHosts), len(b.Queues), b.Messages()}
		if err := rows.Row(row); err != nil {
			return err
		}
	}
	if err := rows.Close(); err != nil {
		return err
	}
	print(c.env.Stderr, damage)
	unfinished, err := dir.UnfinishedFiles()
	if len(unfinished) > 0 {
		print(c.env.Stderr, "A further backup is running or was interrupted; it cannot be restored, and the next create goes on with it\n")
	}
	return errors.Join(unreadable, err)
}

// listQueues prints a row for each queue of a backup, including the queues that it failed to copy.
func (c *backupCall) listQueues(b *archive.Backup) error {
	rows := c.rows([]string{"vhost", "name", "type", "messages", "fault"}, true)
	faults := map[archive.Name]string{}
	for _, m := range b.Missing {
		faults[m.Name] = m.Reason
	}
	var err error
	for _, q := range b.Queues {
		err = errors.Join(err, rows.Row([]any{q.VHost, q.Name.Name, q.Type, q.Messages(), faults[q.Name]}))
		delete(faults, q.Name)
	}
	for _, m := range b.Missing {
		if m.IsUnknownToMetadata() { // queues that the metadata do not know, so there is no name for a row
			print(c.env.Stderr, fmt.Sprintf("The backup lacks messages of %s\n", m))
		} else if _, left := faults[m.Name]; left {
			err = errors.Join(err, rows.Row([]any{m.VHost, m.Name.Name, "", 0, m.Reason}))
		}
	}
	return errors.Join(err, rows.Close())
}

// sayVerified prints the result of "backup verify", and fails if files are damaged or no backup is finished.
func (c *backupCall) sayVerified(dir *archive.Dir, found archive.VerifyResult) error {
	for _, err := range found.Leftovers {
		c.printInfo("Note: %v; no backup needs that file", err)
	}
	if n := len(found.Orphans); n > 0 {
		c.printInfo("Note: %d data files belong to no backup, the newest is %s. A backup is running or was interrupted, or both of its "+
			"manifests are gone: check that warren backup list has all that you expect", n, found.Orphans[n-1])
	}
	var lines []string
	for _, err := range found.Damaged {
		lines = append(lines, err.Error())
	}
	for _, loss := range found.Losses {
		lines = append(lines, loss.String())
	}
	switch {
	case len(lines) > 0:
		return errorf(exitDataErr, "%s\nBring the files back from another copy of %s. Otherwise the next backup copies their "+
			"messages again, if the cluster still has them", strings.Join(lines, "\n"), dir.Path())
	case found.Backups == 0:
		return errorf(exitDataErr, "%s has no finished backup", dir.Path())
	}
	c.printInfo("No damage in %d backups and %d data files of %s", found.Backups, found.Files-len(found.Leftovers),
		sizeText(found.Bytes))
	return nil
}

// sayPruned prints the result of "backup prune": which backups were removed, and why others were kept or not counted.
func (c *backupCall) sayPruned(p archive.PruneResult) {
	for _, err := range p.Damaged {
		c.printInfo("Note: %v", err)
	}
	// A backup is Regressed if an earlier backup has a later state of one of its queues. RetainedForQueues are the backups that stay only
	// because later backups lack some of their queues.
	for _, s := range p.Regressed {
		c.printInfo("Note: %s, so it does not count", s)
	}
	for _, s := range p.RetainedForQueues {
		isLoss := func(cause archive.Cause) bool { return !archive.Claim{Cause: cause}.IsRemoval() }
		named := max(0, slices.IndexFunc(s.Causes, isLoss)) // a loss must not hide behind a purge or a deletion
		queues := fmt.Sprintf("%s (%s)", s.Queues[named], s.Causes[named])
		if len(s.Queues) > 1 {
			queues += fmt.Sprintf(" and %d more", len(s.Queues)-1)
		}
		c.printInfo("Note: backup %s stays as the last with the messages of %s; --drop-lost-queues lets it go", s.ID, queues)
	}
	for _, id := range slices.Sorted(maps.Keys(p.FormerClusters)) {
		c.printInfo("Note: the backups of the other cluster %q are counted apart; --drop-cluster %s removes them", p.FormerClusters[id], id)
	}
	for _, id := range slices.Backward(p.Removed) {
		c.printInfo("Removed backup %s", id)
	}
	c.printInfo("Kept %d backups; freed %s in %d files", p.Kept, sizeText(p.Bytes), p.Files)
}

// accountText describes what became of the backed-up messages of one queue, or of all queues. restored is the word to print for the
// messages that arrived.
func accountText(q backup.RestoredQueue, restored string) string {
	text := fmt.Sprintf("%d in the backup, %d %s", q.InBackup, q.Messages, restored)
	if q.Consumed > 0 {
		text += fmt.Sprintf(" (%d of them consumed since)", q.Consumed)
	}
	if q.PassedOn > 0 {
		text += fmt.Sprintf(", %d passed on to other queues", q.PassedOn)
	}
	if q.Waiting > 0 {
		text += fmt.Sprintf(", %d waiting to be passed on", q.Waiting)
	}
	if q.Dropped > q.Unrouted { // Unrouted is a part of Dropped, and is reported separately
		text += fmt.Sprintf(", %d dropped by the queue's own rules", q.Dropped-q.Unrouted)
	}
	if q.Unrouted > 0 {
		text += fmt.Sprintf(", %d passed on to NO queue", q.Unrouted)
	}
	if q.Unaccounted() > 0 {
		text += fmt.Sprintf(", %d NOT %s", q.Unaccounted(), restored)
	}
	return text
}

// sayAccount prints the notes of a restore and the message counts of each queue, and returns the totals.
func (c *backupCall) sayAccount(r *backup.RestoreResult, restored string) (all backup.RestoredQueue) {
	c.sayNotes(r.Notes)
	if r.Resumed {
		c.printInfo("Note: this goes on with an unfinished restore")
	}
	for _, q := range r.Queues {
		c.printInfo("%s: %d messages", q.Name, q.Messages) // scripts read this line
		c.printInfo("  account: %s", accountText(q, restored))
		all.InBackup += q.InBackup
		all.Messages += q.Messages
		all.Consumed += q.Consumed
		all.PassedOn += q.PassedOn
		all.Waiting += q.Waiting
		all.Dropped += q.Dropped
		all.Unrouted += q.Unrouted
	}
	if len(r.Queues) > 1 {
		c.printInfo("In all: %s", accountText(all, restored))
	}
	for _, target := range r.Targets {
		c.printInfo("%s", targetText(target))
	}
	return all
}

// targetText describes the losses in a queue to which restored messages were forwarded, such as a dead-letter queue.
func targetText(t backup.TargetDrops) string {
	text := "Target " + t.Name.String()
	if t.Rules != "" {
		text += " (" + t.Rules + ")"
	}
	if !t.Known {
		return text + " may have DROPPED messages that were passed on; it could not be counted, because the restore was " +
			"interrupted, or the queue has changed its master or does not answer"
	}
	var deeds []string
	if t.Dropped > 0 {
		deeds = append(deeds, fmt.Sprintf("has DROPPED %d messages", t.Dropped))
	}
	if t.Refused > 0 {
		deeds = append(deeds, fmt.Sprintf("has REFUSED %d messages (delayed messages, shovels and at-least-once dead letters "+
			"try again; other dead letters do not)", t.Refused))
	}
	return text + " " + strings.Join(deeds, " and ") + " since the restore began to pass messages on; " +
		"the backup still has those that came from it"
}

// sayRestored prints the result of "backup restore", and fails if the restore was refused, is unfinished or has lost messages.
func (c *backupCall) sayRestored(r *backup.RestoreResult, dryRun bool) error {
	verb, restored := "Restored", "restored"
	if dryRun {
		verb, restored = "Would restore", "restorable"
	}
	all := c.sayAccount(r, restored)
	c.printInfo("%s %d messages in %d queues, and %d definitions, from backup %s", verb, all.Messages, len(r.Queues), r.Definitions,
		r.Backup.ID)
	switch {
	case r.Refused:
		return errorf(exitUnavailable, "%s\nNo message was restored",
			strings.Join(slices.Concat(r.Losses, r.Overflows, r.Failures), "\n"))
	case r.TakeoverAdvice != "": // another restore has taken over queues, so a repeat would not resume them
		return errorf(exitUnavailable, "%s\n%s", strings.Join(slices.Concat(r.Losses, r.Overflows, r.Failures), "\n"), r.TakeoverAdvice)
	case len(r.Failures) > 0:
		return errorf(exitUnavailable, "%s\nThe restore is not finished; the same command goes on with it",
			strings.Join(slices.Concat(r.Losses, r.Overflows, r.Failures), "\n"))
	case len(r.Overflows) > 0 && dryRun:
		return errorf(exitDataErr, "%s\nRaise the limit first, or accept that with --allow-overflow", strings.Join(slices.Concat(r.Losses, r.Overflows), "\n"))
	case len(r.Losses)+len(r.Overflows) > 0:
		return errorf(exitDataErr, "%s", strings.Join(slices.Concat(r.Losses, r.Overflows), "\n"))
	}
	return nil
}

// sayRehearsed prints the result of "backup rehearse", and fails if the temporary node did not get all of the backup.
func (c *backupCall) sayRehearsed(r *backup.RestoreResult) error {
	all := c.sayAccount(r, "restored")
	problems := strings.Join(slices.Concat(r.Losses, r.Overflows, r.Failures), "\n")
	switch {
	case len(r.Losses)+len(r.Overflows) > 0:
		return errorf(exitDataErr, "%s\nBackup %s cannot be restored completely", problems, r.Backup.ID)
	case len(r.Failures) > 0:
		return errorf(exitUnavailable, "%s\nThe temporary node could not take backup %s", problems, r.Backup.ID)
	}
	c.printInfo("Backup %s works: a temporary node took its %d messages in %d queues, and has its definitions", r.Backup.ID,
		all.InBackup, len(r.Queues))
	return nil
}
