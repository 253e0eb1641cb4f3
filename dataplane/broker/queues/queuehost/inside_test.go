package queuehost

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/mirror"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file tests single decisions of a running copy, in the copy's own goroutine.

// inCopy calls f in the actor of this node's copy of a queue, once nothing else goes on.
func (n *node) inCopy(id backingqueue.ID, f func(c *queueCopy)) {
	n.w.t.Helper()
	synctest.Wait()
	c := n.host.copy(id)
	n.w.must(c.actor.Do(n.w.t.Context(), func() { f(c) }))
}

// withRecord calls f while the copy has a changed record.
func (c *queueCopy) withRecord(change func(q *state.Queue), f func()) {
	was, changed := c.q, *c.q
	changed.Members = slices.Clone(was.Members)
	change(&changed)
	c.q = &changed
	f()
	c.q = was
}

// mirroredQueue declares a queue on the first node that all nodes mirror, and fills it.
func (w *world) mirroredQueue(messages int) backingqueue.ID {
	w.t.Helper()
	w.SetPolicy("^q$", mirrored)
	q := w.declare(w.nodes[0], "q")
	w.synced(q, len(w.nodes))
	w.fill(w.nodes[0], q, messages)
	return q
}

func TestFiguresAndRemovalCountMessagesInEveryState(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 9)
		a.consume(q, origin.Consume{Tag: "c", Prefetch: 2})
		a.inCopy(q, func(c *queueCopy) {
			// The dead letter is not sent, because the disk does not store what precedes it.
			t.Cleanup(a.disk.hang())
			retry := queue.Retry{Attempts: unmarked{}, Returned: true, Min: 9000, Max: 9000}
			c.process.Configure(queue.Settings{DeadLetter: true, KeepLetters: true, CountDeliveries: true, Retry: retry})
		})
		held := a.deliveries(q)
		a.publish(q, "unconfirmed")
		a.attachment(q).do(func(core *origin.Attachment) {
			core.Requeue(channel, []uint64{held[0].ID})
			core.Reject(channel, []uint64{held[1].ID})
		})
		a.inCopy(q, func(c *queueCopy) {
			f := c.figures()
			got := []uint64{f.Messages, f.MessagesReady, f.MessagesUnacknowledged, f.MessagesDelayed, f.MessagesDLX}
			wantEqual(t, "all, ready, unacknowledged, delayed and dead", got, []uint64{10, 6, 2, 1, 1})
			stats := c.store.Stats()
			wantEqual(t, "memory", int64(f.Memory), stats.IndexBytes+stats.BytesRAM)
			wantEqual(t, "footprint", int64(f.Footprint), stats.Stored+10*messageCharge)
			wantEqual(t, "messages that a deletion removes", c.removal("", "").Count.Messages, 10)
			wantEqual(t, "it may hold messages", a.host.MayHoldMessages(c.q), true)
		})
	})
}

// unmarked counts attempts without changing the messages.
type unmarked struct{}

func (unmarked) Mark(m message.Message, _ int) message.Message { return m }
func (unmarked) Annotate(properties, _ []byte) []byte          { return properties }

func TestCachedFiguresAnswerOnlyWhileTheyCanBeRight(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.synced(q, 1)
		for _, c := range []struct {
			name           string
			consumers, ram uint64
			age            time.Duration
			holdings, want bool
		}{
			{"recent figures", 1, 1, idleFiguresAge - 1, false, true},
			{"old figures with messages in memory", 1, 1, idleFiguresAge, false, false},
			{"old figures without them", 1, 0, idleFiguresAge, false, true},
			{"holdings of consumers", 1, 0, 0, true, false},
			{"holdings without consumers", 0, 0, 0, true, true},
		} {
			synctest.Wait()
			cached := info.Figures{ID: uint64(q), Messages: 77, Consumers: c.consumers, MessagesRAM: c.ram}
			a.host.copy(q).idle.Store(&idleFigures{cached, time.Now().Add(-c.age)})
			wantEqual(t, c.name+" come from the cache", askCopies(t.Context(), a.host, []uint64{uint64(q)}, c.holdings)[0].Messages == 77, c.want)
		}
	})
}

func TestFiguresAreCachedOnlyOnceTheirRatesHaveSettled(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.mirroredQueue(1)
		wantCached := func(n *node, when string, want bool) {
			n.inCopy(q, func(c *queueCopy) {
				c.setProcessTime()
				c.cacheIdleFigures()
				wantEqual(t, "figures are cached "+when, c.idle.Swap(nil) != nil, want)
			})
		}
		wantCached(w.nodes[0], "after a publish", false)
		wantCached(w.nodes[1], "at a mirror", false)
		w.nodes[0].purge(q)
		for range 3 {
			time.Sleep(20 * time.Second)
			w.figures(q)
		}
		wantCached(w.nodes[0], "after a minute", true)
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			c.transfers.all = []*transfer{{waitsFor: "room"}}
			c.cacheIdleFigures()
			c.transfers.all = nil
			wantEqual(t, "figures are cached while a synchronisation waits", c.idle.Load(), nil)
		})
	})
}

func TestBacklogIsExpiringOnlyIfItsOldestMessageExpires(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declareWith(a, "q", door.Table{"x-dead-letter-exchange": ""})
		w.storeMessage(a, q, message.Message{})
		w.storeMessage(a, q, message.Message{Expiry: a.host.cfg.Clock.Time() + 60_000})
		wantEqual(t, "the first message expires", w.figures(q).ConsumerProgress.Expiring, false)
		a.get(q)
		wantEqual(t, "the second message expires", w.figures(q).ConsumerProgress.Expiring, true)
	})
}

func TestWatermarksTellHowFarEachCopyHasCome(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.mirroredQueue(2)
		heal := b.disk.hang()
		defer heal()
		a.publish(q, "waits")
		time.Sleep(10 * time.Millisecond)
		var last uint64
		a.inCopy(q, func(c *queueCopy) {
			last, _, _, _ = c.replica.Progress()
			wantEqual(t, "operations by which the mirror lags", c.figures().MirrorLag, 1)
			wantEqual(t, "clients wait for the ring", c.stall.since.Load() != 0, true)
			wantEqual(t, "how the master is watched", c.stall.watchLevel, watchedUsed)
			c.withRecord(func(q *state.Queue) { q.Master = "" }, func() { wantEqual(t, "without a master", c.watermark(), Watermark{}) })
		})
		reports := a.host.askWatermarks(uint64(q), []state.Member{{Node: "b"}, {Node: "unknown"}}, time.Second)
		if r := reports[0]; !r.Answered || r.Received != last || r.Persisted != last-1 || r.Unsaved == 0 || reports[1].Answered {
			t.Errorf("the reports are %+v, want that b has received %d operations and saved all but one", reports, last)
		}
	})
}

func TestIdleMasterIsWatchedForAFewMoreLooks(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.mirroredQueue(1)
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			s := &c.stall
			s.setWatchLevel(watchedUsed)
			s.idleChecks = 0
			for look := 1; look <= idleChecksBeforeUnwatch; look++ {
				wantEqual(t, "error", s.check(true, false), nil)
				wantEqual(t, "it is watched", s.watchLevel == watchedUsed, look < idleChecksBeforeUnwatch)
			}
			s.setWatchLevel(watchedUnused)
			s.endBatch()
			wantEqual(t, "an idle master that no client uses is watched as", s.watchLevel, notWatched)
		})
		w.nodes[1].inCopy(q, func(c *queueCopy) {
			c.stall.setWatchLevel(watchedUsed)
			wantEqual(t, "error", c.stall.check(true, false), nil)
			wantEqual(t, "a mirror is watched as", c.stall.watchLevel, notWatched)
		})
	})
}

func TestMirrorIsDroppedOnceClientsHaveWaitedLongForItsLease(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.mirroredQueue(1)
		a.inCopy(q, func(c *queueCopy) {
			s := &c.stall
			for _, step := range []struct{ waiting, lacksLease, lapses bool }{{false, true, false}, {true, false, false}, {true, true, true}} {
				s.clientsWaiting, c.lackedLease = step.waiting, step.lacksLease
				s.endBatch()
				wantEqual(t, "clients wait for a lease", s.lapsed != 0 && s.since.Load() == int64(s.lapsed), step.lapses)
			}
			s.clientsWaiting = false
			s.endBatch()
			wantEqual(t, "they go on waiting without another message", s.lapsed != 0, true)
		})
		const timeout = 500 * time.Millisecond
		a.lease(w.nodes[2], false)
		for dropped, waited := range []time.Duration{timeout - 1, timeout} {
			a.inCopy(q, func(c *queueCopy) {
				c.stall.lapsed = 0
				c.stall.checkLeases(timeout)
				c.stall.lapsed = c.host.uptime() - waited
				c.stall.checkLeases(timeout)
			})
			synctest.Wait()
			wantEqual(t, "mirrors that are dropped", proposed[*state.DropMirror](w), dropped)
		}
		member, _ := w.record(q).Member("b")
		wantEqual(t, "the mirror with a lease", member.State, state.MemberUp)
	})
}

func TestOnlyTheMasterLeavesOutOnlyAMirrorThatIsStillInTheView(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		q := w.mirroredQueue(1)
		member, _ := w.record(q).Member("c")
		earlier := member
		earlier.JoinIndex--
		leaveOut := func(c *queueCopy, m state.Member, change func(*state.Queue)) {
			c.withRecord(change, func() { wantEqual(t, "error", c.stall.leaveOut(m, "slow"), nil) })
		}
		w.nodes[1].inCopy(q, func(c *queueCopy) { leaveOut(c, member, func(*state.Queue) {}) })
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			leaveOut(c, earlier, func(*state.Queue) {})
			leaveOut(c, member, func(q *state.Queue) {
				q.Members = slices.DeleteFunc(q.Members, func(m state.Member) bool { return m.Node == "b" })
			})
		})
		synctest.Wait()
		wantEqual(t, "proposals that must not be made", proposed[*state.LeaveOutMirror](w), 0)
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			leaveOut(c, member, func(*state.Queue) {})
			leaveOut(c, member, func(*state.Queue) {})
		})
		synctest.Wait()
		wantEqual(t, "proposals", proposed[*state.LeaveOutMirror](w), 1)
		wantEqual(t, "mirrors that are left out", w.figures(q).ExcludedMirrors, map[string]string{"c": "slow"})
	})
}

func TestStalledPromotionIsLoggedAfterALeaseAndHalfAMinute(t *testing.T) {
	lines := logLines{text: "was named master and cannot act"}
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.nodes[0].inCopy(q, func(c *queueCopy) {
			for logged, early := range []time.Duration{1, 0} {
				c.stall.namedMasterAt = time.Now().Add(early - promotionWarnAfter - c.host.cfg.Lease)
				c.stall.warnIfPromotionStalls()
				wantEqual(t, "lines", lines.count.Load(), int64(logged))
			}
		})
	}, lines.configure)
}

func TestStoreIsBlankUntilItHasAMetaOrHasUsedAPosition(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		for id, c := range []struct {
			next  uint64
			meta  []byte
			blank bool
		}{{1, nil, true}, {2, nil, false}, {1, []byte{1}, false}} {
			q, _, err := w.nodes[0].store.Open(backingqueue.ID(100+id), backingqueue.Options{Durable: true})
			w.must(err)
			_, skipErr := q.SkipTo(c.next)
			_, metaErr := q.SetMeta(c.meta)
			wantEqual(t, "blank", isBlankStore(q), c.blank)
			w.must(errors.Join(skipErr, metaErr, q.Delete()))
		}
	})
}

func TestOnlyASynchronisedCopyOfTheSessionsTellsWhomItMentions(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		table, b := w.declareTable(state.SessionTable), w.nodes[1]
		for i, change := range []func(*state.Member){
			func(m *state.Member) { m.Synchronised = false }, func(m *state.Member) { m.State = state.MemberJoining }, func(*state.Member) {},
		} {
			b.inCopy(table, func(c *queueCopy) {
				c.q = new(*w.record(table))
				c.q.Members = slices.Clone(c.q.Members)
				change(&c.q.Members[slices.IndexFunc(c.q.Members, func(m state.Member) bool { return m.Node == "b" })])
			})
			_, err := copyaccess.MayMentionClient(t.Context(), b.links, "b", uint64(table), "client")
			wantEqual(t, "it answers", err == nil, i == 2)
		}
	})
}

func TestViolationsOfTheQueueProtocolAreCountedOnce(t *testing.T) {
	var total atomic.Uint64
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		for session := range uint64(2) {
			a.inCopy(q, func(c *queueCopy) {
				head := protocol.Header{Epoch: c.q.Epoch, Session: 100 + session}
				err := errors.Join(c.process.Handle(a.id, &protocol.Hello{Header: head}),
					c.process.Handle(a.id, &protocol.Ack{Header: head, Outcome: protocol.Acked, Number: 9}))
				wantEqual(t, "error", err, nil)
				c.reportNewDefects()
				c.reportNewDefects()
				wantEqual(t, "defects", total.Load(), session+1)
			})
		}
	}, func(c *Config) { c.Defects = &total })
}

func TestSynchronisationIsStalledAfterHalfAMinuteWithoutAStep(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 3)
		a.inCopy(q, func(c *queueCopy) {
			c.syncing.since = time.Now().Add(-syncStalledAfter)
			wantEqual(t, "a stall without a mirror", c.syncing.stall(), nil)
			c.syncing.watchProgress()
			wantEqual(t, "it watches no synchronisation", c.syncing.since.IsZero(), true)
		})
		a.muted.Store(true)
		w.SetPolicy("^q$", mirrored)
		w.until("the synchronisation has begun", func() bool { return w.figures(q).Syncing })
		a.inCopy(q, func(c *queueCopy) {
			s := &c.syncing
			wantEqual(t, "a stall before the first look", s.stall(), nil)
			s.watchProgress()
			s.since = s.since.Add(1 - syncStalledAfter)
			wantEqual(t, "an early stall", s.stall(), nil)
			s.since = s.since.Add(-1)
			s.watchProgress()
			if stall := s.stall(); stall == nil || stall.Node != "b" || stall.Seconds != 30 {
				t.Errorf("the stall is %+v, want one of b for 30 seconds", stall)
			}
			s.steps--
			wantEqual(t, "a stall after a step", s.stall(), nil)
			s.watchProgress()
			wantEqual(t, "time of the last step", s.since, time.Now())
			var f info.Figures
			s.figures(&f)
			wantEqual(t, "time to go without a rate", f.SyncTimeToGo, 0)
			wantEqual(t, "policy", s.policy(c.q), mirror.SyncPolicy{Automatic: true, Batch: c.host.cfg.SyncBatch})
		})
	})
}

func TestPeekNeedsToAskForAMessage(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 2)
		for count, refused := range []bool{true, false} {
			answer, err := Remote{Caller: a.links}.Peek(t.Context(), a.id.Name, PeekRequest{Queue: uint64(q), Count: count})
			if (err != nil) != refused || len(answer.Messages) != count {
				t.Errorf("a request for %d messages gives %d, %v", count, len(answer.Messages), err)
			}
		}
	})
}

// forgetfulClients fails to record the first consumer of a queue, and counts the attempts.
type forgetfulClients struct {
	Clients
	attempts *atomic.Int32
}

func (f forgetfulClients) NoteConsumer(context.Context, *state.Queue) error {
	f.attempts.Add(1)
	return errors.New("no leader")
}

func TestFirstConsumerIsRecordedAgainOnlyWhileThereIsOne(t *testing.T) {
	var attempts atomic.Int32
	warnings := logLines{text: "could not record that the queue had a consumer"}
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.synced(q, 1)
		wantAttempts := func(want int32) {
			a.inCopy(q, (*queueCopy).recordConsumer)
			time.Sleep(recordConsumerPause)
			synctest.Wait()
			wantEqual(t, "attempts", attempts.Swap(0), want)
			wantEqual(t, "warnings", warnings.count.Swap(0), int64(want))
		}
		wantAttempts(1)
		a.consume(q, origin.Consume{Tag: "c"})
		wantAttempts(2)
	}, warnings.configure, func(c *Config) { c.Clients = forgetfulClients{c.Clients, &attempts} })
}
