package gm

import "warren/dataplane/gm/internal/mutation"

// Group is one member's state in the ring of one queue: a pure state machine (design/gm.md, "Shape of the code"; R1 to R11 are that page's
// rules). Its user is the member's copy of the queue. A message is stable when all members are known to have it.
//
// A Group has no goroutine and no lock, so it allows one caller at a time. Every method may append outputs. The caller drains them with
// Take or Outputs after one or more calls, and carries them out in order. It may call any method while it handles an output.
type Group struct {
	cfg       Config
	rule      mutation.Rule // the rule that the simulator breaks on purpose; see NewMutated
	view      View
	ring      []*sender // the members of view; sender.index is the position here
	senders   []*sender // the members, and senders that have left but are not forgotten, in a fixed order
	forgotten []*sender // forgotten senders with messages not yet persisted here, whose credit is still owed
	me        *sender
	pred      *sender // nil when alone
	succ      *sender
	fresh     bool // this member still waits for its first Start (R9)
	expelled  bool

	links     []linkID
	in        inLink
	out       outLink
	pastViews []pastView
	aside     asideFrames // frames of views that are not installed yet (R5)

	log          messageLog
	bulkInFlight int64 // bytes of own Bulk messages in the log
	controlBytes int64 // bytes of other own messages in the log
	held         int64 // bytes of credit not yet returned to the predecessor

	outputs         []Output
	spare           []Output // the buffer that Ready returned last, which it uses next
	small           int      // consecutive calls of Take that used little of a large buffer
	parsedFrame     parsed
	copied          bool // the frame of the last Receive is not referred to; see Copied
	scratch         []byte
	awaitsWindow    bool   // a caller found the window full, and waits for WindowOpen
	progressPending bool   // a Progress output is pending
	reportedRecv    uint64 // Received in the user's Progress output
	reportedPers    uint64 // Persisted in that output

	forwards, repeats, discarded, raised uint64 // counters for Stats
	arrived                              uint64 // bytes of messages, incomplete ones included
	defects                              Defects
}

// linkID names a link that is up.
type linkID struct {
	node        string
	incarnation uint64
	room        int64 // bytes that the link accepts now
}

// pastView keeps the members of an older view, to resolve the sender indexes in frames of that view.
type pastView struct {
	version uint64
	ring    []*sender
}

// New returns a member that has no view yet. The caller then calls LinkUp for every link that is already up, and Installs every view in
// order, from the view that added the member.
func New(cfg Config) *Group { return NewMutated(cfg, mutation.Mutation{}) }

// NewMutated is New with one rule deliberately broken. The simulator uses it to prove that its checks can fail.
func NewMutated(cfg Config, m mutation.Mutation) *Group {
	return &Group{cfg: cfg.withDefaults(), rule: m.Rule, fresh: true}
}

// Install makes v the view of this member (R6). Views must come in the order of the metadata log, without a gap. A view is ignored if it is
// not newer than the present one, or is older than this member. If v lacks Config.Self, the member is expelled.
func (g *Group) Install(v View) {
	if g.expelled || v.Version <= g.view.Version || v.Version < g.cfg.Self.JoinIndex {
		return
	}
	g.flush()
	g.finishPartialMessage()
	if g.in.started {
		g.pastViews = append(g.pastViews, pastView{g.view.Version, g.ring})
		if g.cfg.checkReached("Views", len(g.pastViews) > g.cfg.Views) {
			g.pastViews = g.pastViews[1:]
		}
	}
	if !g.newRing(v) {
		g.expel()
		return
	}
	for _, s := range g.senders {
		s.newView(g.rule == mutation.KeepWatermarks, g.rule == mutation.OldToken)
	}
	if g.rule != mutation.OldToken {
		g.out.dropTokens()
	}
	g.out.pending.session = 0 // an unanswered Resume belongs to the older view
	g.emit(Output{Kind: ViewInstalled, View: g.view, Number: g.me.stable})
	if g.fresh && g.me.index == 0 {
		g.grow()
	}
	switch {
	case len(g.ring) == 1:
		g.closeAllAsOnlyMember()
	case g.me.index == 0: // the oldest member closes the senders that have left (R8)
		g.startTokens()
	}
	if g.rule == mutation.KeepWatermarks {
		g.updateOwnProgress()
	}
	g.sendResume()
	g.replayAside()
	g.checkInvariants()
}

// newRing replaces the ring with the members of v, and reports whether this member is among them.
func (g *Group) newRing(v View) bool {
	old := g.ring
	g.view = View{Version: v.Version, Members: append([]Member(nil), v.Members...)}
	// Every old member counts as having left (stateClosing), unless the loop below finds it in the new view.
	for _, s := range old {
		s.index, s.state = -1, stateClosing
	}
	g.ring = make([]*sender, 0, len(v.Members))
	g.me = nil
	for i, m := range g.view.Members {
		s := g.find(m)
		if s == nil {
			s = &sender{id: m}
			g.senders = append(g.senders, s)
		}
		s.index, s.state = i, stateMember
		g.ring = append(g.ring, s)
		if m == g.cfg.Self {
			g.me = s
		}
	}
	if g.me == nil {
		return false
	}
	var pred, succ *sender
	if n := len(g.ring); n > 1 {
		pred, succ = g.ring[(g.me.index+n-1)%n], g.ring[(g.me.index+1)%n]
	}
	if pred != g.pred {
		g.pred = pred
		if g.rule != mutation.KeepStarted || pred == nil {
			g.stopInLink()
		}
	}
	if succ != g.succ {
		g.succ = succ
		g.stopOutLink()
	}
	return true
}

// expel ends this member (R6).
func (g *Group) expel() {
	*g = Group{
		cfg: g.cfg, rule: g.rule, view: g.view, expelled: true, outputs: g.outputs, spare: g.spare, aside: g.aside,
		discarded: g.discarded, defects: g.defects,
	}
	g.emit(Output{Kind: Expelled})
}

// closeAllAsOnlyMember handles a view in which this is the only member: senders that have left are closed at once (R8), and its own messages need no
// acknowledgement from others (R4).
func (g *Group) closeAllAsOnlyMember() {
	for i := 0; i < len(g.senders); {
		s := g.senders[i]
		if s == g.me {
			i++
			continue
		}
		if s.state == stateClosing {
			g.emit(Output{Kind: SenderClosed, Sender: s.id, Number: s.recv})
		}
		s.stable = s.recv
		g.dropStable(s)
		g.forget(s)
	}
	g.updateOwnProgress()
}

// grow completes the joining of a member that is the oldest of its view (R9). No other member knows more, so its own numbers become its
// baselines.
func (g *Group) grow() {
	g.fresh = false
	base := make([]Baseline, 0, len(g.senders))
	for _, s := range g.senders {
		base = append(base, Baseline{s.id, s.recv})
	}
	g.emit(Output{Kind: Joined, Baselines: base})
}

func (g *Group) emit(o Output) { g.outputs = append(g.outputs, o) }

func (g *Group) find(m Member) *sender {
	for _, s := range g.senders {
		if s.id == m {
			return s
		}
	}
	return nil
}

func (g *Group) findRef(r ref) *sender {
	for _, s := range g.senders {
		if r.is(s.id) {
			return s
		}
	}
	return nil
}

// forget drops the state of a sender that has left the view (R8).
func (g *Group) forget(s *sender) {
	for i, t := range g.senders {
		if t == s {
			g.senders = append(g.senders[:i], g.senders[i+1:]...)
			break
		}
	}
	s.state, s.token, s.closer = stateForgotten, false, nil
	g.returnCredit(s)
	if len(s.queue) > 0 {
		g.forgotten = append(g.forgotten, s)
	}
}

// forgetClosedBy forgets the senders that c has closed, once c's SenderClosed for them is stable, or c is closed itself (R8). A sender that
// has left is closed when the members have agreed on its last message. It is then remembered until all members are known to have that
// SenderClosed, whose number is closedAt.
func (g *Group) forgetClosedBy(c *sender) {
	for i := 0; i < len(g.senders); {
		s := g.senders[i]
		if s.state == stateRemembered && s.closer == c && (c.state != stateMember && c.state != stateClosing || s.closedAt <= c.stable) {
			g.forget(s)
			i = 0
			continue
		}
		i++
	}
}

// View is the newest view that this member has installed; its Members must not be changed.
func (g *Group) View() View { return g.view }

// Received is the highest message number received from sender, 0 for one that is unknown or forgotten.
func (g *Group) Received(m Member) uint64 {
	if s := g.find(m); s != nil {
		return s.recv
	}
	return 0
}

// Stable is the highest message number of sender that this member knows received by all, 0 for an unknown one.
func (g *Group) Stable(m Member) uint64 {
	if s := g.find(m); s != nil {
		return s.stable
	}
	return 0
}

// Fresh tells whether this member still waits for its first Start (R9).
func (g *Group) Fresh() bool { return g.fresh && !g.expelled }

// Expelled tells whether a view without this member was installed (R6).
func (g *Group) Expelled() bool { return g.expelled }

// Idle reports whether this member is at rest: both links are started, no message or frame is logged, buffered or waiting, and no sender is
// being closed. Messages that its user has not persisted do not count.
func (g *Group) Idle() bool {
	if g.expelled {
		return true
	}
	if g.view.Version == 0 || g.fresh || g.log.count > 0 || len(g.aside.frames) > 0 || len(g.outputs) > 0 {
		return false
	}
	if len(g.senders) > len(g.ring) || g.in.partial.s != nil {
		return false
	}
	return len(g.ring) == 1 || g.in.started && g.out.started && g.out.cursor == nil && len(g.out.waitingFrames) == 0
}

// Take appends the outputs since the last call to dst and returns it. Progress, Stable and credit that arose since then
// are coalesced, so it pays to hand over several frames before each Take.
func (g *Group) Take(dst []Output) []Output {
	g.flush()
	dst = append(dst, g.outputs...)
	if cap(g.outputs) <= keptOutputs || len(g.outputs) > cap(g.outputs)/4 {
		g.small = 0
	} else {
		g.small++
		if g.small == 4 {
			g.outputs, g.small = nil, 0 // a burst is over
			return dst
		}
	}
	clear(g.outputs)
	g.outputs = g.outputs[:0]
	return dst
}

// The buffer capacities that an idle group keeps: for outputs, and for each sender's messages that await persistence.
const (
	keptOutputs = 64
	keptQueue   = 64
)

// Outputs is like Take, but returns the group's own buffer, which is valid until the next call of Outputs or Ready.
func (g *Group) Outputs() []Output {
	g.flush()
	return g.Ready()
}

// Burst reports whether buffers have grown beyond what an idle group should keep.
func (g *Group) Burst() bool {
	if g.log.nfree > keptFree || cap(g.outputs) > keptOutputs || cap(g.spare) > keptOutputs {
		return true
	}
	for _, s := range g.senders {
		if cap(s.queue) > keptQueue {
			return true
		}
	}
	return false
}

// Cool frees the unused buffers that have grown in a burst. It invalidates the slice that Ready or Outputs has returned.
func (g *Group) Cool() {
	if g.log.nfree > keptFree {
		g.log.free, g.log.nfree = nil, 0
	}
	g.spare = nil
	if len(g.outputs) == 0 {
		g.outputs = nil
	}
	for _, s := range g.senders {
		if cap(s.queue) > keptQueue && len(s.queue) == 0 {
			s.queue = nil
		}
	}
}

// Buffers holds the memory for outputs, which mostly idle groups pass to each other (Rest, Wake). The zero value holds none.
type Buffers struct{ outputs, spare []Output }

// Rest releases all buffers of a group that is expected to stay idle, and moves those for outputs into b. The last call of Outputs must
// have returned nothing.
func (g *Group) Rest(b *Buffers) {
	clear(g.spare)
	if len(g.outputs) == 0 && !g.Burst() {
		*b = Buffers{g.outputs, g.spare[:0]}
	}
	g.Cool()
	g.log.free, g.log.nfree, g.parsedFrame.items, g.scratch = nil, 0, nil, nil
}

// Wake gives the buffers in b to a group that has released its own by Rest.
func (g *Group) Wake(b *Buffers) {
	if g.outputs == nil && g.spare == nil {
		g.outputs, g.spare, *b = b.outputs, b.spare, Buffers{}
	}
}

// Waiting is the number of outputs that Ready would return.
func (g *Group) Waiting() int { return len(g.outputs) }

// Ready is like Outputs, but leaves out the outputs that are coalesced until the next Take or Outputs: messages for the successor, the
// frames Progress, Stable and Credit, and the user's Progress and WindowOpen. The result is valid until the next call of Ready or Outputs.
func (g *Group) Ready() []Output {
	o := g.outputs
	clear(g.spare)
	g.outputs, g.spare = g.spare[:0], o
	return o
}
