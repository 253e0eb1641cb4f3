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

	"github.com/hashicorp/raft"

	"warren/dataplane/broker/config"
	"warren/integration/simulation/trace"
	"warren/metadata/state"
)

// stage is a history while it is played.
type stage struct {
	*clients
	rng         *rand.Rand       // each storm and each fault has its own, so that the others stay the same without it
	policies    []string         // those among which operators choose; the first one gives every node a copy
	secondDisks *secondDiskCheck // nil: the history does not check its confirms
	plain       bool             // the policies allow the promotion of an unsynchronised mirror
	rots        bool             // a fault alters what a disk holds
	destructive bool             // some faults take data from a disk
	older       []*Node          // those that are still to be upgraded
	operators   sync.WaitGroup
	errands     sync.WaitGroup
	imports     []*imported
	weather     weather
	operated    int // how often an operator has begun to change policies or masters
	awaited     int // how many of those have ended for certain
}

// emptyStage makes the machines of a scenario.
func emptyStage(t *testing.T, sc *Scenario) *stage {
	latency := time.Duration(sc.Latency)
	c := New(t, Options{
		Seed: sc.Seed, Nodes: sc.Nodes, Path: Path{Latency: latency, Jitter: latency},
		Disk: Speed{Sync: time.Duration(sc.Sync)}, DiskSize: 64 << 20, Detours: true, Flow: flowLimits(sc.Limits),
		JournalFileSize: 8 << 10 << (sc.Seed % 4), // so small that messages outlive the journal
		Configure: func(c *config.Config) {
			c.DiskFree, c.SnapshotAfter = config.Limit{Absolute: 4 << 20}, sc.Snapshots
			if sc.Limits["Mirror.BatchMessages"] > 0 {
				c.SyncBatchSize = 0 // it would take the place of that limit
			}
		},
	})
	s := &stage{
		clients: &clients{c: c, t: everyRoute().labelled(sc.Routes), h: &History{began: time.Now()}, ordinary: sc.Ordinary},
		rng:     seeded(sc.Seed), policies: []string{mirrored, blocking, fewer}, plain: sc.Plain, rots: sc.has(Corrupting),
		destructive: sc.has(Destructive),
	}
	c.net.agreement = &agreement{complain: s.h.complain, entries: map[entryOf]*raft.Log{}}
	for _, q := range s.t.Queues {
		c.witness.follow(q.Name)
	}
	// Where disks rot, a policy with two copies might remove the last copy that is whole. Among five nodes, both copies can
	// fail while a majority is left to promote the one whose disk is lost. Under when-synced, the queue then waits for an
	// operator (TestStagedPromotedMirrorHasLostItsDisk).
	switch {
	case sc.Plain && s.rots:
		s.policies = []string{plainAll}
	case sc.Plain:
		s.policies = []string{plainAll, plainTwo}
	case s.rots || sc.Nodes > 3 && sc.has(Destructive):
		s.policies = s.policies[:2]
	}
	if sc.Kind == queuesKind { // only these histories tell the checks about every fault
		c.checkOutages()
		s.secondDisks = c.checkSecondDisks()
		s.h.observe = func(e Event) { s.secondDisks.follow(s.t, e) }
	}
	return s
}

// newStage starts a cluster with its queues.
func newStage(t *testing.T, sc *Scenario) *stage {
	s := emptyStage(t, sc)
	c := s.c
	if sc.Older {
		for _, n := range c.Nodes {
			n.features = olderFeatures
		}
		s.older = c.Nodes
	}
	if sc.FarNodes > 0 {
		c.addFar(sc.FarNodes)
	}
	c.Nodes[sc.Nodes-1].conf.Witness = sc.Witness
	for _, n := range c.Nodes {
		n.Start()
	}
	if sc.Witness {
		c.Nodes, c.witnesses = c.Nodes[:sc.Nodes-1], c.Nodes[sc.Nodes-1:]
	}
	c.await(10*time.Second, "the topology is declared", func() error { return s.t.declare(c) })
	if sc.Plain {
		must(t, setPolicy(c.Nodes[0], oneOf(seeded(sc.Seed+6), s.policies...)))
	}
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
		s.errands.Wait()
		s.senders.Wait()
		s.all.Wait()
	}
}

// play runs one history: clients work, faults come and go, and afterwards everything must serve again within a bound.
func play(t *testing.T, sc *Scenario) {
	s := newStage(t, sc)
	stop, end, closeAll := s.open()
	defer closeAll()
	s.start(s.rng)
	s.startBystanders(s.rng, sc.Bystanders)
	if rng := fork(s.rng); sc.Errands {
		s.errands.Go(func() { s.runErrands(rng) })
	}
	var sorted *sorting
	if sc.Sorting {
		sorted = s.startSorting(seeded(sc.Seed+3), &s.errands)
	}
	if sc.Altering {
		s.errands.Go(func() { s.runAlterations(seeded(sc.Seed + 5)) })
	}
	if sc.Undeleting {
		s.errands.Go(func() { s.runUndeletions(seeded(sc.Seed+7), sc) })
	}
	var flooding *tenant
	if sc.Tenant {
		flooding = s.startTenant(seeded(sc.Seed+4), &s.errands)
	}
	s.weatherStorms(sc.Storms)
	switch sc.Kind {
	case livenessKind:
		s.demandLiveness(seeded(sc.Seed + 2))
	case harmlessKind:
		s.demandRestraint(seeded(sc.Seed + 2))
	}
	s.upgrade(len(s.older))
	s.h.add(Event{Kind: Healed})
	s.awaitOperators()
	s.c.Eventually(recovery, "all feature flags can be enabled", func() bool { return enableFeatures(s.c.Nodes[0]) == nil })
	s.c.Eventually(recovery, "the policy can be set", func() bool { return setPolicy(s.c.Nodes[0], s.policies[0]) == nil })
	stop()
	s.finish(&s.senders)
	s.errands.Wait()
	if sc.Errands || sc.Altering || sc.Undeleting {
		s.tidyErrands(s.rng)
	}
	if sc.Sorting {
		sorted.judge()
	}
	if sc.Tenant {
		flooding.judge()
	}
	s.drainAndJudge(end)
	if !t.Failed() {
		s.inspect(sc)
	}
}

// drainAndJudge gives the consumers the time to get what is missing, ends them, and judges the history.
func (s *stage) drainAndJudge(end func()) {
	missing := s.missing()
	// A shovel is held back only when its last runner has certainly ended, which may be during this wait.
	patient := func(waited time.Duration) bool {
		return waited < recovery || waited < recovery+longestHold && suspectedBridge.allows(s.c.holdsABridgeBack())
	}
	for began := time.Now(); len(missing) > 0 && patient(time.Since(began)); missing = s.missing() {
		time.Sleep(time.Second)
	}
	end()
	s.finish(&s.all)
	s.judge(missing)
}

// missing lists the messages that the consumers have yet to settle.
func (s *stage) missing() []string {
	return s.c.witness.amend(s.t, s.destructive).Missing(s.h.Events())
}

// holdsABridgeBack says whether so many nodes have died under a shovel or a link that it pauses.
func (c *Cluster) holdsABridgeBack() bool {
	const pauseFrom = 3
	crashed := func(p *state.Parameter) bool { return p.Crashes >= pauseFrom }
	return slices.ContainsFunc(c.Nodes[0].metadataNow().AllParameters(), crashed) || c.far != nil && c.far.holdsABridgeBack()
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
func (s *stage) inspect(sc *Scenario) {
	// A change of the policy whose answer was lost in the last fault may have come after the one that was meant to be the last.
	s.c.Eventually(recovery, "the policy can be set", func() bool { return setPolicy(s.c.Nodes[0], s.policies[0]) == nil })
	s.inspectInstants()
	s.tidy()
	for _, im := range s.imports {
		im.inspect(s.c)
	}
	s.c.settled(s.t)
	var tolerated []string
	if rottenCopy.allows(s.rots) { // in any other history, a finding of loss is a false alarm or a defect
		tolerated = append(tolerated, "messages_lost")
	}
	if streamEnd.allows(s.c.witness.doubtsOnlyStreams()) {
		tolerated = append(tolerated, "messages_in_doubt")
	}
	s.c.reportedHealthy(tolerated...)
	if s.rots {
		s.c.awaitScrubs(s.t)
	}
	if sc.Moves {
		s.moveUnderLoad(seeded(sc.Seed + 5))
		s.judge(nil)
		s.c.settled(s.t)
	}
	destroyed := s.c.forgetDeleted() // kept copies take space, and may differ by what was under way at the deletion
	s.t.fill(s.c)
	time.Sleep(3 * time.Second) // what expires has expired, and removals are written
	s.c.usesAtMost(atRest)
	s.c.equalCopies()
	s.c.holdNothingOf(destroyed)
}

// upgrade upgrades at most so many nodes. After the last one, an operator enables the feature flags while the next faults come.
func (s *stage) upgrade(nodes int) {
	for range min(nodes, len(s.older)) {
		s.awaitWhole()
		s.approach(Strike{})
		s.older[0].upgrade()
		s.weather.changed = time.Now()
		s.older = s.older[1:]
		if len(s.older) > 0 {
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

// serving waits until the publishers have confirms for new messages. A publisher sends no new message before its last
// burst is confirmed, which can take minutes with a tiny window and a distant node. So the time limit starts again
// with each confirm that the publisher gets.
func (s *stage) serving(when string, publishers []string) {
	began, from := time.Now(), len(s.h.Events())
	s.pace.rush(0)
	s.c.await(longestBurst*recovery, "every publisher gets confirms for new messages "+when, func() error {
		events := s.h.Events()[from:]
		waiting := Unserved(events, publishers)
		if len(waiting) == 0 {
			return nil
		}
		stalled := withoutConfirm(events, waiting, time.Since(s.h.began)-recovery)
		if len(stalled) > 0 && time.Since(began) > recovery {
			s.c.timedOut(recovery, "every publisher gets confirms "+when, fmt.Errorf("%v wait, the first for %v", stalled, s.t.route(stalled[0]).Queues))
		}
		return fmt.Errorf("%v wait", waiting)
	})
	recording.add(trace.Served, "", time.Since(began).String())
}

// judge reports what must not have happened.
func (s *stage) judge(missing []string) {
	events, log := s.h.Events(), s.c.log.text()
	for _, wrong := range s.c.witness.placements.complaints() {
		s.c.t.Errorf("%s", wrong)
	}
	for i := range missing {
		missing[i] = "no consumer has settled " + missing[i]
	}
	for _, wrong := range [][]string{
		missing, s.c.witness.amend(s.t, s.destructive).Judge(events), s.secondDisks.complaints(), s.h.Complaints(), Unordered(s.h.Changes()),
		s.c.outages.complaints(), Confessions(log, s.rots || s.plain),
	} {
		for _, w := range wrong[:min(len(wrong), 5)] {
			s.c.t.Errorf("%s\n%s", w, wayOf(events, w))
		}
		if len(wrong) > 5 {
			s.c.t.Logf("and %d others", len(wrong)-5)
		}
	}
}

// wayOf is what the clients saw of the message that a complaint names.
func wayOf(events []Event, complaint string) string {
	var b strings.Builder
	for _, e := range events {
		if name := e.subject(); name != "" && strings.Contains(" "+complaint, " "+name+" ") {
			fmt.Fprintf(&b, "  %s %s\n", e.At, e)
		}
	}
	return b.String()
}
