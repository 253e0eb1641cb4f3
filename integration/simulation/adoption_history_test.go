package simulation

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"warren/dataplane/base/info"
)

// playAdoption moves a virtual host back and forth between two clusters, while its clients work and both have faults.
func playAdoption(t *testing.T, sc *Scenario) {
	s := emptyStage(t, sc)
	s.policies = []string{mirrored}
	for i := range s.t.Queues {
		s.t.Queues[i].Repeats, s.t.Queues[i].InOrder = true, true
	}
	old := s.c.addFar(sc.FarNodes)
	for _, n := range s.c.Nodes {
		n.Start()
	}
	old.await(10*time.Second, "the topology is declared", func() error { return s.t.declare(old) })
	held := newBacklogs(s.c, old, fork(s.rng))
	s.c.adoptVHost("")
	stop, end, closeAll := s.open()
	defer closeAll()
	s.start(s.rng)
	moves, rng := 0, fork(s.rng)
	s.senders.Go(func() { moves = s.keepMoving(held, rng) })
	s.weatherStorms(sc.Storms)
	s.awaitOperators()
	stop()
	s.finish(&s.senders)
	s.c.awaitHome()
	s.drainAndJudge(end)
	held.finish()
	t.Logf("%d moves, %d confirmed messages", moves, s.h.Count(Confirmed))
	if moves == 0 && len(sc.Storms) > 2 {
		s.c.t.Errorf("no move has begun")
	}
}

// keepMoving begins a move to the other cluster soon after the last one has ended, and returns how many it began.
func (s *stage) keepMoving(held *backlogs, rng *rand.Rand) (moves int) {
	for s.pace.rest(s.ctx, rng) == nil {
		via := oneOf(rng, s.c.Nodes...)
		home, err := via.settledHome()
		if err == nil {
			held.chore(home)
			err = held.move(via, home == info.HomeWarren)
			s.c.Note(fmt.Sprintf("move away from %s on %s: %v", home, via.Name(), err))
		}
		if err == nil {
			moves++
		}
		if err == nil && rng.IntN(5) == 0 && sleep(s.ctx, upTo(rng, time.Second/2)) == nil {
			s.c.Note(fmt.Sprintf("call the move off: %v", held.move(via, home != info.HomeWarren)))
		}
		_ = sleep(s.ctx, upTo(rng, 3*time.Second)) // the loop ends with the context
	}
	return moves
}
