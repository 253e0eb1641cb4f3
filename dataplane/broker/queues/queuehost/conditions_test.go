package queuehost

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/mirror"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/state"
)

// This file tests the conditions under which a copy moves, is repaired, is trusted or is read.

func TestAttachShowsActivityOnlyWithPublishersOrConsumers(t *testing.T) {
	both := &protocol.Attach{Origins: make([]protocol.AttachOrigin, 1), Consumers: make([]protocol.Consumer, 1)}
	wantEqual(t, "activity", []bool{showsClientActivity(&protocol.Attach{}), showsClientActivity(both)}, []bool{false, true})
}

func TestEmptyStoreIsACompleteCopyOnlyIfNothingElseExplainsIt(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.synced(q, 1)
		w.kill(a)
		st, err := store.Open(store.Options{Dir: "/data", FS: newDisk(), Passive: true})
		w.must(err)
		defer func() { w.must(st.Close()) }()
		for i, c := range []struct {
			name   string
			change func(c *queueCopy)
			want   bool
		}{
			{"the store cannot tell since when it is complete", func(*queueCopy) {}, false},
			{"nothing explains it", func(*queueCopy) { st.Begin(1, 0) }, true},
			{"the record does not vouch for it", func(c *queueCopy) { c.host.cfg.Self.Name = "b" }, false},
			{"the queue is transient", func(c *queueCopy) { c.q.Durable = false }, false},
			{"the node has run on another store", func(c *queueCopy) { c.host.cfg.OutdatedBefore = func() uint64 { return 1 << 60 } }, false},
			{"the queue was undeleted", func(c *queueCopy) { c.q.Undeletions = 1 }, false},
			{"it has stored something", func(c *queueCopy) { w.storeMeta(st, c.id) }, false},
			{"it was set aside", func(c *queueCopy) {
				w.storeMeta(st, c.id)
				_, err := st.SetAside(c.id)
				w.must(err)
			}, false},
		} {
			own := loneCopy()
			own.id, own.q = backingqueue.ID(100+i), new(*w.record(q))
			own.host.cfg.Self, own.host.cfg.Store = a.id, st
			own.durable.Store(true) // keeps the store from posting to an actor that does not exist
			c.change(own)
			_, err := own.openStore()
			w.must(err)
			wantEqual(t, "the copy is complete if "+c.name, own.unwritten, c.want)
			w.must(own.store.Close())
		}
	})
}

// storeMeta makes a closed queue in a store that holds only a meta.
func (w *world) storeMeta(st *store.Store, id backingqueue.ID) {
	q, _, err := st.Open(id, backingqueue.Options{Durable: true})
	w.must(err)
	_, err = q.SetMeta([]byte{1})
	w.must(errors.Join(err, q.Close()))
}

func TestReadingIsValidOnlyInItsTermAndOnItsUndamagedStore(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.mirroredQueue(1)
		reading := func(c *queueCopy) *storeReading {
			r := &storeReading{c: c, store: c.replica.Store()}
			r.horizon.Epoch = c.q.Epoch
			return r
		}
		w.nodes[1].inCopy(q, func(c *queueCopy) { wantEqual(t, "valid at a mirror", reading(c).isStillValid(), false) })
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			wantEqual(t, "the master serves", reading(c).masterServes(), true)
			otherStore, otherTerm := reading(c), reading(c)
			otherStore.store = nil
			otherTerm.horizon.Epoch++
			wantEqual(t, "of another store and another term", []bool{otherStore.masterServes(), otherTerm.masterServes()}, []bool{false, false})
			c.damage.reported.Store(true)
			wantEqual(t, "valid after damage", reading(c).isStillValid(), false)
			c.damage.reported.Store(false)
		})
	})
}

func TestMasterIsHandedToThePreferredMirrorUnlessAMoveToItHasFailed(t *testing.T) {
	for _, c := range []struct{ preferred, abandonedTo, want string }{{"c", "", "c"}, {"c", "c", "b"}, {"c", "b", "c"}} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			q := w.mirroredQueue(1)
			w.nodes[0].inCopy(q, func(own *queueCopy) {
				if h := &own.moves.handover; c.abandonedTo != "" {
					h.abandoned, h.abandonedTo, h.abandonedEpoch = "no receipt", c.abandonedTo, own.q.Epoch
				}
				wantEqual(t, "error", own.moves.handOverTo(c.preferred, own.host.takesMasters), nil)
			})
			w.until("the master has moved", func() bool { return w.record(q).Master != w.nodes[0].id.Name })
			wantEqual(t, "master", w.record(q).Master, c.want)
		})
	}
}

func TestHandoverIsUnderWayDuringAMoveOrAStop(t *testing.T) {
	got := []bool{(&handover{}).underWay(), (&handover{to: "b"}).underWay(), (&handover{nodeStopping: true}).underWay()}
	wantEqual(t, "under way", got, []bool{false, true, true})
}

func TestMasterWithOutdatedMetadataDoesNotAct(t *testing.T) {
	var stale atomic.Bool
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.mirroredQueue(1)
		for _, c := range []struct{ leased, stale, want bool }{{true, true, false}, {false, false, false}, {true, false, true}} {
			a.lease(w.nodes[1], c.leased)
			stale.Store(c.stale)
			a.inCopy(q, func(own *queueCopy) { wantEqual(t, "it may act", own.leases.check(), c.want) })
		}
	}, func(c *Config) { c.MetadataStale = stale.Load })
}

func TestFurtherRecordDoesNotLengthenTheWaitOfAFallback(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		b := w.nodes[1]
		q := w.mirroredQueue(1)
		for _, step := range []struct {
			pause     time.Duration
			proposals int
		}{{b.host.cfg.RecoveryWait - time.Second, 0}, {time.Second, 1}} {
			b.inCopy(q, func(c *queueCopy) {
				c.entry.stop()
				c.entry.proposeFallbackPromotion()
			})
			time.Sleep(step.pause)
			synctest.Wait()
			wantEqual(t, "proposals", proposed[*state.PromoteMirror](w), step.proposals)
		}
	})
}

func TestPurgeIsRecordedOnlyIfACopyCouldUndoIt(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.mirroredQueue(1)
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			wantEqual(t, "number of a purge that needs no record", c.RecordPurge(), 0)
			c.dismissReserve()
			wantEqual(t, "it dismisses a reserve that does not exist", c.pending(taskDismissReserve), false)
		})
	})
}

func TestSuspendedMasterStaysMasterUntilItIsDeposed(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 1)
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			env{c}.Resigned(mirror.Suspended)
			wantEqual(t, "master during a move", c.master.Load(), true)
			env{c}.Resigned(mirror.Deposed)
			wantEqual(t, "master afterwards", c.master.Load(), false)
			wantEqual(t, "its figures are known", c.figures().Known, false)
		})
	})
}

func TestPoisonMessageIsNamed(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		a.consume(q, origin.Consume{Tag: "c"})
		synctest.Wait()
		id := a.deliveries(q)[0].ID
		a.attachment(q).do(func(core *origin.Attachment) { core.Requeue(channel, []uint64{id}) })
		wantEqual(t, "position", w.figures(q).ConsumerProgress.PoisonSeq, 1)
	})
}

func TestOnlyTheLatestPurgeIsProposedAgainAfterAFailure(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 1)
		w.Fail(func(state.Command) error { return errors.New("no leader") })
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			c.notePurge(1, &state.NotePurge{Queue: c.q.ID})
			c.notePurge(2, &state.NotePurge{Queue: c.q.ID})
		})
		time.Sleep(retryPause * 3 / 2)
		wantEqual(t, "proposals", proposed[*state.NotePurge](w), 3)
	})
}

// A ring that clients have used stays watched as such while it is busy. One that they have not is watched less often.
func TestBusyRingKeepsHowItIsWatched(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", patientlyMirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		heal := w.nodes[1].disk.hang()
		defer heal()
		a.publish(q, "waits")
		time.Sleep(11 * time.Second) // the publish gives the copy priority for ten seconds
		a.inCopy(q, func(c *queueCopy) {
			for before, want := range map[watchLevel]watchLevel{notWatched: watchedUnused, watchedUsed: watchedUsed} {
				c.stall.setWatchLevel(before)
				c.stall.endBatch()
				wantEqual(t, "how it is watched", c.stall.watchLevel, want)
			}
		})
	})
}

func TestMasterThatWaitsForOldLeasesAwaitsItsRing(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		q := w.mirroredQueue(1)
		for _, n := range w.nodes[1:] {
			n.set(func(n *node) { n.granted = time.Now().Add(time.Second) })
		}
		w.kill(w.nodes[0])
		next := w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.id.Name == w.record(q).Master })]
		time.Sleep(time.Second / 2)
		wantEqual(t, "nodes that the promotion awaits", len(next.host.AwaitedNodes()), 2)
		w.synced(q, 2)
		w.until("no node is awaited", func() bool { return next.host.AwaitedNodes() == nil })
	})
}

func TestFiguresOfAnEmptyQueueAreNotCachedWhileItsRatesChange(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		a.get(q)
		a.inCopy(q, func(c *queueCopy) {
			c.cacheIdleFigures()
			wantEqual(t, "cached figures", c.idle.Load(), nil)
		})
	})
}

func TestCopyThatWasNeverWrittenSaysSoOnceAndWaitsForTheOthers(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.mirroredQueue(1)
		w.kill(w.nodes...)
		w.nodes[1].disk = newDisk()
		st, err := store.Open(store.Options{Dir: "/data", FS: w.nodes[1].disk, Passive: true})
		w.must(err)
		st.Begin(1, 0)
		w.must(st.Close())
		w.restart(1)
		w.until("the record knows", func() bool { return w.record(q).IsUnwritten("b") })
		time.Sleep(time.Second)
		wantEqual(t, "reports", proposed[*state.MirrorUnsynchronised](w), 1)
		wantEqual(t, "status", w.record(q).Status, state.QueueDown)
	})
}

func TestPublishWaitsForConsumersAfterAPlannedMoveRatherThanOverflow(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", `{"ha-mode":"all","max-length":1}`)
		q := w.declare(a, "q")
		w.synced(q, 2)
		a.consume(q, origin.Consume{Tag: "c", Prefetch: 1})
		w.fill(a, q, 1)
		a.inCopy(q, func(c *queueCopy) { wantEqual(t, "error", c.moves.to("b"), nil) })
		w.until("b is master", func() bool { return w.isActingMaster(q) == b })
		w.fill(a, q, 1)
		a.publish(q, "one too many")
		time.Sleep(100 * time.Millisecond)
		wantEqual(t, "publishes that wait", w.figures(q).PublishesWaiting, 1)
	})
}

func TestRejectionsAreUnansweredOnlyIfNoConsumerHasRejected(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 13)
		for range 13 {
			time.Sleep(5 * time.Second)
			a.reject(q)
		}
		if run := w.figures(q).Rejections; run == nil || run.Unanswered {
			t.Errorf("the run of rejections is %+v, want an answered one", run)
		}
	})
}

func TestOnlyABatchAboveTheLimitNeedsMemory(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			c.permits.room[forSync].ticket = &memory.Ticket{} // the copy waits for the pool
			for above, want := range []mirror.Verdict{mirror.Proceed, mirror.Pause} {
				wantEqual(t, "verdict", c.transfers.Admit(mirror.Transfer{Run: 1}, c.host.cfg.MirrorLimits.BatchBytes+above), want)
			}
			c.permits.room[forSync].ticket = nil
		})
	})
}
