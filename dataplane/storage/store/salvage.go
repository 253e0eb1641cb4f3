package store

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

// This file describes and lists the sets in quarantine. A set holds messages that a node has taken out of a queue and has not deleted, so
// that they can be published again (salvaged; see salvage_read.go). Besides its segments, a set has a NOTE, which says what the messages
// are, and a PROGRESS, which says how far they have been published.

// Label describes a set. It holds what only the store's caller knows: the queue's name, and why its messages were set aside.
type Label struct {
	VHost, Name string // of the queue; empty if unknown
	Why         string
	// GiveBack is not nil if the messages are to return to their queue automatically, without an operator.
	GiveBack *GiveBackInfo
}

// GiveBackInfo describes quarantined messages that their queue may lack, because it continued from another copy. For example, a master
// fails and an unsynchronised mirror is promoted. When the old master's node returns, it quarantines the messages that only its copy has,
// and they are given back to the queue.
type GiveBackInfo struct {
	// Since is the epoch (the term of a master) with which the queue continued without the messages.
	Since uint64 `json:"since"`
	// Messages is how many there were when they were set aside. The set gets smaller if it is published on a full disk.
	Messages int `json:"messages"`
	// Epochs says which epoch assigned which positions, in ascending order.
	Epochs []EpochStart `json:"epochs"`
}

// EpochStart says that the master of an epoch assigned the positions from First on.
type EpochStart struct {
	Epoch uint64 `json:"epoch"`
	First uint64 `json:"first"`
}

// EpochOf returns the epoch that assigned a position, or 0 if that is not known.
func (o *GiveBackInfo) EpochOf(position uint64) (epoch uint64) {
	for _, e := range o.Epochs {
		if e.First <= position {
			epoch = e.Epoch
		}
	}
	return epoch
}

// Files of a set besides its segments. Both are JSON with a field version, which is 1.
const (
	noteFile     = "NOTE"
	progressFile = "PROGRESS"
	asideVersion = 1
)

// asideNote is the content of a set's NOTE file, which is written once the messages that it counts are durable. A set without a NOTE was
// either left by a version that wrote none, or is unfinished. In the second case the queue still has the messages.
type asideNote struct {
	Version  int           `json:"version"`
	Queue    uint64        `json:"queue"`
	VHost    string        `json:"vhost,omitempty"`
	Name     string        `json:"name,omitempty"`
	Why      string        `json:"why,omitempty"`
	Messages int           `json:"messages"`
	Bytes    int64         `json:"bytes"`
	Owed     *GiveBackInfo `json:"owed,omitempty"`
}

// asideProgress is the content of a set's PROGRESS file. It says that all messages up to the position Last have been published again.
type asideProgress struct {
	Version   int    `json:"version"`
	Last      uint64 `json:"last"`
	Messages  int    `json:"messages"`
	Target    string `json:"target,omitempty"`
	LossEpoch uint64 `json:"loss_epoch,omitempty"`
}

// QuarantineSet describes a set: the messages of one queue that were quarantined at one time.
type QuarantineSet struct {
	Name  string // unique on this node
	Path  string
	When  time.Time
	Queue backingqueue.ID
	Label
	HasNote   bool // If false, the set has no NOTE: Label is unknown, and the queue may still have the messages.
	Messages  int
	Bytes     int64  // of bodies
	Published int    // how many of Messages have been published again
	Target    string // Where the last of them was published, as QuarantineReader.Mark has recorded it; empty if unknown.
	// LossEpoch is the epoch of the queue's last promotion with loss when those messages were given back, as Mark has recorded it, or 0.
	LossEpoch uint64
	last      uint64 // position of the last published message
	ignored   error  // why the set's NOTE or PROGRESS is treated as missing; nil if neither is damaged
}

// writeNote durably writes or replaces the NOTE of the set in dir.
func writeNote(files vfs.FS, dir string, id backingqueue.ID, l Label, messages int, bytes int64) error {
	b, err := json.Marshal(asideNote{asideVersion, uint64(id), l.VHost, l.Name, l.Why, messages, bytes, l.GiveBack})
	if err != nil {
		return fmt.Errorf("record set-aside messages: %w", err)
	}
	return vfs.ReplaceFile(files, dir+"/"+noteFile, b)
}

// QuarantineSets returns the sets of quarantined messages on this node, oldest first. A set without a NOTE is read completely, to count its
// messages.
func (s *Store) QuarantineSets() ([]QuarantineSet, error) {
	names, err := s.fs.ReadDir(s.dir("aside"))
	if err != nil {
		return nil, fmt.Errorf("list set-aside messages: %w", err)
	}
	var all []QuarantineSet
	for _, name := range names {
		set, ok, err := s.asideSet(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the set has just been removed
		} else if err != nil {
			return nil, fmt.Errorf("list set-aside messages: %s: %w", name, err)
		}
		if ok {
			all = append(all, set)
		}
	}
	slices.SortFunc(all, func(a, b QuarantineSet) int { return cmp.Or(a.When.Compare(b.When), cmp.Compare(a.Name, b.Name)) })
	return all, nil
}

// parseAsideName parses the directory name of a set. ok is false if the name is not that of a set.
func parseAsideName(name string) (when time.Time, queue backingqueue.ID, ok bool) {
	stamp, rest, _ := strings.Cut(name, "-")
	ns, err := strconv.ParseInt(stamp, 10, 64)
	id, isQueue := strings.CutPrefix(rest, "queue-")
	number, err2 := strconv.ParseUint(id, 10, 64)
	return time.Unix(0, ns), backingqueue.ID(number), err == nil && err2 == nil && isQueue
}

// asideSet describes the set with a name in aside/. ok is false if the name is not that of a set, as with a damaged file that was moved
// there. A set without a usable NOTE is read completely, to count its messages.
func (s *Store) asideSet(name string) (set QuarantineSet, ok bool, err error) {
	when, queue, ok := parseAsideName(name)
	if !ok {
		return set, false, nil
	}
	set = QuarantineSet{Name: name, Path: s.dir("aside", name), When: when, Queue: queue}
	var n asideNote
	if set.HasNote, err = s.readJSON(&set, noteFile, &n, &n.Version); err != nil {
		return set, false, err
	}
	var p asideProgress
	if begun, err := s.readJSON(&set, progressFile, &p, &p.Version); err != nil {
		return set, false, err
	} else if begun {
		set.Published, set.last, set.Target, set.LossEpoch = p.Messages, p.Last, p.Target, p.LossEpoch
	}
	if set.HasNote {
		set.Label, set.Messages, set.Bytes = Label{n.VHost, n.Name, n.Why, n.Owed}, n.Messages, n.Bytes
		// A deleted queue may still be being moved into the set. The set is then described as it will be when it is complete.
		if whole, growing := s.growingSets.Load(name); growing {
			set.Messages, set.Bytes = whole.(asideCount).messages, whole.(asideCount).bytes
		}
		return set, true, nil
	}
	places, _, err := s.scanAside(set.Path)
	for _, p := range places {
		set.Messages, set.Bytes = set.Messages+1, set.Bytes+p.body
	}
	return set, err == nil, err
}

// readJSON decodes the NOTE or PROGRESS of a set into v, whose version field is given, too. usable is false if the file is missing or
// damaged. Damage is recorded in set.ignored and is no error, because the messages can be read without either file.
func (s *Store) readJSON(set *QuarantineSet, name string, v any, version *int) (usable bool, err error) {
	path := set.Path + "/" + name
	b, err := vfs.ReadSkippingBadSectors(s.fs, path, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("read %s: %w", path, err)
	}
	err = json.Unmarshal(b, v)
	if *version > asideVersion {
		return false, fmt.Errorf("read %s: version %d: %w", path, *version, record.ErrFormat)
	}
	if err == nil && *version != asideVersion {
		err = errors.New("it has no valid version")
	}
	if err != nil {
		set.ignored = errors.Join(set.ignored, fmt.Errorf("%s: %w", path, err))
	}
	return err == nil, nil
}

// asidePlace is the location of a message in a set's segment files.
type asidePlace struct {
	seq       uint64
	body, off int64
	file      uint32
	size      int
}

// scanAside returns the locations of a set's messages, in order. damage describes the parts of the set that cannot be read.
func (s *Store) scanAside(dir string) (places []asidePlace, damage []string, err error) {
	names, err := s.fs.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	held := map[uint64]asidePlace{}
	for _, name := range names {
		number, isSegment := strings.CutSuffix(name, ".segment")
		n, err := strconv.ParseUint(number, 10, 30)
		if err != nil || !isSegment {
			continue
		}
		content, err := vfs.ReadSkippingBadSectors(s.fs, dir+"/"+name, nil)
		if err != nil {
			return nil, nil, err
		}
		id := uint32(n) | segment.IDBit
		frames, err := record.ReadHeader(content, uint64(id))
		if err != nil {
			damage = append(damage, fmt.Sprintf("%s: %v", name, err))
			continue
		}
		holes, _, err := frames.Scan(content, int64(len(content)), func(off int64, size int, p []byte) error {
			return applySetRecord(held, id, off, size, p)
		})
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", name, err)
		}
		for _, h := range holes {
			damage = append(damage, fmt.Sprintf("%s from %d to %d", name, h.From, h.To))
		}
	}
	for _, p := range held {
		places = append(places, p)
	}
	slices.SortFunc(places, func(a, b asidePlace) int { return cmp.Compare(a.seq, b.seq) })
	return places, damage, nil
}

// applySetRecord applies one record of a set's segments to held, which maps positions to places. An entry is added, and a removal deletes its
// positions by walking the range or the map, whichever is smaller.
func applySetRecord(held map[uint64]asidePlace, file uint32, off int64, size int, p []byte) error {
	rec, err := record.Decode(p)
	if err != nil {
		return err
	}
	switch rec.Type {
	case record.TypeAppend, record.TypeInsert:
		held[rec.Entry.Seq] = asidePlace{rec.Entry.Seq, int64(len(rec.Entry.Message.Body)), off, file, size}
	case record.TypeRemove:
		for _, r := range rec.Ranges {
			if r.Last-r.First >= uint64(len(held)) {
				for seq := range held {
					if r.First <= seq && seq <= r.Last {
						delete(held, seq)
					}
				}
				continue
			}
			for n := r.Last - r.First; ; n-- {
				delete(held, r.First+n)
				if n == 0 {
					break
				}
			}
		}
	}
	return nil
}
