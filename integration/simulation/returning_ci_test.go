//go:build ci

package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/standby"
	"warren/dataplane/base/info"
	"warren/dataplane/door"
)

// What backups, the standby, alterations and the history say while a queue's backlog waits on a node that is away.

// strandBacklog leaves the messages 0 to 199 of queue q on the holder, which is dead, and 200 to 209 on the new master. before runs while
// the holder still has the master.
func (c *Cluster) strandBacklog(before func(other *Node)) (master, holder, other *Node) {
	other, holder, master = c.roles()
	c.fill(holder, "q", 200)
	must(c.t, setPolicy(other, `{"ha-mode":"nodes","ha-params":["`+holder.Name()+`","`+master.Name()+`"]}`))
	time.Sleep(5 * time.Second)
	before(other)
	holder.Kill()
	other.sees("q", "has a new master", func(q info.Queue) bool { return q.Node == master.Name() && q.State == "running" })
	publish(c.t, other.channel(), "q", 200, 210)
	return master, holder, other
}

// historySays waits until the newest event about losses of queue q has the text.
func (n *Node) historySays(text string) (events []history.Event) {
	n.c.t.Helper()
	n.c.Eventually(time.Minute, "the history says "+text, func() bool {
		_ = n.Ask(func(ctx context.Context, node admin.Node) (err error) {
			events, err = admin.History.All(ctx, node, history.Query{Everywhere: true, Limit: 100})
			return err
		})
		i := slices.IndexFunc(events, func(e history.Event) bool { return e.Kind == history.Loss || e.Kind == "return" })
		return i >= 0 && strings.Contains(events[i].Text, text)
	})
	return events
}

func TestBackupIsPartialWhileABacklogMayReturn(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b, whole := tool{dir: t.TempDir()}, ""
		c := serving(t, 1, 3)
		_, holder, other := c.strandBacklog(func(n *Node) { b.node = n; whole = b.create().ID })
		for range 2 {
			partial, err := b.tryCreate(t.Context(), backup.CreateOptions{})
			must(t, err)
			if len(partial.Missing) != 1 || partial.Messages() != 10 {
				t.Fatalf("the backup has %d messages, and lacks %v", partial.Messages(), partial.Missing)
			}
			says(t, []string{partial.Missing[0].String()}, `queue "q" in vhost "/": 200 messages may still return from `+holder.Name())
		}
		for _, g := range other.metadataNow().Globals() {
			if g.Name == admin.LastBackupParameter {
				says(t, []string{g.Value}, whole)
			}
		}
		dir, err := archive.OpenForWriting(b.dir, false)
		must(t, err)
		pruned, err := dir.PruneTo(archive.Retention{Keep: 1, DropLostQueues: true})
		must(t, err)
		must(t, dir.Close())
		if slices.Contains(pruned.Removed, whole) {
			t.Error("prune has removed the last complete backup")
		}
		restored, err := b.tryRestore(t.Context(), backup.RestoreOptions{Selection: backup.Selection{VHosts: []string{"/"}, Queue: "q", ToQueue: "copy"}})
		must(t, err)
		says(t, restored.Losses, "--id "+whole)
		other.holdsNumbers("copy", 200, 210)

		holder.Start()
		other.historySays("have returned")
		b.create()
		b.restore(backup.RestoreOptions{Selection: backup.Selection{VHosts: []string{"/"}, Queue: "q", ToQueue: "copy"}})
		other.holdsNumbers("copy", 0, 210)
	})
}

func TestBackupIsCompleteOnceABacklogIsLostForGood(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, holder, other := serving(t, 1, 3).strandBacklog(func(*Node) {})
		other.historySays("may still return")
		holder.empty()
		holder.Start()
		other.historySays("0 have returned, and 200 are lost")
		tool{node: other, dir: t.TempDir()}.create()
	})
}

func TestStandbyWaitsForABacklogThatMayReturn(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 3, 1)
		_, holder, _ := s.primary.strandBacklog(func(*Node) { s.follow(); s.awaitCut() })
		time.Sleep(time.Minute)
		status, err := standby.ReadStatus(s.dir)
		must(t, err)
		says(t, status.Troubles, "200 messages may still return from "+holder.Name())
		s.refuses(standby.PromoteOptions{}, "200 messages may still return from "+holder.Name())
		holder.Start()
		if cut := s.awaitCut(); cut.Messages != 210 {
			t.Errorf("the first complete cut after the return has %d messages", cut.Messages)
		}
		s.mustPromote(standby.PromoteOptions{Force: true}) // the target has too few nodes for the policy
		s.target.Nodes[0].holdsNumbers("q", 0, 210)
	})
}

func TestRestoreNamesTheBackupOfABacklogThatWasGivenUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b, whole := tool{dir: t.TempDir()}, ""
		_, holder, other := serving(t, 1, 3).strandBacklog(func(n *Node) { b.node = n; whole = b.create().ID })
		partial, err := b.tryCreate(t.Context(), backup.CreateOptions{})
		must(t, err)
		says(t, []string{fmt.Sprint(partial.Missing)}, "rabbitmqctl forget_cluster_node "+holder.Name()+" --force")
		time.Sleep(time.Minute)
		must(t, order(other, admin.ForgetNode, admin.Removal{Name: holder.Name(), Force: true}))
		other.historySays("200 are lost")
		b.create()
		b.node = serving(t, 2, 3).Nodes[0]
		says(t, b.restore(backup.RestoreOptions{}).Notes, "The earlier backup "+whole+" has 200 messages of the queue that this one lacks")
		b.restore(backup.RestoreOptions{Selection: backup.Selection{ID: whole, Queue: "q"}, IfNotEmpty: backup.Append})
		b.node.holdsNumbers("q", 200, 210, 0, 200)
	})
}

func TestSwitchIsRefusedButAForcedTakeOverGetsTheBacklog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 3, 1)
		_, holder, other := s.primary.strandBacklog(func(*Node) { s.follow(); s.awaitCut() })
		s.primary.Nodes = slices.DeleteFunc(slices.Clone(s.primary.Nodes), func(n *Node) bool { return n == holder })
		for _, o := range []standby.PromoteOptions{{}, {Force: true}, {Complete: true}} {
			s.refuses(o, "rabbitmqctl forget_cluster_node "+holder.Name())
		}
		publish(t, other.channel(), "q", 210, 211) // the primary still serves
		s.await("a cut with the new message", func(r *standby.Record) bool { return r.Partial != nil && r.Partial.Messages == 11 })
		for _, n := range s.primary.Nodes {
			n.Kill()
		}
		s.refuses(standby.PromoteOptions{Force: true}, "gives up the 200 messages")
		s.mustPromote(standby.PromoteOptions{Force: true, Complete: true})
		s.target.Nodes[0].holdsNumbers("q", 0, 200)
	})
}

func TestAlterationCountsABacklogThatMayReturn(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, holder, other := serving(t, 1, 3).strandBacklog(func(*Node) {})
		refusals := func(limit int64) (all []string) {
			must(t, other.Ask(func(ctx context.Context, node admin.Node) error {
				plans, err := admin.PlanAlterations.All(ctx, node, admin.AlterRequest{VHost: "/", Name: "q", Set: door.Table{"x-max-length": limit}.Describe()})
				for _, p := range plans {
					all = append(all, p.Refusals...)
				}
				return err
			}))
			return all
		}
		says(t, refusals(50), "would drop up to 160 messages of queue 'q' because of max-length (it has 10 now, and 200 messages may still return from "+holder.Name())
		if all := refusals(210); len(all) > 0 {
			t.Errorf("a limit with room for all messages is refused: %q", all)
		}
	})
}

func TestDeletionKeepsAQueueWhoseBacklogMayReturn(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, _, other := serving(t, 1, 3).strandBacklog(func(*Node) {})
		other.holdsNumbers("q", 200, 210)
		q, _ := other.metadataNow().Queue("/", "q")
		_, err := other.channel().QueueDelete("q", false, false, false)
		must(t, err)
		if kept, ok := other.metadataNow().TombstoneOf(q.ID); !ok || kept.Deletion.Counted {
			t.Errorf("the deletion has left %+v, want a tombstone with an unknown number of messages", kept)
		}
	})
}

func TestHistoryRecordsAReturnAfterARestartOfTheMaster(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		master, holder, other := serving(t, 1, 3).strandBacklog(func(*Node) {})
		other.historySays("200 messages may still return from " + holder.Name())
		master.Kill()
		master.Start()
		other.sees("q", "runs again", func(q info.Queue) bool { return q.State == "running" })
		time.Sleep(2 * time.Minute)
		holder.Start()
		var texts []string
		for _, incident := range history.Incidents(other.historySays("all missing messages of queue 'q' have returned (200)")) {
			texts = append(texts, incident.Text)
		}
		says(t, texts, "lacked messages only for a while")
		if all := strings.Join(texts, "\n"); strings.Contains(all, "lost messages") {
			t.Errorf("the incidents still tell of a loss:\n%s", all)
		}
	})
}

// The queue continues from an empty disk, so the holder quarantines its messages, which then wait for room in the queue.
func TestBackupIsPartialWhileQuarantinedMessagesMayReturn(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		other, holder, master := serving(t, 1, 3).roles()
		must(t, setPolicy(other, `{"ha-mode":"nodes","ha-params":["`+holder.Name()+`","`+master.Name()+`"],"max-length":2}`))
		other.c.fill(holder, "q", 2)
		holder.seesInSync(1)
		holder.Kill()
		other.sees("q", "has a new master", func(q info.Queue) bool { return q.Node == master.Name() })
		master.Kill()
		master.unmount(storeDir)
		master.Start()
		must(t, master.Connect().Close())
		must(t, other.promote())
		publish(t, master.channel(), "q", 2, 4)
		holder.Start()
		time.Sleep(20 * time.Second)
		b := tool{node: other, dir: t.TempDir()}
		partial, err := b.tryCreate(t.Context(), backup.CreateOptions{})
		must(t, err)
		says(t, []string{fmt.Sprint(partial.Missing)}, "2 messages may still return from "+holder.Name())
		other.takeAll("q")
		other.historySays("have returned")
		b.create()
	})
}
