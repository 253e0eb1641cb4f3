//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

// Backups of queues that find damage before the backup's own reads do.

// publishMarked publishes the numbers from…to-1 with bodies that rotNumbers finds.
func (n *Node) publishMarked(from, to int) {
	ch := n.channel()
	for i := from; i < to; i++ {
		d, err := ch.PublishWithDeferredConfirm("", "q", false, false,
			rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Appendf(nil, "%d <message %d>", i, i)})
		must(n.c.t, err)
		if !d.Wait() {
			n.c.t.Fatal("a message was nacked")
		}
	}
}

func (n *Node) rotNumbers(from, to int) {
	for i := from; i < to; i++ {
		n.rotMessage(fmt.Sprintf("<message %d>", i))
	}
}

// withTenOnDisk starts a node whose queue q has ten messages that must be read from the disk.
func withTenOnDisk(t *testing.T, args rabbit.Table) *Node {
	n := serving(t, 1, 1).Nodes[0]
	declareQueue(t, n.channel(), "q", args)
	n.publishMarked(0, 10)
	must(t, n.Stop())
	n.Start()
	n.sees("q", "the queue runs again", func(q info.Queue) bool { return q.State == "running" })
	n.countsAsLost("q", 0, "")
	return n
}

// createLacking makes a backup that must be partial, and must count the messages that it lacks.
func (b tool) createLacking(lost, others uint64) {
	t := b.node.c.t
	t.Helper()
	created, err := b.tryCreate(t.Context(), backup.CreateOptions{})
	must(t, err)
	if len(created.Missing) != 1 || !strings.HasPrefix(created.Missing[0].Reason, fmt.Sprint(lost, " messages")) || created.Messages() != others {
		t.Fatalf("the backup has %d messages and lacks %v, want %d and %d lost", created.Messages(), created.Missing, others, lost)
	}
}

func TestBackupCountsDamageAtTheHead(t *testing.T) {
	for kind, args := range map[string]rabbit.Table{
		"classic": nil, "quorum": {"x-queue-type": "quorum"}, "priorities": {"x-max-priority": 5},
	} {
		for _, lost := range []uint64{1, 4, 10} {
			t.Run(fmt.Sprint(kind, " ", lost), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					b := tool{node: withTenOnDisk(t, args), dir: t.TempDir()}
					b.node.rotNumbers(0, int(lost))
					b.createLacking(lost, 10-lost)
					b.create() // the loss is an earlier one by now
				})
			})
		}
	}
}

func TestBackupCountsDamageThatAnotherReaderMeets(t *testing.T) {
	isRead := func(request string, _ any) bool { return request == string(admin.BackupRead) }
	isWatch := func(_ string, args any) bool { r, ok := args.(snap.SurveyRequest); return ok && r.Watch }
	for name, c := range map[string]struct {
		incremental bool
		before      func(request string, args any) bool
	}{
		"before it is read":           {false, isRead},
		"after it was read":           {false, isWatch},
		"after an earlier one's read": {true, isWatch},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := withTenOnDisk(t, nil)
				b := tool{node: n, dir: t.TempDir()}
				if c.incremental {
					b.create()
				}
				damage := sync.OnceFunc(func() {
					n.rotNumbers(1, 2)
					n.peekAll("/", "q")
				})
				b.before = func(request string, args any) {
					if c.before(request, args) {
						damage()
					}
				}
				b.createLacking(1, 9)
			})
		})
	}
}
