//go:build ci

package simulation

import (
	"slices"
	"testing"
	"time"

	"warren/dataplane/base/info"
)

// A master tells a joining mirror which runs of positions it holds, but merges the runs if there are too many. The mirror then learns only
// from the synchronisation that the messages between the runs were consumed.
func TestStagedReturningMirrorDropsWhatWasConsumedBetweenRuns(t *testing.T) {
	o := usual
	o.Flow.Mirror.HeldRanges = 1
	inThree(t, o, mirrored, func(t *testing.T, c *Cluster, leader, master, returning *Node) {
		must(t, setPolicy(leader, placed(master, returning)))
		master.sees("q", "has one mirror", func(q info.Queue) bool { return len(q.Mirrors) == 1 && len(q.InSync) == 1 })
		master.store("first", "consumed", "last")
		must(t, returning.Stop())
		master.seesInSync(0)

		ch := master.channel()
		for _, consume := range []bool{false, true} {
			_, ok, err := ch.Get("q", consume)
			if err != nil || !ok {
				t.Fatalf("the queue gives no message: %v", err)
			}
		}
		must(t, ch.Close())
		returning.Start()
		master.seesInSync(1)
		master.Kill()
		leader.sees("q", "has a new master", func(q info.Queue) bool { return q.Node == returning.Name() })
		leader.delivers("first", "last")
	})
}

func TestStagedDoctorReportsASynchronisationThatStandsStill(t *testing.T) {
	inThree(t, usual, `{"max-length":1000}`, func(t *testing.T, _ *Cluster, leader, master, other *Node) {
		ch := master.channel()
		for range 20 {
			if !send(t, ch, 200_000)() {
				t.Fatal("a message is not confirmed")
			}
		}
		leader.limitSync(1)
		must(t, setPolicy(leader, placed(master, other)))
		reported := func() bool { return slices.Contains(leader.findings(), "sync_stalled") }
		time.Sleep(20 * time.Second)
		if reported() {
			t.Error("the doctor reports the synchronisation after only 20 seconds")
		}
		time.Sleep(20 * time.Second)
		if !reported() {
			t.Errorf("the doctor does not report the synchronisation, and finds %v", leader.findings())
		}
		leader.limitSync(0)
		leader.seesInSync(1)
		if reported() {
			t.Error("the doctor reports a synchronisation that is complete")
		}
	})
}

// A mirror that has joined behind a backlog counts that backlog as lost when it is promoted.
func TestStagedPromotedMirrorCountsTheBacklogThatItLacks(t *testing.T) {
	inThree(t, usual, `{"max-length":1000}`, func(t *testing.T, _ *Cluster, leader, master, _ *Node) {
		master.store("one", "two", "three")
		must(t, setPolicy(leader, `{"ha-mode":"all","ha-sync-mode":"manual","ha-promote-on-failure":"always"}`))
		master.sees("q", "has two mirrors", func(q info.Queue) bool { return len(q.Mirrors) == 2 })
		time.Sleep(time.Second) // the mirrors begin to follow meanwhile
		master.store("four")
		master.Kill()
		leader.sees("q", "has a new master", func(q info.Queue) bool { return q.Node != master.Name() })
		leader.delivers("four")
		leader.seesLost(3)
	})
}
