package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	"warren/metadata/base/retry"
)

const (
	// smallTail is the number of bytes up to which a pass counts as small, so that the cut can follow it.
	smallTail = 8 << 20
	// maxCuts limits the attempts at a cut. The last one is accepted, and the backup lists the queues that failed in it as missing.
	maxCuts = 20
)

// CreateOptions say what Create backs up.
type CreateOptions struct {
	Dial    Dial
	VHosts  []string // empty: all
	Version string   // of the tool
	Meter
	// Upload, if not nil, copies the finished backup to another site, also if it is partial. The cluster records a successful backup only
	// if Upload has succeeded.
	Upload func(context.Context, *archive.Backup) error
}

// CreateResult is the result of a backup.
type CreateResult struct {
	*archive.Backup
	// Copied is how many messages were read, Written how many bytes they added to the directory.
	Copied  uint64
	Written int64
	// Notes are for the operator.
	Notes []string
	// UploadErr is the error of CreateOptions.Upload. The directory has the backup all the same.
	UploadErr error
}

// backupJob is the state of one call of Create. It copies the queues' messages in passes until little is left, and then takes the cut, which
// fixes one consistent moment across all queues.
type backupJob struct {
	CreateOptions
	cluster      *cluster
	dir          *archive.Dir
	writer       *archive.Writer
	meter        *meter
	session      uint64             // a random number that identifies this backup to the nodes
	earlier      map[uint64]earlier // by queue ID: the blocks of earlier backups that may be reused
	queues       map[uint64]*source // the queues that are being backed up, by ID
	sessionNodes map[string]bool    // the nodes that have a session of this backup
	notes        []string
	cuts         int
	// previous is the cluster's newest backup in the directory, or nil.
	previous *archive.Backup
	// forStandby is true if this backup is a round of a standby. lastCutIsRecent is true if the previous round has just ended, so that
	// little is to be copied.
	forStandby, lastCutIsRecent bool
	// moment is when the last cut began.
	moment time.Time
	// deleted are the queues that held messages during the last cut, and were gone at its end.
	deleted []archive.Name
	// damagedFiles maps each damaged or missing data file that the backup would have reused to its error.
	damagedFiles sync.Map
}

// Create adds a backup of a running cluster to a directory that is open for writing. A queue that cannot be read is not an error, but is
// listed as missing in the backup. After an error, the blocks that were copied are kept for the next call.
func Create(ctx context.Context, dir *archive.Dir, o CreateOptions) (*CreateResult, error) {
	if err := dir.RefuseStandby(); err != nil {
		return nil, err
	}
	cluster, err := connect(ctx, o.Dial)
	if err != nil {
		return nil, err
	}
	defer cluster.close()
	o.VHosts = slices.Compact(slices.Sorted(slices.Values(o.VHosts)))
	for _, vhost := range o.VHosts {
		if !slices.Contains(cluster.info.VHosts, vhost) {
			return nil, &admin.Error{Code: admin.CodeNoSuchVHost, Text: vhost}
		}
	}
	c, b, err := newCreation(cluster, dir, o)
	if err != nil {
		return nil, err
	}
	err = c.run(ctx, b)
	written, closing := c.writer.Close()
	if err = cmp.Or(err, closing); err != nil {
		return nil, err
	}
	if err := hasVHosts(b); err != nil {
		return nil, err
	}
	c.describe(b)
	if err := c.noteFates(ctx, b); err != nil {
		return nil, err
	}
	if err := c.writer.Recheck(b); err != nil {
		return nil, err
	}
	if err := dir.Commit(b); err != nil {
		return nil, err
	}
	c.notes = append(c.notes, c.damageNotes()...)
	c.notes = append(c.notes, b.Caveats...)
	var uploadErr error
	if o.Upload != nil {
		uploadErr = o.Upload(ctx, b)
	}
	leftOut := func(vhost string) bool { return !b.Covers(vhost) }
	if b.Complete() && uploadErr == nil && !slices.ContainsFunc(cluster.info.VHosts, leftOut) {
		if err := c.record(ctx, b); err != nil {
			c.notes = append(c.notes, fmt.Sprintf("the cluster could not record the time of this backup for its metrics: %v", err))
		}
	}
	return &CreateResult{Backup: b, Copied: c.meter.done, Written: written, Notes: c.notes, UploadErr: uploadErr}, nil
}

// newCreation begins a manifest with a new ID, and finds the blocks of earlier backups that it may reuse.
func newCreation(cluster *cluster, dir *archive.Dir, o CreateOptions) (c *backupJob, b *archive.Backup, err error) {
	b = &archive.Backup{
		Version: o.Version, Cluster: cluster.info.ID, ClusterName: cluster.info.Name, VHosts: o.VHosts,
		Predecessors: cluster.info.Predecessors, DefaultType: cluster.info.DefaultType, Clocks: cluster.clocks(),
	}
	if keep := cluster.info.KeepDeleted; keep != nil {
		b.KeepDeleted = *keep
	}
	if b.ID, err = dir.NewID(time.Now()); err != nil {
		return nil, nil, err
	}
	c = &backupJob{
		CreateOptions: o, cluster: cluster, dir: dir, writer: dir.NewWriter(b.ID, b.Cluster), meter: o.start(), session: rand.Uint64(),
		queues: map[uint64]*source{}, sessionNodes: map[string]bool{},
	}
	return c, b, c.loadEarlier(b)
}

// hasVHosts refuses the backup of a virtual host that was deleted while it ran.
func hasVHosts(b *archive.Backup) error {
	if len(b.VHosts) == 0 || b.Definitions == nil {
		return nil
	}
	defined, err := vhostsIn(b)
	for _, vhost := range b.VHosts {
		if err == nil && utf8.ValidString(vhost) && !slices.Contains(defined, vhost) { // JSON cannot represent a name that is not UTF-8
			err = &admin.Error{Code: admin.CodeNoSuchVHost, Text: vhost}
		}
	}
	return err
}

// caveats names the messages that a backup lacks because the cluster is in the middle of a restore or an adoption.
func caveats(b *archive.Backup, of admin.BackupClusterInfo) (all []string) {
	for _, id := range of.Unfinished {
		all = append(all, fmt.Sprintf("the restore of backup %q into this cluster is not finished, so this backup "+
			"has only what has come back so far; keep that one", id))
	}
	for _, vhost := range of.Away {
		if b.Covers(vhost) {
			all = append(all, fmt.Sprintf("vhost %q is being adopted, and this backup lacks the messages that are in the old cluster", vhost))
		}
	}
	return all
}

// run copies until little is left, and then takes the cut. If a queue has a fault, run repeats both steps, keeping the blocks that it has,
// up to maxCuts times. The limit is for the whole backup, because short-lived queues would never reach a limit per queue.
func (c *backupJob) run(ctx context.Context, b *archive.Backup) error {
	for attempt := 1; ; attempt++ {
		if err := c.catchUp(ctx, b); err != nil {
			return err
		}
		last := attempt >= maxCuts
		if err := c.cut(ctx, b, last); err != nil || len(c.collectFaults(func(*source) bool { return last })) == 0 {
			return err
		}
		if !retry.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

// catchUp makes passes before a cut. It goes on while each pass copies more than smallTail and less than half of the one
// before, and for a limited time while queues that still exist have faults.
func (c *backupJob) catchUp(ctx context.Context, b *archive.Backup) error {
	hopeless := func(q *source) bool { return isPermanent(q.fault) || time.Since(q.failing) > failureTimeout }
	var failing time.Time
	err := c.refresh(ctx, b)
	if err == nil && c.skipFirstPass() {
		return nil
	}
	for before := int64(math.MaxInt64); err == nil; {
		var bytes int64
		if bytes, err = c.pass(ctx); err != nil {
			break
		}
		failed := c.collectFaults(hopeless)
		if len(failed) > 0 && !retry.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
		err = c.refresh(ctx, b)
		switch {
		case slices.ContainsFunc(failed, func(q *source) bool { return c.queues[q.ID] != nil }):
			// Twice the timeout, so that a queue which never answers is given up first.
			failing = cmp.Or(failing, time.Now())
			if time.Since(failing) > 2*failureTimeout {
				return err
			}
		case bytes > smallTail && bytes < before/2:
			before = bytes
		default:
			return err
		}
	}
	return err
}

// pass copies the messages that the queues hold and the directory lacks, and returns their approximate size.
func (c *backupJob) pass(ctx context.Context) (bytes int64, _ error) {
	queues := c.readable()
	if err := c.survey(ctx, queues, false); err != nil { // no watch: the nodes need not keep removed messages yet
		return 0, err
	}
	return c.copy(ctx, queues, true) // throttled
}

// refresh brings the list of queues up to date, and chooses the copies to read.
func (c *backupJob) refresh(ctx context.Context, b *archive.Backup) error {
	now, err := c.listQueues(ctx, b)
	if err != nil {
		return err
	}
	maps.DeleteFunc(c.queues, func(id uint64, _ *source) bool { _, exists := now[id]; return !exists })
	for id, record := range now {
		if c.queues[id] == nil {
			c.add(record)
		}
		c.queues[id].assign(record, c.cluster.info.Node)
	}
	return nil
}

// listQueues returns the cluster's durable queues in the virtual hosts that b covers, by ID.
func (c *backupJob) listQueues(ctx context.Context, b *archive.Backup) (map[uint64]admin.BackupQueue, error) {
	all, err := c.cluster.queues(ctx)
	byID := map[uint64]admin.BackupQueue{}
	for _, q := range all {
		if b.Covers(q.VHost) {
			byID[q.ID] = q
		}
	}
	return byID, err
}

// add begins to back up a queue that the cluster has listed.
func (c *backupJob) add(record admin.BackupQueue) *source {
	q := &source{earlier: c.earlier[record.ID], masterFirst: c.forStandby}
	q.assign(record, c.cluster.info.Node)
	c.queues[record.ID] = q
	return q
}

// readable are the queues that are neither down nor given up, oldest first.
func (c *backupJob) readable() (queues []*source) {
	for _, id := range slices.Sorted(maps.Keys(c.queues)) {
		if q := c.queues[id]; q.missing() == "" {
			queues = append(queues, q)
		}
	}
	return queues
}

// collectFaults clears the faults after a pass or a cut. It gives up the failed queues for which hopeless returns true, and returns the other
// failed queues, which are to be read again.
func (c *backupJob) collectFaults(hopeless func(*source) bool) (again []*source) {
	for _, q := range c.queues {
		if q.fault == nil || errors.Is(q.fault, errDamaged) { // damage needs no timeout, because a copy reports each damaged message only once
			q.failing = time.Time{}
		} else {
			q.failing = cmp.Or(q.failing, time.Now())
			if hopeless(q) {
				q.givenUpErr, q.fault = q.fault, nil
			}
		}
		if q.fault != nil {
			c.cluster.delays.repeat(q) // records that the queue has to be read again
			q.fault, q.faults, again = nil, q.faults+1, append(again, q)
		}
	}
	return again
}

// describe completes the manifest after the cut.
func (c *backupJob) describe(b *archive.Backup) {
	b.Finished = time.Now().UTC().Truncate(time.Second)
	byName := func(a, b *source) int { return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name)) }
	b.Queues, b.Caveats = []archive.Queue{}, caveats(b, c.cluster.info)
	if len(c.deleted) > 0 {
		b.Caveats = append(b.Caveats, fmt.Sprintf("queues with messages kept being deleted, in the end %d such as %s; if their messages "+
			"were moved to other queues just before, this backup may lack them", len(c.deleted), c.deleted[0]))
	}
	for _, q := range slices.SortedFunc(maps.Values(c.queues), byName) {
		name := archive.Name{VHost: q.VHost, Name: q.Name}
		if reason := q.missing(); reason != "" {
			b.Missing = append(b.Missing, archive.MissingQueue{Name: name, Reason: reason})
			continue
		}
		if reason := q.returningReason(); reason != "" {
			b.Missing = append(b.Missing, archive.MissingQueue{Name: name, Reason: reason})
		} else if lost := q.lost(); lost > 0 {
			b.Missing = append(b.Missing, archive.MissingQueue{Name: name, Reason: fmt.Sprintf(
				"%d messages are damaged on the cluster's disks or were lost in a failover, and no copy has them; "+
					"the backup has all others", lost)})
		}
		for i := range q.blocks {
			q.blocks[i].NoteDeliveries(&q.survey)
		}
		b.Queues = append(b.Queues, archive.Queue{
			Name: name, Type: q.Type, ID: q.ID, Term: q.Term, Moves: q.Moves, Next: q.survey.Next, Blocks: q.blocks,
			LossEpoch: q.LossEpoch, Lost: q.survey.Lost, Left: q.left, MaxLength: q.MaxLength, MaxBytes: q.MaxBytes, MaxAge: q.MaxAge, TTL: q.TTL,
			PurgedAt: max(q.PurgedAt, q.survey.PurgedAt), Regained: q.survey.HasRegained(),
		})
	}
}

// record tells the cluster of a complete backup of all its virtual hosts.
func (c *backupJob) record(ctx context.Context, b *archive.Backup) error {
	value, err := json.Marshal(admin.LastBackup{
		ID: b.ID, Time: c.cluster.now().Real.Seconds(), Queues: len(b.Queues), Messages: b.Messages(), VHosts: b.VHosts,
	})
	return errors.Join(err, c.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.SetGlobalParameter.Do(ctx, n, info.Parameter{Name: admin.LastBackupParameter, Value: info.JSON(value)})
	}))
}
