//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/standby"
	"warren/dataplane/broker/config"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// keeps waits until two further cuts are made and swept, and then compares the kept messages with lines such as "5 purged q".
func (s *sites) keeps(want ...string) []standby.KeptQueue {
	s.t.Helper()
	s.awaitCut()
	s.awaitCut()
	status, err := standby.ReadStatus(s.dir)
	must(s.t, err)
	var got []string
	for _, k := range status.Kept {
		got = append(got, fmt.Sprintf("%d %s %s", k.Messages, k.Cause, k.Name.Name))
	}
	if strings.Join(got, ", ") != strings.Join(want, ", ") || status.Chosen != status.Complete {
		s.t.Fatalf("the standby keeps %q, want %q; a take-over would use %+v", got, want, status.Chosen)
	}
	return status.Kept
}

// restoreKept does what the status advises.
func (s *sites) restoreKept(into *Node, k standby.KeptQueue) {
	s.t.Helper()
	tool{node: into, dir: s.dir}.restore(backup.RestoreOptions{
		Selection: backup.Selection{ID: k.Backup, VHosts: []string{k.VHost}, Queue: k.Name.Name}, IfNotEmpty: backup.Append,
	})
}

func TestStandbyKeepsTheLastCopyOfLostMessages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 3, 1)
		leader, other, third := s.primary.roles()
		s.primary.fill(other, "q", 20)
		s.primary.fill(third, "of-a-dead-node", 4)
		s.primary.fill(leader, "unharmed", 3)
		kill := s.follow()
		s.keeps()
		other.loseDisk()
		publish(t, other.channel(), "q", 30, 32)
		s.keeps("20 lost q")

		kill() // the follower never sees that the next queue is down
		third.Kill()
		insist(leader, admin.ForgetNode, admin.Removal{Force: true, Name: third.Name()})
		s.follow()
		kept := s.keeps("20 lost q", "4 lost of-a-dead-node")

		s.mustPromote(standby.PromoteOptions{})
		n := s.target.Nodes[0]
		n.holdsNumbers("q", 30, 32)
		for _, k := range kept {
			s.restoreKept(n, k)
		}
		n.holdsNumbers("q", 0, 20)
		n.holdsNumbers("of-a-dead-node", 0, 4)
		n.holdsNumbers("unharmed", 0, 3)
	})
}

func TestStandbyKeepsTheQueueOfANodeThatIsRemovedDuringARound(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 3, 1)
		leader, _, third := s.primary.roles()
		s.primary.fill(third, "q", 4)
		_, err := answer(leader, time.Minute, admin.ForgetRemoved, selection.Forget{VHost: "/", Queue: "q"}) // an erasure is no deletion
		must(t, err)
		var armed, knowsNodes, paused atomic.Bool
		removed := make(chan struct{})
		s.before = func(request string, _ any) {
			followsNodes := knowsNodes.Swap(request == string(admin.BackupCluster))
			if followsNodes && armed.CompareAndSwap(true, false) {
				paused.Store(true)
				<-removed
			}
		}
		s.follow()
		s.keeps()
		third.Kill()
		time.Sleep(time.Minute)
		s.await("a partial cut", func(r *standby.Record) bool { return r.Partial != nil })
		armed.Store(true)
		s.primary.Eventually(time.Minute, "a round that has learnt the cluster's nodes, and not yet its queues", paused.Load)
		insist(leader, admin.ForgetNode, admin.Removal{Force: true, Name: third.Name()})
		close(removed)
		s.keeps("4 lost q")
	})
}

func TestStandbyKeepsThePurgeOfAQueueThatIsDeletedAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 3, 1)
		leader, other, _ := s.primary.roles()
		must(t, setPolicy(leader, mirrored))
		s.primary.fill(other, "q", 5)
		kill := s.follow()
		s.keeps()
		kill()
		ch := leader.channel()
		_, err := ch.QueuePurge("q", false)
		must(t, err)
		_, err = ch.QueueDelete("q", false, false, false)
		must(t, err)
		s.follow()
		kept := s.keeps("5 purged q")[0]

		// The part lacks the other queues of its cut, so a restore uses it only if it is named.
		_, err = tool{node: leader, dir: s.dir}.tryRestore(t.Context(), backup.RestoreOptions{Selection: backup.Selection{Queue: "q"}})
		if err == nil || !strings.Contains(err.Error(), "--id "+kept.Backup) {
			t.Fatalf("a restore without an ID ends with the error %v", err)
		}
		s.restoreKept(leader, kept)
		leader.holdsNumbers("q", 0, 5)
	})
}

// A restart sets the positions back if the last messages were transient. The standby must not take the whole backlog for lost.
func TestStandbyKeepsOnlyWhatARestartHasLost(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n := s.primary.Nodes[0]
		restart := func(end func()) {
			ch := n.channel()
			for range 3 {
				must(t, ch.Publish("", "q", false, false, rabbit.Publishing{Body: []byte("transient")}))
			}
			s.keeps()
			end()
			n.Start()
		}
		restart(func() { must(t, n.Stop()) })
		restart(n.Kill)
		s.keeps("3 lost q")
	})
}

func TestStandbyKeepsPurgedMessagesAsLongAsDeletedQueues(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 1, 1, func(c *config.Config) { c.KeepDeleted = 2 * time.Minute })
		n := s.primary.Nodes[0]
		must(t, setPolicy(n, `{"keep-removed":"none"}`)) // the standby has the only copy
		s.primary.fill(n, "q", 5)
		kill := s.follow()
		s.keeps()
		n.purge("q")
		publish(t, n.channel(), "q", 5, 8)
		s.keeps("5 purged q")

		kill() // only the metadata remember the second purge
		n.purge("q")
		time.Sleep(time.Second)
		n.Kill()
		n.Start()
		time.Sleep(30 * time.Second)
		s.follow()
		kept := s.keeps("5 purged q", "3 purged q")
		s.restoreKept(n, kept[0])
		n.holdsNumbers("q", 0, 5)
		time.Sleep(time.Until(kept[0].Until))
		s.keeps("3 purged q")
		time.Sleep(time.Until(kept[1].Until))
		s.keeps()
	})
}

func TestStandbyKeepsADeletedQueueUntilItIsBackOrDestroyed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n := s.primary.Nodes[0]
		n.deleteQueue("q")
		s.keeps("5 deleted q")
		n.undeleteAs("q", "q")
		s.keeps()

		n.deleteQueue("q")
		ch := n.channel()
		declareQueue(t, ch, "q", nil)
		publish(t, ch, "q", 10, 12)
		s.restoreKept(n, s.keeps("5 deleted q")[0])
		n.holdsNumbers("q", 10, 12, 0, 5)
		must(t, n.Ask(forgetting(admin.DeletedSelector{VHost: "/", Queue: "q"})))
		s.keeps()
	})
}

func TestStandbyReleasesKeptMessages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n := s.primary.Nodes[0]
		for _, queue := range []string{"erased", "destroyed"} {
			s.primary.fill(n, queue, 2)
		}
		s.keeps()
		for _, queue := range []string{"q", "erased", "destroyed"} {
			n.purge(queue)
		}
		_, err := answer(n, time.Minute, admin.ForgetRemoved, selection.Forget{VHost: "/", Queue: "erased", Implied: true})
		must(t, err)
		_, err = answer(n, time.Minute, admin.DeleteQueue, admin.QueueDeletion{VHost: "/", Name: "destroyed", ForGood: true})
		must(t, err)
		released, err := standby.Release(t.Context(), s.dir, s.keeps("5 purged q")[0].Backup)
		if err != nil || len(released) != 1 {
			t.Fatalf("the release gives %v and the error %v", released, err)
		}
		s.keeps()
	})
}

// A replay may bring back only some of the purged messages, so the standby keeps all of them. The replay itself is no removal.
func TestStandbyKeepsPurgedMessagesThroughAReplay(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n := s.primary.Nodes[0]
		n.purge("q")
		s.keeps("5 purged q")
		(&removalHistory{c: s.primary, client: n}).runTask(selection.TaskRequest{
			VHost: "/", Queue: "q", Removed: &selection.Removals{Causes: backingqueue.ByOperator}, Destination: &selection.Destination{To: "q"},
		})
		s.keeps("5 purged q")
		n.holdsNumbers("q", 0, 5)
		s.keeps("5 purged q")
	})
}

func TestStandbyKeepsNothingOfOrdinaryWork(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n := s.primary.Nodes[0]
		for i := range 4 {
			queue := fmt.Sprint("short-lived-", i)
			s.primary.fill(n, queue, 3)
			s.awaitCut()
			n.takeAll(queue)
			n.takeAll("q")
			time.Sleep(100 * time.Millisecond)
			if i%2 == 0 {
				n.deleteQueue(queue)
			} else {
				_, err := n.channel().QueueDelete(queue, false, false, false)
				must(t, err)
			}
		}
		s.keeps()
	})
}

func TestStandbyKeepsABacklogOnlyIfItDoesNotReturn(t *testing.T) {
	for _, returns := range []bool{true, false} {
		t.Run(fmt.Sprint("returns=", returns), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := twoSites(t, 1, 3, 1)
				var kill func()
				_, holder, other := s.primary.strandBacklog(func(*Node) { kill = s.follow(); s.awaitCut() })
				time.Sleep(20 * time.Second)
				if !returns {
					holder.empty()
					holder.Start()
					s.restoreKept(other, s.keeps("200 lost q")[0])
					other.holdsNumbers("q", 200, 210, 0, 200)
					return
				}
				kill() // the follower does not see the messages between their return and their consumption
				holder.Start()
				other.historySays("have returned")
				other.holdsNumbers("q", 0, 210)
				s.follow()
				s.keeps()
			})
		})
	}
}

func TestPruneKeepsTheLastBackupBeforeAPurge(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 3)
		n := c.Nodes[0]
		must(t, setPolicy(n, mirrored))
		c.fill(n, "q", 5)
		b := tool{node: n, dir: t.TempDir()}
		night := func() archive.PruneResult {
			b.create()
			dir, err := archive.OpenForWriting(b.dir, false)
			must(t, err)
			defer dir.Close()
			p, err := dir.Prune(1)
			must(t, err)
			return p
		}
		last := b.create().ID
		n.purge("q")
		for range 3 {
			if p := night(); p.Kept != 2 || len(p.RetainedForQueues) != 1 || p.RetainedForQueues[0].ID != last {
				t.Fatalf("prune gives %+v, want %s kept", p, last)
			}
		}
		b.restore(backup.RestoreOptions{Selection: backup.Selection{ID: last, VHosts: []string{"/"}, Queue: "q"}})
		n.holdsNumbers("q", 0, 5)
		_, err := answer(n, time.Minute, admin.ForgetRemoved, selection.Forget{VHost: "/", Queue: "q"})
		must(t, err)
		if p := night(); p.Kept != 1 {
			t.Errorf("after the erasure, prune gives %+v", p)
		}
	})
}

func TestBackupSeesAPurgeBeforeTheMetadataDo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 3)
		n := c.Nodes[0]
		must(t, setPolicy(n, mirrored))
		c.fill(n, "q", 5)
		n.seesInSync(2) // the backup reads a mirror
		n.purge("q")
		publish(t, n.channel(), "q", 5, 6)
		n.purge("q") // the master records this purge only after a pause
		saved := tool{node: n, dir: t.TempDir()}.create().Queues[0].PurgedAt
		recorded := func() clock.Even { return n.metadataNow().Queues()[0].PurgedAt }
		early := recorded()
		time.Sleep(2 * time.Second)
		if late := recorded(); saved <= early || saved != late {
			t.Errorf("the backup has the time %d, and the metadata had %d and then %d", saved, early, late)
		}
	})
}
