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
	"warren/dataplane/info"
	"warren/dataplane/snapshot"
	"warren/metadata/parameter"
)

// runRecord is the global parameter of an unfinished restore. While it exists, the same command has the same backup and
// the same run, by which the queues recognise the messages that they have.
type runRecord struct {
	Backup string `json:"backup"`
	Run    uint64 `json:"run,string"`
	// Selection tells whose record it is after the backup has been pruned.
	Selection string `json:"selection,omitempty"`
	// Counted is not 0 once all queues were found whole, and may have forgotten the run. It is the highest of their IDs: a
	// queue with a higher one was declared later.
	Counted uint64 `json:"counted,string,omitempty"`
	// Newest is the highest ID of the queues that the cluster had before the first attempt.
	Newest uint64 `json:"newest,string,omitempty"`
	// Replaced is set once an attempt has begun with --if-not-empty replace.
	Replaced bool `json:"replaced,omitempty"`
}

// run is a restore over all its attempts.
type run struct {
	runRecord
	// superseded are the names of the records of the same selection from other backups.
	superseded []string
	// earlier are those records and the run's own, as they were found. others are the records of other selections.
	earlier, others []parameter.Restore
	holds, keeps    map[string]*parameter.Hold
}

// storedRun is the whole record. The nodes read it as a parameter.Restore.
type storedRun struct {
	runRecord
	Options []string                   `json:"options,omitempty"`
	Holds   map[string]*parameter.Hold `json:"holds,omitempty"`
	Keeps   map[string]*parameter.Hold `json:"keeps,omitempty"`
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:8])
}

func (s *Selection) text() string { return fmt.Sprintf("%q %q %q", s.VHosts, s.Queue, s.ToQueue) }

func (s *Selection) recordName(b *archive.Backup) string {
	return admin.RestoreParameters + digest(b.Cluster+" "+b.ID+" "+s.text())
}

// findRun chooses the backup: that of an unfinished restore of the same selection, unless --id names another.
func (r *restoration) findRun(ctx context.Context, sh *shelf) error {
	all, err := r.globals(ctx)
	if err != nil {
		return err
	}
	r.run.runRecord = runRecord{Run: rand.Uint64(), Selection: digest(r.text())}
	for _, p := range all {
		if strings.HasPrefix(p.Name, admin.RestoreParameters) {
			if err := r.consider(p); err != nil {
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
	r.run.Backup = r.out.Backup.ID
	return nil
}

// checkSurpassed has the operator choose if an earlier backup is ahead of the newest. Each may have messages that the
// other lacks.
func (r *restoration) checkSurpassed(sh *shelf) error {
	s := r.dir.Surpassing(r.out.Backup, r.includes)
	switch {
	case s == nil:
	case r.ID != "" || r.rehearsal:
		sh.notes = append(sh.notes, s.String())
	default:
		return noSuch("%s, and nothing was restored; choose one with --id %s or --id %s", s, s.By, s.ID)
	}
	return nil
}

func (r *restoration) globals(ctx context.Context) (all []info.Parameter, err error) {
	err = r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) (err error) {
		all, err = admin.ListGlobalParameters.All(ctx, n, admin.None{})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look for an unfinished restore: %w", err)
	}
	return all, nil
}

// otherRuns returns the runs of the other unfinished restores.
func (r *restoration) otherRuns(ctx context.Context) (runs []uint64, _ error) {
	all, err := r.globals(ctx)
	for _, p := range all {
		var record runRecord
		isRecord := strings.HasPrefix(p.Name, admin.RestoreParameters) && json.Unmarshal([]byte(p.Value), &record) == nil
		if isRecord && record.Run != r.run.Run {
			runs = append(runs, record.Run)
		}
	}
	return runs, err
}

// checkAlone fails if queues have forgotten the run because another tool has ended it. They cannot be counted then.
func (r *restoration) checkAlone(ctx context.Context) error {
	if !slices.ContainsFunc(r.queues, func(q *destination) bool {
		return errors.Is(q.failure, errForgotten) || errors.Is(q.failure, errOvertaken)
	}) {
		return nil
	}
	all, err := r.globals(ctx)
	if err != nil {
		return err
	}
	for _, p := range all {
		var record runRecord
		if p.Name == r.recordName(r.out.Backup) && json.Unmarshal([]byte(p.Value), &record) == nil && record == r.run.runRecord {
			return nil
		}
	}
	return admin.Errorf(admin.CodeRefused, "another warren backup restore has taken over the same queues, so this one "+
		"cannot count them; see that one's account; "+rivalCure)
}

// consider looks at the record of an unfinished restore.
func (r *restoration) consider(p info.Parameter) error {
	var record runRecord
	if err := json.Unmarshal([]byte(p.Value), &record); err != nil {
		return fmt.Errorf("read the global parameter %s: %w; clear it", p.Name, err)
	}
	b, _, err := r.dir.Load(record.Backup)
	here := err == nil && r.recordName(b) == p.Name
	found, _ := parameter.ParseRestore(p.Name, string(p.Value)) // one that the nodes cannot read holds nothing
	if !here && record.Selection != r.run.Selection {
		r.run.others = append(r.run.others, found)
		return nil
	}
	r.run.earlier = append(r.run.earlier, found)
	switch {
	case here && !r.out.Resumed && (r.ID == "" || r.ID == b.ID):
		r.out.Backup, r.out.Resumed = b, true
		r.run.Run, r.run.Counted = record.Run, record.Counted
		r.run.Newest, r.run.Replaced = record.Newest, record.Replaced
	case here || r.ID != "":
		r.run.superseded = append(r.run.superseded, p.Name)
		r.announce(fmt.Sprintf("this gives up the unfinished restore of backup %q. Unless this backup has the same shovels "+
			"and queues, its shovels stay missing or start without their offsets, and its due messages stay where they are; "+
			"restore that backup again to get them", record.Backup))
	default:
		return noSuch("the cluster has an unfinished restore of backup %q, which cannot be read from %s; bring it back, or "+
			"begin anew with --id and --if-not-empty replace", record.Backup, r.dir.Path())
	}
	return nil
}

func (r *restoration) setGlobal(ctx context.Context, name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.SetGlobalParameter.Do(ctx, n, info.Parameter{Name: name, Value: info.JSON(text)})
	})
}

func (r *restoration) clearGlobal(ctx context.Context, name string) error {
	err := r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.ClearGlobalParameter.Do(ctx, n, admin.Named{Name: name})
	})
	if admin.CodeOf(err) == admin.CodeNotFound {
		return nil
	}
	return err
}

func (r *restoration) record(ctx context.Context) error {
	return r.setGlobal(ctx, r.recordName(r.out.Backup), storedRun{r.run.runRecord, r.options(), r.run.holds, r.run.keeps})
}

// begin clears the records that it gives up last, so that no shovel is free in between.
func (r *restoration) begin(ctx context.Context) error {
	r.run.Replaced = r.run.Replaced || r.IfNotEmpty == Replace
	r.hold(r.toBeFilled(), r.late)
	if err := r.record(ctx); err != nil {
		return fmt.Errorf("record the beginning of the restore: %w", err)
	}
	for _, name := range r.run.superseded {
		if err := r.clearGlobal(ctx, name); err != nil {
			return fmt.Errorf("give up an unfinished restore of another backup: %w", err)
		}
	}
	return nil
}

// conclude records that all queues were counted. Once a whole backup of another cluster has come back with nothing left
// out, this cluster is that one's successor.
func (r *restoration) conclude(ctx context.Context) error {
	b, own := r.out.Backup, r.cluster.info
	counted := !slices.ContainsFunc(r.queues, func(q *destination) bool {
		return q.skipped || len(q.damaged) > 0 || q.account.Unrouted > 0
	})
	if counted && len(r.out.Losses) == 0 && len(r.VHosts) == 0 && len(b.VHosts) == 0 && b.Cluster != own.ID {
		ids := slices.Concat(own.Predecessors, b.Predecessors, []string{b.Cluster, b.Cluster + "/" + b.ID})
		slices.Sort(ids)
		if err := r.setGlobal(ctx, admin.PredecessorsParameter, slices.Compact(ids)); err != nil {
			return fmt.Errorf("record where the cluster's contents are from: %w", err)
		}
	}
	// A repeat takes Counted for a success, so after a loss it has to look at the queues anew.
	if counted {
		for _, q := range r.queues {
			r.run.Counted = max(r.run.Counted, q.id)
		}
	}
	if err := r.record(ctx); err != nil {
		return fmt.Errorf("record that the queues were counted: %w", err)
	}
	return nil
}

// end clears the record.
func (r *restoration) end(ctx context.Context) error {
	if err := r.clearGlobal(ctx, r.recordName(r.out.Backup)); err != nil {
		return fmt.Errorf("record the end of the restore: %w", err)
	}
	return nil
}

// release has the queues forget a restore that has ended. One that does not hear of it keeps a few bytes.
func (r *restoration) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_ = each(ctx, queuesAtOnce, r.active(), func(ctx context.Context, q *destination) error {
		_, _ = r.ask(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepEnd})
		return nil
	})
}
