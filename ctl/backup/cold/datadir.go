package cold

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/cluster/offline"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/mirror"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// dataDir is a stopped node's data directory. It is opened as the node would open it, but through a copy-on-write overlay, so that it stays
// unchanged.
type dataDir struct {
	path     string
	identity datadir.Identity
	// metadata is nil if the metadata cannot be read, and metadataFault then says why.
	metadata      *state.State
	metadataFault error
	rescued       rescued            // what went wrong if the metadata were rebuilt from their remains
	term          uint64             // the Raft term of the last log entry
	members       []raftstore.Member // the members of the Raft group
	store         *store.Store
	queues        map[backingqueue.ID]bool
	// doubt says why the directory may lack its newest messages. It is empty if there is no such doubt.
	doubt string
	// storeIsOlder is true if the message store is older than the rest of the directory.
	storeIsOlder bool
	// aside lists the messages that the node has quarantined. asideFault is the error if they cannot be read.
	aside      []store.QuarantineSet
	asideFault error
}

// IsDataDir reports whether a path looks like the data directory of a node.
func IsDataDir(path string) bool {
	info, err := os.Stat(filepath.Join(path, "node"))
	return err == nil && info.Mode().IsRegular()
}

// openDataDir opens a stopped node's directory, with its temporary files in scratch. If it is the only directory, a damaged
// identity is tolerated, since no other has to be compared with it.
func openDataDir(path, scratch string, only bool) (d *dataDir, err error) {
	d = &dataDir{path: path, queues: map[backingqueue.ID]bool{}}
	d.identity, err = datadir.ReadIdentity(path)
	garbled := errors.As(err, new(*json.SyntaxError)) || errors.As(err, new(*json.UnmarshalTypeError))
	if err != nil && !(garbled && only) {
		return nil, err
	}
	if nodeIsRunning(path) {
		return nil, errors.New("its node is running; stop it, use a snapshot of its volume, or back up without --from-data")
	}
	d.metadataFault = d.readMetadata(filepath.Join(scratch, "raft"))
	messages := filepath.Join(scratch, "queues")
	if err := linkTree(filepath.Join(path, "queues"), messages); err != nil {
		return nil, err
	}
	d.storeIsOlder = d.identity.IsStoreRolledBack(store.LastRecordedIncarnation(vfs.OS{}, messages))
	journals, _ := vfs.OS{}.ReadDir(filepath.Join(messages, "journal")) // an error counts as none
	// Open the store as passive: compacting it is pointless, because its messages are read only once.
	if d.store, err = store.Open(store.Options{Dir: messages, FS: overlay{vfs.OS{}}, Passive: true}); err != nil {
		return nil, err
	}
	d.aside, d.asideFault = unsalvaged(d.store)
	for _, id := range d.store.IDs() {
		d.queues[id] = true
	}
	if files := d.store.PossiblyTruncatedFiles(); len(files) > 0 {
		d.doubt = fmt.Sprintf("the journal files %q may be cut short, and no digest says how long they were", files)
	} else if len(journals) == 0 && len(d.queues) > 0 {
		d.doubt = "its journal is missing"
	}
	return d, nil
}

// readMetadata copies the node's Raft directory to the path raft, and recovers the metadata from that copy.
func (d *dataDir) readMetadata(raft string) (err error) {
	const address = "localhost:0"
	if err := offline.CopyTree(raft, filepath.Join(d.path, "raft")); err != nil {
		return err
	}
	if d.members, err = raftstore.StoredMembers(raft, d.identity.Node, address); err != nil {
		return err
	}
	metadata, err := raftstore.Recover(raft, d.identity.Node, address, d.identity.Cluster)
	if err != nil {
		return err
	}
	if d.term, err = raftstore.RecoveredTerm(raft); err != nil {
		return err
	}
	d.metadata = metadata
	return nil
}

// newestFirst orders directories as Raft orders logs, by term before index, because a leader that was cut off may have the longest log.
func newestFirst(a, b *dataDir) int {
	return cmp.Or(cmp.Compare(b.term, a.term), cmp.Compare(b.index(), a.index()))
}

// nodeIsRunning reports whether a process holds the lock of a data directory.
func nodeIsRunning(path string) bool {
	f, err := os.Open(filepath.Join(path, "lock"))
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}

// index returns the Raft index of the metadata, or 0 if they cannot be read.
func (d *dataDir) index() uint64 {
	if d.metadata == nil {
		return 0
	}
	return d.metadata.Index()
}

func (d *dataDir) close() error { return d.store.Close() }

// openCopy returns the directory's copy of a queue; nil if it has none.
func (d *dataDir) openCopy(id uint64) (*queueCopy, error) {
	if !d.queues[backingqueue.ID(id)] {
		return nil, nil
	}
	q, recovery, err := d.store.Open(backingqueue.ID(id), backingqueue.Options{Durable: true})
	if err != nil {
		return nil, err
	}
	// openEnded means that the copy may have lost messages at its end. MayHaveLostMore is the store's report that it cannot name all of its losses.
	c := &queueCopy{dir: d, store: q, openEnded: d.doubt != "" || recovery.MayHaveLostMore}
	replica, err := mirror.New(mirror.Config{Queue: backingqueue.ID(id), Durable: true, Store: q, Recovery: recovery})
	if err == nil {
		c.Survey, err = snapshot.TakeSurvey(replica)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w; leave this directory out", err), q.Close())
	}
	// gaps are the positions at which this copy may lack messages. wanted (the positions that disks have lost) and lossEpoch (the last
	// promotion of an unsynchronised copy) describe the losses that an older copy may make up for.
	wanted, lossEpoch := replica.Recoverable()
	c.gaps, c.wanted, c.lossEpoch = snapshot.Union(replica.Gaps()), snapshot.Union(wanted), lossEpoch
	return c, nil
}
