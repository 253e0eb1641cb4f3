package mirror

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/memstore"
	"warren/metadata/state"
)

const simQueue backingqueue.ID = 7

// sim is a cluster in one goroutine: real Replicas over real gm.Groups and memory stores; links, metadata (sim_meta_test.go),
// and the channels' nodes and the queue process (sim_clients_test.go) are doubles. One PCG seed decides everything.
type sim struct {
	rng   *rand.Rand
	seed  uint64
	nodes []*simNode
	links map[[2]int]*simLink // from, to
	trace []string

	log      []record // log[i] is the record after entry i
	index    uint64
	incs     uint64
	proposed []proposal
	mode     simMode
	limits   Limits
	resting  bool

	truth
	err error
}

// simMode is what a seed may do.
type simMode struct {
	nodes     int
	transient bool // some messages are transient
	unfenced  bool // nodes are declared down while alive
	moves     bool
	policies  bool // the queue starts unmirrored, and the policy comes and goes
	power     bool
	whenSync  bool // ha-promote-on-failure: when-synced
	batch     int
	backlog   bool // consumers are slow, and so is synchronisation
	damage    bool // disks lose messages that another copy has
	ruin      bool // disks lose any messages, also while they run, without knowing which, or by being replaced
	reserve   bool // ha-min-in-sync: 2
}

type simLink struct {
	up     bool
	frames [][]byte // of the ring
	sync   [][]byte // of synchronisations, which may be faster or slower
}

// simNode is one node's process and disk.
type simNode struct {
	s       *sim
	id      int
	name    string
	inc     uint64
	alive   bool
	store   *memstore.Store
	applied int
	paused  bool // SIGSTOP: does nothing, but its kernel takes what is sent to it
	late    bool // applies no metadata for a while
	rep     *Replica
	group   *gm.Group
	inbox   []gm.Output
	early   []earlyFrame
	downs   map[incarnation]bool
	grants  map[incarnation]bool // given and not expired
	aside   map[uint64]bool      // ids that were set aside by the last input
	sawEnd  uint64               // the last epoch that this copy followed until the queue went down
	joiners map[int]bool         // MirrorReady was proposed by this master, and has not been applied here

	simDisk
	clients
}

type earlyFrame struct {
	from  gm.Member
	frame []byte
}

type incarnation struct {
	node int
	inc  uint64
}

func newSim(seed uint64) *sim {
	s := &sim{rng: rand.New(rand.NewPCG(seed, 1)), seed: seed, links: map[[2]int]*simLink{}, index: 10, truth: newTruth()}
	s.mode = simMode{
		nodes: 2 + s.rng.IntN(3), transient: s.chance(40), unfenced: s.chance(40), moves: s.chance(50),
		policies: s.chance(30), power: s.chance(50), whenSync: s.chance(30),
		batch: 2 + s.rng.IntN(4), backlog: s.chance(60), damage: s.chance(30),
	}
	s.mode.ruin = s.chance(40)
	s.mode.reserve = !s.mode.policies && s.chance(35)
	s.limits = smallLimits(seed)
	for i := range s.mode.nodes {
		n := &simNode{s: s, id: i, name: fmt.Sprintf("n%d", i), store: memstore.New()}
		s.nodes = append(s.nodes, n)
		for j := range s.mode.nodes {
			s.links[[2]int{i, j}] = &simLink{up: true}
		}
	}
	s.declare()
	for _, n := range s.nodes {
		n.boot()
	}
	return s
}

// smallLimits makes some limits tiny, so that short histories reach them.
func smallLimits(seed uint64) Limits {
	rng := rand.New(rand.NewPCG(seed, 2))
	l := Limits{OfferMessages: 3, WalkMessages: 5}
	for _, limit := range []*int{
		&l.OfferMessages, &l.WalkMessages, &l.BatchBytes, &l.AheadBytes, &l.AheadBatches, &l.UnstoredBytes, &l.StoreBytes, &l.StoreBatches,
		&l.RangesPerMessage, &l.OriginsPerMessage, &l.GatherBytes, &l.WantedRanges, &l.HeldRanges, &l.LackingRanges,
	} {
		if rng.IntN(4) == 0 {
			*limit = 1 + rng.IntN(2)
		}
	}
	return l.WithDefaults()
}

func (s *sim) chance(percent int) bool { return s.rng.IntN(100) < percent }

func (s *sim) tracef(format string, args ...any) {
	s.trace = append(s.trace, fmt.Sprintf(format, args...))
}

func (s *sim) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf(format, args...)
		s.tracef("VIOLATION: %v", s.err)
	}
}

// boot starts the process with a new incarnation, which knows the metadata that are there.
func (n *simNode) boot() {
	s := n.s
	s.incs++
	n.inc, n.alive, n.paused, n.late = s.incs, true, false, false
	n.rep, n.group, n.inbox, n.early = nil, nil, nil, nil
	n.downs, n.grants, n.clients = map[incarnation]bool{}, map[incarnation]bool{}, clients{}
	n.sawEnd, n.unheeded = 0, false
	n.applied, n.joiners, n.aside = len(s.log), map[int]bool{}, map[uint64]bool{}
	s.tracef("boot %s incarnation %d", n.name, n.inc)
	for _, o := range s.nodes {
		if o != n && o.alive {
			s.linkUp(n, o)
		}
	}
	s.nodeUp(n.id, n.inc)
}

// crash ends the process; what its links carried may still arrive. power: the disk keeps only what was synced.
func (n *simNode) crash(power bool) {
	s := n.s
	s.tracef("crash %s power=%v", n.name, power)
	for _, o := range s.nodes {
		if o == n || !o.alive {
			continue
		}
		l := s.links[[2]int{n.id, o.id}]
		for k := s.rng.IntN(len(l.frames) + 1); k > 0 && !power; k-- {
			s.carry(n.id, o.id)
		}
		s.linkDown(n, o)
	}
	if !power && s.chance(50) {
		n.store.Flush()
	}
	n.store.Crash()
	n.alive, n.rep, n.group = false, nil, nil
	if s.mode.damage && s.chance(50) {
		n.damage()
	}
	if s.mode.ruin {
		n.ruin()
	}
}

func (s *sim) linkUp(a, b *simNode) {
	for _, p := range [][2]*simNode{{a, b}, {b, a}} {
		l := s.links[[2]int{p[0].id, p[1].id}]
		l.up, l.frames, l.sync = true, nil, nil
	}
	for _, p := range [][2]*simNode{{a, b}, {b, a}} {
		if p[0].group != nil {
			p[0].group.LinkUp(p[1].name, p[1].inc)
			p[0].pump()
		}
	}
}

func (s *sim) linkDown(a, b *simNode) {
	for _, p := range [][2]*simNode{{a, b}, {b, a}} {
		l := s.links[[2]int{p[0].id, p[1].id}]
		l.up, l.frames, l.sync = false, nil, nil
	}
	for _, p := range [][2]*simNode{{a, b}, {b, a}} {
		p[0].early = slices.DeleteFunc(p[0].early, func(f earlyFrame) bool { return f.from.Node == p[1].name })
		if p[0].group != nil {
			p[0].group.LinkDown(p[1].name, p[1].inc)
			p[0].pump()
		}
		if p[0].alive {
			p[0].do("link down", func(r *Replica) error { return r.LinkDown(p[1].name, p[1].inc) })
		}
	}
}

// carry delivers the next frame of a link.
func (s *sim) carry(from, to int) {
	l := s.links[[2]int{from, to}]
	f := l.frames[0]
	l.frames = l.frames[1:]
	n := s.nodes[to]
	sender := gm.Member{Node: s.nodes[from].name, Incarnation: s.nodes[from].inc}
	if n.group == nil {
		n.early = append(n.early, earlyFrame{sender, f})
		return
	}
	if err := n.group.Receive(sender, f); err != nil {
		s.fail("frame: %v", err)
	}
	n.pump()
}

// pump carries out the ring's outputs; those for the Replica wait in its mailbox.
func (n *simNode) pump() {
	s := n.s
	for _, o := range n.group.Take(nil) {
		switch o.Kind {
		case gm.Send:
			for _, p := range s.nodes {
				if l := s.links[[2]int{n.id, p.id}]; p.name == o.To.Node && p.alive && p.inc == o.To.Incarnation && l.up {
					l.frames = append(l.frames, o.Whole())
				}
			}
		case gm.ResetLink:
			s.fail("%s: ring resets its link", n.name)
		default:
			n.inbox = append(n.inbox, o)
		}
	}
}

// simRing is the group as the Replica sees it.
type simRing struct {
	n *simNode
	g *gm.Group
}

func (r simRing) Install(v gm.View) error {
	r.g.Install(v)
	r.n.pump()
	return nil
}

func (r simRing) Full() bool { return r.g.Full() }

func (r simRing) Broadcast(c gm.Class, p []byte) (uint64, error) { return r.BroadcastParts(c, p, nil) }

func (r simRing) BroadcastParts(c gm.Class, head, tail []byte) (uint64, error) {
	n, err := r.g.BroadcastParts(head, tail, c)
	r.n.pump()
	return n, err
}

func (r simRing) Persisted(m gm.Member, number uint64) {
	r.g.Persisted(m, number)
	r.n.pump()
}

func (r simRing) MarkLazy(number uint64) { r.g.Lazy(number) }

func (r simRing) MarkAwaited(m gm.Member, number uint64) {
	r.g.Awaited(m, number)
	r.n.pump()
}

func (r simRing) Leave() { r.n.group, r.n.inbox, r.n.early = nil, nil, nil }

// JoinRing implements Env.
func (n *simNode) JoinRing(self gm.Member) (Ring, error) {
	n.group = gm.New(gm.Config{Self: self, Window: 4096})
	for _, o := range n.s.nodes {
		if o != n && o.alive && n.s.links[[2]int{n.id, o.id}].up {
			n.group.LinkUp(o.name, o.inc)
		}
	}
	for _, f := range n.early {
		if err := n.group.Receive(f.from, f.frame); err != nil {
			return nil, err
		}
	}
	n.early = nil
	n.pump()
	return simRing{n, n.group}, nil
}

// Propose implements Env.
func (n *simNode) Propose(c state.Command) {
	n.s.tracef("%s proposes %+v", n.name, c)
	n.s.proposed = append(n.s.proposed, proposal{n.id, n.inc, c})
}

// LeasesHeld implements Env.
func (n *simNode) LeasesHeld() bool {
	s := n.s
	for _, m := range s.leaseholders(n) {
		o := s.nodes[m]
		if o.renews(n) {
			o.grants[incarnation{n.id, n.inc}] = true
		}
		if !o.grants[incarnation{n.id, n.inc}] {
			return false
		}
	}
	return true
}

// renews tells whether n goes on granting leases to o.
func (n *simNode) renews(o *simNode) bool {
	return n.alive && !n.paused && o.alive && !o.paused && n.s.log[n.applied-1].ups[o.id] == o.inc && n.s.links[[2]int{n.id, o.id}].up
}

// IncarnationUp implements Env.
func (n *simNode) IncarnationUp(node string, inc uint64) bool {
	id, _ := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return !n.downs[incarnation{id, inc}] && n.s.log[n.applied-1].ups[id] == inc
}

// SetAside implements Env.
func (n *simNode) SetAside(label Quarantine) (backingqueue.Queue, error) {
	n.s.tracef("%s sets aside: %s", n.name, label.Why)
	if label.GiveBack != nil {
		maps.Copy(n.s.owed, n.rep.ids())
	}
	if err := n.rep.q.Close(); err != nil {
		return nil, err
	}
	if _, err := n.store.SetAside(simQueue); err != nil {
		return nil, err
	}
	q, _, err := n.store.Open(simQueue, backingqueue.Options{Durable: true})
	return watchedStore{q, n}, err
}

// BecameMaster implements Env.
func (n *simNode) BecameMaster(t Term) queue.Events {
	n.s.tracef("%s acts: %+v", n.name, t)
	n.s.checkCount(n)
	return n.beginTerm(t)
}

// Resigned implements Env.
func (n *simNode) Resigned(w Resignation) {
	n.s.tracef("%s resigns: %v", n.name, w)
	n.term = nil
}

// Report implements Env.
func (n *simNode) Report(e Event) {
	n.s.tracef("%s reports %+v", n.name, e)
	switch e.Kind {
	case SyncStarted:
		n.s.Synced++
	case SyncInterrupted:
		n.s.Interrupted++
	case SyncCancelled:
		n.s.Cancelled++
	case LostMessagesRecovered:
		n.s.Found += e.Messages
	}
	if e.Kind == Defect && !n.misled {
		n.s.fail("%s: defect: %s", n.name, e.Detail)
	}
}

// do calls the Replica and checks that it did not fail. A master fails on purpose if its disk is damaged and a mirror is
// synchronised; here its node ends then.
func (n *simNode) do(what string, f func(*Replica) error) {
	r := n.rep
	if r == nil {
		return
	}
	clear(n.aside)
	before := stateOf(r)
	err := f(r)
	n.s.checkState(n, r, before)
	switch {
	case errors.Is(err, backingqueue.ErrDamaged) && n.s.mode.ruin:
		n.s.tracef("%s: %s: %v", n.name, what, err)
		n.failed = true
	case err != nil:
		n.s.fail("%s: %s: %v", n.name, what, err)
	}
}

// mail gives the Replica its next output.
func (n *simNode) mail() {
	o := n.inbox[0]
	n.inbox = n.inbox[1:]
	n.do("output", func(r *Replica) error { return r.Output(o) })
}

// TestSimulation runs random histories. SEEDS sets how many, SEED runs one and prints its whole trace. It can fail: let
// stable() compare with received instead of persisted, tryBeginActing not wait for closing(), Flush not ask for the leases, apply()
// go on where a mirror is not anchored, anchor() keep what was there, or applyNewMaster not mark losses, and within 2,500
// seeds one says so. What it finds too seldom is in the scripts.
func TestSimulation(t *testing.T) {
	first, count := uint64(1), 800
	if testing.Short() {
		count = 200
	}
	if v, err := strconv.Atoi(os.Getenv("SEEDS")); err == nil {
		count = v
	}
	if v, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64); err == nil {
		first, count = v, 1
	}
	var sum truthCounts
	taken := map[transition]int{}
	for seed := first; seed < first+uint64(count); seed++ {
		s := newSim(seed)
		s.run()
		sum.add(s.truthCounts)
		for step, times := range s.taken {
			taken[step] += times
		}
		if s.err != nil {
			tail := s.trace
			if count > 1 && len(tail) > 100 {
				tail = tail[len(tail)-100:]
			}
			t.Fatalf("seed %d (SEED=%d reruns it): %v\nmode %+v\n%s", seed, seed, s.err, s.mode, strings.Join(tail, "\n"))
		}
	}
	t.Logf("%d seeds: %+v\n%v", count, sum, taken)
	if count < 800 {
		return
	}
	for _, name := range sum.unreached() {
		t.Errorf("the histories never reach %s", name)
	}
	for _, step := range transitions {
		if taken[step] == 0 {
			t.Errorf("no copy ever goes from %s to %s", step.from, step.to)
		}
	}
}
