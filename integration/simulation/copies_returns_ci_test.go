//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
)

// stageTrial plays a trial whose clients use the node of Raft's leader. The trial must reach the given situations.
func stageTrial(t *testing.T, name string, nodes int, plan trialPlan, play func(*trial), situations ...string) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := New(t, Options{
				Nodes: nodes, Path: Path{Latency: time.Millisecond}, Disk: Speed{Sync: time.Millisecond}, DiskSize: 64 << 20,
				JournalFileSize: 128 << 10, Flow: flowLimits(map[string]int{"Mirror.BatchMessages": 16, "Mirror.BatchBytes": 2000}),
				Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 4 << 20} },
			})
			c.awaitNodes()
			c.awaitVoters(func() *Node { return c.Nodes[0] })
			leader, old, mirror := c.roles()
			play(c.newTrial("q", seeded(1), plan, old, mirror, leader))
			for _, situation := range situations {
				if _, reached := c.situations.seen.Load(situation); !reached {
					t.Errorf("the case has not reached its situation: %s", situation)
				}
			}
		})
	})
}

func TestStagedWorkerSettlesABacklogThatReturns(t *testing.T) {
	for _, how := range []disposition{acknowledge, requeue, reject} {
		var plan []settlement
		for i := range 4 * moments {
			plan = append(plan, settlement{how, i % moments})
		}
		play := func(r *trial) { r.workerHoldsBacklog(plan) }
		stageTrial(t, string(how), 3, trialPlan{interlude: masterStays}, play, heldBacklogAway)
		stageTrial(t, string(how)+" after a move", 3, trialPlan{allNodes: true, interlude: masterMoves}, play, heldBacklogAway, moveBeforeReturn)
		stageTrial(t, string(how)+" with synchronised mirrors", 3, trialPlan{synchronised: true, interlude: masterStays}, play)
	}
}

func TestStagedUnconfirmedTailIsStoredOnce(t *testing.T) {
	stageTrial(t, "unsynchronised", 3, trialPlan{allNodes: true, interlude: masterStays}, (*trial).publisherStreams, unconfirmedTail)
	stageTrial(t, "synchronised", 3, trialPlan{allNodes: true, synchronised: true, interlude: masterStays}, (*trial).publisherStreams)
}

func TestStagedJoiningMirrorRevivesNoAcknowledgedMessage(t *testing.T) {
	after := func(delay time.Duration) func(*trial) { return func(r *trial) { r.staleMirrorJoins(delay, false) } }
	stageTrial(t, "before its baseline", 3, trialPlan{interlude: masterStays}, after(0), crashBeforeBaseline)
	stageTrial(t, "and restarts", 3, trialPlan{interlude: masterRestarts}, after(0), crashBeforeBaseline, restartBeforeReturn)
	stageTrial(t, "after its baseline", 3, trialPlan{interlude: masterStays}, after(time.Second))
	stageTrial(t, "and crashes when it is named", 3, trialPlan{interlude: masterStays}, func(r *trial) { r.staleMirrorJoins(0, true) },
		crashBeforeBaseline, namedMirrorFails)
}

func TestStagedReturnCostsWhatTheBacklogWeighs(t *testing.T) {
	for _, consumer := range []consumption{noConsumer, newConsumer, holdingConsumer} {
		stageTrial(t, string(consumer), 3, trialPlan{interlude: masterStays}, func(r *trial) { r.backlogHasGaps(8000, consumer) })
	}
}

func TestStagedUnknownLossEndsWithTheReturn(t *testing.T) {
	play := (*trial).lossIsUnknown
	stageTrial(t, "the master stays", 3, trialPlan{interlude: masterStays}, play, unknownLoss)
	stageTrial(t, "the master restarts", 3, trialPlan{interlude: masterRestarts}, play, unknownLoss, restartBeforeReturn)
	stageTrial(t, "the master moves", 3, trialPlan{allNodes: true, interlude: masterMoves}, play, unknownLoss, moveBeforeReturn)
}

func TestStagedFullHolderIsReleased(t *testing.T) {
	stageTrial(t, "full", 3, trialPlan{interlude: masterStays}, (*trial).holderIsFull, unfillableHolder)
}

func TestStagedNewerValuesPushOutAMissingOne(t *testing.T) {
	for _, withLetters := range []bool{false, true} {
		for _, failsAgain := range []bool{false, true} {
			stageTrial(t, fmt.Sprintf("letters=%t,second failover=%t", withLetters, failsAgain), 5, trialPlan{allNodes: true},
				func(r *trial) { r.newerValuesAreQueued(withLetters, failsAgain) }, unsynchronisedPromotion)
		}
	}
}
