// Package datadir stores a node's identity and the addresses of its peers in its data directory. The metadata and the messages are in the
// same directory, in files that their own packages manage.
package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/metadata/base/clock"
)

// format is the version of the data directory's layout. A node refuses a directory of a newer one.
const format = 1

// Identity is what a data directory remembers of its node, in the file "node".
type Identity struct {
	Format      int    `json:"format"`
	Node        string `json:"node"`
	Incarnation uint64 `json:"incarnation"` // the newest incarnation that was used
	// Up is the newest incarnation that was proposed to the cluster from this disk, or 0. A cluster that knows a newer one has seen the
	// node on another disk, or on this one at a later time.
	Up uint64 `json:"up,omitempty"`
	// Messages is the newest incarnation that the message store has recorded on its own disk, which may be another volume. It is 0 if
	// unknown.
	Messages uint64 `json:"messages,omitempty"`
	// Above is an incarnation that the cluster has seen on another disk. The next incarnation must be higher.
	Above uint64 `json:"above,omitempty"`
	// Cluster is the id of the cluster that the data belong to.
	Cluster string `json:"cluster,omitempty"`
	// TimeAhead is by how many milliseconds the cluster's time was ahead of this machine's clock.
	TimeAhead int64 `json:"time_ahead,omitempty"`
	// TimeReached is the latest cluster time that was stored, so that a clock which is behind at the next start does not set that time
	// back.
	TimeReached clock.Even `json:"time_reached,omitempty"`
	// Joining says that join_cluster has admitted the node to a cluster, and that it waits for that cluster's leader. It stays set until
	// the node is up.
	Joining bool `json:"joining,omitempty"`
	// Identified says that the node was up in a cluster that the first release cannot join, so the metadata's files have checksums.
	Identified bool `json:"identified,omitempty"`
	// Closed says that the newest incarnation's process closed the message store before it ended.
	Closed bool `json:"closed,omitempty"`
	// Boot is the machine's boot id in the newest incarnation.
	Boot string `json:"boot,omitempty"`
	// PowerLost is the last incarnation that may have ended with a failure of its machine, or 0.
	PowerLost uint64 `json:"power_lost,omitempty"`
	// OutdatedBefore is the index of the metadata at which the node returned with an outdated store, such as a restored backup, or 0 if
	// that has never happened. Its copies of queues that have not rejoined their queues since then may lack any message.
	OutdatedBefore uint64 `json:"outdated_before,omitempty"`
	// OldMetadata says that the metadata are outdated too, and are set aside at the node's next start.
	OldMetadata bool `json:"old_metadata,omitempty"`
	// Retiring says that the node is in maintenance because it is about to leave its cluster, so a restart does not put it back into
	// service.
	Retiring bool `json:"retiring,omitempty"`
	// Fresh says that the directory was found empty, and that the node has since neither been in a cluster with other nodes nor been reset
	// or recovered. The directory may be the new disk of a member of some cluster.
	Fresh bool `json:"fresh,omitempty"`
	// Callers are the nodes that have connected to the fresh node because they count it as a member of their cluster.
	Callers []Caller `json:"callers,omitempty"`
	// Shunned are the nodes without which the cluster was recovered.
	Shunned []string `json:"shunned,omitempty"`
}

// ErrInUse means that another process has the data directory open.
var ErrInUse = errors.New("data directory is in use by another process, which has to be stopped first")

// Dir is a node's data directory, which is locked while it is open. Its methods may be called from any goroutine.
type Dir struct {
	files            vfs.FS
	now              func() time.Time
	path             string
	lock             io.Closer
	foundIncarnation uint64

	before  atomic.Uint64
	crashed atomic.Bool
	writing vfs.DiskLock // held while waiting for the disk, which mu never is
	mu      sync.Mutex
	id      Identity
}

// Open creates or opens the data directory of the node called name. now reads the machine's clock. It returns ErrInUse if another process
// has the directory open.
func Open(files vfs.FS, now func() time.Time, path, name string) (*Dir, error) {
	if err := files.MkdirAll(path); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	// Sync the parent, or a crash could lose the directory with everything in it. A user who may not open the parent did not create the
	// directory either.
	if err := files.SyncDir(filepath.Dir(path)); err != nil && !errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("make the data directory durable: %w", err)
	}
	lock, err := files.Lock(filepath.Join(path, "lock"))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("open %s: %w", path, ErrInUse)
	} else if err != nil {
		return nil, fmt.Errorf("open data directory %s: %w", path, err)
	}
	d := &Dir{files: files, now: now, path: path, lock: lock}
	if err := d.load(name); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Identity is what the directory remembers of its node.
func (d *Dir) Identity() Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id
}

// IncarnationAtOpen returns the newest incarnation that was on the disk when the directory was opened, or 0 if the directory is new.
func (d *Dir) IncarnationAtOpen() uint64 { return d.foundIncarnation }

func (d *Dir) file() string { return filepath.Join(d.path, "node") }

// load reads the identity, and checks that it belongs to the node called name. A directory without an identity is fresh.
func (d *Dir) load(name string) error {
	b, err := vfs.ReadFile(d.files, d.file())
	if errors.Is(err, fs.ErrNotExist) {
		d.id = Identity{Format: format, Node: name, Fresh: true}
		return nil
	} else if err != nil {
		return fmt.Errorf("read the node's identity: %w", err)
	}
	if err := json.Unmarshal(b, &d.id); err != nil {
		return fmt.Errorf("the node's identity in %s is damaged (%w); restore the file, or move the data directory away to start empty", d.file(), err)
	}
	if d.id.Format > format {
		return fmt.Errorf("data directory %s has format %d, written by a newer Warren; this one knows up to %d", d.path, d.id.Format, format)
	}
	d.foundIncarnation = d.id.Incarnation
	return d.id.BelongsTo(name, d.path)
}

// update changes the identity. The change is on disk when update returns.
func (d *Dir) update(change func(*Identity)) (Identity, error) {
	d.writing.Lock()
	defer d.writing.Unlock()
	next := d.id
	change(&next)
	if reflect.DeepEqual(next, d.id) {
		return next, nil
	}
	b, err := json.Marshal(next)
	if err != nil {
		return d.id, fmt.Errorf("encode the node's identity: %w", err)
	}
	if err := vfs.ReplaceFile(d.files, d.file(), b); err != nil {
		return d.id, fmt.Errorf("store the node's identity: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.id = next
	return next, nil
}

// NextIncarnation chooses and stores an incarnation above every earlier one. It is usually the start time in seconds, like the creation
// number in RabbitMQ's process identifiers.
func (d *Dir) NextIncarnation() (uint64, error) {
	last := d.Identity()
	crashed, boot := last.Incarnation != 0 && last.Incarnation == d.foundIncarnation && !last.Closed, vfs.BootIDOf(d.files)
	id, err := d.update(func(id *Identity) {
		id.Boot = boot
		// After a crash, a new or unknown boot id means that the machine itself may have failed, and lost what was not synced.
		if crashed && (boot == "" || boot != last.Boot) {
			id.PowerLost = last.Incarnation
		}
		id.Incarnation = max(id.Incarnation+1, id.Above+1, uint64(d.now().Unix()))
		id.Closed = false
	})
	if err != nil {
		return 0, fmt.Errorf("begin a new incarnation: %w", err)
	}
	d.before.Store(last.Incarnation)
	if last.Up == 0 && last.Above > 0 { // The previous number may belong to a process on another disk, which may still run.
		d.before.Store(0)
	}
	d.crashed.Store(crashed)
	return id.Incarnation, nil
}

// PreviousIncarnation returns the incarnation before the current one, or 0 if there was none. That incarnation has certainly ended, since it held this
// directory's lock.
func (d *Dir) PreviousIncarnation() uint64 { return d.before.Load() }

// Crashed reports whether the previous process on this directory ended without SetCleanShutdown. Data that it wrote without waiting for the disk,
// such as which messages were delivered, may then be missing. Crashed is false again once a further incarnation has begun.
func (d *Dir) Crashed() bool { return d.crashed.Load() }

// SetCleanShutdown records that the message store was closed cleanly, as the node's last action. It keeps the record of an earlier crash if the
// node has not been up since, because nothing has dealt with that crash yet.
func (d *Dir) SetCleanShutdown() error {
	if id := d.Identity(); d.Crashed() && id.Up != id.Incarnation {
		return nil
	}
	_, err := d.update(func(id *Identity) { id.Closed = true })
	return err
}

// SetIncarnationFloor remembers an incarnation that the cluster has seen on another disk, so that the next one is above it.
func (d *Dir) SetIncarnationFloor(incarnation uint64) error {
	_, err := d.update(func(id *Identity) { id.Above = max(id.Above, incarnation) })
	return err
}

// SetProposedIncarnation remembers that an incarnation is about to be proposed, or to vote in a new cluster.
func (d *Dir) SetProposedIncarnation(incarnation uint64) error {
	_, err := d.update(func(id *Identity) { id.Up = incarnation })
	return err
}

// SetStoreIncarnation remembers an incarnation that the message store has recorded on its own disk.
func (d *Dir) SetStoreIncarnation(incarnation uint64) error {
	_, err := d.update(func(id *Identity) { id.Messages = max(id.Messages, incarnation) })
	return err
}

// SetCluster remembers which cluster the data belong to.
func (d *Dir) SetCluster(cluster string) error {
	_, err := d.update(func(id *Identity) { id.Cluster = cluster })
	return err
}

// SetJoining remembers that the node is waiting for the cluster that has admitted it.
func (d *Dir) SetJoining(cluster string) error {
	_, err := d.update(func(id *Identity) {
		id.Joining, id.Identified, id.Cluster = true, false, cluster
		id.clearFresh()
	})
	return err
}

// SetMember remembers that the node is up in its cluster.
func (d *Dir) SetMember() error {
	_, err := d.update(func(id *Identity) { id.Joining, id.Identified = false, true })
	return err
}

// SetRecovered remembers that the node was recovered as a cluster of its own, and without which nodes.
func (d *Dir) SetRecovered(cluster string, without []string) error {
	_, err := d.update(func(id *Identity) {
		id.Cluster, id.Shunned, id.Retiring = cluster, without, false
		id.clearFresh()
	})
	return err
}

// Retiring returns Identity.Retiring.
func (d *Dir) Retiring() bool { return d.Identity().Retiring }

// SetRetiring remembers whether the node is about to leave its cluster.
func (d *Dir) SetRetiring(retiring bool) error {
	_, err := d.update(func(id *Identity) { id.Retiring = retiring })
	return err
}

// Close unlocks the directory, so that other processes can open it.
func (d *Dir) Close() { _ = d.lock.Close() }
