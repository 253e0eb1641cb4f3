package queue_test

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"warren/dataplane/base/memory"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// The random test: nodes with channels that publish, consume, get, acknowledge, give back and close; one queue process;
// queues that are down for a while, links that delay, are full, and break with all that is on them; masters that die with their node, move in good order, keep their
// place after all, or are followed by a mirror that lacks messages; nodes that die and come back. world.go's checks see
// only what channels see.

const simNodes = 3

// simWindow is how many deliveries a consumer may have that its client has not read.
const simWindow = 3

type simNode struct {
	id       protocol.NodeID
	att      *origin.Attachment
	up       bool
	linked   bool               // to the master
	toMaster []protocol.Message // under way
	toNode   []protocol.Message
	full     struct{ toMaster, toNode bool }
	late     []protocol.Message // of a link that broke
	meta     []func()
	chans    []*simChannel
	sessions uint64
	lastChan uint64
	consumes uint64
}

type simChannel struct {
	node    *simNode
	key     origin.Channel
	next    uint64            // number of the next publish
	waiting map[uint64]int    // number → message, unanswered
	held    []simDelivery     // unacknowledged
	untaken []origin.Delivery // not read by the client
	tags    map[string]bool   // consumers asked for and not ended; true: without acknowledgements
	calls   map[uint64]protocol.Op
	order   map[string]uint64 // per consumer and publisher: highest number delivered first
	blocked bool
}

type simDelivery struct {
	id  uint64
	msg int
}

type sim struct {
	t       testing.TB
	r       *rand.Rand
	seed    uint64
	nodes   []*simNode
	proc    *queue.Process
	b       *fake
	epoch   uint64
	master  *simNode
	procUp  []protocol.NodeID
	codec   bool
	check   *checker
	tags    int
	calm    bool // no new work
	dead    bool // messages expire, and go to dead letters like what is rejected
	now     clock.Even
	letters []queue.Letter // under way
	storm   bool           // much goes wrong, and little becomes stable
	crowd   *rand.Rand     // of some seeds: their links are full now and then
	trace   func(string, ...any)
}

// byPublisher takes the routing key, which names the publishing channel, for the key.
type byPublisher struct{}

func (byPublisher) Of(m *message.Message) string { return m.RoutingKey }

func newSim(t testing.TB, seed uint64) *sim {
	s := &sim{t: t, seed: seed, r: rand.New(rand.NewPCG(seed, 1)), codec: seed%8 == 0, storm: seed%3 == 0, check: newChecker()}
	opt := queue.Options{
		Limits: queue.Limits{
			PublishCount: 4, PublishBytes: 4000, ConsumerCount: simWindow, ConsumerBytes: 2000, UnstableAcks: 6, Letters: 3,
		},
		SingleActive: seed%7 == 3,
	}
	if seed%5 == 1 {
		opt.Priorities = 2
	}
	if seed%6 == 4 {
		s.crowd = rand.New(rand.NewPCG(seed, 2))
	}
	s.dead = seed%4 == 2
	settings := queue.Settings{DeadLetter: s.dead}
	if seed%11 < 3 && opt.Priorities == 0 {
		settings.Groups = queue.Groups{Key: byPublisher{}, Ordered: seed%11 > 0}
		opt.KeyMemory, opt.FlushReads = memory.NewPool(400), 2
	}
	s.proc = queue.New(opt)
	s.proc.Configure(settings)
	for i := range simNodes {
		n := &simNode{id: protocol.NodeID{Name: fmt.Sprintf("rabbit@%c", 'a'+i)}}
		s.nodes = append(s.nodes, n)
	}
	for _, n := range s.nodes {
		s.boot(n)
	}
	s.master, s.epoch = s.nodes[0], 1
	s.b = newFake(1, 5)
	s.b.ev = s.proc
	s.promote(true)
	return s
}

func (s *sim) fatalf(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("seed %d: %s (SEED=%d go test -run TestSimulation shows the way there)", s.seed, fmt.Sprintf(format, args...), s.seed)
}

func (s *sim) must(err error) {
	if err != nil {
		s.fatalf("%v", err)
	}
}

func (s *sim) boot(n *simNode) {
	n.id.Incarnation++
	n.up, n.linked = true, true
	n.att = origin.New(origin.Config{
		Self: n.id, Limits: origin.Limits{Publishes: 6, Bytes: 1 << 20},
		NextSession: func() uint64 { n.sessions++; return n.sessions },
	})
	n.toMaster, n.toNode, n.late, n.meta, n.chans, n.consumes = nil, nil, nil, nil, nil, 0
	if s.master != nil && s.master.up {
		n.att.LinkUp(s.master.id)
		n.att.SetMaster(s.master.id, s.epoch)
	}
}

func (s *sim) ups() (ids []protocol.NodeID) {
	for _, n := range s.nodes {
		if n.up {
			ids = append(ids, n.id)
		}
	}
	return ids
}

// promote begins s.epoch on s.master; the nodes hear of it sooner or later.
func (s *sim) promote(fresh bool) {
	s.procUp, s.letters = nil, nil
	s.must(s.proc.SetNodes(s.ups()))
	s.must(s.proc.Promote(s.b, s.epoch, fresh))
	if s.trace != nil {
		s.trace("PROMOTE %v epoch %d holds %v of %d", s.master.id, s.epoch, s.b.Seqs, len(s.b.log))
	}
	master, epoch := s.master.id, s.epoch
	for _, n := range s.nodes {
		n.toMaster, n.toNode, n.late = nil, nil, nil
		if n.up {
			n.linked = true
			n.att.LinkUp(master)
			n.meta = append(n.meta, func() { n.att.SetMaster(master, epoch) })
		}
	}
}

// step makes one thing happen.
func (s *sim) step() {
	s.stepLetters()
	s.stepRoom()
	n := s.nodes[s.r.IntN(simNodes)]
	if s.storm && !s.calm && s.r.IntN(15) == 0 {
		s.disturb(n)
		s.collectAll()
	}
	switch k := s.r.IntN(100); {
	case k < 30 && !s.calm:
		s.clientAction(n)
	case k < 70:
		s.travel(n)
	case k < 78:
		if !s.storm || s.calm || s.r.IntN(3) == 0 {
			s.b.advance(1 + s.r.IntN(3))
		}
	case k < 90:
		s.flush(s.r.IntN(4) > 0)
	case k < 94:
		if len(n.meta) > 0 {
			n.meta[0]()
			n.meta = n.meta[1:]
		}
	case k < 98:
		if s.procUp != nil {
			s.must(s.proc.SetNodes(s.procUp))
			s.procUp = nil
		}
		for _, n := range s.nodes {
			if n.up && !n.linked && s.r.IntN(2) == 0 {
				n.linked = true
				n.att.LinkUp(s.master.id)
				s.proc.LinkUp(n.id)
			}
		}
	case !s.calm:
		s.disturb(n)
	}
	s.collectAll()
	if s.proc.Counters().Defects > 0 {
		s.fatalf("a defect")
	}
}

// room is what a link takes after something was sent. full: it takes nothing until stepRoom.
func (s *sim) room(full *bool) int64 {
	*full = *full || s.crowd != nil && s.crowd.IntN(2) == 0
	if *full {
		return 0
	}
	return 1 << 20
}

// stepRoom has links that are full take a little more.
func (s *sim) stepRoom() {
	for _, n := range s.nodes {
		if n.full.toMaster && s.crowd.IntN(8) == 0 {
			n.full.toMaster = false
			n.att.SetLinkRoom(s.master.id, 1+s.crowd.Int64N(500))
		}
		if n.full.toNode && s.crowd.IntN(8) == 0 {
			n.full.toNode = false
			s.proc.SetLinkRoom(n.id, 1+s.crowd.Int64N(500))
		}
	}
}

// stepLetters lets time pass, and a dead letter arrive.
func (s *sim) stepLetters() {
	if !s.dead {
		return
	}
	s.now += clock.Even(s.r.IntN(3))
	s.proc.SetTime(s.now)
	if len(s.letters) == 0 || s.r.IntN(4) > 0 {
		return
	}
	i := s.r.IntN(len(s.letters))
	l := s.letters[i]
	s.letters = slices.Delete(s.letters, i, i+1)
	if err := s.check.lettered(&l); err != nil {
		s.fatalf("%v", err)
	}
	s.must(s.proc.LettersDone(positions(l)))
}

func (s *sim) collectAll() {
	for _, n := range s.nodes {
		s.collect(n)
	}
}

func (s *sim) disturb(n *simNode) {
	switch s.r.IntN(9) {
	case 0, 1, 2: // the link breaks
		if n.up && n != s.master && n.linked {
			n.late = append(n.late, n.toMaster...) // or it arrives when nobody waits for it any more
			n.linked, n.toMaster, n.toNode = false, nil, nil
			n.att.LinkDown(s.master.id)
			s.check.cut(n)
			if s.r.IntN(2) == 0 {
				s.proc.LinkDown(n.id)
			}
		}
	case 3, 4: // a node dies
		if n.up && n != s.master {
			s.kill(n)
			s.procUp = s.ups()
		}
	case 5: // a node comes back
		if !n.up {
			s.boot(n)
			s.procUp = s.ups()
		}
	case 6: // the master dies
		s.failover()
	case 7: // no copy is fit for a while; then the last master goes on
		s.proc.Resign()
		epoch := s.epoch
		for _, n := range s.nodes {
			if n.up { // it may hear of the next master first
				n.meta = append(n.meta, func() { n.att.Down(epoch) })
			}
		}
		s.succeed(s.master, len(s.b.log), false)
	case 8: // a planned move, or one from which nothing came
		s.proc.Suspend()
		s.b.ev = queue.New(queue.Options{})
		s.b.advance(len(s.b.log))
		s.succeed(s.anyUp(), len(s.b.log), false)
	}
}

func (s *sim) kill(n *simNode) {
	n.up = false
	if s.trace != nil {
		s.trace("KILL %v", n.id)
	}
	s.check.nodeDied(n)
	n.toMaster, n.toNode, n.late, n.meta, n.chans = nil, nil, nil, nil, nil
}

func (s *sim) anyUp() *simNode {
	for {
		if n := s.nodes[s.r.IntN(simNodes)]; n.up {
			return n
		}
	}
}

func (s *sim) failover() {
	up := 0
	for _, n := range s.nodes {
		if n.up {
			up++
		}
	}
	if up < 2 {
		return
	}
	s.kill(s.master)
	for _, n := range s.nodes {
		if n.up {
			n.att.LinkDown(s.master.id)
		}
	}
	n := s.b.persisted + s.r.IntN(len(s.b.log)-s.b.persisted+1)
	s.succeed(s.anyUp(), n, s.r.IntN(8) == 0)
}

func (s *sim) succeed(to *simNode, n int, lossy bool) {
	s.proc.Resign()
	s.epoch++
	s.master = to
	s.b = s.b.promote(s.epoch, n)
	if lossy {
		for _, e := range s.b.lose(s.r) {
			s.check.lost(msgID(&e.Message))
		}
	}
	s.b.ev = s.proc
	s.promote(false)
}

// travel moves one message of one node's link.
func (s *sim) travel(n *simNode) {
	if len(n.late) > 0 && s.r.IntN(3) == 0 {
		m := n.late[0]
		n.late = n.late[1:]
		if s.trace != nil {
			s.trace("late %s → %T %+v", n.id.Name, m, m)
		}
		s.must(s.proc.Handle(n.id, s.wire(m)))
	}
	if !n.up || !n.linked {
		return
	}
	if s.r.IntN(2) == 0 && len(n.toMaster) > 0 {
		m := n.toMaster[0]
		n.toMaster = n.toMaster[1:]
		if s.trace != nil {
			s.trace("%s → %T %+v", n.id.Name, m, m)
		}
		s.must(s.proc.Handle(n.id, s.wire(m)))
	} else if len(n.toNode) > 0 {
		m := n.toNode[0]
		n.toNode = n.toNode[1:]
		if s.trace != nil {
			s.trace("      %s ← %T %+v", n.id.Name, m, m)
		}
		n.att.Handle(s.master.id, s.wire(m))
	}
}

func (s *sim) wire(m protocol.Message) protocol.Message {
	if !s.codec {
		return m
	}
	m, err := protocol.Decode(protocol.Append(nil, m))
	s.must(err)
	return m
}

func (s *sim) flush(allowed bool) {
	for more := true; more; {
		var outs []queue.Output
		var err error
		outs, more, err = s.proc.Flush(allowed, func() bool {
			allowed = s.calm || s.r.IntN(20) > 0
			return allowed
		})
		s.must(err)
		if !allowed && len(outs) > 0 {
			s.fatalf("flushed without leases")
		}
		for _, o := range outs {
			if o.Kind == queue.DeadLetter {
				s.letters = append(s.letters, o.Letter)
			}
			if o.Kind != queue.ToNode {
				continue
			}
			s.check.sent(o.Node, o.Message)
			for _, n := range s.nodes {
				if n.id == o.Node && n.up && n.linked {
					n.toNode = append(n.toNode, o.Message)
					s.proc.SetLinkRoom(n.id, s.room(&n.full.toNode))
				}
			}
		}
	}
}

func (s *sim) collect(n *simNode) {
	if !n.up {
		return
	}
	closed := map[origin.Channel]bool{} // by what it saw here
	for _, o := range n.att.Outputs() {
		if closed[o.Channel] && o.Kind != origin.Send {
			continue
		}
		if o.Kind == origin.Send {
			if n.linked && o.To == s.master.id {
				n.toMaster = append(n.toMaster, o.Message)
				n.att.SetLinkRoom(s.master.id, s.room(&n.full.toMaster))
			}
			continue
		}
		var ch *simChannel
		for _, c := range n.chans {
			if c.key == o.Channel {
				ch = c
			}
		}
		if ch == nil {
			s.fatalf("output %d for a closed channel", o.Kind)
		}
		s.observe(ch, o)
		closed[ch.key] = !slices.Contains(n.chans, ch)
	}
}

func (s *sim) observe(ch *simChannel, o origin.Output) {
	switch o.Kind {
	case origin.Confirmed, origin.Nacked:
		for num := o.First; num <= o.Last; num++ {
			id, ok := ch.waiting[num]
			if !ok {
				s.fatalf("publish %d of %v answered twice or never made", num, ch.key)
			}
			delete(ch.waiting, num)
			if o.Kind == origin.Confirmed {
				s.check.confirmed[id] = true
			} else {
				s.check.nacked[id] = true
			}
		}
	case origin.Deliveries:
		for _, d := range o.Deliveries {
			s.delivered(ch, d)
			ch.untaken = append(ch.untaken, d)
		}
	case origin.Unblocked:
		ch.blocked = false
	case origin.Replied:
		if op, ok := ch.calls[o.Reply.Call]; !ok || op != o.Reply.Op {
			s.fatalf("reply %+v that was not asked for", o.Reply)
		}
		delete(ch.calls, o.Reply.Call)
		if o.Reply.Get != nil {
			s.delivered(ch, *o.Reply.Get)
		}
		switch o.Reply.Op {
		case protocol.OpPrepareDelete:
			if o.Reply.Code == 0 && s.r.IntN(2) == 0 {
				s.close(ch) // without a word; its node aborts
			}
			ch.node.att.AbortDelete()
		case protocol.OpCancel:
			delete(ch.tags, o.Reply.Tag)
		case protocol.OpConsume:
			if o.Reply.Code != 0 {
				delete(ch.tags, o.Reply.Tag)
			}
		}
		if o.Reply.Code != 0 && o.Reply.Code != protocol.ErrDown {
			s.fatalf("call failed: %+v", o.Reply)
		}
	case origin.Cancelled:
		delete(ch.tags, o.Tag)
	}
}

func (s *sim) delivered(ch *simChannel, d origin.Delivery) {
	if _, ok := ch.tags[d.Tag]; d.Tag != "" && !ok {
		s.fatalf("delivery for consumer %q that has ended", d.Tag)
	}
	id := msgID(&d.Message)
	if err := s.check.delivery(s, ch, d, id); err != nil {
		s.fatalf("message %d to %s %v: %v", id, ch.node.id.Name, ch.key, err)
	}
	if !d.NoAck {
		ch.held = append(ch.held, simDelivery{d.ID, id})
	}
}

func msgID(m *message.Message) int { return int(binary.BigEndian.Uint32(m.Body)) }

// TestSimulation runs many seeds: SEEDS sets how many, SEED runs one and prints its trace. That it can fail: giving back at once what a detached node has outstanding (hello), opening the
// gate without waiting for the nodes, or not keeping acknowledgements until they are stable each make it fail within the
// first hundred seeds.
func TestSimulation(t *testing.T) {
	first, seeds := 0, 2000
	if testing.Short() {
		seeds = 300
	}
	if n, err := strconv.Atoi(os.Getenv("SEEDS")); err == nil {
		seeds = n
	}
	one, err := strconv.Atoi(os.Getenv("SEED"))
	single := err == nil
	if single {
		first, seeds = one, 1
	}
	var total checker
	for seed := first; seed < first+seeds; seed++ {
		s := newSim(t, uint64(seed))
		if single {
			s.trace = func(f string, a ...any) { fmt.Printf(f+"\n", a...) }
		}
		for range 100 + s.r.IntN(500) {
			s.step()
		}
		s.rest()
		total.count(s.check)
	}
	t.Logf("%d messages, %d confirmed, %d nacked, %d lost with unsynchronised mirrors, %d deliveries, %d again, %d dead letters",
		total.n, total.nConfirmed, total.nNacked, total.nLost, total.nDeliveries, total.nAgain, total.nLetters)
	if seeds >= 300 && (total.nConfirmed == 0 || total.nAgain == 0 || total.nLost == 0) {
		t.Error("the histories were too tame to show anything")
	}
}
