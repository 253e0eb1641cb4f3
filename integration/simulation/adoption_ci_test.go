//go:build ci

package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestAdoptionHistories moves a virtual host back and forth between two clusters, while its clients work and both clusters have faults.
// SEED=, SEEDS= and FAULTS= are those of TestHistories.
func TestAdoptionHistories(t *testing.T) {
	for seed := number("SEED", 1); seed < number("SEED", 1)+number("SEEDS", 2); seed++ {
		p := plot{seed: uint64(seed), nodes: 3, faults: number("FAULTS", 6)}
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { playAdoption(t, p) }) })
	}
}

// adopted is what moves: plain, fanned out, rejected and transactional messages, and a quorum queue.
func adopted(rng *rand.Rand) *Topology {
	all := topology.with(&newer)
	all.Routes = slices.DeleteFunc(all.Routes, func(r Route) bool {
		return r.Exchange != "both" && !slices.Contains([]string{"single", "rejecting", "ledger", "voted"}, r.Key)
	})
	part := all.some(rng, 2)
	for i := range part.Queues {
		part.Queues[i].Repeats, part.Queues[i].InOrder = true, true
	}
	return part
}

func playAdoption(t *testing.T, p plot) {
	s := emptyStage(t, p)
	s.t, s.policies = adopted(s.rng), []string{mirrored}
	s.faults = append(s.faults, farFault, farFault)
	s.faults = slices.DeleteFunc(s.faults, func(f Fault) bool { return f.Traits&Alarming != 0 }) // they do not block clients that pass through
	old := s.c.addFar(oneOf(s.rng, 1, 3))
	for _, n := range s.c.Nodes {
		n.Start()
	}
	old.await(10*time.Second, "the topology is declared", func() error { return s.t.declare(old) })
	s.c.adopt()
	stop, end, closeAll := s.open()
	defer closeAll()
	s.start(s.rng)
	moves, rng := 0, fork(s.rng)
	s.senders.Go(func() { moves = s.keepMoving(rng) })
	for s.struck < p.faults {
		s.storm()
		s.serving("after the faults", s.t.publishers())
	}
	s.operators.Wait()
	stop()
	s.finish(&s.senders)
	s.c.awaitHome()
	s.drainAndJudge(end)
	if t.Logf("%d moves, %d confirmed messages", moves, s.h.Count(Confirmed)); moves == 0 {
		t.Error("no move has begun")
	}
}

// keepMoving begins a move to the other cluster soon after the last one has ended, and returns how many it began.
func (s *stage) keepMoving(rng *rand.Rand) (moves int) {
	for s.pace.rest(s.ctx, rng) == nil {
		via := oneOf(rng, s.c.Nodes...)
		home, err := via.settledHome()
		if err == nil {
			err = via.moveAwayFrom(home)
			s.c.Note(fmt.Sprintf("move away from %s on %s: %v", home, via.Name(), err))
		}
		if err == nil {
			moves++
		}
		_ = sleep(s.ctx, upTo(rng, 3*time.Second)) // the loop ends with the context
	}
	return moves
}
