//go:build ci

package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

// The queue q has three blocks, in which every other message is transient. The first block was restored before between.
func TestRestoreCountsWhateverHappensInBetween(t *testing.T) {
	const all = 3 * block
	for name, c := range map[string]struct {
		between  func(*Node, tool)
		holds    []int
		consumed uint64
	}{
		"a crash":         {between: func(n *Node, _ tool) { n.crash("q") }, holds: []int{0, all}},
		"a purge":         {between: func(n *Node, _ tool) { n.purge("q") }, holds: []int{0, all}},
		"a newer backup":  {between: func(_ *Node, b tool) { b.create() }, holds: []int{0, all}},
		"other publishes": {between: func(n *Node, _ tool) { publish(n.c.t, n.channel(), "q", 90, 92); n.crash("q") }, holds: []int{90, 92, 0, all}},
		"a deletion": {holds: []int{0, all}, between: func(n *Node, _ tool) {
			_, err := n.channel().QueueDelete("q", false, false, false)
			must(n.c.t, err)
		}},
		"a consumer and a crash": {holds: []int{block, all}, consumed: block, between: func(n *Node, _ tool) {
			n.holdsNumbers("q", 0, block)
			time.Sleep(time.Second) // the removals reach the disk
			n.crash("q")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := serving(t, 1, 1).Nodes[0]
				ch := n.channel()
				declareQueue(t, ch, "q", nil)
				for i := range all {
					body := fmt.Append(make([]byte, 0, blockMessage), i, " ")
					d, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{DeliveryMode: uint8(1 + i%2), Body: body[:blockMessage]})
					must(t, err)
					if !d.Wait() {
						t.Fatal("a message was nacked")
					}
				}
				b := tool{node: n, dir: t.TempDir()}
				id := b.create().ID
				n.purge("q")
				b.interrupt(2, backup.RestoreOptions{})
				time.Sleep(time.Second)
				c.between(n, b)
				r := b.restore(backup.RestoreOptions{})
				if q := r.Queues[0]; r.Backup.ID != id || q.InBackup != all || q.Messages != all || q.Consumed != c.consumed {
					t.Errorf("backup %s of %s has the account %+v", r.Backup.ID, id, q)
				}
				n.holdsNumbers("q", c.holds...)
			})
		})
	}
}

func TestRestoreReadsBeforeItPurges(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		c.fill(n, "q", 3)
		b := tool{node: n, dir: t.TempDir()}
		file := b.create().Queues[0].Blocks[0].File
		must(t, os.Remove(filepath.Join(b.dir, "data", file)))
		for _, o := range []backup.RestoreOptions{
			{IfNotEmpty: backup.Append, DryRun: true}, {IfNotEmpty: backup.Replace, DryRun: true}, {IfNotEmpty: backup.Replace},
		} {
			r, err := b.tryRestore(t.Context(), o)
			must(t, err)
			if r.Queues[0].Messages != 0 {
				t.Errorf("with %+v the account is %+v", o, r.Queues)
			}
			says(t, r.Losses, file+" is missing")
		}
		n.holdsNumbers("q", 0, 3)
	})
}

func TestRestoreNamesMinInSyncBeforeTheFirstMessage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 2)
		must(t, setPolicy(c.Nodes[0], `{"ha-mode":"all","ha-min-in-sync":2}`))
		c.fill(c.Nodes[0], "q", 3)
		dir := t.TempDir()
		tool{node: c.Nodes[0], dir: dir}.create()
		c.close()

		n := serving(t, 2, 1).Nodes[0]
		for _, dryRun := range []bool{true, false} {
			var obstacles []string
			writes := func(r snap.RestoreRequest) bool { return r.Step == snap.StepWrite }
			b := tool{n, dir, nth(1, writes, func(snap.RestoreRequest) { obstacles = append(obstacles, "a message moves") })}
			b.restore(backup.RestoreOptions{DryRun: dryRun, OnObstacle: func(text string) { obstacles = append(obstacles, text) }})
			says(t, obstacles[:1], "lower ha-min-in-sync")
		}
		n.holdsNumbers("q", 0, 3)
	})
}

// More queues are stuck than a restore fills at a time.
func TestStuckQueuesHoldUpOnlyThemselves(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 3)
		n, other, _ := c.roles()
		must(t, order(n, admin.SetPolicy, info.Policy{
			VHost: "/", Name: "two", Pattern: "^a", ApplyTo: "queues",
			Definition: info.JSON(fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q],"ha-min-in-sync":2}`, n.Name(), other.Name())),
		}))
		names := []string{"q", "idle"}
		for i := range 20 {
			names = append(names, fmt.Sprint("a", i))
		}
		for _, name := range names {
			c.fill(n, name, 2)
		}
		shovels := map[string]string{"free": "idle", "held": "a0"}
		b := tool{node: n, dir: t.TempDir()}
		for name, to := range shovels {
			must(t, order(n, admin.SetParameter, admin.ParameterChange{VHost: "/", Component: "shovel", Name: name,
				Value: fmt.Sprintf(`{"src-uri":"amqp://","src-queue":"none","dest-uri":"amqp://","dest-queue":%q}`, to)}))
		}
		b.create()
		for name := range shovels {
			must(t, order(n, admin.ClearParameter, admin.ParameterName{VHost: "/", Component: "shovel", Name: name}))
		}
		for _, name := range names {
			n.purge(name)
		}
		other.Kill()
		n.sees("a19", "has no mirror", func(q info.Queue) bool { return len(q.InSync) == 0 })
		began, took := time.Now(), time.Hour
		b.before = nth(1, func(r snap.RestoreRequest) bool { return r.Step == snap.StepSettle }, func(snap.RestoreRequest) { took = time.Since(began) })
		r, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
		must(t, err)
		if took > time.Second || len(r.Failures) != 21 {
			t.Errorf("the first queue was full after %s, and the restore reports %q", took, r.Failures)
		}
		s := n.metadataNow()
		_, free := s.Parameter("/", "shovel", "free")
		if _, held := s.Parameter("/", "shovel", "held"); held || !free {
			t.Errorf("the shovel to a restored queue exists: %t; the one to a stuck queue: %t", free, held)
		}
		n.holdsNumbers("q", 0, 2)
		other.Start()
		b.restore(backup.RestoreOptions{})
		n.holdsNumbers("q")
		n.holdsNumbers("a0", 0, 2)
	})
}

func TestQueueDoesNotExpireDuringItsRestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		ch := n.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-expires": 3000})
		publish(t, ch, "q", 0, 2)
		counts := func(r snap.RestoreRequest) bool { return r.Step == snap.StepCount }
		b := tool{n, t.TempDir(), nth(1, counts, func(snap.RestoreRequest) { time.Sleep(10 * time.Second) })}
		b.create()
		n.purge("q")
		b.restore(backup.RestoreOptions{})
		n.holdsNumbers("q", 0, 2)
		time.Sleep(5 * time.Second)
		if _, exists := n.metadataNow().Queue("/", "q"); exists {
			t.Error("the queue does not expire after the restore")
		}
	})
}
