//go:build ci

package simulation

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/standby"
	"warren/dataplane/base/info"
	"warren/dataplane/queue/selection"
)

func TestStandbyGetsAllThatAnOperatorHasChanged(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n := s.primary.Nodes[0]
		s.primary.fill(n, "q", 995)
		s.primary.fill(n, "to", 0)
		s.primary.fill(n, "imported", 0)
		b := tool{node: n, dir: t.TempDir()}
		b.create()
		n.disk.setSpeed(Speed{Sync: 300 * time.Millisecond}) // so that batches are under way when the seal comes
		task := n.begins("move", `{"select":{},"to":"to","rate":4}`)
		var imported int
		var refusal error
		var importing sync.WaitGroup
		importing.Go(func() {
			for ; imported < 1000; imported++ {
				refusal = n.Ask(func(ctx context.Context, a admin.Node) error {
					one := []selection.Content{{Properties: []byte{0, 0}, Body: []byte("x")}}
					_, err := admin.ImportMessages.Ask(ctx, a, selection.Import{VHost: "/", Queue: "imported", Messages: one})
					time.Sleep(10 * time.Millisecond)
					return err
				})
				if refusal != nil {
					return
				}
			}
		})
		s.mustPromote(standby.PromoteOptions{})
		importing.Wait()
		says(t, []string{fmt.Sprint(refusal)}, "is sealed")
		task = n.ends(task, "aborted")
		says(t, []string{task.Note}, "is sealed")
		_, err := b.tryRestore(context.Background(), backup.RestoreOptions{IfNotEmpty: backup.Skip})
		says(t, []string{fmt.Sprint(err)}, "this cluster is sealed")
		for queue, messages := range map[string]int{"imported": imported, "to": task.Done, "q": 1000 - task.Done} {
			s.target.Nodes[0].holdsInAll(queue, messages)
		}
	})
}

func TestSealedPrimaryLeavesMessagesInTheOldCluster(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 1, 1)
		c, n := s.primary, s.primary.Nodes[0]
		c.far = &Cluster{t: t, o: c.o, net: c.net, log: c.log, client: c.client}
		c.far.build("r", seeded(1))
		t.Cleanup(c.far.close)
		old := c.far.Nodes[0]
		old.Start()
		c.far.fill(old, "q", 5)
		c.adopt()
		c.far = s.target
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.awaitHome()
		s.follow()
		s.awaitCut()

		n.disk.setSpeed(Speed{Sync: 300 * time.Millisecond}) // so that a sweep is under way when the seal comes
		late, promoted := 0, make(chan struct{})
		var publishing sync.WaitGroup
		publishing.Go(func() {
			for ch, after := old.channel(), 0; after < 100; late++ {
				publish(t, ch, "q", late, late+1)
				select {
				case <-promoted:
					after++
				default:
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
		s.mustPromote(standby.PromoteOptions{})
		close(promoted)
		publishing.Wait()
		says(t, s.said, "does not continue the primary's adoption")
		says(t, []string{fmt.Sprint(n.askToMove(admin.AdoptionChange{Back: true}))}, "this cluster is sealed")
		var left uint64
		old.counts("q", func(q info.Queue) bool { left = q.Messages; return left >= 100 })
		s.target.Nodes[0].counts("q", func(q info.Queue) bool { return left+q.Messages >= uint64(5+late) })
	})
}
