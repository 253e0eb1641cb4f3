package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/dataplane/info"
)

// plot is what is asked of a history. The seed chooses the rest.
type plot struct {
	seed          uint64
	nodes, faults int
	span          time.Duration // the history lasts at least as long, with calm times between its faults
	only          string        // the name of its only route; "": the seed chooses several
}

// recovery is how soon every publisher must be served again. It includes 15 s in which a client notices that its node is gone, and the
// pauses of TCP after a cut.
const recovery = time.Minute

// longestHold is the longest pause that ends by itself, of a shovel or link whose nodes have died several times in a row.
const longestHold = 16 * time.Minute

// stage is a history while it is played.
type stage struct {
	*clients
	rng       *rand.Rand
	faults    []Fault
	policies  []string
	brittle   *Node   // the only one that loses data
	older     []*Node // those that are still to be upgraded
	upgraded  bool    // the cluster began with the older version
	operators sync.WaitGroup
	imports   []*imported
	importing bool // definitions are imported just before some faults
	weather   weather
	operated  int           // how often an operator has begun to change policies or masters
	awaited   int           // how many of those have ended for certain
	struck    int           // faults so far
	stall     time.Duration // the longest wait until all were served
}

// emptyStage makes a cluster, and chooses its faults. Each seed takes only some of the queues and faults, so that those meet often.
func emptyStage(t *testing.T, p plot) *stage {
	rng := rand.New(rand.NewPCG(p.seed, 1))
	latency, snapshots := oneOf(rng, 100*time.Microsecond, 300*time.Microsecond, 2*time.Millisecond), oneOf[uint64](rng, 0, 0, 40)
	c := New(t, Options{
		Seed: p.seed, Nodes: p.nodes, Path: Path{Latency: latency, Jitter: latency},
		Disk: Speed{Sync: oneOf(rng, 200*time.Microsecond, time.Millisecond, 8*time.Millisecond)}, DiskSize: 64 << 20,
		Configure: func(c *config.Config) { c.DiskFree, c.SnapshotAfter = config.Limit{Absolute: 4 << 20}, snapshots },
	})
	s := &stage{
		clients: &clients{c: c, h: &History{began: time.Now()}},
		rng:     rng, policies: []string{mirrored, blocking, fewer}, brittle: oneOf(rng, c.Nodes[1:]...),
	}
	c.onKill = func() { s.h.add(Event{Kind: Crashed}) }
	s.faults = []Fault{oneOf(rng, Faults[:4]...)}
	for range 2 + p.faults/4 {
		s.faults = append(s.faults, oneOf(rng, Faults...))
	}
	// Where disks rot, fewer might remove the last copy that is whole. Among five nodes, both its copies can fail while a majority is left to
	// promote the one whose disk is lost: then the queue waits for an operator (TestStagedPromotedMirrorHasLostItsDisk).
	if s.rots() || p.nodes > 3 && slices.ContainsFunc(s.faults, func(f Fault) bool { return f.Traits&Destructive != 0 }) {
		s.policies = s.policies[:2]
	}
	return s
}

// newStage starts a cluster with its queues.
func newStage(t *testing.T, p plot) *stage {
	s := emptyStage(t, p)
	c := s.c
	switch s.t = topology.some(s.rng, 3); {
	case p.only != "":
		s.t, s.importing = newer.with(&bridged).with(&spoken).only(p.only), p.only == importsRoute
	case p.seed%4 == 0:
		for _, n := range c.Nodes {
			n.features = olderFeatures
		}
		s.older, s.upgraded = c.Nodes, true
	case p.seed%4 == 2:
		s.t, s.importing = s.t.with(newer.some(s.rng, 1)), true
	default:
		s.t = s.t.part(s.t.Routes[:2]).with(newer.some(s.rng, 1)).with(bridged.some(s.rng, 1))
	}
	if s.t.needsFar() {
		c.addFar(1)
		s.faults = append(s.faults, farFault)
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.await(10*time.Second, "the topology is declared", func() error { return s.t.declare(c) })
	return s
}

// open makes the contexts of the clients: stop ends the publishers, end the consumers, and closeAll whatever is left.
func (s *stage) open() (stop, end, closeAll func()) {
	s.ctx, stop = context.WithCancel(context.Background())
	s.done, end = context.WithCancel(context.Background())
	return stop, end, func() {
		stop()
		end()
		s.c.client.kill(true)
		s.operators.Wait()
		s.senders.Wait()
		s.all.Wait()
	}
}

func (s *stage) rots() bool {
	return slices.ContainsFunc(s.faults, func(f Fault) bool { return f.Traits&Corrupting != 0 })
}

// play runs one history: clients work, faults come and go, and afterwards everything must serve again within a bound.
func play(t *testing.T, p plot) figures {
	s := newStage(t, p)
	stop, end, closeAll := s.open()
	defer closeAll()
	s.start(s.rng)
	s.startBystanders(s.rng)
	for s.struck < p.faults {
		s.storm()
		s.upgrade(1 + s.rng.IntN(3))
		if s.rng.IntN(2) == 0 || s.struck >= p.faults {
			s.serving("after the faults", s.t.publishers())
			time.Sleep(time.Until(s.h.began.Add(p.span / time.Duration(p.faults) * time.Duration(s.struck))))
		}
	}
	s.upgrade(len(s.older))
	s.operators.Wait()
	s.c.Eventually(recovery, "all feature flags can be enabled", func() bool { return enableFeatures(s.c.Nodes[0]) == nil })
	s.c.Eventually(recovery, "the policy can be set", func() bool { return setPolicy(s.c.Nodes[0], mirrored) == nil })
	stop()
	s.finish(&s.senders)
	s.drainAndJudge(end)
	played := figures{1, s.struck, s.h.Count(Confirmed), len(s.h.Changes()), time.Since(s.h.began), s.stall}
	if !t.Failed() {
		s.inspect()
	}
	return played
}

// drainAndJudge gives the consumers the time to get what is missing, ends them, and judges the history.
func (s *stage) drainAndJudge(end func()) {
	missing := s.t.Missing(s.h.Events())
	// A shovel is held back only when its last runner has certainly ended, which may be during this wait.
	patient := func(waited time.Duration) bool {
		return waited < recovery || waited < recovery+longestHold && strings.Contains(s.c.log.text(), "is held back")
	}
	for began := time.Now(); len(missing) > 0 && patient(time.Since(began)); missing = s.t.Missing(s.h.Events()) {
		time.Sleep(time.Second)
	}
	end()
	s.finish(&s.all)
	s.judge(missing)
}

// finish waits for clients that were told to stop. One whose request is never answered would keep the history going for ever.
func (s *stage) finish(clients *sync.WaitGroup) {
	late := time.AfterFunc(recovery, func() {
		s.h.complain("a client waits for an answer, though nothing is broken")
		s.c.client.kill(true)
	})
	defer late.Stop()
	clients.Wait()
}

// inspect looks at what a history has left.
func (s *stage) inspect() {
	// A change of the policy whose answer was lost in the last fault may have come after the one that was meant to be the last.
	s.c.Eventually(recovery, "the policy can be set", func() bool { return setPolicy(s.c.Nodes[0], mirrored) == nil })
	s.tidy()
	for _, im := range s.imports {
		im.inspect(s.c)
	}
	s.c.settled(s.t)
	if s.rots() {
		s.c.reportedHealthy("messages_lost")
	} else {
		s.c.reportedHealthy()
	}
	s.t.fill(s.c)
	time.Sleep(3 * time.Second) // what expires has expired, and removals are written
	s.c.usesAtMost(atRest)
	s.c.equalCopies()
}

// upgrade upgrades at most so many nodes. After the last one, an operator enables the feature flags while the next faults come.
func (s *stage) upgrade(nodes int) {
	for range min(nodes, len(s.older)) {
		s.prelude(true)
		s.older[0].upgrade()
		s.weather.changed = time.Now()
		if s.older = s.older[1:]; len(s.older) > 0 {
			continue
		}
		rng := fork(s.rng)
		s.senders.Go(func() {
			for s.pace.rest(s.ctx, rng) == nil && enableFeatures(oneOf(rng, s.c.Nodes...)) != nil {
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
}

// blocked checks that no publisher is served while a node is short of something. It may end that itself, by removing files.
func (s *stage) blocked(n *Node) {
	if !n.staysShort(alarmDelay) {
		return
	}
	from := len(s.h.Events())
	s.pace.rush(0)
	if !n.staysShort(time.Second) {
		return
	}
	near := slices.DeleteFunc(slices.Clone(s.h.Events()[from:]), func(e Event) bool { return s.t.route(e.Message.Publisher).Far })
	for _, wrong := range Unblocked(near) {
		s.h.complain("%s", wrong)
	}
}

// staysShort watches a machine for some time, and says whether it lacks memory or disk space throughout.
func (n *Node) staysShort(span time.Duration) bool {
	for began := time.Now(); time.Since(began) < span; {
		time.Sleep(10 * time.Millisecond)
		space, _ := n.disk.mem.Space(dataDir) // it cannot fail
		if n.ballast.Load() == 0 && space.Free >= n.conf.DiskFree.Absolute {
			n.c.Note(fmt.Sprintf("%s has made room: %d bytes are free", n.Name(), space.Free))
			return false
		}
	}
	return true
}

// storm has one fault or several come, and mends them.
func (s *stage) storm() {
	var mends, operated []func()
	for first := true; first || s.rng.IntN(5) < 2; first = false {
		f, n := oneOf(s.rng, s.faults...), oneOf(s.rng, s.c.Nodes...)
		borne := first && f.Traits&Bearable != 0 && s.rng.IntN(5) == 0
		alarm := first && f.Traits&Alarming != 0 && s.rng.IntN(2) == 0
		planned := f.Traits&(Destructive|Planned) != 0
		if planned && !first {
			continue
		}
		if f.Traits&Destructive != 0 {
			n = s.brittle
		}
		s.foresee(f, n, borne || alarm || planned)
		what := f.Name + ": " + n.Name()
		s.c.Note(what)
		s.struck++
		undo := f.Do(n, s.rng)
		if f.Traits&Destructive != 0 && slices.Contains(s.policies, fewer) {
			time.Sleep(time.Second) // if the other copy left before its promotion, the queue would wait for an operator
			s.awaitMissed(n)
		}
		s.weather.changed, s.weather.faults = time.Now(), append(s.weather.faults, struck{f.Name, n, time.Now()})
		switch mend := func() { s.c.Note("mend " + what); undo() }; {
		case f.Traits&Operated != 0:
			operated = append(operated, mend)
		case f.Traits&Corrupting != 0 && s.upgraded:
			mend() // damage in the first format may cost the rest of a file, and so what this node alone stores after the next fault
		default:
			mends = append(mends, mend)
		}
		if alarm {
			s.blocked(n)
		}
		if borne {
			s.serving("in spite of "+what, slices.DeleteFunc(s.t.publishers(), func(p string) bool { return s.t.route(p).Key == "alone" }))
		}
	}
	time.Sleep(upTo(s.rng, oneOf(s.rng, time.Second/10, 4*time.Second, 4*time.Second, 12*time.Second)))
	if s.rng.IntN(30) == 0 {
		time.Sleep(65 * time.Second) // proposals time out, mirrors are replaced, queues stop waiting for their last master
	}
	s.compareReports()
	for _, i := range s.rng.Perm(len(mends)) {
		s.pace.rush(10 * time.Millisecond)
		mends[i]()
		s.moment(time.Second)
	}
	for _, n := range s.c.Nodes {
		n.ensure()
	}
	for _, mend := range operated {
		mend()
	}
	s.weather = weather{changed: time.Now()}
}

// awaitMissed returns when the metadata know of a node's end. Until then new queues get their masters there.
func (s *stage) awaitMissed(n *Node) {
	s.c.Eventually(recovery, n.Name()+" is declared down", func() bool {
		cluster, err := answer(s.c.Nodes[0], time.Second, admin.ClusterStatus, admin.None{}) // it is never the brittle one
		counts := func(m info.Node) bool {
			return m.Name == n.Name() && (m.Running() || m.Status == admin.StatusUnreachable)
		}
		return n.runs() || err == nil && !slices.ContainsFunc(cluster.Nodes, counts)
	})
}

// foresee is prelude with a forecast for the fault. Its outcome can be told from that of others only in a settled cluster.
func (s *stage) foresee(f Fault, n *Node, whole bool) {
	if whole {
		s.awaitWhole()
	}
	p, settled, operated := n.predict(f.Name), whole || s.weather.settled(), s.operated
	s.approach(whole)
	s.weather.prediction = nil
	if settled && s.operated == operated && (whole || operated == s.awaited) {
		s.weather.prediction = p
	}
}

// compareReports compares the outcome of the last fault with its forecast, and what the nodes report with the faults.
func (s *stage) compareReports() {
	var wrong []string
	// Waiting for every outcome would leave no history in which a node returns before it is missed.
	if p := s.weather.prediction; p != nil && (s.struck%2 == 0 || s.weather.settled()) {
		time.Sleep(time.Until(s.weather.changed.Add(outcomeTime)))
		wrong = p.worse()
	}
	absent, bystanders := s.weather.absent(s.c)
	for _, n := range bystanders {
		wrong = append(wrong, n.denials(absent)...)
	}
	for _, w := range wrong {
		s.h.complain("%s", w)
	}
}

// prelude returns at the moment for a fault, with messages under way. whole: every queue has all its copies then.
func (s *stage) prelude(whole bool) {
	if whole {
		s.awaitWhole()
	}
	s.approach(whole)
}

func (s *stage) awaitWhole() {
	s.operators.Wait()
	s.awaited = s.operated
	s.c.whole(s.t)
}

// approach is the end of a prelude. Operators are at work in it unless the cluster has to be whole.
func (s *stage) approach(whole bool) {
	s.moment(3 * time.Second)
	lead := upTo(s.rng, 30*time.Millisecond)
	s.pace.rush(lead + 10*time.Millisecond)
	if rng := fork(s.rng); !whole && rng.IntN(2) == 0 {
		s.operated++
		s.operators.Go(func() { s.c.operate(s.t, s.policies, rng) })
	}
	if rng := fork(s.rng); !whole && s.importing && len(s.imports) < mostImports && rng.IntN(2) == 0 {
		im := &imported{name: fmt.Sprint(importPrefix, len(s.imports))}
		s.imports = append(s.imports, im)
		s.operators.Go(func() { im.run(s.c, rng) })
	}
	s.moment(lead + 1)
}

// moment waits for some time, or until a node logs something: that is when it is in the middle of a change.
func (s *stage) moment(most time.Duration) {
	over := time.After(upTo(s.rng, most))
	for range oneOf(s.rng, 1, 3, 10, 30, 1000, 1000) {
		select {
		case <-s.c.log.written:
		case <-over:
			return
		}
	}
}

// serving waits until the publishers have confirms for new messages.
func (s *stage) serving(when string, publishers []string) {
	began, from := time.Now(), len(s.h.Events())
	s.pace.rush(0)
	s.c.await(recovery, "every publisher gets confirms "+when, func() error {
		if waiting := Unserved(s.h.Events()[from:], publishers); len(waiting) > 0 {
			return fmt.Errorf("%v wait, the first for %v", waiting, s.t.route(waiting[0]).Queues)
		}
		return nil
	})
	s.stall = max(s.stall, time.Since(began))
}

// judge reports what must not have happened.
func (s *stage) judge(missing []string) {
	events, log := s.h.Events(), s.c.log.text()
	for _, wrong := range [][]string{missing, s.t.After(log).Judge(events), s.h.Complaints(), Unordered(s.h.Changes()), Confessions(log, s.rots())} {
		for _, w := range wrong[:min(len(wrong), 5)] {
			s.c.t.Errorf("%s\n%s", w, trace(events, w))
		}
		if len(wrong) > 5 {
			s.c.t.Errorf("and %d others", len(wrong)-5)
		}
	}
}
