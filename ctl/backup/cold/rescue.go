package cold

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// If the metadata of every data directory are damaged, the backup rebuilds them from the readable remains of the Raft files. Stored queues
// that the rebuilt metadata do not know are called orphans (backup.md, Damaged metadata).

// rescued records what went wrong when a directory's metadata were rebuilt from their remains.
type rescued struct {
	// lost counts the entries of the log that could not be read.
	lost uint64
	// refused holds the queue declarations that failed because of lost entries, by the IDs that their queues had.
	refused map[uint64]*state.DeclareQueue
}

// rescueMetadata gives the directory the metadata that can be put together from its damaged Raft files, and returns a note
// for the operator.
func (d *dataDir) rescueMetadata() string {
	remains := raftstore.SalvageMetadata(filepath.Join(d.path, "raft"))
	d.metadata, d.term = remains.Base, remains.Term
	d.rescued = rescued{lost: remains.Lost, refused: map[uint64]*state.DeclareQueue{}}
	for _, e := range remains.Entries {
		d.replay(e)
	}
	d.members = nil
	for _, n := range d.metadata.Nodes() {
		d.members = append(d.members, raftstore.Member{Peer: raftstore.Peer{Name: n.Name}, Voter: true})
	}
	// A directory that does not name its node must belong to the cluster's only node, if there is just one.
	if nodes := d.metadata.Nodes(); d.identity.Node == "" && len(nodes) == 1 {
		d.identity.Node, d.identity.Incarnation, d.identity.Closed = nodes[0].Name, nodes[0].Incarnation, nodes[0].Status == state.NodeStopped
	}
	if d.rescued.lost == 0 {
		return fmt.Sprintf("the metadata in %s are damaged, but their checksums and copies have given all of them back", d.path)
	}
	return fmt.Sprintf("the metadata in %s are damaged, and entries of their log are lost (%d). So a definition can be missing, and a "+
		"removed user or permission can be back: check them after the restore", d.path, d.rescued.lost)
}

// replay applies a command of the log. After a gap in the log, the command is first prepared again, as its leader did. It names the
// versions of the policies and objects that the leader saw, and would be refused now that they differ.
func (d *dataDir) replay(e raftstore.SalvagedEntry) {
	cmd, request, _, err := state.Decode(e.Data)
	if err != nil {
		d.rescued.lost++
		return
	}
	declaration, declares := cmd.(*state.DeclareQueue)
	// Do not prepare a declaration again if no queue with its ID is stored. It may have been refused and then repeated, and must not take
	// the name with the wrong ID.
	if e.AfterGap && (!declares || d.queues[backingqueue.ID(e.Index)]) {
		if again, err := prepareAgain(cmd, request, d.metadata); err == nil {
			e.Data = again
		}
	}
	result, _ := d.metadata.Apply(e.Index, e.Data)
	// A new queue's ID is the index of its declaration, so any other result means that the declaration has not created its queue.
	if declares && result.Queue != e.Index {
		d.rescued.refused[e.Index] = declaration
	}
}

// prepareAgain encodes a command anew against the state s, as the leader does before it proposes one.
func prepareAgain(cmd state.Command, request state.Request, s *state.State) (_ []byte, err error) {
	p := state.BeginPreparation(cmd, s)
	if p == nil {
		return nil, errors.ErrUnsupported
	}
	if cmd, err = p.Complete(func() error { return nil }); err != nil {
		return nil, err
	}
	return state.Encode(cmd, request)
}

// rescueOrphans adds to the backup the queues whose messages are on the disks, and whose records were lost with the metadata. proof holds
// the data directories, newest first, and the queues that the newest metadata know.
func rescueOrphans(ctx context.Context, w *archive.Writer, proof *evidence, out *backup.CreateResult) error {
	objects, err := catalog.Unpack(out.Catalog)
	if err != nil {
		return err
	}
	orphans := map[uint64]bool{}
	for _, d := range proof.dirs {
		for id := range d.queues {
			if proof.queues[uint64(id)] == nil {
				orphans[uint64(id)] = true
			}
		}
	}
	newest := proof.dirs[0]
	for _, id := range slices.Sorted(maps.Keys(orphans)) {
		declaration, named := newest.declarationOf(id, out.Backup)
		if !named && !out.Covers(declaration.Vhost) {
			return errors.New("the virtual host of some queues is lost with the metadata; back up without --vhost")
		}
		if !declaration.Durable || !out.Covers(declaration.Vhost) {
			continue
		}
		record := state.Queue{EquivalenceArgs: declaration.EquivalenceArgs}
		q := archive.Queue{Name: archive.Name{VHost: declaration.Vhost, Name: declaration.Name}, Type: record.DeclaredType().String(), ID: id}
		lacks, err := copyQueue(ctx, w, proof, &q, !named)
		if err != nil {
			return fmt.Errorf("%s: %w", q.Name, err)
		}
		if !named && q.Messages() == 0 && lacks == "" {
			continue
		}
		if objects, err = catalog.WithQueue(objects, declaration); err != nil {
			return err
		}
		out.Queues, out.Index = append(out.Queues, q), max(out.Index, id)
		if lacks != "" {
			out.Missing = append(out.Missing, archive.MissingQueue{Name: q.Name, Reason: lacks})
		}
		if named {
			out.Notes = append(out.Notes, fmt.Sprintf("%s has lost its bindings", q.Name))
		} else {
			out.Notes = append(out.Notes, fmt.Sprintf("%s has the %d messages of a queue whose name is lost; "+
				"after the restore, warren messages shows and exports them", q.Name, q.Messages()))
		}
	}
	out.Missing = append(out.Missing, archive.MissingQueue{
		Reason: "any queue on other disks than these that the damaged metadata have forgotten; definitions may be missing, too",
	})
	out.Catalog, err = catalog.Pack(objects)
	return err
}

// declarationOf returns the declaration of the orphan with an ID. If that is lost or its name is taken, it makes one up in
// the virtual host "rescued", and named is false.
func (d *dataDir) declarationOf(id uint64, b *archive.Backup) (_ *state.DeclareQueue, named bool) {
	if c := d.rescued.refused[id]; c != nil && !state.IsHoldingQueue(c.Name) {
		_, taken := d.metadata.Queue(c.Vhost, c.Name)
		if !taken && !slices.ContainsFunc(b.Queues, func(q archive.Queue) bool { return q.VHost == c.Vhost && q.Name.Name == c.Name }) {
			return &state.DeclareQueue{
				Vhost: c.Vhost, Name: c.Name, Durable: c.Durable && !c.Exclusive, AutoDelete: c.AutoDelete, Arguments: c.Arguments, EquivalenceArgs: c.EquivalenceArgs,
			}, true
		}
	}
	// The owner of the messages is unknown, so they go to a virtual host where no user has rights and no policy drops them.
	return &state.DeclareQueue{Vhost: "rescued", Name: fmt.Sprintf("queue-%d", id), Durable: true}, false
}

// withoutExpiry wraps a getter so that it clears each message's Expiry. It is for a queue of unknown type, which may be a stream, where
// that field holds the time of arrival.
func withoutExpiry(get snapshot.Getter) snapshot.Getter {
	return func(position uint64) (backingqueue.Entry, bool, error) {
		e, ok, err := get(position)
		e.Message.Expiry = 0
		return e, ok, err
	}
}
