package store

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren/dataplane/backingqueue/pack"
	"warren/dataplane/backingqueue/record"
	"warren/dataplane/large"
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
	var messages []pack.Message
	payloads := make([]byte, 0, size)
	for _, p := range sources {
		err := s.readAlive(p.Pack, func(l record.Location, payload []byte) {
			payloads = large.Append(payloads, payload)
			messages = append(messages, pack.Message{Location: l, File: p.ID, Payload: payloads[len(payloads)-len(payload):]})
		})
		if err != nil {
			return false, err
		}
	}
	return true, s.writePack(messages)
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

// writePack moves messages to a new pack, for which room was promised.
func (s *Store) writePack(messages []pack.Message) error {
	if len(messages) == 0 {
		return nil
	}
	id, locations, err := s.packs.Write(messages, func(bytes int64) { s.space.moving.Store(max(0, s.space.moving.Load()-bytes)) })
	if err == nil {
		s.relocate(id, locations, func(i int) (file, off uint32) { return messages[i].File, messages[i].Off })
	}
	return err
}

// readAlive visits the messages that are alive in a pack, and condemns those that are damaged. A payload is valid during the call.
func (s *Store) readAlive(p record.Pack, visit func(l record.Location, payload []byte)) error {
	locations, complete, err := s.packs.Locations(p)
	if err != nil {
		return err
	}
	var alive []record.Location
	owners := map[*queue]bool{}
	s.eachLocked(locations, func(q *queue, i int) {
		if it, ok := q.idx.get(locations[i].Seq); ok && it.file == p.ID && it.off == locations[i].Off {
			alive = append(alive, locations[i])
			owners[q] = true
		}
	})
	var holes []record.Hole // each from one whole record to the next
	end, damaged := int64(0), !complete
	err = s.packs.Read(p, alive, func(l record.Location, payload []byte) {
		if payload == nil {
			damaged = true
			return
		}
		if damaged && end < int64(l.Off) {
			holes = append(holes, record.Hole{From: end, To: int64(l.Off)})
		}
		end, damaged = l.End(), !complete
		visit(l, payload)
	})
	if damaged {
		holes = append(holes, record.Hole{From: end, To: p.Size})
	}
	if err != nil || len(holes) == 0 {
		return err
	}
	s.packs.MarkDamaged(p.ID)
	if !complete {
		return s.condemnIn(p.ID, holes, s.all())
	}
	return s.condemnIn(p.ID, holes, slices.Collect(maps.Keys(owners)))
}
