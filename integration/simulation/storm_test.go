package simulation

import (
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/integration/simulation/trace"
)

// weatherStorms plays the storms of a scenario. After the last one, all publishers must be served.
func (s *stage) weatherStorms(storms []Storm) {
	for _, storm := range storms {
		s.storm(storm)
		s.upgrade(storm.Upgrades)
		if storm.Served {
			s.serving("after the faults", s.t.publishers())
		}
		time.Sleep(time.Until(s.h.began.Add(time.Duration(storm.CalmUntil))))
	}
	s.serving("after the faults", s.t.publishers())
}

// storm has one fault or several come, and mends them.
func (s *stage) storm(storm Storm) {
	var mends, operated []func()
	for _, strike := range storm.Strikes {
		mend := s.strike(strike)
		if strike.fault().Traits&Operated != 0 {
			operated = append(operated, mend)
		} else {
			mends = append(mends, mend)
		}
		n := s.c.Nodes[strike.Node-1]
		if strike.Blocks {
			s.blocked(n)
		}
		if strike.Borne {
			lonely := func(p string) bool { return s.t.route(p).Key == "alone" }
			s.serving("in spite of "+strike.Fault+": "+n.Name(), slices.DeleteFunc(s.t.publishers(), lonely))
		}
	}
	s.rng = seeded(storm.Seed)
	time.Sleep(time.Duration(storm.Lasts))
	s.compareReports(storm)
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

// strike has one fault come.
func (s *stage) strike(strike Strike) (mend func()) {
	f, n := strike.fault(), s.c.Nodes[strike.Node-1]
	s.rng = seeded(strike.Seed)
	s.foresee(strike, n)
	n.noteFault(trace.Fault, f.Name)
	disturbed := s.c.Nodes // a fault that the cluster need not bear may disturb any node
	if f.Traits&Bearable != 0 {
		disturbed = []*Node{n}
	}
	mended := s.c.fitness.disturb(disturbed...)
	undo := f.Do(n, seeded(strike.Seed+1)) // foresee draws as often as the nodes log
	if f.Traits&Destructive != 0 && (slices.Contains(s.policies, fewer) || slices.Contains(s.policies, plainTwo)) {
		time.Sleep(time.Second) // if the other copy left before its promotion, the queue would wait for an operator
		s.awaitMissed(n)
	}
	s.weather.changed, s.weather.faults = time.Now(), append(s.weather.faults, struck{f.Name, n, time.Now()})
	return func() {
		n.noteFault(trace.Mend, f.Name)
		undo()
		mended()
	}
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

// foresee returns at the moment for a fault, with a forecast for it. Its outcome can be told from that of others only
// in a settled cluster.
func (s *stage) foresee(strike Strike, n *Node) {
	whole := strike.needsWholeCluster()
	if whole {
		s.awaitWhole()
	}
	p, settled, operated := n.predict(strike.Fault), whole || s.weather.settled(), s.operated
	s.approach(strike)
	s.weather.prediction = nil
	if settled && s.operated == operated && (whole || operated == s.awaited) {
		s.weather.prediction = p
	}
}

// compareReports compares the outcome of the last fault with its forecast, and what the nodes report with the faults.
func (s *stage) compareReports(storm Storm) {
	var wrong []string
	// Waiting for every outcome would leave no history in which a node returns before it is missed.
	if p := s.weather.prediction; p != nil && (storm.Seed%2 == 0 || s.weather.settled()) {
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

// awaitOperators is called while nothing is broken. A request that is never answered must not keep the history going.
func (s *stage) awaitOperators() {
	done := make(chan struct{})
	go func() { // it ends with the operators, for whom closeAll waits
		s.operators.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(mending):
		s.c.t.Fatalf("not within %s: the operators have their answers", mending)
	}
}

func (s *stage) awaitWhole() {
	s.awaitOperators()
	s.awaited = s.operated
	s.c.whole(s.t)
}

// approach returns at the moment for a fault, with messages under way, and with the operators at work that it names.
func (s *stage) approach(strike Strike) {
	s.moment(3 * time.Second)
	lead := upTo(s.rng, 30*time.Millisecond)
	s.pace.rush(lead + 10*time.Millisecond)
	if rng := fork(s.rng); strike.Operator {
		s.operated++
		s.operators.Go(func() { s.c.operate(s.t, s.policies, rng) })
	}
	if rng := fork(s.rng); strike.Import {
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
