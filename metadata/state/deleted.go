package state

import (
	"cmp"
	"slices"

	"warren/metadata/base/clock"
)

// A deletion that can be undone leaves a tombstone: the records of what was deleted. The nodes close their copies of a tombstone's queues
// instead of deleting them. This file keeps and ends tombstones, and undelete.go brings their contents back
// (docs/design/recovery.md, Deleted queues). All of it needs FeatureRelease8.

// Numbers of the commands; see command.go.
const (
	numForgetDeleted  = 255
	numDropKeptCopies = 256
)

const (
	// MaxTombstones is how many deletions the cluster keeps. This bound and the next apply to the users' deletions, and separately to the
	// broker's.
	MaxTombstones = 1000
	// MaxTombstoneObjects is how many queues, bindings and other objects all tombstones but the largest may hold together.
	MaxTombstoneObjects = 100_000
	// maxDestroyed is how many queues the cluster remembers as deleted for good.
	maxDestroyed = 100_000
)

// Deletion describes a deletion that is to be kept. The proposer supplies it, because the state has no clock and no configuration.
type Deletion struct {
	User  string     `msgpack:"u"`
	At    clock.Even `msgpack:"a"`
	Until clock.Even `msgpack:"t"` // when the leader proposes ForgetDeleted
	// Messages is how many persistent messages were deleted, if they were Counted. Those of a queue that is down cannot be counted.
	Messages uint64 `msgpack:"m"`
	Counted  bool   `msgpack:"c"`
	// Transient (FeatureRelease9) counts the other messages, which cannot return.
	Transient uint64 `msgpack:"n,omitempty"`
	// Cause (FeatureRelease9) is set if the broker has deleted the queue by itself.
	Cause DeletionCause `msgpack:"w,omitempty"`
}

// Tombstone is what remains of a deleted queue or virtual host. Immutable.
type Tombstone struct {
	ID       uint64   `msgpack:"i"` // grows with each deletion
	Deletion Deletion `msgpack:"d"`
	Vhost    string   `msgpack:"v"`
	// Queues has the one deleted queue, or the kept queues of a deleted virtual host by ascending ID.
	Queues []*DeletedQueue `msgpack:"q"`
	// Definitions is nil unless the whole virtual host was deleted.
	Definitions *VhostDefinitions `msgpack:"x,omitempty"`
	// Within is set only in the tombstone of a queue. It is the ID of the virtual host's tombstone, if the virtual host was deleted after
	// this queue.
	Within uint64 `msgpack:"w,omitempty"`
	// Objects is how many records the tombstone held at first.
	Objects int `msgpack:"n"`
}

// DeletedQueue is a queue in a tombstone. Its record is that of a queue which is down, and its members are the nodes that still have a
// copy. Immutable.
type DeletedQueue struct {
	Queue    *Queue     `msgpack:"q"`
	Bindings []*Binding `msgpack:"b"`
}

// VhostDefinitions is everything that belongs to a virtual host, except for its queues and the bindings to them. Immutable.
type VhostDefinitions struct {
	Vhost       *Vhost             `msgpack:"v"`
	Exchanges   []*Exchange        `msgpack:"x"`
	Bindings    []*Binding         `msgpack:"b"` // from exchange to exchange
	Policies    []*Policy          `msgpack:"p"`
	Operators   []*Policy          `msgpack:"o"` // the operator policies
	Permissions []*Permission      `msgpack:"r"`
	Topics      []*TopicPermission `msgpack:"t"`
	Limits      *Limits            `msgpack:"l"`
	Parameters  []*Parameter       `msgpack:"j"`
}

// ForgetDeleted (FeatureRelease8) ends the given tombstones, and takes the given queues out of theirs. The nodes then delete their
// copies. IDs that are not known are ignored.
type ForgetDeleted struct {
	Tombstones []uint64 `msgpack:"t"`
	Queues     []uint64 `msgpack:"q"`
	// Permanent makes the nodes that are away delete their copies when they return, instead of quarantining them.
	Permanent bool `msgpack:"g"`
}

// DropKeptCopies (FeatureRelease8) reports that a node no longer has its copies of some deleted queues. Copies that are not known are ignored.
type DropKeptCopies struct {
	Node   string     `msgpack:"n"`
	Copies []KeptCopy `msgpack:"c"`
}

// KeptCopy names a deleted queue. The tombstone tells apart the deletions of a queue that was undeleted in between.
type KeptCopy struct {
	Tombstone uint64 `msgpack:"t"`
	Queue     uint64 `msgpack:"q"`
}

func (*ForgetDeleted) number() uint16  { return numForgetDeleted }
func (*DropKeptCopies) number() uint16 { return numDropKeptCopies }

// Tombstones returns the deletions that can be undone, oldest first.
func (s *State) Tombstones() []*Tombstone { return tableAll(&s.tombstones) }

// TombstoneOf returns the tombstone that holds a deleted queue.
func (s *State) TombstoneOf(queue uint64) (*Tombstone, bool) {
	id, ok := largeGet(&s.tombstoneByQueue, queue)
	if !ok {
		return nil, false
	}
	return tableGet(&s.tombstones, id)
}

// DestroyedQueues returns the IDs of the most recent queues that were deleted for good. A node that was away deletes its copies of these,
// whereas it quarantines the copies of other queues that it does not know. The caller must not change the result.
func (s *State) DestroyedQueues() []uint64 { return slices.Clip(s.destroyed) }

// OfDeletedVhost reports whether the tombstone's virtual host was deleted. A later virtual host of the same name has no claim to it.
func (t *Tombstone) OfDeletedVhost() bool { return t.Definitions != nil || t.Within != 0 }

// Queue returns a queue of the tombstone, or nil.
func (t *Tombstone) Queue(id uint64) *DeletedQueue {
	i, found := t.position(id)
	if !found {
		return nil
	}
	return t.Queues[i]
}

func (t *Tombstone) position(queue uint64) (int, bool) {
	return slices.BinarySearchFunc(t.Queues, queue, func(d *DeletedQueue, id uint64) int { return cmp.Compare(d.Queue.ID, id) })
}

// CanBeUndeleted reports whether a deletion of the queue can be kept. Other queues hold nothing that outlasts a restart.
func (q *Queue) CanBeUndeleted() bool { return q.Durable && !q.Exclusive }

// keepQueue stores the tombstone of a queue that the present command is about to delete.
func (s *State) keepQueue(index uint64, q *Queue, d Deletion) {
	s.addTombstone(index, &Tombstone{Deletion: d, Vhost: q.Vhost, Queues: []*DeletedQueue{s.deletedForm(index, q)}})
}

// keepVhost stores the tombstone of a virtual host that the present command is about to delete.
func (s *State) keepVhost(index uint64, v *Vhost, c *DeleteVhost) *Tombstone {
	limits, _ := tableGet(&s.vhostLimits, v.Name)
	t := &Tombstone{Deletion: *c.Keep, Vhost: v.Name, Definitions: &VhostDefinitions{
		Vhost: v, Exchanges: s.Exchanges(v.Name), Policies: s.Policies(v.Name, false), Operators: s.Policies(v.Name, true),
		Bindings:    largeUnder(&s.bindingsTo, key(v.Name, string(KindExchange))),
		Permissions: s.Permissions(v.Name), Topics: tableUnder(&s.topicPermissions, key(v.Name)), Limits: limits, Parameters: s.Parameters(v.Name),
	}}
	for _, q := range s.VhostQueues(v.Name) {
		_, hasMessages := slices.BinarySearch(c.KeepAutoDelete, q.ID)
		if s.mayKeep(q, c.Keep) && (!q.AutoDelete || hasMessages) {
			t.Queues = append(t.Queues, s.deletedForm(index, q))
		}
	}
	slices.SortFunc(t.Queues, func(a, b *DeletedQueue) int { return cmp.Compare(a.Queue.ID, b.Queue.ID) })
	s.addTombstone(index, t)
	for _, earlier := range s.tombstonesIn(v.Name) {
		now := *earlier
		now.Within = t.ID
		tablePut(&s.tombstones, now.ID, &now)
	}
	return t
}

// tombstonesIn returns the tombstones of the queues that were deleted from an existing virtual host.
func (s *State) tombstonesIn(vhost string) []*Tombstone {
	return slices.DeleteFunc(s.Tombstones(), func(t *Tombstone) bool { return t.Vhost != vhost || t.OfDeletedVhost() })
}

// deletedForm returns a queue as a tombstone keeps it: down, as if all its copies had stopped at once.
func (s *State) deletedForm(index uint64, was *Queue) *DeletedQueue {
	q := was.clone()
	if was.Status == QueueRunning {
		q.takeDown()
		q.LastSynchronised = slices.Clone(was.vouching())
		s.noteMembers(index, q, was)
		s.updateReserve(q, was, nil)
		q.addReserveToVouchers()
	}
	q.Members = slices.DeleteFunc(q.Members, func(m Member) bool { return m.JoinIndex == 0 }) // never in the view, so without messages
	q.GiveBackNode, q.Sources = nil, nil
	if IsBuffer(q.Name) {
		s.restoreSources(q, s.SourcesOf(q.Vhost, q.Name))
	}
	return &DeletedQueue{Queue: q, Bindings: s.BindingsTo(q.Vhost, KindQueue, q.Name)}
}

// addTombstone numbers and stores a new tombstone, after it has made room for it.
func (s *State) addTombstone(index uint64, t *Tombstone) {
	t.ID, t.Objects = index, 1
	if n := len(s.tombstones.keys); n > 0 {
		t.ID = max(index, s.tombstones.keys[n-1]+1) // the commands of an import share one index
	}
	for _, d := range t.Queues {
		t.Objects += 1 + len(d.Bindings)
	}
	if v := t.Definitions; v != nil {
		t.Objects += len(v.Exchanges) + len(v.Bindings) + len(v.Policies) + len(v.Operators) + len(v.Permissions) + len(v.Topics) + len(v.Parameters)
	}
	for surplus := s.surplusTombstone(t); surplus != nil; surplus = s.surplusTombstone(t) {
		s.changes = append(s.changes, Change{Kind: TombstoneEvicted, Vhost: surplus.Vhost, Tombstone: surplus})
		s.endTombstone(surplus, false)
	}
	s.putTombstone(t)
}

func (s *State) putTombstone(t *Tombstone) {
	tablePut(&s.tombstones, t.ID, t)
	for _, d := range t.Queues {
		largePut(&s.tombstoneByQueue, d.Queue.ID, t.ID)
	}
}

// surplusTombstone returns the tombstone that must end to make room for next, or nil if there is room. It is taken from the virtual host
// that has the most, so that one application's deletions do not push out those of another. There, the oldest tombstone without messages
// goes first, and otherwise the oldest. The tombstones of whole virtual hosts count as one group. The broker's deletions and those of
// users make room only for their own kind.
func (s *State) surplusTombstone(next *Tombstone) *Tombstone {
	rivals := slices.DeleteFunc(s.Tombstones(), func(t *Tombstone) bool { return t.Deletion.ByBroker() != next.Deletion.ByBroker() })
	objects, largest := next.Objects, next
	for _, t := range rivals {
		objects += t.Objects
		if t.Objects > largest.Objects {
			largest = t
		}
	}
	tooMany := len(rivals) >= MaxTombstones
	if !tooMany && objects-largest.Objects <= MaxTombstoneObjects {
		return nil
	}
	// The tombstones are grouped by virtual host. A group's weight is its number of tombstones if there are too many tombstones, and
	// otherwise its number of objects, without those of the largest tombstone.
	type group struct {
		weight        int
		oldest, empty *Tombstone
	}
	groups, heaviest := map[string]*group{}, &group{}
	for _, t := range rivals {
		name, weight := t.Vhost, 1
		if t.Definitions != nil {
			name = ""
		}
		if !tooMany {
			if t == largest {
				continue
			}
			weight = t.Objects
		}
		g := groups[name]
		if g == nil {
			g = &group{oldest: t}
			groups[name] = g
		}
		g.weight += weight
		if g.empty == nil && t.Deletion.foundEmpty() {
			g.empty = t
		}
		if g.weight > heaviest.weight {
			heaviest = g
		}
	}
	return cmp.Or(heaviest.empty, heaviest.oldest)
}

// endTombstone forgets a tombstone, and the tombstones of queues that lie within it.
func (s *State) endTombstone(t *Tombstone, forGood bool) {
	tableDel(&s.tombstones, t.ID)
	for _, d := range t.Queues {
		s.releaseKeptQueue(d.Queue, forGood)
	}
	if t.Definitions == nil {
		return
	}
	for _, inner := range s.Tombstones() {
		if inner.Within == t.ID {
			s.endTombstone(inner, forGood)
		}
	}
}

// releaseKeptQueue tells the nodes to delete their copies of a queue that is leaving its tombstone.
func (s *State) releaseKeptQueue(q *Queue, forGood bool) {
	largeDel(&s.tombstoneByQueue, q.ID)
	s.changes = append(s.changes, Change{Kind: DeletedQueueForgotten, Vhost: q.Vhost, OldQueue: q})
	if forGood {
		s.noteDestroyed(q)
	}
}

// noteDestroyed adds a queue to DestroyedQueues. The list is only appended to, so an Image may share it.
func (s *State) noteDestroyed(q *Queue) {
	s.eraseRemovedOf(q)
	if q.Durable && s.keepsDeleted() {
		s.destroyed = append(s.destroyed[max(0, len(s.destroyed)-maxDestroyed+1):], q.ID)
	}
}

// takeOutOfTombstone removes one queue from its tombstone. The tombstone of a single queue ends with that.
func (s *State) takeOutOfTombstone(t *Tombstone, queue uint64) {
	largeDel(&s.tombstoneByQueue, queue)
	if t.Definitions == nil {
		tableDel(&s.tombstones, t.ID)
		return
	}
	now := *t
	now.Queues = slices.DeleteFunc(slices.Clone(t.Queues), func(d *DeletedQueue) bool { return d.Queue.ID == queue })
	now.Deletion.Counted = false // the count included that queue's messages
	tablePut(&s.tombstones, now.ID, &now)
}

func (s *State) forgetDeleted(c *ForgetDeleted) Result {
	for _, id := range c.Tombstones {
		if t, ok := tableGet(&s.tombstones, id); ok {
			s.endTombstone(t, c.Permanent)
		}
	}
	for _, id := range c.Queues {
		if t, ok := s.TombstoneOf(id); ok {
			s.takeOutOfTombstone(t, id)
			s.releaseKeptQueue(t.Queue(id).Queue, c.Permanent)
		}
	}
	return Result{}
}

func (s *State) dropKeptCopies(c *DropKeptCopies) Result {
	gone := map[KeptCopy]bool{}
	for _, k := range c.Copies {
		gone[k] = true
	}
	s.dropFromTombstones(c.Node, func(k KeptCopy) bool { return gone[k] })
	return Result{}
}

// dropFromTombstones takes a node out of the selected deleted queues, so that they do not wait for its copies after an undeletion.
func (s *State) dropFromTombstones(node string, selects func(KeptCopy) bool) {
	for _, t := range s.Tombstones() {
		now := t
		for i, d := range t.Queues {
			if d.Queue.member(node) == nil || !selects(KeptCopy{Tombstone: t.ID, Queue: d.Queue.ID}) {
				continue
			}
			if now == t {
				clone := *t
				now, clone.Queues = &clone, slices.Clone(t.Queues)
			}
			q := d.Queue.clone()
			q.Members = slices.DeleteFunc(q.Members, func(m Member) bool { return m.Node == node })
			q.forgetVoucher(node)
			now.Queues[i] = &DeletedQueue{Queue: q, Bindings: d.Bindings}
		}
		tablePut(&s.tombstones, t.ID, now)
	}
}

// dropUserFromTombstones removes a deleted user's permissions from the deleted virtual hosts, so that a later user of that name inherits
// nothing.
func (s *State) dropUserFromTombstones(user string) {
	for _, t := range s.Tombstones() {
		if t.Definitions == nil {
			continue
		}
		now, v := *t, *t.Definitions
		v.Permissions = slices.DeleteFunc(slices.Clone(v.Permissions), func(p *Permission) bool { return p.User == user })
		v.Topics = slices.DeleteFunc(slices.Clone(v.Topics), func(p *TopicPermission) bool { return p.User == user })
		now.Definitions = &v
		tablePut(&s.tombstones, t.ID, &now)
	}
}
