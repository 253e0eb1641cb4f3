// Package datadir stores a node's identity and the addresses of its peers in its data directory. The metadata and the messages are beside
// it, in files of their own packages.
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
	Incarnation uint64 `json:"incarnation"` // the newest one that was used
	// Up is the newest incarnation that was proposed to the cluster from this disk. A cluster that knows a newer one has seen
	// the node on another disk, or on this one at a later time. 0: none was.
	Up uint64 `json:"up,omitempty"`
	// Messages is the newest incarnation that the message store has on its disk, which may be another volume. 0: not known.
	Messages uint64 `json:"messages,omitempty"`
	// Above: the next incarnation has to be above this one, which the cluster has seen on another disk.
	Above uint64 `json:"above,omitempty"`
	// Cluster is the id of the cluster that the data belong to.
	Cluster string `json:"cluster,omitempty"`
	// TimeAhead is by how many milliseconds the cluster's time was ahead of this machine's clock.
	TimeAhead int64 `json:"time_ahead,omitempty"`
	// TimeReached is how far that time had come, so that a clock which is behind at the next start does not set it back.
	TimeReached clock.Even `json:"time_reached,omitempty"`
	// Joining: the node was let into a cluster by join_cluster and waits for that cluster's leader. It says so until it is up.
	Joining bool `json:"joining,omitempty"`
	// Identified: the node was up in a cluster that the first release cannot join, so the metadata's files have checksums.
	Identified bool `json:"identified,omitempty"`
	// Closed: the newest incarnation's process closed the message store before it ended.
	Closed bool `json:"closed,omitempty"`
	// Boot is the machine's boot id in the newest incarnation.
	Boot string `json:"boot,omitempty"`
	// PowerLost is the last incarnation that may have ended with its machine; 0: none has.
	PowerLost uint64 `json:"power_lost,omitempty"`
	// OutdatedBefore is the index of the metadata at which the node returned on a store that was older than itself. The
	// copies that have not entered a view since then may lack anything. 0: that has never happened.
	OutdatedBefore uint64 `json:"outdated_before,omitempty"`
	// OldMetadata: the metadata are older than the node, too, and are set aside at its next start.
	OldMetadata bool `json:"old_metadata,omitempty"`
	// Retiring: the node is in maintenance because it is about to leave its cluster, so a restart does not put it back into service.
	Retiring bool `json:"retiring,omitempty"`
	// Fresh: the directory was found empty, and since then the node has neither been with other nodes nor been reset or recovered. It may
	// be the new disk of a member of some cluster.
	Fresh bool `json:"fresh,omitempty"`
	// Callers are the nodes that have called the fresh node as a member of their cluster.
	Callers []Caller `json:"callers,omitempty"`
	// Shunned are the nodes that its cluster was recovered without.
	Shunned []string `json:"shunned,omitempty"`
}

// ErrInUse: another process has the data directory open.
var ErrInUse = errors.New("data directory is in use by another process, which has to be stopped first")

// Dir is a node's data directory, held while it is open. Its methods may be called from any goroutine.
type Dir struct {
	files vfs.FS
	now   func() time.Time
	path  string
	lock  io.Closer
	found uint64

	before  atomic.Uint64
	crashed atomic.Bool
	writing vfs.DiskLock // held while the disk is waited for; mu is not
	mu      sync.Mutex
	id      Identity
}

// Open creates or opens a data directory for the node called name; now is the machine's clock. Error: ErrInUse.
func Open(files vfs.FS, now func() time.Time, path, name string) (*Dir, error) {
	if err := files.MkdirAll(path); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	// A crash must not take the directory with all that is durable in it. Who may not open the parent did not create it.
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

// Found is the newest incarnation that was on the disk when it was opened; 0: the directory is new.
func (d *Dir) Found() uint64 { return d.found }

func (d *Dir) file() string { return filepath.Join(d.path, "node") }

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
	d.found = d.id.Incarnation
	return d.id.BelongsTo(name, d.path)
}

// update changes what the directory remembers; it is on disk when update returns.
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

// NextIncarnation makes and remembers an incarnation above every earlier one. It looks like the start time in seconds, as
// the creation number in RabbitMQ's process identifiers does.
func (d *Dir) NextIncarnation() (uint64, error) {
	last := d.Identity()
	crashed, boot := last.Incarnation != 0 && last.Incarnation == d.found && !last.Closed, vfs.BootOf(d.files)
	id, err := d.update(func(id *Identity) {
		id.Boot = boot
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
	if last.Up == 0 && last.Above > 0 { // the cluster knows such numbers from another disk only, whose process may still run
		d.before.Store(0)
	}
	d.crashed.Store(crashed)
	return id.Incarnation, nil
}

// Before is the newest incarnation before the present one, 0 if there was none. It has ended, since it held this directory.
func (d *Dir) Before() uint64 { return d.before.Load() }

// Crashed says whether the process that had the directory before this one ended without SetClosed. What it noted without
// waiting for the disk, such as which messages were delivered, may be missing then. It is false again after the next
// incarnation has begun.
func (d *Dir) Crashed() bool { return d.crashed.Load() }

// SetClosed remembers that the message store was closed; the node does nothing any more. A crash stays remembered if the
// node has not been up since: nobody has dealt with it.
func (d *Dir) SetClosed() error {
	if id := d.Identity(); d.Crashed() && id.Up != id.Incarnation {
		return nil
	}
	_, err := d.update(func(id *Identity) { id.Closed = true })
	return err
}

// Skip remembers an incarnation that the cluster has seen on another disk, so that the next one is above it.
func (d *Dir) Skip(incarnation uint64) error {
	_, err := d.update(func(id *Identity) { id.Above = max(id.Above, incarnation) })
	return err
}

// SetUp remembers that an incarnation is about to be proposed, or to vote in a new cluster.
func (d *Dir) SetUp(incarnation uint64) error {
	_, err := d.update(func(id *Identity) { id.Up = incarnation })
	return err
}

// SetMessages remembers an incarnation that the message store has on its disk.
func (d *Dir) SetMessages(incarnation uint64) error {
	_, err := d.update(func(id *Identity) { id.Messages = max(id.Messages, incarnation) })
	return err
}

// SetCluster remembers which cluster the data belong to.
func (d *Dir) SetCluster(cluster string) error {
	_, err := d.update(func(id *Identity) { id.Cluster = cluster })
	return err
}

// SetJoining remembers that the node waits for the cluster that let it in.
func (d *Dir) SetJoining(cluster string) error {
	_, err := d.update(func(id *Identity) {
		id.Joining, id.Identified, id.Cluster = true, false, cluster
		id.settle()
	})
	return err
}

// SetMember remembers that the node is up in its cluster.
func (d *Dir) SetMember() error {
	_, err := d.update(func(id *Identity) { id.Joining, id.Identified = false, true })
	return err
}

// SetRecovered remembers that the node is a cluster of its own, and which nodes that was recovered without.
func (d *Dir) SetRecovered(cluster string, without []string) error {
	_, err := d.update(func(id *Identity) {
		id.Cluster, id.Shunned, id.Retiring = cluster, without, false
		id.settle()
	})
	return err
}

// Retiring is Identity's.
func (d *Dir) Retiring() bool { return d.Identity().Retiring }

// SetRetiring remembers whether the node is about to leave its cluster.
func (d *Dir) SetRetiring(retiring bool) error {
	_, err := d.update(func(id *Identity) { id.Retiring = retiring })
	return err
}

// Close lets others open the directory.
func (d *Dir) Close() { _ = d.lock.Close() }
