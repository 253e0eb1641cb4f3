package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/backingqueue/pack"
)

// tendPacks gives each job one turn. One that finds no room does not stop the others, which may make some.
func (s *Store) tendPacks() (worked bool, short error) {
	for _, job := range []func() (bool, error){s.retireDue, s.dropDead, s.compact, s.dropDead, s.convert} {
		if s.stopping.Load() {
			return false, nil
		}
		did, err := job()
		if err != nil && !noRoom(err) {
			return false, err
		}
		worked = worked || did && err == nil
		short = cmp.Or(short, err)
	}
	if worked {
		return true, nil
	}
	return false, short
}

// dropDead deletes the packs in which nothing is alive, and brings the manifest up to date.
func (s *Store) dropDead() (worked bool, err error) {
	packs := s.packs.Files()
	unlisted := len(packs) > 0 && packs[len(packs)-1].ID >= s.manifest.next
	dead := slices.DeleteFunc(packs, func(p pack.Info) bool { return p.Live > 0 })
	if len(dead) == 0 && !unlisted {
		return false, nil
	}
	// The removals that emptied the packs must be durable before the manifest is. restate takes each queue's lock, so it also waits
	// for a removal that has freed its messages and is not logged yet.
	if err := s.restate(s.all(), 0); err != nil {
		return false, err
	}
	if err := s.j.Flush(); err != nil {
		return false, err
	}
	if err := s.commitManifest(dead); err != nil {
		return false, err
	}
	hurry := s.hurries() || len(dead) > 2
	for _, p := range dead {
		if err := errors.Join(s.packs.Drop(p.ID), s.j.Discard(s.packs.Path(p.ID), p.Size, hurry)); err != nil {
			return false, fmt.Errorf("drop a pack: %w", err)
		}
	}
	return true, nil
}

func (s *Store) policy() pack.Policy {
	p := pack.Policy{
		Most: s.o.JournalFileSize, Slack: int64(s.o.JournalFiles-s.keptFiles()) * s.o.JournalFileSize,
		Tight: s.space.tight.Load(), Blocked: s.space.told.Load(),
	}
	if p.Blocked {
		p.Most = min(p.Most, s.space.floor/2)
	}
	if !s.inBurst() {
		p.SortBelow = s.packs.Next() - uint32(s.o.JournalFiles) // the newest may well be consumed soon
	}
	return p
}

// compact copies what is alive in some packs to a new one, which leaves them dead.
func (s *Store) compact() (worked bool, err error) {
	sources := pack.Plan(s.packs.Files(), s.policy())
	if len(sources) == 0 {
		return false, nil
	}
	var size, garbage int64
	for _, p := range sources {
		size += p.Live
		garbage += p.Garbage()
	}
	if err := s.promisePack(size, 3*garbage > size); err != nil {
		return false, err
	}
	defer s.space.moving.Store(0)
	return true, s.copyPacks(sources)
}

// promisePack takes room for a new pack. Only one that gains room may use the floor and the reserve.
func (s *Store) promisePack(size int64, gains bool) error {
	if err := s.j.Full(); err != nil {
		return err // its sources could not be deleted
	}
	if !gains {
		return s.promise(size, 0)
	}
	if err := s.promiseGain(size); err != nil {
		s.stuckAt = cmp.Or(s.stuckAt, time.Now())
		return err
	}
	s.stuckAt = time.Time{}
	return nil
}

// copyPacks moves what is alive in some packs to a new one, for which room was promised.
func (s *Store) copyPacks(packs []pack.Info) error {
	var sources []pack.Source
	isSource := map[uint32]bool{}
	for _, p := range packs {
		source, err := s.survivors(p.Pack)
		if err != nil {
			return err
		}
		sources = append(sources, source)
		isSource[p.ID] = true
	}
	found := damage{}
	w := s.packs.Create(s.wrote)
	if err := s.packs.Copy(w, sources, found.add); err != nil {
		w.Abandon()
		return err
	}
	if err := s.finishPack(w, func(_ *queue, file uint32) bool { return isSource[file] }); err != nil {
		return err
	}
	return s.condemnAll(found)
}

// wrote notes that the janitor has written so many of the bytes that it was promised.
func (s *Store) wrote(bytes int64) { s.space.moving.Store(max(0, s.space.moving.Load()-bytes)) }

// finishPack completes a pack, and tells the queues that their messages have left the old files for it.
func (s *Store) finishPack(w *pack.Writer, isOld func(q *queue, file uint32) bool) error {
	id, locations, err := w.Finish()
	if err == nil {
		s.relocate(id, locations, isOld)
	}
	return err
}
