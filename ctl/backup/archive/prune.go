package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/metadata/base/clock"
)

// This file prunes a backup directory. It goes through the backups from the newest to the oldest, and keeps the newest complete ones. An
// older backup is retained all the same if it is the last one with the messages of some queue (retention.go). A backup is "regressed" if it
// was made from data directories that were behind an earlier backup (regressed.go).

// Retention says which backups are kept. It applies separately to each cluster and each selection of virtual hosts.
type Retention struct {
	// Keep is how many complete backups stay, with the partial ones that are newer than the oldest of them.
	Keep int
	// KeepFor also keeps the backups that are at most this much older than the newest one. So no backup ages out while none is made.
	KeepFor time.Duration
	// DropLostQueues allows removing a backup although it is the last one with the messages of a queue that later ones lack.
	DropLostQueues bool
	// DropCluster is the ID of a cluster whose backups are all removed. The directory must also have a backup of another cluster.
	DropCluster string
}

// ErrNotDroppable refuses Retention.DropCluster.
var ErrNotDroppable = errors.New("is not the ID of one of several clusters in the directory")

// PruneResult is the result of Prune.
type PruneResult struct {
	Removed []string // IDs, newest first
	Kept    int
	// RetainedForQueues are the backups that stay only because of queues that later ones lack.
	RetainedForQueues []RetainedBackup
	// Damaged names the backups that were complete but are damaged, and so do not count towards Keep.
	Damaged []error
	// Regressed are the backups that do not count towards Keep, because an earlier backup has a later state of a queue.
	Regressed []*RegressedBackup
	// FormerClusters has the name of each cluster, by its ID, that has backups and did not make the newest one.
	FormerClusters map[string]string
	Files          int // data files that were removed
	Bytes          int64
}

// RetainedBackup is the last backup that has the messages of some queues.
type RetainedBackup struct {
	ID     string
	Queues []Name
	Causes []Cause // one for each of the Queues
}

// Prune calls PruneTo with only Keep set.
func (d *Dir) Prune(keep int) (PruneResult, error) { return d.PruneTo(Retention{Keep: keep}) }

// PruneTo removes the backups that are not to stay, and the data files that neither a kept nor an interrupted backup
// needs. The directory must be open for writing.
func (d *Dir) PruneTo(r Retention) (p PruneResult, _ error) {
	if r.Keep < 1 {
		return p, errors.New("at least one backup must be kept")
	}
	if err := d.RefuseStandby(); err != nil {
		return p, err
	}
	if err := d.lock(formatFile, os.O_RDWR, unix.LOCK_EX); err != nil {
		return p, err
	}
	needed, err := d.chooseRemovals(r, &p)
	if err != nil {
		return PruneResult{}, fmt.Errorf("nothing was removed: %w", err)
	}
	err = d.removeAndRecord(&p, needed)
	return p, err
}

// remove deletes the backups p.Removed, and the data files that are not needed.
func (d *Dir) remove(p *PruneResult, needed map[string]bool) error {
	sizes, err := d.DataFiles()
	if err != nil {
		return err
	}
	for _, id := range p.Removed { // manifests first: a crash must leave no backup without its data
		for _, file := range manifestFiles(id) {
			if err := os.Remove(d.join(file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	if err := (vfs.OS{}).SyncDir(d.join(manifestDir)); err != nil {
		return err
	}
	for name, size := range sizes {
		if !needed[name] {
			if err := os.Remove(d.join(dataDir, name)); err != nil {
				return err
			}
			d.trust.forget(name)
			p.Files, p.Bytes = p.Files+1, p.Bytes+size
		}
	}
	return nil
}

// series summarises the backups of one cluster and one selection of virtual hosts that Prune has seen so far, going from the newest to the
// oldest.
type series struct {
	*history
	complete int
	// newest is when the newest backup of the series was finished.
	newest time.Time
}

// newSeries begins a series with its newest backup. The time of that backup counts as the present, so that nothing ages out while no
// backup is made.
func newSeries(newest *Backup) *series {
	var now clock.Even
	if newest.Clocks != nil {
		now = newest.Clocks.Even
	}
	return &series{history: newHistory(newest, now, Fates{}), newest: newest.Finished}
}

// honours reports whether Prune keeps a backup for a last copy. Prune waits for the operator however old the claim is, unless the queue was
// purged again. Otherwise an application that purges its queue every day would keep all backups.
func (s *series) honours(c lastCopy) bool {
	return c.Cause != CausePurged || !c.purgedAgain || !s.isOverdue(c.Claim)
}

// chooseRemovals decides which backups go, and returns the data files that stay.
func (d *Dir) chooseRemovals(r Retention, p *PruneResult) (needed map[string]bool, _ error) {
	ids, err := d.IDs()
	if err != nil {
		return nil, err
	}
	unfinished, err := d.UnfinishedFiles()
	if err != nil {
		return nil, err
	}
	needed = map[string]bool{}
	for _, name := range unfinished {
		needed[name] = true
	}
	all := map[string]*series{}
	newest, dropped := "", false
	p.FormerClusters = map[string]string{}
	for _, id := range slices.Backward(ids) {
		b, _, err := d.Load(id)
		if err != nil {
			return nil, fmt.Errorf("%w; bring one of the two files back, or delete both", err)
		}
		if r.DropCluster != "" && b.Cluster == r.DropCluster {
			p.Removed, dropped = append(p.Removed, id), true
			continue
		}
		if p.Kept == 0 {
			newest = b.Cluster
		} else if b.Cluster != newest {
			p.FormerClusters[b.Cluster] = b.ClusterName
		}
		key := fmt.Sprintf("%s %q", b.Cluster, b.VHosts)
		if all[key] == nil {
			all[key] = newSeries(b)
		}
		if !d.shouldKeep(b, all[key], r, p) {
			p.Removed = append(p.Removed, id)
			continue
		}
		p.Kept++
		for file := range b.files() {
			needed[file] = true
		}
	}
	if r.DropCluster != "" && (!dropped || p.Kept == 0) {
		return nil, fmt.Errorf("%q %w", r.DropCluster, ErrNotDroppable)
	}
	return needed, nil
}

// shouldKeep reports whether prune keeps b, which is older than the backups that s has seen. b stays if fewer than r.Keep complete backups
// are newer, if it is within r.KeepFor, or if it is the last one with the messages of some queue.
// shouldKeep adds b's queues to s, and its findings to p.
func (d *Dir) shouldKeep(b *Backup, s *series, r Retention, p *PruneResult) bool {
	d.AdoptStamps(b) // take over the checks that the manifest records, so that unchanged files are not read
	recent := s.complete < r.Keep || (r.KeepFor > 0 && s.newest.Sub(b.Finished) <= r.KeepFor)
	regressed := d.FindEarlierAhead(b, nil)
	s.fates.add(b.Fates)
	retained := RetainedBackup{ID: b.ID}
	for _, c := range s.add(b, d.coverageOnDisk(b, regressed != nil)) {
		if s.honours(c) {
			retained.Queues, retained.Causes = append(retained.Queues, c.Name), append(retained.Causes, c.Cause)
		}
	}
	var damage error
	for i := 0; recent && i < len(b.Queues); i++ {
		damage = cmp.Or(d.checkQueue(&b.Queues[i]), damage)
	}
	switch {
	case recent && regressed != nil:
		p.Regressed = append(p.Regressed, regressed)
	case recent && b.Complete() && damage != nil:
		p.Damaged = append(p.Damaged, fmt.Errorf("backup %s does not count: %w", b.ID, damage))
	case recent && b.Complete():
		s.complete++
	case recent: // a recent partial backup stays, but does not count towards Keep
	case len(retained.Queues) == 0 || r.DropLostQueues:
		return false
	default:
		p.RetainedForQueues = append(p.RetainedForQueues, retained)
	}
	return true
}

// coverageOnDisk judges the queues of b. It has at most a part of a queue if the queue's data files are damaged, if the manifest lists the
// queue as missing, or if b is regressed.
func (d *Dir) coverageOnDisk(b *Backup, regressed bool) func(*Queue) coverage {
	missing := b.missingNames()
	return func(q *Queue) coverage {
		switch {
		case !missing[q.Name] && !regressed && d.checkQueue(q) == nil:
			return coverageAll
		case !d.hasReadableBlock(q):
			return coverageNone
		case regressed:
			return coverageBehind
		}
		return coverageSome
	}
}

// hasReadableBlock reports whether a block of the queue can be read.
func (d *Dir) hasReadableBlock(q *Queue) bool {
	return slices.ContainsFunc(q.Blocks, func(b Block) bool {
		_, err := d.Read(b, nil)
		return err == nil
	})
}

// checkQueue checks a queue's data files, reading those that have changed. It does not reread a file because of its age: Prune does not
// save the time of a check, and would read the files of older backups every night.
func (d *Dir) checkQueue(q *Queue) error {
	for _, block := range q.Blocks {
		if err := d.Check(block, math.MaxInt64); err != nil {
			return err
		}
	}
	return nil
}
