package mirror

import "slices"

// run plays a history: faults, then rest, then the consumers drain the queue.
func (s *sim) run() {
	if s.chance(85) {
		s.rest() // all mirrors have joined, and are synchronised with an empty queue
	}
	for range 3 {
		if s.mode.backlog && s.err == nil {
			for range 8 {
				for _, n := range s.nodes {
					n.publish()
				}
			}
			s.rest()
		}
	}
	if s.mode.ruin {
		for _, n := range s.nodes {
			if s.chance(60) {
				n.snapshot = n.store.CrashedAt(simQueue, 0)
			}
		}
	}
	if s.mode.reserve && s.chance(50) {
		s.interruptReturn()
	}
	steps := 200 + s.rng.IntN(400)
	for range steps {
		s.step()
		if s.err != nil {
			return
		}
	}
	s.tracef("--- rest")
	for _, n := range s.nodes {
		n.paused, n.late = false, false
	}
	s.rest()
	if s.err == nil {
		s.checkRest()
	}
	if s.err != nil || s.rec().status != Running {
		return
	}
	s.tracef("--- drain")
	for range 10 * len(s.published) {
		if t := s.nodes[s.rec().master].term; t == nil || !t.deliver() && !s.ackAll() {
			break
		}
		s.rest()
	}
	for s.ackAll() {
		s.rest()
	}
	if s.err == nil {
		s.checkDrained()
	}
}

// interruptReturn has the mirrors miss the latest publishes, and the master fail soon after one of them has returned.
// Random faults seldom meet that moment.
func (s *sim) interruptReturn() {
	master := s.nodes[s.rec().master]
	for _, n := range s.nodes {
		if n != master {
			n.crash(false)
		}
	}
	for range 3 {
		master.publish()
	}
	for master.term != nil && master.term.take(master) {
	}
	s.declareDown()
	back := s.nodes[(master.id+1)%len(s.nodes)]
	back.boot()
	for range 1000 {
		s.join(back)
		s.work(s.nodes[s.rng.IntN(len(s.nodes))], s.rng.IntN(10))
		if back.rep != nil && back.rep.IsFollowing() && s.chance(10) {
			break
		}
	}
	master.crash(false)
	s.declareDown()
	back.stand()
}

func (s *sim) ackAll() bool {
	did := false
	for _, n := range s.nodes {
		for len(n.unacked) > 0 {
			n.ack()
			did = true
		}
	}
	return did
}

// checkDrained: the missing part has shrunk until it is gone.
func (s *sim) checkDrained() {
	r := s.rec()
	if n := s.nodes[r.master].rep.q.Stats().Messages; n != 0 {
		s.fail("%d messages are left after all was acknowledged", n)
	}
	for _, m := range r.members {
		if r.mirrored && (!m.up || !m.synced) {
			s.fail("n%d is not synchronised with an empty queue", m.node)
		}
	}
	s.checkRest()
}

// step does one random thing.
func (s *sim) step() {
	n := s.nodes[s.rng.IntN(len(s.nodes))]
	s.endFailed()
	switch k := s.rng.IntN(1000); {
	case k >= 990 && s.mode.ruin:
		n.rot()
	case k == 989 && s.mode.ruin:
		n.mislead()
	case k < 12:
		s.fault(n)
	case k < 80:
		s.admin(n)
	case k < 170:
		if n.alive && !n.paused {
			n.publish()
		}
	case k < 230:
		if n.alive && !n.paused && (!s.mode.backlog || s.chance(30)) {
			n.ack()
		}
	case k < 236:
		if n.alive {
			n.closeChannel()
		}
	default:
		for range 1 + s.rng.IntN(6) {
			s.work(s.nodes[s.rng.IntN(len(s.nodes))], s.rng.IntN(workKinds))
		}
	}
}

// fault is a crash, a power failure, an expulsion or a broken link.
func (s *sim) fault(n *simNode) {
	if s.chance(40) {
		n = s.nodes[s.rec().master]
	}
	switch k := s.rng.IntN(10); {
	case k < 4 && n.alive:
		n.crash(false)
	case k < 5 && s.mode.power:
		for _, o := range s.nodes {
			if o.alive {
				o.crash(true)
			}
		}
	case k < 7 && s.mode.unfenced && n.alive && s.rec().ups[n.id] == n.inc:
		s.tracef("%s is declared down alive", n.name)
		n.paused, n.late = s.chance(40), s.chance(50)
		s.nodesDown([]downEntry{{incarnation{n.id, n.inc}, false}})
	case n.alive:
		if o := s.nodes[s.rng.IntN(len(s.nodes))]; o != n && o.alive && s.links[[2]int{n.id, o.id}].up {
			s.tracef("link %s-%s breaks", n.name, o.name)
			s.linkDown(n, o)
		}
	}
}

// admin is what the metadata leader and the operator do.
func (s *sim) admin(n *simNode) {
	switch s.rng.IntN(11) {
	case 9:
		if n.rep != nil {
			n.do("tick", func(r *Replica) error { return r.SyncTick() })
		}
		if s.chance(20) {
			s.setSync(s.chance(50))
		}
	case 10:
		s.operate()
	case 8:
		n.paused, n.late = s.chance(20), s.chance(20)
	case 0:
		if !n.alive {
			n.boot()
		}
	case 1, 2:
		s.declareDown()
	case 3:
		s.join(n)
	case 4:
		s.recoverOne(n, s.chance(10))
	case 5:
		if s.mode.moves && !n.paused && n.rep != nil && n.rep.Role() == Master {
			s.handOver(n)
		}
	case 6:
		if n.rep != nil {
			n.rep.HandOverTimeout()
		}
	case 7:
		if s.mode.policies && s.chance(50) {
			s.setPolicy(s.chance(80))
		}
	}
}

func (s *sim) handOver(n *simNode) {
	for _, m := range s.rec().members {
		if g := s.gmMember(m); m.up && m.synced && m.node != n.id && n.rep.recordedAsSynchronised(g) {
			s.tracef("%s hands over to %s", n.name, g.Node)
			n.do("hand over", func(r *Replica) error { return r.HandOver(g) })
			return
		}
	}
}

// declareDown declares everybody down who is found dead.
func (s *sim) declareDown() bool {
	var ds []downEntry
	for _, n := range s.nodes {
		if inc := s.rec().ups[n.id]; inc != 0 && (!n.alive || n.inc != inc) {
			ds = append(ds, downEntry{incarnation{n.id, inc}, true})
		}
	}
	if len(ds) > 0 {
		s.nodesDown(ds)
	}
	return len(ds) > 0
}

// join lets the acting master propose MirrorReady for a mirror whose store is open. From then on it needs its lease.
func (s *sim) join(n *simNode) bool {
	m := s.nodes[s.rec().master]
	if n.rep != nil && n.rep.Role() == Idle && s.rec().reserve[n.id] && !n.whole() {
		r := s.next()
		delete(r.reserve, n.id)
		s.commit(r)
	}
	if n.rep == nil || n.rep.Role() != Idle || m.paused || m.rep == nil || m.rep.Role() != Master ||
		// A master that has yet to leave the ring and join it again would lose what the joiner sends it.
		s.mode.policies && m.applied < len(s.log) || !s.ready(n.id) {
		return false
	}
	m.joiners[n.id] = true
	return true
}

// recoverOne lets the last master, or after the wait another of the last synchronised set, recover the queue.
func (s *sim) recoverOne(n *simNode, waited bool) bool {
	r, before := s.rec(), len(s.log)
	if r.status != Down || !n.alive || n.id != r.master && !waited {
		return false
	}
	if outdated := r.member(n.id).join < n.outdatedBefore; !outdated && s.chance(30) {
		s.recover(n.id) // the copy is named before it has looked at its disk
	} else {
		n.stand()
	}
	return len(s.log) > before
}

const workKinds = 14

// work lets a node do one piece of what it has to do; false: it has none of that kind.
func (s *sim) work(n *simNode, kind int) bool {
	if kind == 0 && len(s.proposed) > 0 {
		s.commitProposal()
		return true
	}
	if !n.alive || n.paused || n.failed {
		return false
	}
	did := false
	switch kind {
	case 1:
		did = n.applied < len(s.log) && !n.late
		if did {
			n.apply()
		}
	case 2, 3:
		did = len(n.inbox) > 0 && n.rep != nil
		if did {
			n.mail()
		}
	case 4, 5:
		did = s.carryAny(n)
	case 6:
		did = n.store.FlushSynced() || s.chance(20) && n.store.FlushOne(simQueue)
		if did && n.rep != nil {
			n.rep.DurableAdvanced()
		}
	case 7:
		did = n.connect() || n.expire() || n.grantsClear()
	case 8:
		did = len(n.down) > 0
		if did {
			n.hear()
		}
	case 9:
		if t := n.term; t != nil {
			from := s.nodes[s.rng.IntN(len(s.nodes))]
			did = from.alive && !from.paused && t.take(from)
			if s.chance(30) {
				did = t.deliver() || did
			}
		}
	case 10:
		did = s.hurried() && n.hearSync()
	case 13:
		did = n.heedDamage()
	case 11, 12:
		did = s.hurried() && n.syncStep()
		if did && s.chance(2) {
			s.operate()
		}
	}
	if n.alive && n.rep != nil && s.chance(70) {
		n.do("flush", func(r *Replica) error { return r.Flush() })
	}
	return did
}

func (s *sim) carryAny(to *simNode) bool {
	first := s.rng.IntN(len(s.nodes))
	for i := range s.nodes {
		from := (first + i) % len(s.nodes)
		if len(s.links[[2]int{from, to.id}].frames) > 0 {
			s.carry(from, to.id)
			return true
		}
	}
	return false
}

func (s *sim) commitProposal() {
	i := s.rng.IntN(len(s.proposed))
	p := s.proposed[i]
	s.proposed = slices.Delete(s.proposed, i, i+1)
	if !s.decide(p) {
		s.tracef("refused: %+v", p)
		if n := s.nodes[p.node]; n.alive && n.inc == p.inc {
			n.do("proposal failed", func(r *Replica) error { return r.ProposalFailed(p.c) })
		}
	}
}

// rest mends everything and works until nothing is left to do.
func (s *sim) rest() {
	s.resting = true
	defer func() { s.resting = false }()
	for idle, rounds := 0, 0; idle < 4; rounds++ {
		if s.err != nil {
			return
		}
		if rounds > 20000 {
			m := s.nodes[s.rec().master].rep
			s.fail("does not come to rest: joiners %+v, runs %+v", m.joiners, m.runs)
			for _, n := range s.nodes {
				s.tracef("%s: role %v standing %v meta %+v incoming %+v, ring %+v", n.name, n.rep.role, stateOf(n.rep), n.rep.meta, n.rep.incoming, n.group.Stats())
			}
			return
		}
		did := s.mend()
		for _, n := range s.nodes {
			for kind := range workKinds {
				did = s.work(n, kind) || did
			}
			if n.alive && n.rep != nil {
				n.do("flush", func(r *Replica) error { return r.Flush() })
				if n.term != nil {
					for _, from := range s.nodes {
						did = from.alive && n.term != nil && n.term.take(from) || did
					}
				}
				if n.rep.Role() == Ending && idle > 1 {
					n.rep.HandOverTimeout()
					did = true
				}
			}
		}
		did = did || s.tick()
		idle++
		if did {
			idle = 0
		}
	}
}

func (s *sim) mend() bool {
	did := s.endFailed()
	did = s.declareDown() || did
	for i, n := range s.nodes {
		if !n.alive {
			n.boot()
			did = true
		}
		for _, o := range s.nodes[i+1:] {
			if n.alive && o.alive && !s.links[[2]int{n.id, o.id}].up {
				s.linkUp(n, o)
				did = true
			}
		}
		did = s.join(n) || did
	}
	for _, n := range s.nodes {
		did = s.recoverOne(n, !s.rec().lastSync[s.rec().master] || s.chance(50)) || did
	}
	return did
}
