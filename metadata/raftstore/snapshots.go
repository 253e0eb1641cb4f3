package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// snapshots is hashicorp/raft's store of snapshots, with a checksum over what describes each.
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
	return &snapshotSink{sink, s}, nil
}

type snapshotSink struct {
	raft.SnapshotSink
	store *snapshots
}

// Close implements raft.SnapshotSink.
func (s *snapshotSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	dir := filepath.Join(s.store.dir, s.ID())
	meta, err := os.ReadFile(filepath.Join(dir, "meta.json"))
	if errors.Is(err, os.ErrNotExist) {
		return nil // cancelled
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, sumName), fmt.Appendf(nil, "%x\n", checksum(meta)), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the checksum of snapshot %s: %w", s.ID(), err)
	}
	return nil
}

// List implements raft.SnapshotStore. It reads them all: hashicorp/raft would pass over one that it cannot read, and take an older one.
// The error is a *DamageError, or the directory cannot be read.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	all, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list the metadata snapshots: %w", err)
	}
	for _, e := range all {
		if !e.IsDir() || filepath.Ext(e.Name()) == ".tmp" {
			continue
		}
		if err := s.verifyOne(e.Name()); err != nil {
			return nil, &DamageError{Where: filepath.Join(s.dir, e.Name()), What: "the snapshot", Err: err}
		}
	}
	return s.FileSnapshotStore.List()
}

func (s *snapshots) verifyOne(id string) error {
	meta, err := os.ReadFile(filepath.Join(s.dir, id, "meta.json"))
	if err != nil {
		return err
	}
	sum, err := os.ReadFile(filepath.Join(s.dir, id, sumName))
	if err == nil && string(bytes.TrimSpace(sum)) != fmt.Sprintf("%x", checksum(meta)) {
		return errors.New("the checksum of meta.json does not match")
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) { // one of an earlier version has none
		return err
	}
	_, state, err := s.Open(id) // which compares the state with its checksum
	if err != nil {
		return err
	}
	return state.Close()
}
