package simulation

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// A goroutine of the simulation runs until it waits, so no command is ever applied between two read locks of one goroutine. A nested read
// fails this test through package rwlock instead of a deadlock.
func TestStagedStartsWithUndeletedQueuesWhileTheMetadataChange(t *testing.T) {
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		master.seesInSync(2)
		master.store("kept")
		_, err := answer(leader, time.Minute, admin.DeleteQueue, admin.QueueDeletion{VHost: "/", Name: "q"})
		must(t, err)
		_, err = answer(leader, time.Minute, admin.Undelete, admin.DeletedSelector{VHost: "/", Queue: "q"})
		must(t, err)

		changing, stop := context.WithCancel(t.Context())
		var operators sync.WaitGroup
		defer operators.Wait()
		defer stop()
		for _, n := range c.Nodes {
			operators.Go(func() {
				for i := 0; sleep(changing, 100*time.Millisecond) == nil; i++ {
					_ = n.askWithin(time.Second, func(ctx context.Context, node admin.Node) error { // fails while the node is down
						return admin.PutVHost.Do(ctx, node, info.VHost{Name: "changing", Description: fmt.Sprint(i)})
					})
				}
			})
		}
		for _, restarted := range [][]*Node{{other}, {master}, c.Nodes} {
			master.seesInSync(2)
			for _, n := range restarted {
				n.Kill()
			}
			for _, n := range restarted {
				n.Start()
			}
			c.roles()
		}
		master.delivers("kept")
	})
}

// The virtual disk takes a millisecond for each sync, and nothing else takes time. So a start that waits for any timeout fails this test.
func TestLoneNodeStartsWithoutWaiting(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.fill(n, "q", 1)
		for how, end := range map[string]func(){"a stop": func() { must(t, n.Stop()) }, "a crash": n.Kill} {
			end()
			began := time.Now()
			n.Start()
			for conn, err := n.Dial(); err != nil || conn.Close() != nil; conn, err = n.Dial() {
				if time.Since(began) > time.Minute {
					t.Fatal(err)
				}
				time.Sleep(time.Millisecond)
			}
			n.store("first")
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("after %s, the first confirm comes after %v of virtual time", how, took)
			}
		}
	})
}
