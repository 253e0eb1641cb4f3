package raftstore

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
)

// keptSnapshots is how many snapshots a node keeps.
const keptSnapshots = 2

// snapshots is hashicorp/raft's snapshot store, with an added checksum of each snapshot's meta.json.
type snapshots struct {
	*raft.FileSnapshotStore
	dir string
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(v raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64,
	trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(v, index, term, conf, confIndex, trans)
	if err != nil {
		return nil, err
	}
	return &snapshotSink{SnapshotSink: sink, store: s}, nil
}

// snapshotSink writes a snapshot, and adds the checksum of its meta.json when it is closed.
type snapshotSink struct {
	raft.SnapshotSink
	store  *snapshots
	closed bool
}

// Close implements raft.SnapshotSink.
func (s *snapshotSink) Close() error {
	if s.closed { // the state machine closes it, and then hashicorp/raft does
		return nil
	}
	s.closed = true
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	dir := filepath.Join(s.store.dir, s.ID())
	meta, err := os.ReadFile(filepath.Join(dir, "meta.json"))
	if errors.Is(err, os.ErrNotExist) {
		return nil // cancelled
	}
	if err == nil {
		err = replaceFile(filepath.Join(dir, sumName), fmt.Appendf(nil, "%x\n", checksum(meta)))
	}
	if err != nil {
		return fmt.Errorf("write the checksum of snapshot %s: %w", s.ID(), err)
	}
	return nil
}

// List implements raft.SnapshotStore. It verifies every snapshot that is kept, because hashicorp/raft would skip an unreadable one and take
// an older one. It returns a *DamageError for damage, and another error if the directory cannot be read.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	kept, _, err := s.names()
	if err != nil {
		return nil, err
	}
	for _, id := range kept {
		if err := s.verifyOne(id); err != nil && !s.superseded(id) {
			return nil, &DamageError{Where: filepath.Join(s.dir, id), What: "the snapshot", Err: err}
		}
	}
	return s.FileSnapshotStore.List()
}

// superseded reports whether newer snapshots have taken the place of a snapshot. Raft removes such a snapshot, also while List reads it.
func (s *snapshots) superseded(id string) bool {
	kept, _, err := s.names()
	return err == nil && len(kept) >= keptSnapshots && !slices.Contains(kept, id)
}

// names divides the directories of the snapshots into the newest, which are kept, and the surplus: older and unfinished ones. A surplus
// snapshot may lack files, because its removal is not atomic.
func (s *snapshots) names() (kept, surplus []string, err error) {
	all, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, nil, fmt.Errorf("list the metadata snapshots: %w", err)
	}
	type snapshot struct {
		id          string
		term, index uint64
	}
	var whole []snapshot
	for _, e := range all {
		one := snapshot{id: e.Name()}
		switch _, err := fmt.Sscanf(one.id, "%d-%d-", &one.term, &one.index); {
		case !e.IsDir():
		case err != nil && !s.hasSnapshotFiles(one.id): // another program's directory, such as Synology's @eaDir
		case filepath.Ext(one.id) == ".tmp":
			surplus = append(surplus, one.id)
		case err != nil: // its age is unknown, so it is kept and verified
			kept = append(kept, one.id)
		default:
			whole = append(whole, one)
		}
	}
	slices.SortFunc(whole, func(a, b snapshot) int { // newest first, as hashicorp/raft orders them
		return cmp.Or(cmp.Compare(b.term, a.term), cmp.Compare(b.index, a.index), cmp.Compare(b.id, a.id))
	})
	for i, one := range whole {
		if i < keptSnapshots {
			kept = append(kept, one.id)
		} else {
			surplus = append(surplus, one.id)
		}
	}
	return kept, surplus, nil
}

// hasSnapshotFiles reports whether a directory has one of the two files of a snapshot.
func (s *snapshots) hasSnapshotFiles(id string) bool {
	return slices.ContainsFunc([]string{"meta.json", "state.bin"}, func(name string) bool {
		about, err := os.Stat(filepath.Join(s.dir, id, name))
		return err == nil && !about.IsDir()
	})
}

// removeSurplus removes the old and unfinished snapshots that a crash has left behind. No snapshot may be in progress.
func (s *snapshots) removeSurplus() error {
	_, surplus, err := s.names()
	for _, id := range surplus {
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, id)))
	}
	return err
}

// verifyOne compares both files of a snapshot with their checksums.
func (s *snapshots) verifyOne(id string) error {
	meta, err := os.ReadFile(filepath.Join(s.dir, id, "meta.json"))
	if err != nil {
		return err
	}
	sum, err := os.ReadFile(filepath.Join(s.dir, id, sumName))
	// Earlier versions did not sync the file, so a power failure may have left it empty or filled with zeroes.
	sum = bytes.Trim(sum, "\x00\n")
	if len(sum) > 0 && string(sum) != fmt.Sprintf("%x", checksum(meta)) {
		return errors.New("the checksum of meta.json does not match")
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) { // snapshots of earlier versions have no checksum file
		return err
	}
	_, state, err := s.Open(id) // Open verifies the checksum of the state
	if err != nil {
		return err
	}
	return state.Close()
}
