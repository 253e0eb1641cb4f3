//go:build ci

package simulation

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/standby"
	"warren/dataplane/selection"
)

func TestStandbyGetsAllThatAnOperatorHasChanged(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n := s.primary.Nodes[0]
		s.primary.fill(n, "q", 995)
		s.primary.fill(n, "to", 0)
		s.primary.fill(n, "imported", 0)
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
		for queue, messages := range map[string]int{"imported": imported, "to": task.Done, "q": 1000 - task.Done} {
			s.target.Nodes[0].holdsInAll(queue, messages)
		}
	})
}
