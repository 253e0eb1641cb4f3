package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/storage/pack"
)

// runPackJobs runs each job of the janitor once in a store with packs, and reports whether any made progress.
//
// A job that finds no disk space does not stop the others, which may free some. Its error is returned only if no job made progress.
func (s *Store) runPackJobs() (worked bool, short error) {
	defer s.endMove()
	// The jobs retire old journal files, delete dead packs, compact sparse ones and delete those, and convert the segments of the older
	// layout.
	for _, job := range []func() (bool, error){s.retireDue, s.dropDead, s.compact, s.dropDead, s.convert} {
		if s.stopping.Load() {
			return false, nil
		}
		did, err := job()
		s.noteIfNoRoom(err)
		if err != nil && !noRoom(err) {
			return false, err
		}
		worked = worked || (did && err == nil)
		short = cmp.Or(short, err)
	}
	if worked {
		return true, nil
	}
	return false, short
}

// dropDead deletes the packs that have no live messages, and updates the manifest.
func (s *Store) dropDead() (worked bool, err error) {
	packs := s.packs.Files()
	unlisted := len(packs) > 0 && packs[len(packs)-1].ID >= s.manifest.next // the newest pack is not in the manifest yet
	dead := slices.DeleteFunc(packs, func(p pack.Info) bool { return p.Live > 0 })
	if len(dead) == 0 && !unlisted {
		return false, nil
	}
	// The removals that emptied the packs must be durable before the manifest is. relogStates takes each queue's lock, so it also waits
	// for a removal that has freed its messages and is not logged yet.
	if err := s.relogStates(s.all(), 0); err != nil {
		return false, err
	}
	if err := s.j.Flush(); err != nil {
		return false, err
	}
	if err := s.commitManifest(dead); err != nil {
		return false, err
	}
	// Without hurry, a large file is truncated in steps before it is removed.
	hurry := s.deletesAtOnce() || len(dead) > 2
	for _, p := range dead {
		if err := s.deletePack(p, hurry); err != nil {
			return false, fmt.Errorf("drop a pack: %w", err)
		}
	}
	return true, s.measureIfTight()
}

// deletePack deletes a pack that the manifest does not list any more.
func (s *Store) deletePack(p pack.Info, hurry bool) error {
	d := &s.space
	if s.shelve(s.packs.Path(p.ID), p.Key, p.Size) {
		d.moved.Store(max(0, d.moved.Load()-p.Size))
		return s.packs.Drop(p.ID)
	}
	if d.nearAlarm.Load() {
		d.mu.Lock() // a measurement between the next steps could raise the alarm
		defer d.mu.Unlock()
		empty(s.fs, s.packs.Path(p.ID))
	}
	// moved counts the bytes that the janitor has written for messages whose old files still exist.
	d.moved.Store(max(0, d.moved.Load()-p.Size))
	return errors.Join(s.packs.Drop(p.ID), s.j.Discard(s.packs.Path(p.ID), p.Size, hurry))
}

// measureIfTight measures the free space if the disk is near its alarm. It shows whether deleting a file has ended the alarm, so that the
// janitor copies no more than is needed.
func (s *Store) measureIfTight() error {
	if !s.space.nearAlarm.Load() {
		return nil
	}
	return s.measure()
}

// policy returns the settings for pack.Plan that follow from the store's options and the state of the disk.
func (s *Store) policy() pack.Policy {
	now := time.Now()
	// MaxStepBytes limits the bytes of one copy, and Slack is the dead space that the packs may have beyond the size of their live
	// messages. LowSpace means that the disk is near its alarm, and Blocked that copying can end an alarm.
	p := pack.Policy{
		MaxStepBytes: s.o.JournalFileSize, Slack: int64(s.o.JournalFiles-s.keptFiles()) * s.o.JournalFileSize,
		LowSpace: s.space.nearAlarm.Load(), Blocked: s.canEndAlarm(now), Now: now,
	}
	if p.Blocked {
		p.MaxStepBytes = min(p.MaxStepBytes, s.space.floor/2)
	}
	if !s.inBurst() {
		p.SortBelow = s.packs.Next() - uint32(s.o.JournalFiles) // The newest packs are not sorted, because they may well be consumed soon.
	}
	return p
}

// compact copies the live messages of some packs to a new pack, so that the old packs can be deleted.
func (s *Store) compact() (worked bool, err error) {
	packs, policy := s.packs.Files(), s.policy()
	sources, err := s.plan(packs, policy)
	if noRoom(err) { // Smaller packs may still fit, and compacting them makes room for the others.
		room := s.roomForFreeingCopy()
		policy.MaxStepBytes = min(policy.MaxStepBytes, room)
		fitting := slices.DeleteFunc(slices.Clone(packs), func(p pack.Info) bool { return copySize(p) > room })
		if smaller, _ := s.plan(fitting, policy); len(smaller) > 0 {
			sources, err = smaller, nil
		}
	}
	s.notePace(packs, policy.Slack) // notes whether the janitor is falling behind the publishers
	if err != nil || len(sources) == 0 {
		return false, err
	}
	return true, s.copyPacks(sources)
}

// copySize estimates the disk space that a copy of a pack's live messages takes, with its index.
func copySize(p pack.Info) int64 { return p.Live + p.IndexSize*p.Live/p.Size }

// plan chooses the packs that are copied next, and reserves disk space for their copy.
func (s *Store) plan(packs []pack.Info, policy pack.Policy) ([]pack.Info, error) {
	sources := pack.Plan(packs, policy)
	if len(sources) == 0 {
		return nil, nil
	}
	var size, garbage int64
	for _, p := range sources {
		size += copySize(p)
		garbage += p.Garbage()
	}
	gainsMuch := 3*garbage > size // the copy frees more than a third of what it writes
	if err := s.promisePack(size, gainsMuch || policy.Blocked); err != nil {
		return nil, err
	}
	return sources, nil
}

// promisePack reserves disk space for a new pack of the given size. gains says that the copy will free space. Only such a copy may use the
// space that is kept back from messages: the floor and the reserve file.
func (s *Store) promisePack(size int64, gains bool) error {
	if err := s.j.Full(); err != nil {
		return err // The old packs could not be deleted while the journal cannot write.
	}
	if !gains {
		return s.reserveForJanitor(size, 0)
	}
	if err := s.promiseForFreeingCopy(size); err != nil {
		s.stuckAt = cmp.Or(s.stuckAt, time.Now())
		return err
	}
	s.stuckAt = time.Time{}
	return nil
}

// copyPacks moves the live messages of some packs to a new pack. The caller has reserved the space with promisePack.
func (s *Store) copyPacks(packs []pack.Info) error {
	defer s.space.moving.Store(0) // gives back the reserved space that was not written
	var sources []pack.Source
	isSource := map[uint32]bool{}
	for _, p := range packs {
		source, err := s.liveMessages(p.Pack)
		if err != nil {
			return err
		}
		sources = append(sources, source)
		isSource[p.ID] = true
	}
	found := damage{}
	fill := func(w *pack.Writer) error { return s.packs.Copy(w, sources, found.add) }
	if err := s.writePack(fill, func(_ *queue, file uint32) bool { return isSource[file] }); err != nil {
		return err
	}
	return s.dropAllDamaged(found)
}

// writePack writes a new pack with the messages that fill adds. It then points the queues' indexes to the new pack, for each message that
// is still in a file for which isOld is true.
func (s *Store) writePack(fill func(*pack.Writer) error, isOld func(q *queue, file uint32) bool) (err error) {
	var written int64
	// noteJanitorWrite counts the written bytes separately while no list of files has them (unlisted), and while their old files exist
	// (moved). The first count ends here, and the second too if the pack has failed.
	defer func() {
		s.space.quota.unlisted.Add(-written)
		if err != nil {
			s.space.moved.Add(-written)
		}
	}()
	defer s.pace.release()
	w := s.packs.Create(func(bytes int64) {
		written += bytes
		s.noteJanitorWrite(bytes)
		s.pacePublishers(bytes)
	})
	if err := fill(w); err != nil {
		w.Abandon()
		return err
	}
	id, locations, err := w.Finish()
	if err == nil {
		s.relocate(id, locations, isOld)
	}
	return err
}
