// Package cold makes a backup from the data directories of nodes that do not run. The directories may be read-only and from different
// times; they are not changed (docs/design/backup.md, From data directories).
//
// [Create] opens each dataDir through a copy-on-write overlay, and takes the definitions from the one with the newest metadata. For each
// queue, choosePieces combines the directories' copies. A message is known by its position in the queue and its epoch, which changes with
// the master. The evidence of the metadata decides whether some copy had all confirmed messages; a queue for which that is not proven is
// named as missing in the backup. If all metadata are damaged, they are rescued from their remains, and stored queues that they do not know
// are called orphans.
package cold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/analysis"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions/export"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// Options of Create.
type Options struct {
	DataDirs []string
	VHosts   []string // empty: all
	Version  string   // of the tool
	// Progress, if not nil, is called with the numbers of queues done and in total.
	Progress func(done, total uint64)
}

// Create adds a backup to a directory that is open for writing. It has the definitions of the newest data directory.
func Create(ctx context.Context, dir *archive.Dir, o Options) (_ *backup.CreateResult, err error) {
	if err := dir.RefuseStandby(); err != nil {
		return nil, err
	}
	scratch, err := dir.MakeTempDir()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	var nodes []*dataDir
	defer func() {
		for _, n := range nodes {
			err = errors.Join(err, n.close())
		}
	}()
	out := &backup.CreateResult{}
	for i, path := range o.DataDirs {
		n, err := openDataDir(path, filepath.Join(scratch, strconv.Itoa(i)), len(o.DataDirs) == 1) // the only directory may have a damaged identity
		if err != nil {
			return nil, fmt.Errorf("data directory %s: %w", path, err)
		}
		nodes = append(nodes, n)
		if n.identity.Cluster != nodes[0].identity.Cluster {
			return nil, fmt.Errorf("%s and %s belong to different clusters; make a backup of each", nodes[0].path, path)
		}
		if n.doubt != "" {
			out.Notes = append(out.Notes, fmt.Sprintf("%s may lack messages: %s", path, n.doubt))
		} else if !n.identity.Closed {
			out.Notes = append(out.Notes, fmt.Sprintf("the node of %s was not stopped in order, so nothing tells whether "+
				"this is the last state of its disk", path))
		}
	}
	readable := slices.ContainsFunc(nodes, func(n *dataDir) bool { return n.metadata != nil })
	for _, n := range nodes {
		// Missing permissions or a full disk can be fixed, so they are no reason to rescue the metadata.
		passing := errors.Is(n.metadataFault, fs.ErrPermission) || errors.Is(n.metadataFault, syscall.ENOSPC)
		if !readable && !passing {
			out.Notes = append(out.Notes, n.rescueMetadata())
		} else if n.metadata == nil {
			out.Notes = append(out.Notes, fmt.Sprintf("only the messages of %s are used: %v", n.path, n.metadataFault))
		}
	}
	slices.SortStableFunc(nodes, newestFirst)
	if len(nodes) == 0 || nodes[0].metadata == nil {
		return nil, fmt.Errorf("no data directory has metadata that can be read: %q", out.Notes)
	}
	if out.Backup, err = describe(nodes[0].metadata, o); err != nil {
		return nil, err
	}
	out.Cluster = cmp.Or(out.Cluster, nodes[0].identity.Cluster)
	out.Notes = slices.Concat(out.Notes, deletedQueueNotes(nodes), setAsideNotes(nodes))
	if out.ID, err = dir.NewID(time.Now()); err != nil {
		return nil, err
	}
	out.Clocks = clocksOf(nodes)
	w := dir.NewWriter(out.ID, out.Cluster)
	err = copyQueues(ctx, w, nodes, out, o.Progress)
	written, closing := w.Close()
	if err = cmp.Or(err, closing); err != nil {
		return nil, err
	}
	if err := w.Recheck(out.Backup); err != nil {
		return nil, err
	}
	out.Written, out.Copied, out.Finished = written, out.Messages(), time.Now().UTC().Truncate(time.Second)
	if better := dir.FindEarlierAhead(out.Backup, nil); better != nil { // an earlier backup that is ahead of this one in some queue
		out.Notes = append(out.Notes, better.String())
	}
	fatesOf := func(queues []*archive.Queue) []admin.QueueFate {
		return analysis.Fates(nodes[0].metadata, archive.Identify(queues))
	}
	if err := dir.NoteFates(out.Backup, nodes[0].metadata.ExpiredQueues(), fatesOf); err != nil {
		return nil, err
	}
	return out, dir.Commit(out.Backup)
}

// newestID returns the highest ID that a queue can have had. That is the Raft index, or more, because an import gives its queues IDs beyond
// its own index.
func newestID(s *state.State) uint64 {
	id := s.Index()
	for s.HadQueue(id + 1) {
		id++
	}
	return id
}

// describe makes a manifest without queues.
func describe(s *state.State, o Options) (b *archive.Backup, err error) {
	b = &archive.Backup{
		Version: o.Version, Cluster: s.ClusterID(), ClusterName: s.ClusterName(), FromData: true, Queues: []archive.Queue{},
		Index:        newestID(s),
		Predecessors: analysis.Predecessors(s),
		VHosts:       slices.Compact(slices.Sorted(slices.Values(o.VHosts))),
	}
	for _, vhost := range b.VHosts {
		if _, ok := s.Vhost(vhost); !ok {
			return nil, &admin.Error{Code: admin.CodeNoSuchVHost, Text: vhost}
		}
	}
	var all []admin.Definition
	err = export.Definitions(func(look func(*state.State)) { look(s) }, func(d admin.Definition) error {
		all = append(all, d)
		return nil
	})
	if err == nil {
		b.Definitions, err = backup.EncodeDefinitions(all, b.VHosts, o.Version)
	}
	if err != nil {
		return nil, err
	}
	objects, err := catalog.Export(s)
	if err == nil {
		b.Catalog, err = catalog.Pack(catalog.OfVHosts(objects, b.VHosts))
	}
	return b, err
}

// copyQueues adds the messages of all selected queues to the backup, and lists what is missing. nodes are sorted newest
// first.
func copyQueues(ctx context.Context, w *archive.Writer, nodes []*dataDir, out *backup.CreateResult, progress func(done, total uint64)) error {
	s := nodes[0].metadata
	queues := slices.DeleteFunc(analysis.Queues(s.Queues(), s.AllParameters()), func(q admin.BackupQueue) bool {
		return !out.Covers(q.VHost)
	})
	slices.SortFunc(queues, func(a, b admin.BackupQueue) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name))
	})
	proof := newEvidence(nodes)
	for i, record := range queues {
		q := archive.Queue{
			Name: archive.Name{VHost: record.VHost, Name: record.Name}, Type: record.Type, ID: record.ID, Moves: record.Moves,
			LossEpoch: record.LossEpoch, MaxLength: record.MaxLength, MaxBytes: record.MaxBytes, MaxAge: record.MaxAge, TTL: record.TTL,
			PurgedAt: record.PurgedAt,
		}
		lacks, err := copyQueue(ctx, w, proof, &q, false)
		if err != nil {
			return fmt.Errorf("%s: %w", q.Name, err)
		}
		lacks = cmp.Or(lacks, setAsideReason(q.ID, nodes))
		out.Queues = append(out.Queues, q)
		if lacks != "" {
			out.Missing = append(out.Missing, archive.MissingQueue{Name: q.Name, Reason: lacks})
		}
		if progress != nil {
			progress(uint64(i+1), uint64(len(queues)))
		}
	}
	// rescued.lost counts the log entries that a rescue of the metadata could not read. If there are any, the stored queues that the
	// metadata do not know are backed up as orphans, instead of being listed as missing.
	if nodes[0].rescued.lost == 0 {
		out.Missing = append(out.Missing, queuesWithoutName(nodes)...)
	} else if err := rescueOrphans(ctx, w, proof, out); err != nil {
		return err
	}
	out.Missing = append(out.Missing, proof.unknownQueues()...)
	out.Notes = append(out.Notes, earlierLossNotes(out.Backup)...)
	return nil
}

// deletedQueueNotes returns a note for each directory with queues that are deleted in the newest metadata, and so are not backed up. The operator may
// still want them: the cluster may have given them up with a removed node, and the disks do not show whether the last deletions in the log
// were committed.
func deletedQueueNotes(nodes []*dataDir) (notes []string) {
	if nodes[0].rescued.lost > 0 { // rescueOrphans backs those queues up
		return nil
	}
	newest := nodes[0].metadata
	for _, n := range nodes {
		gone, kept := 0, 0
		for id := range n.queues {
			if _, exists := newest.QueueByID(uint64(id)); !exists && newest.HadQueue(uint64(id)) {
				gone++
			}
			if _, isKept := newest.TombstoneOf(uint64(id)); isKept {
				kept++
			}
		}
		if _, member := newest.Node(n.identity.Node); !member && gone > 0 {
			notes = append(notes, fmt.Sprintf("%s is no member in the newest metadata, so this backup leaves out %d of the queues in %s; "+
				"a backup of that directory alone has them", n.identity.Node, gone, n.path))
		} else if gone > 0 {
			notes = append(notes, fmt.Sprintf("this backup leaves out %d of the queues in %s, because the metadata in %s have their deletion, "+
				"confirmed or not; directories with older metadata may give them", gone, n.path, nodes[0].path))
		}
		if kept > 0 {
			notes = append(notes, fmt.Sprintf("%d of the deleted queues in %s are kept; start the cluster, or use 'warren recover', "+
				"and 'rabbitmqctl undelete' brings them back", kept, n.path))
		}
	}
	return notes
}

// queuesWithoutName lists the stored queues that were declared after the newest readable metadata, so that their names are unknown.
func queuesWithoutName(nodes []*dataDir) (missing []archive.MissingQueue) {
	where := map[backingqueue.ID]string{}
	for _, n := range nodes {
		for id := range n.queues {
			if !nodes[0].metadata.HadQueue(uint64(id)) {
				where[id] = n.path
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(where)) {
		missing = append(missing, archive.MissingQueue{
			Name:   archive.Name{Name: fmt.Sprintf("number %d", id)},
			Reason: fmt.Sprintf("%s has a copy of it, but it is newer than all metadata that can be read", where[id]),
		})
	}
	return missing
}

// copyQueue stores the messages of a queue from its best copies, and says why it may lack some. unknown means that the
// queue's type is lost with the metadata, so its messages are stored without an expiry.
func copyQueue(ctx context.Context, w *archive.Writer, proof *evidence, q *archive.Queue, unknown bool) (lacks string, err error) {
	var copies []*queueCopy
	defer func() {
		for _, c := range copies {
			err = errors.Join(err, c.store.Close())
		}
	}()
	for _, n := range proof.dirs {
		c, err := n.openCopy(q.ID)
		if err != nil {
			return "", fmt.Errorf("open its copy in %s: %w", n.path, err)
		}
		if c != nil {
			copies = append(copies, c)
		}
	}
	if len(copies) == 0 {
		return "none of the data directories has a copy", nil
	}
	// choosePieces also sorts the copies, newest first. doubt has the positions that lie in a gap of every copy.
	pieces, doubt := choosePieces(copies)
	q.Next, q.Lost = copies[0].Next, copies[0].Lost
	if len(doubt) > 0 {
		lacks = "no copy in the data directories is both synchronised and undamaged"
	} else if !endIsKnown(copies) {
		lacks = endUnknownReason
	} else if proof.queues[q.ID] != nil {
		lacks = proof.doubt(proof.queues[q.ID], copies)
	}
	if record := proof.queues[q.ID]; record != nil {
		lacks = cmp.Or(proof.returningReason(record, copies, pieces), lacks)
	}
	for _, p := range pieces {
		get := getterWithFallback(p.from, copies)
		if unknown {
			get = withoutExpiry(get)
		}
		for left := p.positions; len(left) > 0; {
			if err := ctx.Err(); err != nil {
				return "", err
			}
			block, err := snapshot.Collect(get, p.from.Epochs, left)
			if err != nil {
				return "", err
			}
			if len(block.Damaged) > 0 {
				lacks = "some messages are damaged in every data directory that has them"
			}
			left = left.Without(snapshot.Between(0, block.Next))
			if len(block.Positions) == 0 {
				continue
			}
			block.Encode()
			stored, err := w.Add(q.ID, "", block)
			snapshot.Recycle(block.Data)
			if err != nil {
				return "", err
			}
			stored.NoteDeliveries(&p.from.Survey)
			q.Blocks = append(q.Blocks, stored)
		}
	}
	return lacks, nil
}

// getterWithFallback returns a function that reads messages from one copy, and falls back on the other copies for a damaged message.
func getterWithFallback(from *queueCopy, copies []*queueCopy) snapshot.Getter {
	return func(position uint64) (backingqueue.Entry, bool, error) {
		e, ok, err := from.store.Get(position)
		if !errors.Is(err, backingqueue.ErrDamaged) {
			return e, ok, err
		}
		for _, c := range copies {
			if c.Epochs.Of(position) != from.Epochs.Of(position) {
				continue
			}
			if other, ok, err := c.store.Get(position); ok && err == nil {
				return other, true, nil
			}
		}
		return e, false, err
	}
}
