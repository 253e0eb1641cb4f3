package store

import "time"

// This file decides when the disk alarm, which blocks publishers, begins and ends. The free space of a full disk moves around the limit
// with every write and every deleted file. If the alarm followed each of these moves, it would block and unblock all publishers many times
// a second.

// alarmSettleTime is how long the free space must stay above the limit to end a disk alarm, if the free space does not reach the margin.
const alarmSettleTime = 3 * time.Second

// diskAlarm is the state of the disk alarm. The zero value says that there is no alarm.
type diskAlarm struct {
	on         bool
	aboveSince time.Time // since when the free space has been above the limit; zero while it is below the limit
}

// after returns the state after a measurement at the time now. The alarm begins when less than limit is free. It ends when the free space
// exceeds the limit by margin, or has stayed above the limit for alarmSettleTime.
func (a diskAlarm) after(free, limit, margin int64, now time.Time) diskAlarm {
	switch {
	case free < limit:
		return diskAlarm{on: true}
	case !a.on || free-limit >= margin:
		return diskAlarm{}
	case a.aboveSince.IsZero():
		return diskAlarm{on: true, aboveSince: now}
	case now.Sub(a.aboveSince) >= alarmSettleTime:
		return diskAlarm{}
	}
	return a
}

// alarmMargin returns how many bytes beyond the limit end a disk alarm at once.
func (d *space) alarmMargin() int64 { return d.floor / 2 }

// effectiveAlarmLimit returns the free space below which the disk alarm begins: normally d.alarm, which is at least twice the floor. The
// largest refused message (d.wanted) raises that limit until the message fits.
func (d *space) effectiveAlarmLimit() int64 { return max(d.alarm(), d.floor+d.wanted.Load()) }

// spareFloors is the free space, in multiples of the floor, that background work must leave above the alarm's limit. It covers what the
// journal allocates in one step, and leaves some room for publishers.
const spareFloors = 4

// CanSpare reports whether the disk can take n more bytes and still stay clear of its alarm. Work that can wait asks before it
// writes. Nothing is reserved. Before the answer is no, the disk is measured again, so the call may wait for the disk.
func (s *Store) CanSpare(n int64) bool { return s.staysAboveAlarm(n, spareFloors) }

// CanRelocate is CanSpare for n bytes that move from a quarantined set to a queue on this disk, so that their old place is freed soon
// afterwards. Such work is what relieves a tight disk, so it must not wait for room. It goes on during the alarm, and may use the room that
// CanSpare leaves for publishers. Just above the alarm's limit it gets an overdraft: that many bytes count as free until the set is removed
// or the disk has room again, so that the work raises no alarm.
func (s *Store) CanRelocate(n int64) bool {
	d := &s.space
	if s.staysAboveAlarm(n, 1) { // unless the answer is yes, this has measured the disk
		return true
	}
	if d.missing.Load() > 0 && d.free.Load() < d.alarm() {
		return s.freeAfter(n) >= d.floor+d.floor/4 // messages are refused at the floor
	}
	lacking := d.alarm() + d.floor - s.freeAfter(n)
	if n > d.floor || lacking > s.maxOverdraft() {
		return false
	}
	d.overdraft.Store(max(d.overdraft.Load(), lacking))
	return s.measure() == nil
}

// maxOverdraft is enough to relocate one file of a set, as far as the alarm then still begins before messages are refused at the floor.
func (s *Store) maxOverdraft() int64 {
	d := &s.space
	return min(s.o.JournalFileSize+2*d.floor, d.alarm()-d.floor-d.floor/4)
}

// freeAfter returns the free space that is left if n more bytes are written. space.left is how much messages may still take above the
// floor, and PreallocatedBytes is what the journal has allocated and not written.
func (s *Store) freeAfter(n int64) int64 {
	return s.space.left.Load() + s.space.floor - s.j.PreallocatedBytes() - n
}

// staysAboveAlarm reports whether the free space stays so many floors above the alarm's limit if n more bytes are written.
func (s *Store) staysAboveAlarm(n, floors int64) bool {
	d := &s.space
	fits := func() bool { return s.freeAfter(n) >= d.alarm()+floors*d.floor }
	if fits() || (s.measureFor(n+floors*d.floor) == nil && fits()) {
		return true
	}
	if !d.limitExceedsDisk() {
		s.giveUpKept(0) // the work that asks needs the space more
	}
	return false
}

// updateBytesToEndAlarm computes how many more bytes must become free to end the disk alarm. If the alarm is still on although the free space is
// above the limit, the result includes the margin, so that a purge of that size ends the alarm without the wait for alarmSettleTime. The
// caller holds space.mu.
func (s *Store) updateBytesToEndAlarm() {
	d := &s.space
	free, goal := d.free.Load(), d.effectiveAlarmLimit()
	if d.alarmState.on && free >= goal {
		goal += d.alarmMargin()
	}
	// The store may assume a quota, which hides some of the space that the file system reports as free. It stops assuming the quota once
	// ample room is free below it. From then on, the hidden space counts too.
	belowQuota := min(goal, s.ampleRoom()) - free
	onDisk := goal - free - d.quota.hidden.Load()
	d.missing.Store(max(0, belowQuota, onDisk))
}

// updateAlarm updates the disk alarm from the last measurement. It returns the free space, and the free space that is needed to end
// the alarm, which is 0 if there is no alarm.
func (s *Store) updateAlarm() (free, toEnd int64) {
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	free, limit := d.free.Load(), d.effectiveAlarmLimit()
	d.alarmState = d.alarmState.after(free, limit, d.alarmMargin(), time.Now())
	s.updateBytesToEndAlarm()
	switch {
	case !d.alarmState.on:
		return free, 0
	case free < limit:
		return free, limit
	}
	return free, limit + d.alarmMargin()
}
