package state

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

var withMessages = &Deletion{User: "ops", Messages: 3, Counted: true}

func topicBinding(vhost, queue string) Binding {
	return Binding{Vhost: vhost, Source: "amq.topic", Kind: KindQueue, Destination: queue, RoutingKey: "k"}
}

// keptQueue returns a cluster of three nodes with the tombstone of the mirrored queue q, whose master was on a.
func keptQueue(t *testing.T) (*machine, uint64) {
	m := newMachine8(t, "a", "b", "c")
	m.policy("ha", "^q$", `{"ha-mode":"all"}`)
	id := m.declare("q", "a").ID
	m.ok(&Bind{Binding: topicBinding("/", "q")})
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: withMessages})
	return m, id
}

func (m *machine) undeletion(id uint64, name string) *UndeleteQueue {
	m.t.Helper()
	t, ok := m.s.TombstoneOf(id)
	if !ok {
		m.t.Fatalf("queue %d has no tombstone", id)
	}
	return &UndeleteQueue{
		Deleted: KeptCopy{t.ID, id}, Vhost: t.Vhost, Name: name, As: t.Queue(id).Queue.Declaration(), SeenPolicies: m.s.policyVersion(t.Vhost),
	}
}

func (m *machine) reload() {
	m.t.Helper()
	s, err := Load(m.snapshot())
	if err != nil {
		m.t.Fatal(err)
	}
	m.s = s
}

func TestUndeletedQueueReturnsDownWithItsCopiesAndBindings(t *testing.T) {
	m, id := keptQueue(t)
	if _, exists := m.s.Queue("/", "q"); exists || len(m.s.Bindings("/")) > 0 {
		t.Fatal("the deleted queue or its binding is still there")
	}
	m.down(ReasonFailure, "b")
	m.up8("c", 2)
	m.reload()
	undelete := m.undeletion(id, "q")
	m.ok(undelete)
	m.expect(id, "down a e1: a. b/ c. last:a last:b last:c")
	q := m.queue(id)
	if c, _ := q.Member("c"); c.Incarnation != 2 || q.Undeletions != 1 || !q.Mirrored() || len(m.s.Bindings("/")) != 1 || len(m.s.Tombstones()) > 0 {
		t.Errorf("the queue is %+v, with the bindings %v and the tombstones %v", q, m.s.Bindings("/"), m.s.Tombstones())
	}
	m.refused(undelete, ErrNotFound)
	m.ok(&RecoverQueue{Queue: id, Epoch: 1, Node: "a", Incarnation: 1})
}

func TestUnsynchronisedCopyOfADeletedQueueDoesNotVouch(t *testing.T) {
	m := newMachine8(t, "a", "b")
	id := m.declare("q", "a").ID
	m.policy("ha", "^q$", `{"ha-mode":"all"}`)
	m.ready(id, "b")
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: withMessages})
	m.ok(m.undeletion(id, "q"))
	m.expect(id, "down a e1: a. b. last:a")
}

func TestBindingsGoToTheQueueThatHasTheName(t *testing.T) {
	m, id := keptQueue(t)
	m.declare("q", "b")
	m.refused(m.undeletion(id, "q"), ErrInUse)
	m.ok(m.undeletion(id, "q.undeleted"))
	if q := m.queue(id); q.Name != "q.undeleted" || q.HasPolicy || len(m.s.BindingsTo("/", KindQueue, "q")) != 1 || len(m.s.Bindings("/")) != 1 {
		t.Errorf("the queue is %+v, and the bindings are %v", q, m.s.Bindings("/"))
	}

	m, id = keptQueue(t)
	m.ok(&DeclareQueue{Vhost: "/", Name: "q", Exclusive: true, Node: "a", Owner: Owner{Node: "a", Incarnation: 1}})
	m.ok(m.undeletion(id, "q.undeleted"))
	if len(m.s.Bindings("/")) > 0 {
		t.Error("another connection's exclusive queue has got the binding")
	}
}

func TestNewMQTTSessionDoesNotGetTheSubscriptionsOfADeletedOne(t *testing.T) {
	const session = SessionPrefix + "sensorqos1"
	for returnsAs, bindings := range map[string]int{session: 1, session + ".undeleted": 0} {
		m := newMachine8(t, "a")
		id := m.declare(session, "a").ID
		m.ok(&Bind{Binding: topicBinding("/", session)})
		m.ok(&DeleteQueue{Vhost: "/", Name: session, Keep: withMessages})
		if returnsAs != session {
			m.declare(session, "a")
		}
		m.ok(m.undeletion(id, returnsAs))
		if got := m.s.Bindings("/"); len(got) != bindings {
			t.Errorf("after the undeletion as %s, the bindings are %v", returnsAs, got)
		}
	}
}

func TestUndeletionThatWasCheckedAgainstOlderPoliciesIsRefused(t *testing.T) {
	m, id := keptQueue(t)
	overtaken := m.undeletion(id, "q")
	m.policy("short", "^", `{"max-length":1}`)
	m.refused(overtaken, ErrInUse)
}

func TestOnlyDurableQueuesAreKeptAndOnlyWithTheFlag(t *testing.T) {
	m := newMachine8(t, "a")
	owner := Owner{Node: "a", Incarnation: 1}
	for _, d := range []DeclareQueue{{}, {Durable: true, Exclusive: true, Owner: owner}} {
		d.Vhost, d.Name, d.Node = "/", "q", "a"
		m.ok(&d)
		m.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: withMessages})
	}
	before := newMachine(t, "a")
	before.declare("q", "a")
	before.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: withMessages})
	before.ok(&DeleteVhost{Name: "/", Keep: withMessages})
	if kept := slices.Concat(m.s.Tombstones(), before.s.Tombstones()); len(kept) > 0 {
		t.Errorf("%d deletions are kept, the first %+v", len(kept), kept[0])
	}
}

func TestUndeletedQueueWaitsForNoCopyThatIsGone(t *testing.T) {
	m, id := keptQueue(t)
	kept := m.undeletion(id, "q").Deleted
	m.ok(&DropKeptCopies{Node: "a", Copies: []KeptCopy{kept}})
	m.ok(&DropKeptCopies{Node: "c", Copies: []KeptCopy{{kept.Tombstone - 1, id}}}) // of an earlier deletion
	m.down(ReasonFailure, "b")
	m.ok(&ForgetNode{Node: "b"})
	m.ok(m.undeletion(id, "q"))
	m.expect(id, "down c e1: c. last:c")
}

// The nodes have given their copies up, but report that only after the undeletion.
func TestUndeletedQueueWhoseCopiesAreAllEmptyNeedsNoOperator(t *testing.T) {
	for name, ranInBetween := range map[string]bool{"at its undeletion": false, "after it has run again": true} {
		t.Run(name, func(t *testing.T) {
			m, id := keptQueue(t)
			m.policy("ha", "^q$", `{"ha-mode":"all","ha-promote-on-failure":"when-synced"}`)
			m.ok(m.undeletion(id, "q"))
			if ranInBetween {
				m.ok(&RecoverQueue{Queue: id, Epoch: 1, Node: "a", Incarnation: 1})
				m.down(ReasonFailure, "a")
				m.up8("a", 2)
			}
			for _, member := range m.queue(id).Members {
				if m.queue(id).Status != QueueDown {
					t.Fatalf("the queue runs before %s has reported its copy", member.Node)
				}
				m.ok(&MirrorUnsynchronised{Queue: id, Node: member.Node, Incarnation: member.Incarnation, JoinIndex: member.JoinIndex})
			}
			q := m.queue(id)
			if runsWithLoss := q.Status == QueueRunning && q.LastLossEpoch == q.Epoch; runsWithLoss == ranInBetween {
				t.Errorf("the queue is %+v", q)
			}
		})
	}
}

func TestQueueWithoutCopiesReturnsEmptyUnderANewID(t *testing.T) {
	m, id := keptQueue(t)
	for _, node := range []string{"a", "b", "c"} {
		m.ok(&DropKeptCopies{Node: node, Copies: []KeptCopy{m.undeletion(id, "q").Deleted}})
	}
	now := m.ok(m.undeletion(id, "q")).Queue
	if q := m.queue(now); now == id || q.Status != QueueRunning || len(q.Members) != 3 || len(m.s.Bindings("/")) != 1 || len(m.s.Tombstones()) > 0 {
		t.Errorf("the queue %d has returned as %d: %s", id, now, show(q))
	}
}

func TestOnlyADeletionForGoodIsRememberedForAbsentNodes(t *testing.T) {
	m, overdue := keptQueue(t)
	_, changes := m.apply(&ForgetDeleted{Tombstones: []uint64{m.s.Tombstones()[0].ID}})
	if len(changes) != 1 || changes[0].Kind != DeletedQueueForgotten || changes[0].OldQueue.ID != overdue {
		t.Errorf("the changes are %+v", changes)
	}
	forgotten, direct := m.declare("q", "a").ID, m.declare("r", "a").ID
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: withMessages})
	m.ok(&ForgetDeleted{Queues: []uint64{forgotten}, Permanent: true})
	m.ok(&DeleteQueue{Vhost: "/", Name: "r", Keep: withMessages, Permanent: true})
	earlier, along := m.declare("q", "a").ID, m.declare("r", "a").ID
	m.ok(&DeleteQueue{Vhost: "/", Name: "q", Keep: withMessages})
	m.ok(&DeleteVhost{Name: "/", Keep: withMessages, Permanent: true})
	m.reload()
	if got, want := m.s.DestroyedQueues(), []uint64{forgotten, direct, earlier, along}; !slices.Equal(got, want) || len(m.s.Tombstones()) > 0 {
		t.Errorf("destroyed are %v, want %v; the tombstones are %v", got, want, m.s.Tombstones())
	}
}

// furnishedVhost returns a cluster whose virtual host "/" has one object of each kind.
func furnishedVhost(t *testing.T) *machine {
	m := newMachine8(t, "a", "b")
	m.policy("ha", "^", `{"ha-mode":"all"}`)
	m.ok(&SetPolicy{Operator: true, Policy: *m.s.Policies("/", false)[0]})
	m.ok(&DeclareExchange{Vhost: "/", Name: "x", Type: "topic", Durable: true, AutoDelete: true})
	m.declare("q", "a")
	m.ok(&Bind{Binding: topicBinding("/", "q")})
	m.ok(&Bind{Binding: Binding{Vhost: "/", Source: "x", Kind: KindExchange, Destination: "amq.topic"}})
	m.ok(&SetTopicPermission{Permission: TopicPermission{User: "guest", Vhost: "/", Exchange: "x", Write: "^a"}})
	m.ok(&SetVhostLimits{Vhost: "/", Limits: []Limit{{Name: LimitQueues, Value: 0}}})
	m.ok(&SetParameter{Vhost: "/", Component: "shovel", Name: "s", Value: "{}"})
	return m
}

func TestUndeletedVhostHasAllThatItHad(t *testing.T) {
	m := furnishedVhost(t)
	contents := func() []any {
		snap := m.s.Image().snap
		q, _ := m.s.Queue("/", "q")
		p, _ := m.s.Parameter("/", "shovel", "s")
		return []any{snap.Exchanges, snap.Bindings, snap.Policies, snap.Operators, snap.Permissions, snap.Topics, snap.VhostLimits, q.ID, q.Effective, p.Value}
	}
	m.reload()
	want := contents()
	m.ok(&DeleteVhost{Name: "/", Keep: withMessages})
	m.reload()
	undelete := &UndeleteVhost{Tombstone: m.s.Tombstones()[0].ID}
	m.ok(&AddVhost{Name: "/"})
	m.refused(undelete, ErrExists)
	m.ok(&DeleteVhost{Name: "/"})
	m.ok(undelete)
	for i, got := range contents() {
		if !reflect.DeepEqual(got, want[i]) {
			t.Errorf("part %d is %+v, want %+v", i, got, want[i])
		}
	}
	m.refused(undelete, ErrNotFound)
}

func TestLaterUserOfTheSameNameInheritsNothing(t *testing.T) {
	m := furnishedVhost(t)
	m.ok(&DeleteVhost{Name: "/", Keep: withMessages})
	m.ok(&DeleteUser{Name: "guest"})
	m.ok(&PutUser{User: User{Name: "guest"}, Create: true})
	m.ok(&UndeleteVhost{Tombstone: m.s.Tombstones()[0].ID})
	if snap := m.s.Image().snap; len(snap.Permissions)+len(snap.Topics) > 0 {
		t.Errorf("the new user has %v and %v", snap.Permissions, snap.Topics)
	}
}

func TestDeletedQueuesFollowTheirVhost(t *testing.T) {
	m, id := keptQueue(t)
	belongsToDeletedVhost := func() bool {
		kept, _ := m.s.TombstoneOf(id)
		return kept.OfDeletedVhost()
	}
	m.ok(&DeleteVhost{Name: "/", Keep: withMessages})
	if !belongsToDeletedVhost() {
		t.Error("a later virtual host of the same name would get the deleted queue")
	}
	m.ok(&UndeleteVhost{Tombstone: m.s.Tombstones()[1].ID})
	if belongsToDeletedVhost() {
		t.Error("the undeleted virtual host has not got its deleted queue back")
	}
	m.ok(&DeleteVhost{Name: "/", Keep: withMessages})
	m.ok(&ForgetDeleted{Tombstones: []uint64{m.s.Tombstones()[1].ID}, Permanent: true})
	if len(m.s.Tombstones()) > 0 || !slices.Contains(m.s.DestroyedQueues(), id) {
		t.Error("the deleted queue has outlived its destroyed virtual host")
	}
}

func TestLargestTombstoneStaysWhenObjectsAreTooMany(t *testing.T) {
	s := New()
	for i, bindings := range []int{MaxTombstoneObjects * 2, MaxTombstoneObjects / 2, MaxTombstoneObjects / 2} {
		d := &DeletedQueue{Queue: &Queue{ID: uint64(i + 1)}, Bindings: make([]*Binding, bindings)}
		s.addTombstone(uint64(i+1), &Tombstone{Vhost: "/", Queues: []*DeletedQueue{d}})
	}
	if got := fmt.Sprint(s.tombstones.keys); got != "[1 3]" {
		t.Errorf("the tombstones %s are left, want [1 3]", got)
	}
}
