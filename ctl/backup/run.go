package backup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	"warren/metadata/parameter"
)

// runRecord is the global parameter that records an unfinished restore. While the record exists, a repeat of the command uses the same
// backup and the same Run, a random ID by which the queues recognise the messages that they have already.
type runRecord struct {
	Backup string `json:"backup"`
	Run    uint64 `json:"run,string"`
	// Selection is a digest of the selected virtual hosts and queue. It identifies the record even after its backup has been pruned.
	Selection string `json:"selection,omitempty"`
	// Counted is set once all queues were found complete, after which they may forget the run. It is the highest of their IDs, so a queue
	// with a higher ID was declared later.
	Counted uint64 `json:"counted,string,omitempty"`
	// Newest is the highest ID of the queues that the cluster had before the first attempt.
	Newest uint64 `json:"newest,string,omitempty"`
	// Replaced is set once an attempt has begun with --if-not-empty replace.
	Replaced bool `json:"replaced,omitempty"`
}

// run keeps the record in the cluster by which a later attempt continues the restore.
type run struct {
	*attempt
	runRecord
	// superseded are the names of the records of the same selection from other backups.
	superseded []string
	// earlier are the superseded records and the run's own, as they were found. others are the records of other selections.
	earlier, others []parameter.Restore
	// By virtual host: holds are the shovels and links that must not run, keeps the queues that must not expire, and targets the queues
	// that accept dead letters beyond their length limits.
	holds, keeps, targets map[string]*parameter.Hold
}

// storedRun is the whole record. The nodes read it as a parameter.Restore.
type storedRun struct {
	runRecord
	Options []string                   `json:"options,omitempty"`
	Holds   map[string]*parameter.Hold `json:"holds,omitempty"`
	Keeps   map[string]*parameter.Hold `json:"keeps,omitempty"`
	Targets map[string]*parameter.Hold `json:"targets,omitempty"`
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:8])
}

// text identifies the selected virtual hosts and queue, for a digest.
func (s *Selection) text() string { return fmt.Sprintf("%q %q %q", s.VHosts, s.Queue, s.ToQueue) }

// recordName is the name of the global parameter that records a restore of this selection from b.
func (s *Selection) recordName(b *archive.Backup) string {
	return admin.RestoreParameters + digest(b.Cluster+" "+b.ID+" "+s.text())
}

// find chooses the backup to restore among sh, the backups that match the selection. If a restore of the same selection is unfinished, it
// resumes that one, unless --id names another backup.
func (r *run) find(ctx context.Context, sh *candidates) error {
	all, err := r.cluster.globals(ctx)
	if err != nil {
		return err
	}
	r.runRecord = runRecord{Run: rand.Uint64(), Selection: digest(r.text())}
	for _, p := range all {
		if strings.HasPrefix(p.Name, admin.RestoreParameters) {
			if err := r.classifyRecord(p); err != nil {
				return err
			}
		}
	}
	if !r.out.Resumed {
		if r.out.Backup, err = sh.choose(r.rehearsal); err != nil {
			return err
		}
		if err := r.checkSurpassed(sh); err != nil {
			return err
		}
	}
	if newest := sh.newest[0].ID; r.out.Backup.ID == newest {
		r.out.Notes = sh.notes
	} else {
		r.out.Notes = []string{fmt.Sprintf("the unfinished restore began with backup %s; --id %s begins another with the newest",
			r.out.Backup.ID, newest)}
	}
	for _, caveat := range r.out.Backup.Caveats {
		r.out.Notes = append(r.out.Notes, fmt.Sprintf("backup %s was made with this note: %s", r.out.Backup.ID, caveat))
	}
	r.Backup = r.out.Backup.ID
	return nil
}

// checkSurpassed makes the operator choose a backup if an earlier one is further in a queue's history than the newest. Each may have
// messages that the other lacks.
func (r *run) checkSurpassed(sh *candidates) error {
	s := r.dir.FindEarlierAhead(r.out.Backup, r.includes)
	switch {
	case s == nil:
	case r.ID != "" || r.rehearsal:
		sh.notes = append(sh.notes, s.String())
	default:
		return badSelection("%s, and nothing was restored; choose one with --id %s or --id %s", s, s.By, s.ID)
	}
	return nil
}

// otherRuns returns the runs of the other unfinished restores.
func (r *run) otherRuns(ctx context.Context) (runs []uint64, _ error) {
	all, err := r.cluster.globals(ctx)
	for _, p := range all {
		var record runRecord
		isRecord := strings.HasPrefix(p.Name, admin.RestoreParameters) && json.Unmarshal([]byte(p.Value), &record) == nil
		if isRecord && record.Run != r.Run {
			runs = append(runs, record.Run)
		}
	}
	return runs, err
}

// checkNotTakenOver fails if queues have forgotten the run because another tool has ended it. They cannot be counted then.
func (r *restoreJob) checkNotTakenOver(ctx context.Context) error {
	if !slices.ContainsFunc(r.queues.all, func(q *destination) bool {
		return errors.Is(q.failure, errForgotten) || errors.Is(q.failure, errOvertaken)
	}) {
		return nil
	}
	all, err := r.cluster.globals(ctx)
	if err != nil {
		return err
	}
	// The run is still this tool's only if the cluster has its record unchanged.
	for _, p := range all {
		var record runRecord
		if p.Name == r.recordName(r.out.Backup) && json.Unmarshal([]byte(p.Value), &record) == nil && record == r.run.runRecord {
			return nil
		}
	}
	return admin.Errorf(admin.CodeRefused, "another warren backup restore has taken over the same queues, so this one "+
		"cannot count them; see that one's report; "+rivalCure)
}

// classifyRecord classifies the record of an unfinished restore. A record of another selection is only noted. A record of this selection is
// resumed, or is given up if --id names another backup. It fails if the backup to resume cannot be read.
func (r *run) classifyRecord(p info.Parameter) error {
	var record runRecord
	if err := json.Unmarshal([]byte(p.Value), &record); err != nil {
		return fmt.Errorf("read the global parameter %s: %w; clear it", p.Name, err)
	}
	b, _, err := r.dir.Load(record.Backup)
	here := err == nil && r.recordName(b) == p.Name             // the record is of this selection, and its backup can be read
	found, _ := parameter.ParseRestore(p.Name, string(p.Value)) // a record that the nodes cannot parse has no holds
	if !here && record.Selection != r.Selection {
		r.others = append(r.others, found)
		return nil
	}
	r.earlier = append(r.earlier, found)
	switch {
	case here && !r.out.Resumed && (r.ID == "" || r.ID == b.ID):
		r.out.Backup, r.out.Resumed = b, true
		r.Run, r.Counted = record.Run, record.Counted
		r.Newest, r.Replaced = record.Newest, record.Replaced
	case here || r.ID != "":
		r.superseded = append(r.superseded, p.Name)
		r.warnOnce(fmt.Sprintf("this gives up the unfinished restore of backup %q. Unless this backup has the same shovels "+
			"and queues, its shovels stay missing or start without their offsets, and its due messages stay where they are; "+
			"restore that backup again to get them", record.Backup))
	default:
		return badSelection("the cluster has an unfinished restore of backup %q, which cannot be read from %s; bring it back, or "+
			"begin anew with --id and --if-not-empty replace", record.Backup, r.dir.Path())
	}
	return nil
}

// record writes the run's record, with its holds, to the cluster.
func (r *run) record(ctx context.Context) error {
	return r.cluster.setGlobal(ctx, r.recordName(r.out.Backup), storedRun{r.runRecord, r.options(), r.holds, r.keeps, r.targets})
}

// begin writes the run's record, and then clears the records of the restores that this one gives up. In that order no held
// shovel can run in between.
func (r *restoreJob) begin(ctx context.Context) error {
	r.run.Replaced = r.run.Replaced || r.IfNotEmpty == Replace
	r.run.chooseHolds(r.queues.toBeFilled(), r.objects.late)
	if err := r.run.record(ctx); err != nil {
		return fmt.Errorf("record the beginning of the restore: %w", err)
	}
	for _, name := range r.run.superseded {
		if err := r.cluster.clearGlobal(ctx, name); err != nil {
			return fmt.Errorf("give up an unfinished restore of another backup: %w", err)
		}
	}
	return nil
}

// recordCounted records that all queues were counted, unless a queue was skipped, had damaged blocks, or was to pass on messages that
// reached no queue (Unrouted). Once a whole backup of another cluster has come back with nothing left out, this cluster is that one's
// successor, which recordCounted records too. A later restore from a directory with backups of both clusters then need not ask which one is
// meant.
func (r *restoreJob) recordCounted(ctx context.Context) error {
	b, own := r.out.Backup, r.cluster.info
	counted := !slices.ContainsFunc(r.queues.all, func(q *destination) bool {
		return q.skipped || len(q.damaged) > 0 || q.account.Unrouted > 0
	})
	if counted && len(r.out.Losses) == 0 && len(r.VHosts) == 0 && len(b.VHosts) == 0 && b.Cluster != own.ID {
		ids := slices.Concat(own.Predecessors, b.Predecessors, []string{b.Cluster, b.Cluster + "/" + b.ID})
		slices.Sort(ids)
		if err := r.cluster.setGlobal(ctx, admin.PredecessorsParameter, slices.Compact(ids)); err != nil {
			return fmt.Errorf("record where the cluster's contents are from: %w", err)
		}
	}
	// A repeat treats Counted as success, so it stays unset after a loss, and the repeat examines the queues again.
	if counted {
		for _, q := range r.queues.all {
			r.run.Counted = max(r.run.Counted, q.id)
		}
	}
	if err := r.run.record(ctx); err != nil {
		return fmt.Errorf("record that the queues were counted: %w", err)
	}
	return nil
}

// end clears the record.
func (r *run) end(ctx context.Context) error {
	if err := r.cluster.clearGlobal(ctx, r.recordName(r.out.Backup)); err != nil {
		return fmt.Errorf("record the end of the restore: %w", err)
	}
	return nil
}
