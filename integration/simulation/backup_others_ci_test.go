//go:build ci

package simulation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	snap "warren/dataplane/mirror/snapshot"
)

func TestRestoreGoesOnAfterADeathAtItsEnd(t *testing.T) {
	for name, dies := range map[string]func(request string, args any) bool{
		"in the last count": func(_ string, args any) bool {
			r, ok := args.(snap.RestoreRequest)
			return ok && r.Step == snap.StepCount
		},
		"before the last order": func(request string, _ any) bool { return request == string(admin.ClearGlobalParameter) },
	} {
		for _, choice := range []backup.IfNotEmpty{backup.Refuse, backup.Append, backup.Replace} {
			for _, purged := range []bool{false, true} {
				t.Run(fmt.Sprint(name, ",", choice, ",", purged), func(t *testing.T) {
					inBubble(t, func(t *testing.T) {
						n, b := purgedAfterBackup(t)
						ctx, kill := context.WithCancel(t.Context())
						defer kill()
						var concluded atomic.Bool
						dying := tool{n, b.dir, func(request string, args any) {
							if concludes(args) {
								concluded.Store(true)
							} else if concluded.Load() && dies(request, args) {
								n.Kill() // the request must not arrive
								kill()
							}
						}}
						o := backup.RestoreOptions{IfNotEmpty: choice}
						if _, err := dying.tryRestore(ctx, o); err == nil {
							t.Fatal("the restore has finished")
						}
						n.Start()
						n.peekAll("/", "q")
						if purged {
							n.purge("q")
						}
						if !b.restore(o).Resumed {
							t.Error("the repeat is a new restore")
						}
						n.holdsNumbers("q", 0, 3)
						if b.restore(o).Resumed {
							t.Error("the restore has left its record")
						}
					})
				})
			}
		}
	}
}

// A second restore runs from its beginning to its end while the first is at some step.
func TestTwoRestoresAtOnceBringEachMessageOnce(t *testing.T) {
	for name, c := range map[string]struct {
		at     snap.Step
		skip   int64 // so many such steps pass first
		second backup.Selection
		says   string
	}{
		"the same, before the claim":      {at: snap.StepAppend, says: "see that one's report"},
		"the same, before the count":      {at: snap.StepCount, says: "see that one's report"},
		"the same, before the last count": {at: snap.StepCount, skip: 1, says: "see that one's report"},
		"another, before the claim":       {at: snap.StepAppend, second: backup.Selection{Queue: "q"}, says: "another restore has come first"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n, b := purgedAfterBackup(t)
				first := tool{n, b.dir, nth(1+c.skip, stepIs(c.at), func(snap.RestoreRequest) {
					if r, err := b.tryRestore(t.Context(), backup.RestoreOptions{Selection: c.second}); err != nil || len(r.Failures) > 0 {
						t.Errorf("the second restore: %v, %+v", err, r)
					}
				})}
				if r, err := first.tryRestore(t.Context(), backup.RestoreOptions{}); err != nil {
					says(t, []string{err.Error()}, c.says)
				} else {
					says(t, r.Failures, c.says)
					says(t, []string{r.TakeoverAdvice}, "--if-not-empty replace")
				}
				n.holdsNumbers("q", 0, 3)
			})
		})
	}
}

func TestAppendPushesNoMessageOut(t *testing.T) {
	for policy, fits := range map[string]bool{
		`{"max-length":4}`: false, `{"max-length":5}`: true, `{"max-length-bytes":49}`: false, `{"max-length-bytes":50}`: true,
		`{"max-length":4,"overflow":"reject-publish"}`: true,
	} {
		t.Run(policy, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := serving(t, 1, 1).Nodes[0]
				ch := n.channel()
				declareQueue(t, ch, "q", nil)
				publishSized(t, ch, "q", 0, 3, 10)
				b := tool{node: n, dir: t.TempDir()}
				b.create()
				n.purge("q")
				must(t, setPolicy(n, policy))
				publishSized(t, ch, "q", 7, 9, 10)
				r, err := b.tryRestore(t.Context(), backup.RestoreOptions{IfNotEmpty: backup.Append})
				must(t, err)
				if fits {
					n.holdsNumbers("q", 7, 9, 0, 3)
					return
				}
				says(t, r.Losses, "would push its own 2 out")
				n.holdsNumbers("q", 7, 9)
			})
		})
	}
}

func TestRestoredPolicyDropsNoLiveMessage(t *testing.T) {
	for policy, want := range map[string]string{
		`{"max-length":3}`:        "would drop 1 message of queue 'q' because of max-length",
		`{"max-length-bytes":39}`: "of queue 'q' because of max-length-bytes",
		`{"expires":60000}`:       "would delete up to 4 messages", `{"max-length":5}`: "would push its own 4 out",
	} {
		t.Run(policy, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				old := serving(t, 1, 1).Nodes[0]
				declareQueue(t, old.channel(), "q", nil)
				publishSized(t, old.channel(), "q", 0, 2, 10)
				must(t, setPolicy(old, policy))
				b := tool{node: old, dir: t.TempDir()}
				b.create()

				n := serving(t, 2, 1).Nodes[0]
				declareQueue(t, n.channel(), "q", nil)
				publishSized(t, n.channel(), "q", 10, 14, 10)
				r, err := tool{node: n, dir: b.dir}.tryRestore(t.Context(), backup.RestoreOptions{IfNotEmpty: backup.Append})
				must(t, err)
				says(t, r.Losses, want)
				time.Sleep(2 * time.Minute)
				if strings.Contains(want, "push") {
					n.holdsNumbers("q", 10, 14)
				} else {
					n.holdsNumbers("q", 10, 14, 0, 2)
				}
			})
		})
	}
}

func TestRestoreNamesALengthLimitFirst(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		_, err := n.channel().QueueDelete("q", false, false, false)
		must(t, err)
		must(t, setPolicy(n, `{"max-length":1}`))
		for _, dryRun := range []bool{true, false} {
			var obstacles []string
			r := b.restore(backup.RestoreOptions{DryRun: dryRun, AllowOverflow: true, OnObstacle: func(text string) { obstacles = append(obstacles, text) }})
			says(t, obstacles, "drops the oldest 2 of its 3")
			if q := r.Queues[0]; q.Messages != 1 || q.Dropped != 2 {
				t.Errorf("with dry run %t the account is %+v", dryRun, q)
			}
		}
	})
}

func TestRestoreOfOneQueueGivesAdvice(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		_, err := b.tryRestore(t.Context(), backup.RestoreOptions{Selection: backup.Selection{Queue: "q", ToQueue: "amq.q"}})
		if !errors.As(err, new(*backup.SelectionError)) {
			t.Errorf("restore under a reserved name: %v", err)
		}
		full := b.restore(backup.RestoreOptions{}).Backup.ID
		ch := n.channel()
		var held rabbit.Delivery
		held, _, err = ch.Get("q", false)
		must(t, err)
		says(t, b.restore(backup.RestoreOptions{IfNotEmpty: backup.Replace}).Notes, "keeps 1 unacknowledged")
		must(t, held.Ack(false))
		n.purge("q")
		time.Sleep(time.Second)
		b.create()
		says(t, b.restore(backup.RestoreOptions{Selection: backup.Selection{Queue: "q"}}).Notes, "--id "+full+" chooses an earlier backup with 3")
	})
}

func TestStagedBackupBeginsWhileThereIsNoLeader(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, n, _ := c.roles()
		c.fill(n, "q", 3)
		time.AfterFunc(8*time.Second, c.cut(n.touches))
		if got := (tool{node: n, dir: t.TempDir()}).create().Messages(); got != 3 {
			t.Errorf("the backup has %d messages", got)
		}
	})
}
