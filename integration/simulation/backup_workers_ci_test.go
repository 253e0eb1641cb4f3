//go:build ci

package simulation

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup"
	snap "warren/dataplane/mirror/snapshot"
)

// A worker passes more jobs on than the node can keep in memory, after the mark and before the backup reads them.
func TestBackupHasTheJobsThatAWorkerPassesOn(t *testing.T) {
	const jobs = 150
	job := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 300_000) }
	for name, tc := range map[string]struct {
		disk int64
		cuts int
	}{"temporary files": {1 << 30, 1}, "no room for those": {250 << 20, 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := serving(t, 1, 1).Nodes[0]
				n.disk.mem.Limit(tc.disk)
				ch, cuts := n.channel(), 0
				declareQueue(t, ch, "first", nil)
				declareQueue(t, ch, "second", nil)
				fill := func(queue string) {
					for i := range jobs {
						d, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: job(i)})
						if err != nil || !d.Wait() {
							t.Errorf("job %d is not confirmed: %v", i, err)
						}
					}
				}
				worked := make(chan struct{})
				work := nth(1, func(snap.ReadRequest) bool { return true }, func(snap.ReadRequest) {
					fill("second")
					n.takeAll("first")
					close(worked)
				})
				b := tool{n, t.TempDir(), func(request string, args any) {
					if r, ok := args.(snap.SurveyRequest); ok && r.Watch {
						cuts++
						if cuts == 1 {
							fill("first")
						}
					}
					if _, reads := args.(snap.ReadRequest); reads && cuts > 0 {
						work(request, args)
						<-worked
					}
				}}
				b.create()
				b.node, b.before = serving(t, 2, 1).Nodes[0], nil
				b.restore(backup.RestoreOptions{})
				got := slices.Concat(b.node.takeAll("first"), b.node.takeAll("second"))
				if len(got) != jobs || cuts != tc.cuts {
					t.Fatalf("the backup has %d of %d jobs after %d cuts", len(got), jobs, cuts)
				}
				for i, d := range got {
					if !bytes.Equal(d.Body, job(i)) {
						t.Errorf("job %d has changed", i)
					}
				}
			})
		})
	}
}

// The jobs change their queue many times while the line carries them once, and a whole block would not arrive in time.
func TestBackupOverASlowLineComesToAnEnd(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, l := serving(t, 1, 1), &ledger{confirmed: map[int]time.Time{}}
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		declareQueue(t, b.node.channel(), toWorkers, nil)
		declareQueue(t, b.node.channel(), "doing", nil)
		l.publishJobs(t, b.node, 30_000)
		ctx, stop := context.WithCancel(t.Context())
		var workers sync.WaitGroup
		defer workers.Wait()
		defer stop()
		for from, to := range map[string]string{toWorkers: "doing", "doing": toWorkers} {
			workers.Go(func() { keepWorking(ctx, c, rand.New(rand.NewPCG(1, 1)), jobWorker(ctx, from, to)) })
		}
		created, err := b.tryCreate(ctx, backup.CreateOptions{Dial: b.from(c.outpost("backups", Path{Bandwidth: 20e3}))})
		must(t, err)
		if !created.Complete() {
			t.Fatalf("the backup lacks %v", created.Missing)
		}
		l.checkFiles(t, b.dir, created.ID, l.promised(time.Now(), time.Now()))
	})
}
