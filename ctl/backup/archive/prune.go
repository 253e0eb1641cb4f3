package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
)

// This file prunes a backup directory. It goes through the backups from the newest to the oldest, and keeps the newest complete ones. An
// older backup is retained all the same if it is the last one with the messages of some queue. A backup is "regressed" if it was made from
// data directories that were behind an earlier backup (regressed.go).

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

// series summarises the backups of one cluster and one selection of virtual hosts that Prune has kept so far, going from the newest to the
// oldest. Its maps are keyed by queue ID.
type series struct {
	complete int
	// newest is when the newest backup of the series was finished.
	newest time.Time
	// whole marks the queues that a kept backup has in full, or that have expired. A queue that was declared anew has another ID.
	whole map[uint64]bool
	// partly marks the queues of which a kept backup has only some messages.
	partly map[uint64]bool
	// lost holds the epoch of each queue's last known promotion with loss.
	lost map[uint64]uint64
	// later holds each queue as the oldest backup seen so far has it.
	later map[uint64]*Queue
}

// applyLoss is called with each queue of each backup, from the newest backup to the oldest. If the queue has lost messages
// after the backup of q, the series forgets that later backups have the queue, because they cannot replace this one.
// Positions that have gone back are a loss too: the queue was started from an older disk.
func (s *series) applyLoss(q *Queue) {
	later := s.later[q.ID]
	s.later[q.ID] = q
	promotedWithLoss := s.lost[q.ID] > q.epoch()
	// Lost counts the messages that a queue has lost in its life, and Next is the position of its next message.
	damagedOrSetBack := later != nil && (later.Lost > q.Lost || later.Next < q.Next)
	if promotedWithLoss || damagedOrSetBack {
		delete(s.whole, q.ID)
		delete(s.partly, q.ID)
		delete(s.lost, q.ID)
	}
	s.lost[q.ID] = max(s.lost[q.ID], q.LossEpoch)
}

// applyExpired marks the queues that had expired before b as needing no older backup. applyLoss still finds a queue that had
// lost messages before it expired.
func (s *series) applyExpired(b *Backup) {
	for _, id := range b.Expired {
		if s.later[id] == nil {
			s.whole[id] = true
		}
	}
}

// NoteExpired sets b.Expired from the queues that its cluster remembers as expired, and from those that earlier
// backups name. It keeps only queues that are still in a backup, so the list does not grow with the years.
func (d *Dir) NoteExpired(b *Backup, remembered []uint64) error {
	ids, err := d.IDs()
	known, stored := slices.Clone(remembered), map[uint64]bool{}
	for _, id := range ids {
		old, _, err := d.Load(id)
		if err != nil || old.Cluster != b.Cluster { // Prune reports an unreadable backup
			continue
		}
		known = append(known, old.Expired...)
		for i := range old.Queues {
			stored[old.Queues[i].ID] = true
		}
	}
	for i := range b.Queues { // a cluster that was restarted from older disks may have an expired queue again
		delete(stored, b.Queues[i].ID)
	}
	known = slices.DeleteFunc(known, func(id uint64) bool { return !stored[id] })
	slices.Sort(known)
	b.Expired = slices.Compact(known)
	return err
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
			all[key] = &series{
				newest: b.Finished,
				whole:  map[uint64]bool{}, partly: map[uint64]bool{}, lost: map[uint64]uint64{}, later: map[uint64]*Queue{},
			}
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
	defer s.applyExpired(b)
	recent := s.complete < r.Keep || (r.KeepFor > 0 && s.newest.Sub(b.Finished) <= r.KeepFor)
	missingNames := b.missingNames()
	regressed := d.FindEarlierAhead(b, nil)
	var damage error
	var last []Name // the queues for which no newer backup can replace b
	for i := range b.Queues {
		q := &b.Queues[i]
		s.applyLoss(q)
		if s.whole[q.ID] && !recent {
			continue
		}
		err := d.checkQueue(q)
		if err != nil {
			damage = err
		}
		// b has at most a part of the queue: its data files are damaged, its manifest lists the queue as missing, or b is regressed.
		if err != nil || missingNames[q.Name] || regressed != nil {
			if !s.whole[q.ID] && !s.partly[q.ID] && d.hasReadableBlock(q) {
				last = append(last, q.Name)
				s.partly[q.ID] = regressed == nil // if b is regressed, an earlier backup has more of the queue
			}
			continue
		}
		if !s.whole[q.ID] && len(q.Blocks) > 0 {
			last = append(last, q.Name)
		}
		s.whole[q.ID] = true
	}
	switch {
	case recent && regressed != nil:
		p.Regressed = append(p.Regressed, regressed)
	case recent && b.Complete() && damage != nil:
		p.Damaged = append(p.Damaged, fmt.Errorf("backup %s does not count: %w", b.ID, damage))
	case recent && b.Complete():
		s.complete++
	case recent: // a recent partial backup stays, but does not count towards Keep
	case len(last) == 0 || r.DropLostQueues:
		return false
	default:
		p.RetainedForQueues = append(p.RetainedForQueues, RetainedBackup{b.ID, last})
	}
	return true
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
