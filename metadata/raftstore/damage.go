package raftstore

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// DamageError reports that the metadata on disk differ from what was written. The node can fetch all metadata from the other nodes once
// Config.Dir is empty.
type DamageError struct {
	Where string // the file or directory
	What  string // the damaged part
	Err   error
}

// Error implements error.
func (e *DamageError) Error() string {
	return fmt.Sprintf("the metadata are damaged: %s in %s: %v", e.What, e.Where, e.Err)
}

// Unwrap returns the cause.
func (e *DamageError) Unwrap() error { return e.Err }

// hasData reports whether the disk has a log entry or a snapshot. A stored term alone does not count.
func (s *checksummedDisk) hasData() (bool, error) {
	last, err := s.LastIndex()
	if err != nil || last > 0 {
		return last > 0, err
	}
	all, err := s.List()
	return len(all) > 0, err
}

// scrubEvery is how often a running node verifies its files.
const scrubEvery = time.Hour

// maxVerifiedEntries is how many entries from the end of the log verify reads at most.
const maxVerifiedEntries = 100_000

// verify reads the snapshots and the log, and checks them against their checksums. It may run while Raft uses the files. It returns a
// *DamageError for damage, and another error if a file cannot be read.
func (s *checksummedDisk) verify() error { return s.verifyEntries(true) }

// verifyEntries checks the snapshots, and the log from its end backwards. Every entry after the newest snapshot must be there. The entries that the
// snapshot covers are read only if trailing is true.
func (s *checksummedDisk) verifyEntries(trailing bool) error {
	all, err := s.List()
	if err != nil {
		return fmt.Errorf("list the metadata snapshots: %w", err)
	}
	behind := uint64(0) // the last index that the newest snapshot covers
	if len(all) > 0 {
		behind = all[0].Index
	}
	first, err := s.FirstIndex()
	if err != nil {
		return fmt.Errorf("read the metadata log: %w", err)
	}
	last, err := s.LastIndex()
	if err != nil {
		return fmt.Errorf("read the metadata log: %w", err)
	}
	var entry raft.Log
	for i := last; i > 0 && (i > behind || (trailing && i >= first)) && last-i < maxVerifiedEntries; i-- {
		switch err := s.GetLog(i, &entry); {
		case errors.Is(err, raft.ErrLogNotFound) && i > behind:
			if now, lerr := s.List(); lerr == nil && len(now) > 0 && now[0].Index >= i {
				return nil // a snapshot was made meanwhile
			}
			if end, lerr := s.LastIndex(); lerr == nil && end < i {
				continue // Raft has dropped the uncommitted end of the log meanwhile
			}
			return &DamageError{Where: s.dir, What: fmt.Sprintf("entry %d", i), Err: errors.New("it is missing")}
		case err != nil && !errors.Is(err, raft.ErrLogNotFound):
			return err
		}
	}
	return nil
}

// damagedMarkerKey is the key in the stable store under which noteDamage records why the disk must not be used again.
var damagedMarkerKey = []byte("Condemned")

// check wraps a disk in checksums and verifies all that it holds. It repairs the term and the vote from their redundant copies where it
// can. It returns a *DamageError for damage, including damage that an earlier run has recorded under damagedMarkerKey, and another error if the
// disk cannot be read.
func check(disk Disk, cfg Config) (*checksummedDisk, error) {
	s := &checksummedDisk{Disk: disk, dir: cfg.Dir, checksummedOnly: cfg.HasChecksums}
	why, err := disk.Get(damagedMarkerKey)
	if err == nil {
		return nil, &DamageError{Where: cfg.Dir, What: "something", Err: errors.New(string(why))}
	}
	if !isKeyNotFound(err) {
		return nil, fmt.Errorf("read the metadata: %w", err)
	}
	if err := s.verify(); err != nil {
		return nil, err
	}
	// The term and the vote each have a copy with a checksum (sums.go). If no cluster id is stored, an earlier release, which does not
	// update those copies, may have used the disk last. The copies are then renewed instead of trusted.
	repaired, err := s.repairStable(cfg.Cluster == "")
	if len(repaired) > 0 {
		cfg.Logger.Error("corrupt data on disk repaired from its copy", "path", cfg.Dir, "what", repaired)
	}
	return s, err
}

// isKeyNotFound reports whether an error of a stable store means that the key does not exist. Like hashicorp/raft, it also recognises the error by
// its text.
func isKeyNotFound(err error) bool {
	return err != nil && (errors.Is(err, raftboltdb.ErrKeyNotFound) || err.Error() == "not found")
}

// noteDamage handles damage that is found while the Store runs. The first call logs it, marks the disk so that the next Open fails, and tells
// Config.Damaged.
func (s *Store) noteDamage(err error) {
	if !s.damage.CompareAndSwap(false, true) {
		return
	}
	s.log.Error("the metadata on disk are damaged; this node will get them from the others", "error", err)
	if cerr := s.disk.Disk.Set(damagedMarkerKey, []byte(err.Error())); cerr != nil {
		s.log.Error("could not record the metadata damage; the next start will find it again", "error", cerr)
	}
	if s.cfg.Damaged != nil {
		s.cfg.Damaged(err)
	}
}

// scrub verifies the files at each scrubEvery until the Store is closed, so that damage is found before a restart needs them.
func (s *Store) scrub() {
	tick := time.NewTicker(scrubEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
		err := s.disk.verify()
		if _, ok := errors.AsType[*DamageError](err); ok {
			s.noteDamage(err)
		} else if err != nil && s.ctx.Err() == nil {
			s.log.Warn("could not compare the metadata", "error", err)
		}
	}
}
