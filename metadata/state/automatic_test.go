package state

import (
	"fmt"
	"slices"
	"testing"
)

func byBroker(cause DeletionCause) *Deletion {
	return &Deletion{User: "the broker", Cause: cause, At: 1, Until: 100, Messages: 3, Counted: true}
}

// delayedExchange declares the delayed exchange x with its holding queue, and binds the queue q to it.
func (m *machine) delayedExchange(autoDelete bool) (holding uint64) {
	hold := &DeclareQueue{Vhost: "/", Name: HoldingQueue("x"), Durable: true, Node: "a"}
	hold.EquivalenceArgs = []Argument{{Key: ArgHolding, Type: "longstr", Text: "x"}}
	m.ok(importOf(m.t.(*testing.T), &DeclareExchange{Vhost: "/", Name: "x", Type: DelayedExchange, AutoDelete: autoDelete}, hold))
	m.declare("q", "a")
	m.ok(&Bind{Binding: Binding{Vhost: "/", Source: "x", Kind: KindQueue, Destination: "q"}})
	q, _ := m.s.Queue("/", hold.Name)
	return q.ID
}

func (m *machine) wantTombstones(n int) []*Tombstone {
	m.t.Helper()
	all := m.s.Tombstones()
	if len(all) != n {
		m.t.Fatalf("there are %d tombstones, want %d", len(all), n)
	}
	return all
}

func TestExpiredQueueIsKeptAndCountsAsExpiredUntilItReturns(t *testing.T) {
	m := newMachine8(t, "a")
	id := m.declare("q", "a").ID
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Expired: true, Keep: byBroker(CauseExpired)})
	m.reload()
	if cause := m.wantTombstones(1)[0].Deletion.Cause; cause != CauseExpired || !slices.Contains(m.s.ExpiredQueues(), id) {
		t.Errorf("the cause is %q, and the expired queues are %v", cause, m.s.ExpiredQueues())
	}
	m.ok(m.undeletion(id, "q"))
	if q := m.queue(id); q.SparedUntil != 100 || len(m.s.ExpiredQueues()) > 0 {
		t.Errorf("the queue is spared until %d, and the expired queues are %v", q.SparedUntil, m.s.ExpiredQueues())
	}
}

func TestBrokerKeepsNothingBeforeItsFeatureFlag(t *testing.T) {
	m := newMachine8(t, "a")
	m.s.features = slices.DeleteFunc(m.s.Features(), func(f string) bool { return f == FeatureRelease9 })
	m.delayedExchange(true)
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Expired: true, Keep: byBroker(CauseExpired)})
	m.ok(&DeclareQueue{Vhost: "/", Name: "auto", Durable: true, AutoDelete: true, Node: "a"})
	m.ok(&DeleteQueue{Vhost: "/", Name: "auto", Keep: withMessages})
	m.wantTombstones(0)
}

func TestUndeletedAutoDeleteQueueWaitsForItsFirstConsumer(t *testing.T) {
	for name, staysAutoDelete := range map[string]bool{"q": true, "q.undeleted": false} {
		m := newMachine8(t, "a")
		id := m.ok(&DeclareQueue{Vhost: "/", Name: "q", Durable: true, AutoDelete: true, Node: "a"}).Queue
		m.ok(&SetHadConsumers{Queue: id})
		m.ok(&DeleteQueue{Vhost: "/", Name: "q", Expired: true, Keep: byBroker(CauseAutoDelete)})
		m.ok(m.undeletion(id, name))
		if q := m.queue(id); q.HadConsumers || q.AutoDelete != staysAutoDelete {
			t.Errorf("%s returns as %+v", name, q)
		}
	}
}

func TestDeletionsOfTheBrokerAndOfUsersDoNotPushEachOtherOut(t *testing.T) {
	for _, kinds := range [][2]*Deletion{{withMessages, byBroker(CauseExpired)}, {byBroker(CauseExpired), withMessages}} {
		m := newMachine8(t, "a")
		first := m.declare("first", "a").ID
		m.ok(&DeleteQueue{Vhost: "/", Name: "first", Keep: kinds[0]})
		for i := range MaxTombstones + 2 {
			m.ok(&DeleteQueue{Vhost: "/", Name: m.declare(fmt.Sprint(i), "a").Name, Keep: kinds[1]})
		}
		m.wantTombstones(MaxTombstones + 1)
		if _, kept := m.s.TombstoneOf(first); !kept {
			t.Errorf("deletions with the cause %q have pushed out one of the other kind", kinds[1].Cause)
		}
	}
}

func TestDeletedExchangeLeavesItsQueueOnlyIfTheProposerKeepsIt(t *testing.T) {
	for want, keep := range []*Deletion{nil, byBroker(CauseExchange)} {
		m := newMachine8(t, "a")
		m.delayedExchange(false)
		m.ok(&DeleteExchange{Vhost: "/", Name: "x", Keep: keep})
		m.wantTombstones(want)
	}
}

func TestQueueOfAnAutoDeleteExchangeIsKeptUntilItIsDescribed(t *testing.T) {
	for want, keep := range []*Deletion{nil, byBroker(CauseExchange)} {
		m := newMachine8(t, "a")
		m.delayedExchange(true)
		m.ok(&DeleteQueue{Vhost: "/", Name: "q"})
		kept := m.wantTombstones(1)[0]
		if !kept.Deletion.IsUndated() {
			t.Fatalf("the deletion is %+v", kept.Deletion)
		}
		// The leader's command, which has no count, may come before and after the master's.
		uncounted := &DescribeDeletion{Tombstone: kept.ID, Keep: &Deletion{Cause: CauseExchange, Until: 7}}
		m.ok(uncounted)
		m.ok(&DescribeDeletion{Tombstone: kept.ID, Keep: keep})
		m.ok(uncounted)
		if left := m.wantTombstones(want); keep != nil && left[0].Deletion != *keep {
			t.Errorf("the deletion is %+v", left[0].Deletion)
		}
	}
}

func TestUndeletedDelayedMessagesGoWithTheirExchangeAgain(t *testing.T) {
	m := newMachine8(t, "a")
	id := m.delayedExchange(false)
	m.ok(&DeleteExchange{Vhost: "/", Name: "x", Keep: byBroker(CauseExchange)})
	m.delayedExchange(false)
	name := HoldingQueue("x") + ".undeleted"
	m.ok(m.undeletion(id, name))
	if m.s.isLiveHoldingQueue(m.queue(id)) {
		t.Error("an operator cannot delete the undeleted queue")
	}
	m.ok(&DeleteExchange{Vhost: "/", Name: "x"})
	if kept := m.wantTombstones(1)[0].Queues[0].Queue; kept.Name != name {
		t.Errorf("%s is kept", kept.Name)
	}
}

func TestDeletedVhostKeepsOnlyTheAutoDeleteQueuesWithMessages(t *testing.T) {
	m := newMachine8(t, "a")
	full := m.ok(&DeclareQueue{Vhost: "/", Name: "full", Durable: true, AutoDelete: true, Node: "a"}).Queue
	m.ok(&DeclareQueue{Vhost: "/", Name: "empty", Durable: true, AutoDelete: true, Node: "a"})
	m.ok(&DeleteVhost{Name: "/", Keep: withMessages, KeepAutoDelete: []uint64{full}})
	if kept := m.wantTombstones(1)[0].Queues; len(kept) != 1 || kept[0].Queue.ID != full {
		t.Errorf("%d queues are kept", len(kept))
	}
}

func TestDestroyedVhostLeavesNoQueueOfAnAutoDeleteExchange(t *testing.T) {
	m := newMachine8(t, "a")
	m.delayedExchange(true)
	m.declare("a queue that sorts first", "a")
	m.ok(&Bind{Binding: Binding{Vhost: "/", Source: "x", Kind: KindQueue, Destination: "a queue that sorts first"}})
	m.ok(&DeleteQueue{Vhost: "/", Name: "q"})
	m.ok(&DeleteVhost{Name: "/", Permanent: true})
	m.wantTombstones(0)
}
