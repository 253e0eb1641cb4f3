package store

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/must"
)

func TestRemovedMessagesOutlastTheirFilesAndRestarts(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(500, 1, 2, 3)
		r.traffic(4)
		r.remove(1, backingqueue.Purged)
		r.remove(2, backingqueue.Expired)
		at := evenNow()
		r.wantFound("in the store's packs", 1, 1, 500)
		r.remove(3, 0)
		r.traffic(8)
		for _, when := range []string{"on the shelf", "after a restart"} {
			r.wantFound(when, 1, 1, 500)
			r.wantFound(when, 2, 1, 500)
			r.wantFound(when, 3, 1, 0)
			if n := len(r.found(2, backingqueue.ByOperator)); n > 0 || r.queue(1).Stats().Messages > 0 || !r.knows(1, backingqueue.Expired, at) {
				t.Errorf("%s, %d expired messages count as purged, the queue is not empty, or the time is unknown", when, n)
			}
			r.reopen()
		}
		if r.knows(1, backingqueue.Acknowledged, at) {
			t.Error("the node vouches for acknowledged messages, which the queue does not keep")
		}
		time.Sleep(time.Hour)
		r.wantFound("after the keeping time", 1, 1, 0)
		time.Sleep(2 * time.Minute)
		if u := r.s.Removed().Usage(); u != (removed.Usage{}) || r.shelfHas("<001/") {
			t.Errorf("after the keeping time, the shelf has %+v in %v", u, r.shelfFiles())
		}
	})
}

func TestFewRemovedMessagesDoNotHoldWholeFiles(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		for range 10 {
			r.publish(3, 1)
			r.remove(1, backingqueue.Rejected)
			r.traffic(1)
		}
		r.traffic(4)
		r.wantFound("after sieving", 1, 1, 30)
		if bytes := r.s.Removed().Bytes(); bytes == 0 || bytes > 31*(testMessageSize+100) {
			r.t.Errorf("30 messages take %d bytes", bytes)
		}
		r.reopen()
		r.wantFound("after a restart", 1, 1, 30)
	})
}

func TestNothingIsKeptBeforeTheStoreIsToldTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &shelfRig{queues: map[backingqueue.ID]backingqueue.Queue{}, bytes: 1 << 30}
		r.rig, _ = smallDisk(t)
		r.forgets.Store(new([]removed.Forget))
		r.publish(10, 1)
		r.remove(1, backingqueue.Purged)
		at := evenNow()
		r.traffic(4)
		if slices.Contains(r.files("data"), "removed") {
			t.Error("the store has a directory for removed messages")
		}
		r.begin()
		if r.wantFound("later", 1, 1, 0); r.knows(1, backingqueue.Purged, at) || !r.knows(1, backingqueue.Purged, evenNow()) {
			t.Error("the node must vouch for the time since it was told, and for no other")
		}
	})
}

func TestPurgeSurvivesAPowerFailureAndOtherRemovalsBecomeUnknown(t *testing.T) {
	for seed := range uint64(20) {
		withShelf(t, 200<<20, func(r *shelfRig) {
			r.publish(300, 1, 2)
			r.traffic(int(seed % 5))
			r.remove(1, backingqueue.Purged)
			r.remove(2, backingqueue.Expired)
			at := evenNow()
			time.Sleep(time.Duration(seed/5) * 400 * time.Millisecond)
			r.powerFailure(seed)
			r.queue(1)
			r.queue(2)
			r.traffic(4)
			r.wantFound("after a power failure", 1, 1, 300)
			if !r.knows(1, backingqueue.Purged, at) {
				t.Errorf("seed %d: the time of the purge is unknown", seed)
			}
			if n := len(r.found(2, backingqueue.AnyCause)); n < 300 && r.knows(2, backingqueue.Expired, at) {
				t.Errorf("seed %d: the node has %d of 300 expired messages, and vouches for the time", seed, n)
			}
		})
	}
}

func TestPurgeSurvivesAPowerFailureWhileItsFileIsShelved(t *testing.T) {
	for seed := range uint64(12) {
		withShelf(t, 200<<20, func(r *shelfRig) {
			r.publish(600, 1)
			r.traffic(int(seed%2) * 4) // turns the journal files into packs
			var renamed atomic.Bool
			r.fs.Fault(func(op memfs.Op) error {
				if op.Kind == memfs.OpSyncDir && renamed.Load() {
					return unix.EIO
				}
				renamed.Store(renamed.Load() || op.Kind == memfs.OpRename)
				return nil
			})
			r.remove(1, backingqueue.Purged)
			time.Sleep(3 * time.Second)
			if r.s.Removed().Bytes() == 0 {
				t.Fatalf("seed %d: no file is shelved", seed)
			}
			r.powerFailure(seed)
			r.queue(1)
			r.traffic(2)
			r.wantFound("after the power failure", 1, 1, 600)
		})
	}
}

func TestPurgeThatACrashHasUndoneIsNotFound(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(10, 1)
		r.fs.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpSync && strings.HasSuffix(op.Path, ".journal") {
				return unix.EIO
			}
			return nil
		})
		_, err := r.queue(1).RemoveAndKeep([]backingqueue.Range{{First: 1, Last: 10}}, backingqueue.Removal{
			Cause: backingqueue.Purged, At: evenNow(), EpochOf: func(uint64) uint64 { return 1 },
		})
		must.Succeed(t, err)
		_ = r.s.j.Flush()
		r.powerFailure(1)
		if r.wantFound("after the crash", 1, 1, 0); r.queue(1).Stats().Messages != 10 {
			t.Errorf("the queue has %d messages", r.queue(1).Stats().Messages)
		}
	})
}

func TestQueueThatRemovesTheMostGivesUpItsOldest(t *testing.T) {
	withShelf(t, 400<<20, func(r *shelfRig) {
		r.bytes = 6 << 20
		r.reopen()
		r.publish(3000, 1) // twice the bound
		r.publish(100, 2)
		r.remove(1, backingqueue.Purged)
		r.remove(2, backingqueue.Rejected)
		began := evenNow()
		for range 30 {
			r.publish(256, 3)
			r.remove(3, backingqueue.OverLength)
			time.Sleep(2 * time.Second)
		}
		r.traffic(12)
		r.wantFound("beside a queue that drops", 1, 1, 3000)
		r.wantFound("beside a queue that drops", 2, 1, 100)
		dropped := r.found(3, backingqueue.AnyCause)
		if len(dropped) < 256 || len(dropped) > 6*256 || dropped[len(dropped)-1] != 30*256 {
			t.Errorf("%d dropped messages are kept", len(dropped))
		}
		if r.knows(3, backingqueue.OverLength, began) || !r.knows(2, backingqueue.Rejected, began) {
			t.Error("only the queue that has given messages up must have an unknown time")
		}
	})
}

func TestRemovedMessagesGiveWayBeforeTheAlarm(t *testing.T) {
	capacity := func(purged int) (accepted int) {
		withShelf(t, 60<<20, func(r *shelfRig) {
			r.publish(purged, 1)
			r.remove(1, backingqueue.Purged)
			at := evenNow()
			r.traffic(4)
			r.wantFound("with room", 1, 1, uint64(purged))
			for ; r.free() >= 8<<20; accepted += 20 {
				if r.low.Load() > 0 {
					t.Fatalf("the disk is low while %d bytes are kept", r.s.Removed().Bytes())
				}
				r.publish(20, 2)
			}
			if r.s.Removed().Bytes() > 0 || purged > 0 && r.knows(1, backingqueue.Purged, at) {
				t.Errorf("during the alarm, %d bytes are kept, or the node vouches for the purge", r.s.Removed().Bytes())
			}
			r.remove(2, backingqueue.Purged)
			time.Sleep(time.Second)
			if n := len(r.found(2, backingqueue.AnyCause)); r.free() < 12<<20 || n < accepted/2 {
				t.Errorf("after a purge during the alarm, %d bytes are free, and %d of %d messages are kept", r.free(), n, accepted)
			}
		})
		return accepted
	}
	if with, without := capacity(8000), capacity(0); with < without-300 {
		t.Errorf("a disk with a kept purge takes %d messages, and an empty one %d", with, without)
	}
}

func TestRemovedMessagesCountAsFree(t *testing.T) {
	for name, needsRoom := range map[string]func(r *shelfRig) bool{
		"a synchronisation": func(r *shelfRig) bool { return r.s.CanSpare(25 << 20) },
		"a large message": func(r *shelfRig) bool {
			_, err := r.queue(2).Append(testEntry(1, 30<<20))
			return err == nil && r.s.j.Flush() == nil
		},
		"a refused write": func(r *shelfRig) bool { return r.s.MakeRoom() && r.s.Removed().Bytes() == 0 && r.low.Load() == 0 },
	} {
		withShelf(t, 60<<20, func(r *shelfRig) {
			r.publish(8000, 1)
			r.remove(1, backingqueue.Purged)
			if r.traffic(4); r.free() > 25<<20 || !needsRoom(r) {
				t.Errorf("%s finds no room beside %d kept bytes", name, r.s.Removed().Bytes())
			}
		})
	}
}

func TestForgottenMessagesCannotBeReadAndLeaveTheDisk(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(300, 1, 2, 2, 2, 2, 2, 3)
		r.remove(1, backingqueue.Purged)
		r.remove(2, backingqueue.Purged)
		r.remove(3, 0)
		r.traffic(4)
		if !r.shelfHas("<001/") || !r.shelfHas("<003/") {
			t.Fatal("the shelf lacks the files")
		}
		r.forgets.Store(&[]removed.Forget{{Number: 1, Queue: removed.Queue{VHost: "/", Name: "q1"}, Until: evenNow()}})
		r.wantFound("at once", 1, 1, 0)
		time.Sleep(10 * time.Second)
		r.forgets.Store(new([]removed.Forget))
		r.publish(5, 1)
		r.remove(1, backingqueue.Purged)
		r.reopen()
		r.wantFound("after a later purge", 1, 301, 305)
		r.wantFound("after another queue was forgotten", 2, 1, 1500)
		if r.shelfHas("<001/") || r.shelfHas("<003/") {
			t.Error("forgotten or consumed messages are still on the shelf")
		}
	})
}

func TestFailureOfTheShelfDoesNotEndTheStore(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(600, 1)
		r.fs.Fault(func(op memfs.Op) error {
			if strings.Contains(op.Path, "/removed") || strings.Contains(op.Path, journal.ShelvedSuffix) {
				return unix.EIO
			}
			return nil
		})
		r.remove(1, backingqueue.Purged)
		at := evenNow()
		r.traffic(6)
		r.fs.Fault(nil)
		if n := len(r.found(1, backingqueue.AnyCause)); r.s.j.Err() != nil || n < 600 && r.knows(1, backingqueue.Purged, at) {
			t.Errorf("the store says %v, and vouches for a purge of which it has %d messages", r.s.j.Err(), n)
		}
	})
}

func TestDamagedNotesBecomeUnknown(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(10, 1)
		r.remove(1, backingqueue.Purged)
		at := evenNow()
		r.stop()
		for _, name := range r.files("data/removed") {
			if strings.HasSuffix(name, ".notes") {
				must.Succeed(t, r.fs.FlipBit("data/removed/"+name, 30, 1))
			}
		}
		r.start()
		r.begin()
		if r.queue(1); r.knows(1, backingqueue.Purged, at) {
			t.Error("the node vouches for a purge whose notes are damaged")
		}
	})
}

func TestMarksOfAReplayAreDurable(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		must.Succeed(t, r.s.Removed().View(func(v *removed.View) error {
			return v.MarkReplayed(1, []removed.Position{{Epoch: 1, Seq: 2}, {Epoch: 1, Seq: 5}, {Epoch: 2, Seq: 5}, {Epoch: 2, Seq: 9}})
		}))
		r.powerFailure(1)
		must.Succeed(t, r.s.Removed().View(func(v *removed.View) error {
			marked := v.Replayed(1, removed.Position{Epoch: 1, Seq: 3}, removed.Position{Epoch: 2, Seq: 8})
			if got := fmt.Sprint(marked); got != "map[1:{5} 2:{5}]" {
				t.Errorf("marked are %s", got)
			}
			return nil
		}))
	})
}

func TestQueueThatRemovesNowAndThenKeepsNothingForGood(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		for range 6 {
			r.publish(1, 1)
			r.remove(1, backingqueue.Rejected)
			r.traffic(3)
			time.Sleep(40 * time.Minute)
		}
		if n := r.s.Removed().Usage().Messages; n > 2 || r.shelfHas("<001/0000000003>") {
			t.Errorf("after four keeping times, the shelf counts %d messages, or has an old body", n)
		}
		r.wantFound("after four keeping times", 1, 6, 6)
	})
}

func TestForgottenBytesDoNotReachTheShelfLater(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(50, 1, 2, 2, 2, 2)
		r.remove(1, backingqueue.Purged)
		r.forgets.Store(&[]removed.Forget{{Number: 1, Queue: removed.Queue{ID: 1}, Until: evenNow()}})
		time.Sleep(10 * time.Second)
		r.reopen()
		r.remove(2, backingqueue.Purged)
		r.traffic(4)
		if r.wantFound("beside a forgotten queue", 2, 1, 200); r.shelfHas("<001/") {
			t.Error("the forgotten messages are on the shelf")
		}
	})
}

func TestOrderForAQueueOfOtherNodesCopiesNothing(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(1000, 1)
		r.remove(1, backingqueue.Purged)
		r.traffic(4)
		before := r.files("data/removed")
		r.forgets.Store(&[]removed.Forget{{Number: 1, Queue: removed.Queue{ID: 7}, Until: evenNow()}})
		time.Sleep(10 * time.Second)
		if after := r.files("data/removed"); !slices.Equal(after, before) {
			t.Errorf("the shelf had %v, and has %v", before, after)
		}
	})
}

func TestPurgeWhoseNotesFindNoRoomIsUnknownAfterACrash(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(10, 1)
		time.Sleep(10500 * time.Millisecond) // between two rounds of the tending
		var refusals atomic.Int32
		r.fs.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpWrite && strings.Contains(op.Path, "/removed/") && refusals.Add(1) <= 2 {
				return unix.ENOSPC
			}
			return nil
		})
		r.remove(1, backingqueue.Purged)
		at := evenNow()
		r.powerFailure(1)
		if r.queue(1); len(r.found(1, backingqueue.AnyCause)) == 10 || r.knows(1, backingqueue.Purged, at) {
			t.Error("the notes were written, or the node vouches for a purge without them")
		}
	})
}

func TestOneFailedReadCostsNoNotes(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		r.publish(10, 1)
		r.remove(1, backingqueue.Purged)
		r.restart()
		var reads atomic.Int32
		r.fs.Fault(func(op memfs.Op) error {
			if strings.HasSuffix(op.Path, ".notes") && reads.Add(1) == 1 {
				return unix.EIO
			}
			return nil
		})
		r.begin()
		if r.wantFound("after a failed read", 1, 1, 10); reads.Load() < 2 {
			t.Error("no read has failed")
		}
	})
}

func TestNewCopyDoesNotVouchForEarlierTimesAfterACrash(t *testing.T) {
	withShelf(t, 200<<20, func(r *shelfRig) {
		earlier := evenNow()
		time.Sleep(2 * time.Minute)
		mirror, _ := r.open(1)
		mirror.NoteKeeping(backingqueue.Keeping{Keep: backingqueue.KeepUnconsumed, At: evenNow()})
		r.flush()
		r.powerFailure(1)
		if r.knows(1, backingqueue.Purged, earlier) {
			t.Error("the node vouches for a time before it had a copy")
		}
	})
}

func TestReplayThatNeedsSpaceTakesItFromWhatItHasReplayed(t *testing.T) {
	withShelf(t, 60<<20, func(r *shelfRig) {
		r.publish(500, 3)
		r.remove(3, backingqueue.Purged)
		r.traffic(2)
		const messages, batch = 7000, 100
		r.publish(messages, 1)
		r.remove(1, backingqueue.Purged)
		r.traffic(4)
		for after := (removed.Position{}); after.Seq < messages; r.publish(batch, 2) {
			must.Succeed(t, r.s.Removed().View(func(v *removed.View) error {
				page, err := v.List(removed.Filter{Queue: 1, Causes: backingqueue.AnyCause, When: removed.Interval{Until: removed.Forever}}, after, batch)
				if len(page) != batch || page[batch-1].Seq != after.Seq+batch {
					t.Fatalf("messages behind %d were given up before their replay: %v", after.Seq, err)
				}
				var positions []removed.Position
				for _, m := range page {
					positions, after = append(positions, m.Position), m.Position
				}
				return v.MarkReplayed(1, positions)
			}))
		}
		if r.wantFound("beside a replay", 3, 1, 500); len(r.found(1, backingqueue.AnyCause)) == messages {
			t.Error("the replay has needed no space")
		}
	})
}

func TestMessagesThatWereGivenUpAreUnknownAfterACrash(t *testing.T) {
	for name, c := range map[string]struct {
		diskBytes  int64
		stateFails bool
	}{
		"beyond their share of the disk": {diskBytes: 20 << 20},
		"on a full disk":                 {diskBytes: 14 << 20, stateFails: true},
	} {
		t.Run(name, func(t *testing.T) {
			withShelf(t, 60<<20, func(r *shelfRig) {
				r.publish(600, 1)
				r.remove(1, backingqueue.Rejected)
				at := evenNow()
				r.traffic(4)
				time.Sleep(3*time.Minute + time.Second) // the log ahead forgets the removal, and STATE has just been written
				r.wantFound("with room", 1, 1, 600)
				r.fs.Fault(func(op memfs.Op) error {
					if c.stateFails && op.Kind == memfs.OpWrite && strings.Contains(op.Path, "STATE") {
						return unix.ENOSPC
					}
					return nil
				})
				r.fs.Limit(c.diskBytes)
				r.free()
				time.Sleep(time.Second)
				if kept := r.s.Removed().Bytes(); kept > 2<<20 {
					t.Fatalf("%d bytes are kept on a disk that has no room for them", kept)
				}
				r.powerFailure(1)
				if r.queue(1); r.knows(1, backingqueue.Rejected, at) {
					t.Errorf("the node vouches for 600 messages, and has %d", len(r.found(1, backingqueue.AnyCause)))
				}
			})
		})
	}
}
