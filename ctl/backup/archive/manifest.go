package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/clock"
)

// Backup is the manifest of a finished backup: its definitions, and for each queue the blocks in the data files that hold its messages.
type Backup struct {
	ID          string    `json:"id"`
	Version     string    `json:"warren_version"`
	Cluster     string    `json:"cluster_id"`
	ClusterName string    `json:"cluster_name"`
	FromData    bool      `json:"from_data,omitempty"`
	Finished    time.Time `json:"finished"`
	VHosts      []string  `json:"vhosts,omitempty"` // sorted; empty: all
	// Clocks is nil if the tool or the cluster was older than version 0.6.
	Clocks *Clocks `json:"clocks,omitempty"`
	// Index is the highest ID that the metadata of a backup from data directories can have given to a queue.
	Index uint64 `json:"index,omitempty"`
	// Missing lists the queues whose messages are not in the backup, or not all of them.
	Missing     []MissingQueue  `json:"missing,omitempty"`
	Queues      []Queue         `json:"queues"`
	Definitions json.RawMessage `json:"definitions"`
	// Catalog is the exact form of the definitions, as catalog.Pack compresses it. Releases before 0.3 wrote none.
	Catalog []byte `json:"catalog,omitempty"`
	// Predecessors are the IDs of the clusters whose backups had been restored into this one as a whole.
	Predecessors []string `json:"predecessors,omitempty"`
	// DefaultType is the default_queue_type in the configuration of a node, if that was known to have one.
	DefaultType string `json:"default_queue_type,omitempty"`
	// Caveats name messages that an operator may expect in the backup, but that were not in the cluster.
	Caveats []string `json:"caveats,omitempty"`
	// Expired are the IDs of queues in earlier backups that have since expired by their own rule, such as x-expires.
	Expired []uint64 `json:"expired_queues,omitempty"`
	// Fates say which queues of earlier backups were deleted or erased, and KeepDeleted is how long the cluster keeps a deleted queue.
	// Releases before 0.9 wrote neither.
	Fates       []admin.QueueFate `json:"fates,omitempty"`
	KeepDeleted time.Duration     `json:"keep_deleted_ns,omitempty"`
	// Verified records for each data file when it was last known to be intact. Commit fills it in.
	Verified map[string]VerificationStamp `json:"verified,omitempty"`
}

// files returns the names of the data files that the backup needs.
func (b *Backup) files() map[string]bool {
	names := map[string]bool{}
	for i := range b.Queues {
		for _, block := range b.Queues[i].Blocks {
			names[block.File] = true
		}
	}
	return names
}

// Bytes is the size of the backup's blocks.
func (b *Backup) Bytes() (n int64) {
	for i := range b.Queues {
		for _, block := range b.Queues[i].Blocks {
			n += int64(block.Size)
		}
	}
	return n
}

// Complete reports whether no queue is missing from the backup, in whole or in part.
func (b *Backup) Complete() bool { return len(b.Missing) == 0 }

// Covers reports whether a virtual host was backed up, if it existed.
func (b *Backup) Covers(vhost string) bool {
	return len(b.VHosts) == 0 || slices.Contains(b.VHosts, vhost)
}

// Messages is how many messages the backup has.
func (b *Backup) Messages() (n uint64) {
	for i := range b.Queues {
		n += b.Queues[i].Messages()
	}
	return n
}

// Name names a queue.
type Name struct {
	VHost string `json:"vhost"`
	Name  string `json:"name"`
}

// String formats the name for messages, with control characters escaped.
func (n Name) String() string { return fmt.Sprintf("queue %q in vhost %q", n.Name, n.VHost) }

// RawName is the bytes of a virtual host's and a queue's name where JSON, which has only UTF-8, would change them.
type RawName [][]byte

func rawOf(n Name) RawName {
	if utf8.ValidString(n.VHost) && utf8.ValidString(n.Name) {
		return nil
	}
	return RawName{[]byte(n.VHost), []byte(n.Name)}
}

// nameOr returns the name that r holds, or n if r holds none.
func (r RawName) nameOr(n Name) Name {
	if len(r) != 2 {
		return n
	}
	return Name{string(r[0]), string(r[1])}
}

// eachName calls f with every name of a queue in the backup.
func (b *Backup) eachName(f func(*Name, *RawName)) {
	for i := range b.Queues {
		f(&b.Queues[i].Name, &b.Queues[i].Raw)
	}
	for i := range b.Missing {
		f(&b.Missing[i].Name, &b.Missing[i].Raw)
	}
}

// MissingQueue is a queue that could not be read, or not all of it.
type MissingQueue struct {
	Name
	Raw    RawName `json:"raw_name,omitempty"`
	Reason string  `json:"reason"`
}

// IsUnknownToMetadata reports whether m stands for queues that the metadata do not know. Its Name then has their IDs.
func (m MissingQueue) IsUnknownToMetadata() bool { return m.VHost == "" }

// String names what is missing, and says why.
func (m MissingQueue) String() string {
	if m.Name == (Name{}) {
		return m.Reason
	}
	if m.IsUnknownToMetadata() {
		return fmt.Sprintf("any queue that is newer than the backup's metadata (%s): %s", m.Name.Name, m.Reason)
	}
	return fmt.Sprintf("%s: %s", m.Name, m.Reason)
}

// Queue is the messages of a queue.
type Queue struct {
	Name
	Raw   RawName `json:"raw_name,omitempty"`
	Type  string  `json:"type"`
	ID    uint64  `json:"id"`
	Term  string  `json:"term,omitempty"`  // see admin.BackupQueue
	Moves bool    `json:"moves,omitempty"` // the queue passes messages on, as dead letters, delayed or by a shovel
	// LossEpoch is the epoch of the queue's last promotion with loss; 0: none, or a release before 0.3 wrote this.
	LossEpoch uint64 `json:"loss_epoch,omitempty"`
	// Lost is how many messages the queue had lost in its life, for instance through damage.
	Lost uint64 `json:"lost,omitempty"`
	// Regained means that none of the Lost messages is missing any more.
	Regained bool `json:"regained,omitempty"`
	// PurgedAt is the time of the queue's last purge or deletion of selected messages; 0: none, or the cluster did not say.
	PurgedAt clock.Even `json:"purged_at,omitempty"`
	// Kept is set only in a standby's kept part (kept.go), and says why the standby keeps these messages.
	Kept *Claim `json:"kept,omitempty"`
	// Left is how many of the saved messages had left the queue by the end of the backup. A full queue can exceed its length limit in the
	// backup by that number.
	Left uint64 `json:"left,omitempty"`
	// MaxLength and MaxBytes are the limits beyond which the queue dropped messages. Releases before 0.6 wrote no MaxLength.
	MaxLength *int64 `json:"max_length,omitempty"`
	MaxBytes  *int64 `json:"max_bytes,omitempty"`
	// TTL is the queue's message-ttl.
	TTL *int64 `json:"message_ttl,omitempty"`
	// MaxAge is a stream's max-age in milliseconds.
	MaxAge *int64 `json:"max_age,omitempty"`
	// Next is the position that the queue's next message was to get.
	Next   uint64  `json:"next"`
	Blocks []Block `json:"blocks,omitempty"` // in the order of the queue
}

// epoch is an epoch that the queue had reached at the time of the backup: the first number in its Term, or its LossEpoch if
// that is higher.
func (q *Queue) epoch() uint64 {
	first, _, _ := strings.Cut(q.Term, " ")
	epoch, _ := strconv.ParseUint(first, 10, 64) // a backup from data directories has no term
	return max(epoch, q.LossEpoch)
}

// Messages is how many messages the queue has.
func (q *Queue) Messages() (n uint64) {
	for i := range q.Blocks {
		n += q.Blocks[i].Positions.Count()
	}
	return n
}

// Block says where a snapshot.Block is stored. In a manifest, Positions are those of its messages that belong to the backup.
type Block struct {
	File        string                 `json:"file,omitempty"`
	Offset      int64                  `json:"offset"`
	Size        int                    `json:"size"`
	CRC         uint32                 `json:"crc32c"`
	Epoch       uint64                 `json:"epoch"`
	Positions   snapshot.Set           `json:"positions"`
	Redelivered snapshot.Set           `json:"redelivered,omitempty"`
	Counts      snapshot.RequeueCounts `json:"delivery_counts,omitempty"`
	Dues        snapshot.RetryTimes    `json:"retry_times,omitempty"`
}

// NoteDeliveries copies the redelivered flags, delivery counts and retry times of the block's messages from a survey of their queue.
func (b *Block) NoteDeliveries(s *snapshot.Survey) {
	b.Redelivered, b.Counts, b.Dues = b.Positions.Intersect(s.Redelivered), s.Counts.In(b.Positions), s.RetryTimes.In(b.Positions)
}

// envelope is the content of a manifest's file: the Backup with its format and checksum.
type envelope struct {
	Format int             `json:"format"`
	SHA256 string          `json:"sha256"`
	Backup json.RawMessage `json:"backup"`
}

const idLayout = "20060102T150405Z"

// manifestFiles returns the names of a backup's two identical manifest files. There are two, so that no single damaged file costs all its
// messages.
func manifestFiles(id string) []string {
	return []string{path.Join(manifestDir, id+".json"), path.Join(manifestDir, id+".copy.json")}
}

// idOf is the ID with which the name of a manifest or a data file begins.
func idOf(name string) (id string, ok bool) {
	id = name[:min(len(name), len(idLayout))]
	_, err := time.Parse(idLayout, id)
	return id, err == nil
}

// IDs lists the finished backups, oldest first.
func (d *Dir) IDs() (ids []string, _ error) {
	names, err := d.names(manifestDir)
	for _, name := range names {
		if id, ok := idOf(name); ok && slices.Contains(manifestFiles(id), path.Join(manifestDir, name)) {
			ids = append(ids, id)
		}
	}
	return slices.Compact(ids), err
}

// NewID returns the ID of a backup that begins now. It sorts after all IDs in the directory, whatever the clock says.
func (d *Dir) NewID(now time.Time) (string, error) {
	now = now.UTC().Truncate(time.Second)
	for _, sub := range []string{manifestDir, dataDir} {
		names, err := d.names(sub)
		if err != nil {
			return "", err
		}
		for _, name := range names {
			id, _ := idOf(name)
			if used, err := time.Parse(idLayout, id); err == nil && !used.Before(now) {
				now = used.Add(time.Second)
			}
		}
	}
	return now.Format(idLayout), nil
}

// Load reads a backup from the first intact one of its manifest files. damaged has the error of a file that it skipped. Errors:
// *DamageError, ErrFormat.
func (d *Dir) Load(id string) (b *Backup, damaged []error, err error) {
	for _, file := range manifestFiles(id) {
		if b, err = d.loadFile(id, file); err == nil {
			return b, damaged, nil
		}
		damaged = append(damaged, err)
	}
	return nil, nil, fmt.Errorf("backup %s cannot be read: %w; %w", id, damaged[0], damaged[1])
}

// loadFile reads one of a backup's two manifest files, and checks its format, its checksum and its blocks.
func (d *Dir) loadFile(id, file string) (*Backup, error) {
	m, err := d.readManifestFile(id, file)
	return m.Backup, err
}

// parseManifest checks and decodes the text of a manifest file.
func parseManifest(id, file string, text []byte) (*Backup, error) {
	var e envelope
	var b Backup
	err := json.Unmarshal(text, &e)
	switch {
	case err != nil:
	case e.Format > Format:
		return nil, fmt.Errorf("%s: %w", file, ErrFormat)
	case e.Format < 1 || e.SHA256 != checksum(e.Backup):
		err = errChecksum
	default:
		if err = json.Unmarshal(e.Backup, &b); err == nil {
			err = b.check(id)
		}
	}
	if err != nil {
		return nil, &DamageError{file, err}
	}
	b.eachName(func(n *Name, raw *RawName) { *n = raw.nameOr(*n) })
	return &b, nil
}

// check refuses a manifest with another ID than its file's, or with a block that no Writer can have stored.
func (b *Backup) check(id string) error {
	if b.ID != id {
		return fmt.Errorf("it holds backup %q", b.ID)
	}
	for _, q := range b.Queues {
		for _, block := range q.Blocks {
			if !isDataFile(block.File) || !block.plausible() {
				return fmt.Errorf("%s has a block of %d bytes at %d in %q", q.Name, block.Size, block.Offset, block.File)
			}
		}
	}
	return nil
}

// plausible reports whether a Writer can have stored the block: it lies behind the header, is within the size limit, and
// has messages.
func (b *Block) plausible() bool {
	return b.Offset > 0 && b.Size > 0 && b.Size <= snapshot.MaxBlock && len(b.Positions) > 0
}

// isDataFile reports whether a name is that of a data file, and leads into no other directory.
func isDataFile(name string) bool {
	_, ok := idOf(name)
	return ok && strings.HasSuffix(name, dataSuffix) && !strings.ContainsAny(name, `/\`)
}

func checksum(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// Commit finishes a backup. The Writer of its blocks must be closed.
func (d *Dir) Commit(b *Backup) error {
	b.Verified = d.stampsOf(b)
	b.eachName(func(n *Name, raw *RawName) { *raw = rawOf(*n) })
	var body bytes.Buffer
	enc := json.NewEncoder(&body)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(b); err != nil {
		return fmt.Errorf("encode backup %s: %w", b.ID, err)
	}
	raw := bytes.TrimSpace(body.Bytes())
	text := fmt.Appendf(nil, "{\"format\":%d,\"sha256\":%q,\"backup\":%s}\n", Format, checksum(raw), raw)
	return d.writeManifests(b.ID, text)
}

// writeManifests makes the names of the data files durable, and then writes both manifest files of a backup.
func (d *Dir) writeManifests(id string, text []byte) error {
	err := vfs.OS{}.SyncDir(d.join(dataDir))
	// Load prefers the first file. It is written last, so that a standby repeats the replacement of a manifest if that was interrupted.
	for _, file := range slices.Backward(manifestFiles(id)) {
		if err == nil {
			err = d.writeFile(file, text)
		}
	}
	if err = errors.Join(err, vfs.OS{}.SyncDir(d.join(manifestDir))); err != nil {
		return fmt.Errorf("write backup %s: %w", id, err)
	}
	return nil
}
