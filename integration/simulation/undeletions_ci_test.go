//go:build ci

package simulation

import (
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/standby"
	"warren/dataplane/broker/config"
)

// TestUndeletionHistories plays an operator who deletes and undeletes queues and virtual hosts while a client uses them. See TestHistories
// for its variables.
func TestUndeletionHistories(t *testing.T) {
	playSeeds(t, plot{kind: queuesKind, faults: 5, only: "single", undeleting: true}, 3)
}

// TestUndeletionHistoriesOnSmallDisks plays undeletions while backlogs compete with the kept copies for the disks.
func TestUndeletionHistoriesOnSmallDisks(t *testing.T) {
	playSeeds(t, plot{kind: scarcityKind, faults: len(undeletionEpisodes), nodes: 3, undeleting: true}, 2)
}

func (n *Node) deleteQueue(queue string) {
	_, err := answer(n, time.Minute, admin.DeleteQueue, admin.QueueDeletion{VHost: "/", Name: queue})
	must(n.c.t, err)
}

// undeleteAs undeletes a queue, which must return whole and under the given name.
func (n *Node) undeleteAs(queue, name string) {
	n.c.t.Helper()
	result, err := answer(n, time.Minute, admin.Undelete, admin.DeletedSelector{VHost: "/", Queue: queue})
	if err != nil || result.Name != name || len(result.Warnings)+len(result.Down) > 0 {
		n.c.t.Fatalf("the undeletion of %s gives %+v and the error %v", queue, result, err)
	}
}

func TestStagedOverdueQueueLeavesTheDisks(t *testing.T) {
	o := usual
	o.Configure = func(c *config.Config) { c.KeepDeleted = time.Minute }
	inThree(t, o, mirrored, func(t *testing.T, c *Cluster, leader, master, _ *Node) {
		master.seesInSync(2)
		master.store("kept")
		q, _ := c.witness.record("q")
		leader.deleteQueue("q")
		time.Sleep(50 * time.Second)
		if len(leader.metadataNow().Tombstones()) != 1 {
			t.Fatal("the queue is not kept for its time")
		}
		time.Sleep(20 * time.Second)
		for _, n := range c.Nodes {
			n.Kill()
		}
		c.holdNothingOf([]uint64{q.ID})
	})
}

// Two queues return under their old IDs, one of them with a new name. The earlier backups and cuts know these IDs with other contents.
func TestBackupAndStandbyFollowUndeletedQueues(t *testing.T) {
	for _, way := range []string{"backup", "standby"} {
		for name, copiedWhileDeleted := range map[string]bool{"the deletion is copied": true, "the deletion is missed": false} {
			t.Run(way+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { followUndeletedQueues(twoSites(t, 1, 2, 1), way == "standby", copiedWhileDeleted) })
			})
		}
	}
}

func followUndeletedQueues(s *sites, byStandby, copiedWhileDeleted bool) {
	t, n, target := s.t, s.primary.Nodes[0], s.target.Nodes[0]
	copyNow := func() { tool{node: n, dir: s.dir}.create() }
	bringOver := func() { tool{node: target, dir: s.dir}.restore(backup.RestoreOptions{}) }
	if byStandby {
		s.follow()
		copyNow = func() { s.awaitCut() }
		bringOver = func() { s.mustPromote(standby.PromoteOptions{}) }
	}
	must(t, setPolicy(n, mirrored))
	ch := n.channel()
	for _, queue := range []string{"same", "taken"} {
		declareQueue(t, ch, queue, nil)
		publish(t, ch, queue, 0, 3)
	}
	copyNow()
	for _, queue := range []string{"same", "taken"} {
		must(t, mustGet(t, ch, queue).Ack(false))
		publish(t, ch, queue, 3, 5)
		n.deleteQueue(queue)
	}
	declareQueue(t, ch, "taken", nil)
	publish(t, ch, "taken", 10, 12)
	if copiedWhileDeleted {
		copyNow()
	}
	n.undeleteAs("same", "same")
	n.undeleteAs("taken", "taken.undeleted")
	publish(t, ch, "same", 5, 7)
	publish(t, ch, "taken.undeleted", 5, 6)
	copyNow()
	bringOver()
	target.holdsNumbers("same", 1, 7)
	target.holdsNumbers("taken.undeleted", 1, 6)
	target.holdsNumbers("taken", 10, 12)
}
