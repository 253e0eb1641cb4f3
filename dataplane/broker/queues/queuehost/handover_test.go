package queuehost

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// withDeliveryUnderWay makes a queue on the first of three nodes, with a delivery that does not reach the third until arrive is called.
func withDeliveryUnderWay(w *world, noAck bool) (q backingqueue.ID, arrive func()) {
	a, c := w.nodes[0], w.nodes[2]
	w.SetPolicy("^q$", `{"ha-mode":"nodes","ha-params":["rabbit@a","b"]}`)
	q = w.declare(a, "q")
	w.synced(q, 2)
	c.consume(q, origin.Consume{NoAck: noAck})
	arrive = c.attachment(q).slowDown()
	number := a.publish(q, "m")
	w.until("the message is confirmed", func() bool { return a.confirmed(q, number) })
	return q, arrive
}

func (w *world) wantMaster(q backingqueue.ID, want *node) {
	w.t.Helper()
	synctest.Wait()
	if got := w.record(q).Master; got != want.id.Name {
		w.t.Fatalf("the master is on %s, want %s", got, want.id.Name)
	}
}

func TestMoveWaitsLongOnlyForAutomaticAcknowledgement(t *testing.T) {
	for _, noAck := range []bool{false, true} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
			q, arrive := withDeliveryUnderWay(w, noAck)
			w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
			w.wantMaster(q, a)
			time.Sleep(receiptTimeout / 2)
			if noAck && b.get(q) != nil { // the other nodes are served meanwhile
				t.Error("the message is still in the queue")
			}
			w.wantMaster(q, map[bool]*node{false: b, true: a}[noAck])
			arrive()
			w.until("b is master", func() bool { return w.isActingMaster(q) == b })
			if got := c.deliveries(q); len(got) != 1 {
				t.Errorf("with noAck=%t, the consumer has got %d deliveries", noAck, len(got))
			}
		})
	}
}

// The next master's repeat of a dead letter must not overtake the original, but a target that does not answer prevents no move.
func TestMoveWaitsForDeadLettersToOtherNodes(t *testing.T) {
	for name, c := range map[string]struct {
		home           int
		waits, answers bool
	}{
		"the target is on the same node": {home: 0},
		"the target answers":             {home: 2, waits: true, answers: true},
		"the target is silent":           {home: 2, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				a, b := w.nodes[0], w.nodes[1]
				w.SetPolicy("^q$", `{"ha-mode":"all","max-length":0,"dead-letter-exchange":"","dead-letter-routing-key":"d"}`)
				q, target := w.declare(a, "q"), w.declare(w.nodes[c.home], "d")
				w.synced(q, 3)
				arrive := a.attachment(target).slowDown()
				number := a.publish(q, "m")
				w.until("the message is confirmed", func() bool { return a.confirmed(q, number) })
				time.Sleep(100 * time.Millisecond)

				w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
				time.Sleep(100 * time.Millisecond)
				w.wantMaster(q, map[bool]*node{false: b, true: a}[c.waits])
				if c.answers {
					arrive()
					time.Sleep(100 * time.Millisecond)
				} else {
					time.Sleep(a.host.moveTimeout())
				}
				w.wantMaster(q, b)
				if !c.answers {
					arrive()
				}
				w.wantBodies(target, "m")
			})
		})
	}
}

func TestMoveIsGivenUpRatherThanLoseADelivery(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, c := w.nodes[0], w.nodes[2]
		q, arrive := withDeliveryUnderWay(w, true)
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
		time.Sleep(receiptTimeout + time.Second)
		w.wantMaster(q, a)
		if why := figures(t.Context(), a.host, []uint64{uint64(q)})[0].MoveAbandoned; !strings.Contains(why, "have not reached c") {
			t.Errorf("the move was given up for the cause %q", why)
		}
		number := a.publish(q, "n") // it must not follow the request for the receipt
		w.until("the message is confirmed", func() bool { return a.confirmed(q, number) })
		arrive()
		got := 0
		w.until("the consumer has both messages", func() bool {
			got += len(c.deliveries(q))
			return got == 2
		})
	})
}

func TestStopWaitsBeyondItsDeadlineForDeliveries(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		q, arrive := withDeliveryUnderWay(w, true)
		time.AfterFunc(receiptTimeout/2, arrive)
		ctx, cancel := context.WithTimeout(t.Context(), receiptTimeout/4)
		defer cancel()
		if left := w.nodes[0].host.HandOverMasters(ctx); left != 0 || len(w.nodes[2].deliveries(q)) != 1 {
			t.Errorf("%d masters have stayed, or the delivery is lost", left)
		}
	})
}

func TestPolicyAndDrainMoveNoQueueThatTheMoveDeletes(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", `{"ha-mode":"all"}`)
		q := backingqueue.ID(w.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, AutoDelete: true, Node: a.id.Name}).Queue)
		w.synced(q, 2)
		args, err := field.AppendTable(nil, door.Table{"x-cancel-on-ha-failover": true})
		w.must(err)
		b.consume(q, origin.Consume{Tag: "cancelled", Args: args, CancelOnFailover: true})
		a.host.SpreadMasters(t.Context())
		w.SetPolicy("^q$", `{"ha-mode":"nodes","ha-params":["b"]}`)
		time.Sleep(10 * time.Second)
		w.wantMaster(q, a)
		b.consume(q, origin.Consume{Tag: "stays"})
		time.Sleep(time.Minute)
		w.wantMaster(q, b)
	})
}

func TestDefectsAreCounted(t *testing.T) {
	var defects atomic.Uint64
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.synced(q, 1)
		session := protocol.Header{Epoch: w.record(q).Epoch, Session: 1000}
		a.host.Deliver(a.id, q, &protocol.Hello{Header: session})
		a.host.Deliver(a.id, q, &protocol.Attach{Header: session, Origins: make([]protocol.AttachOrigin, 2)}) // numbers begin with 1
		w.until("both defects are counted", func() bool { return defects.Load() == 2 })
	}, func(cfg *Config) { cfg.Defects = &defects })
}

// A master announces the end of its term, fails before the move is committed, and is opened again in the same epoch. So it acts
// after its MasterEnds. The mirror that has heard that announcement must not rely on it at the next failover.
func TestMasterEndsOfAReopenedMasterDoesNotCount(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.holdBack(everyCommand)
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
		synctest.Wait()
		time.Sleep(100 * time.Millisecond)
		record := w.record(q)
		mirror, _ := record.Member("b")
		w.Must(&state.DropMirror{Queue: record.ID, Node: "b", JoinIndex: mirror.JoinIndex, View: record.ViewVersion})
		a.breakCopy(q)
		synctest.Wait()
		w.holdBack(nil) // the transfer is refused, since b is no synchronised mirror
		w.synced(q, 2)
		w.fill(a, q, 1)
		if node, epoch := w.master(q); node != a.id.Name || epoch != record.Epoch {
			t.Fatalf("the master is %s in epoch %d", node, epoch)
		}
		last := time.Now().Add(5 * time.Second)
		b.set(func(b *node) { b.granted = last })
		w.kill(a)
		w.until("b acts", func() bool { return w.isActingMaster(q) == b })
		if early := time.Until(last); early > 0 {
			t.Errorf("b acts %v before the lease of the old master has ended", early)
		}
	})
}

func TestStopWaitsForTheDeliveriesOfAQueueWithoutMirrors(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		b.consume(q, origin.Consume{NoAck: true})
		arrive := b.attachment(q).slowDown()
		w.fill(a, q, 1)
		time.AfterFunc(receiptTimeout/2, arrive)
		began := time.Now()
		a.host.HandOverMasters(t.Context())
		if got, took := len(b.deliveries(q)), time.Since(began); got != 1 || took > receiptTimeout/2+time.Second {
			t.Errorf("the node may stop after %v, when %d deliveries have arrived", took, got)
		}
		a.publish(q, "late")
		time.Sleep(time.Second)
		if got := b.deliveries(q); len(got) > 0 {
			t.Error("the queue delivers again")
		}
	})
}

func TestBlockingSynchronisationPreventsNoMove(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, c := w.nodes[0], w.nodes[2]
		q, arrive := withDeliveryUnderWay(w, true)
		c.attachment(q).do(func(core *origin.Attachment) { core.CloseChannel(channel) })
		arrive()
		w.fill(a, q, 5)
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-strategy":"blocking","ha-sync-batch-size":2}`)
		w.awaitWaiting(q, "set_sync_throughput")
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
		time.Sleep(100 * time.Millisecond)
		w.wantMaster(q, w.nodes[1])
	}, throughput(new(atomic.Uint64), 1))
}

// A master without its leases sends nothing, so it cannot ask for receipts. That is the case on a node that has lost the majority.
func TestStopWaitsOnlyForReceiptsThatCanCome(t *testing.T) {
	for askedBefore, want := range map[bool]time.Duration{false: 0, true: receiptTimeout / 2} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			a, b := w.nodes[0], w.nodes[1]
			_, arrive := withDeliveryUnderWay(w, true)
			if askedBefore {
				time.AfterFunc(receiptTimeout/4, func() { a.lease(b, false) })
				time.AfterFunc(receiptTimeout/2, arrive)
			} else {
				arrive()
				synctest.Wait()
				a.lease(b, false)
			}
			began := time.Now()
			atRisk := a.host.stopDeliveries()
			if took := time.Since(began); len(atRisk) > 0 || took < want || took > want+time.Second {
				t.Errorf("the node may stop after %v with %d queues at risk, want %v and none", took, len(atRisk), want)
			}
		})
	}
}

// The actor is in the middle of a batch when the node begins to stop, and its next batch is slow as well.
func TestStopWaitsForABusyMasterWhoseMoveIsPostponed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q, arrive := withDeliveryUnderWay(w, true)
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
		time.Sleep(receiptTimeout / 4)
		c := a.host.copy(q)
		slow := func() error {
			time.Sleep(10 * handOverPoll)
			return nil
		}
		c.do(slow)
		synctest.Wait()
		c.do(slow)
		time.AfterFunc(receiptTimeout/4, arrive)
		a.host.stopDeliveries()
		if len(w.nodes[2].deliveries(q)) != 1 {
			t.Error("the node may stop before the delivery has arrived")
		}
		time.Sleep(receiptTimeout)
	})
}
