//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	snap "warren/dataplane/mirror/snapshot"
)

// What a restore finds when it is repeated, and what it says first.

// blockSized is a size of which a block of a backup holds few messages.
const blockSized = 400_000

func TestRestoreSynchronisesTheMirrorThatItWaitsFor(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 2)
		n := c.Nodes[0]
		c.fill(n, "q", 3)
		b := tool{node: n, dir: t.TempDir()}
		b.create()
		n.purge("q")
		publish(t, n.channel(), "q", 7, 9)
		must(t, setPolicy(n, `{"ha-mode":"all","ha-sync-mode":"manual","ha-min-in-sync":2}`))
		time.Sleep(30 * time.Second)
		n.nowInSync(0)

		b.restore(backup.RestoreOptions{IfNotEmpty: backup.Append})
		n.nowInSync(1)
		n.holdsNumbers("q", 7, 9, 0, 3)
	})
}

// begunWith returns a tool whose restore of six messages into q of a new cluster has died before its nth block.
func begunWith(t *testing.T, args rabbit.Table, block int64) tool {
	old := serving(t, 1, 1)
	b := tool{node: old.Nodes[0], dir: t.TempDir()}
	declareQueue(t, b.node.channel(), "q", args)
	publishSized(t, b.node.channel(), "q", 0, 6, blockSized)
	b.create()
	old.close()
	b.node = serving(t, 2, 1).Nodes[0]
	b.interrupt(block, backup.RestoreOptions{})
	return b
}

func TestRepeatedRestoreNamesMovedOffsets(t *testing.T) {
	for _, block := range []int64{1, 2} {
		for _, published := range []int{0, 2} {
			t.Run(fmt.Sprint(block, ",", published), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					b := begunWith(t, rabbit.Table{"x-queue-type": "stream"}, block)
					publishSized(t, b.node.channel(), "q", 10, 10+published, 10)
					r, said := b.foretold(backup.RestoreOptions{})
					if published > 0 {
						says(t, said, "come at new offsets")
						says(t, r.Notes, "the newest one 2 higher")
					} else if all := fmt.Sprint(said, r.Notes); strings.Contains(all, "offsets") {
						t.Errorf("the offsets are kept, and the restore says %s", all)
					}
				})
			})
		}
	}
}

func TestRestoreNamesOffsetsThatMoveWhileItRuns(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := begunWith(t, rabbit.Table{"x-queue-type": "stream"}, 1)
		ch := b.node.channel()
		b.before = nth(1, stepIs(snap.StepWrite), func(snap.RestoreRequest) { publishSized(t, ch, "q", 10, 11, 10) })
		says(t, b.restore(backup.RestoreOptions{}).Notes, "the newest one 1 higher")
	})
}

// The queue has fewer messages than the first attempt gave it, and none of them is of the backup.
func TestRepeatedRestoreNamesTheLimitOfAPurgedQueueFirst(t *testing.T) {
	for tight, wide := range map[string]string{
		`{"max-length":6}`: `{"max-length":7}`, `{"max-length-bytes":2400009}`: `{"max-length-bytes":2400010}`,
	} {
		t.Run(tight, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := begunWith(t, nil, 2)
				b.node.purge("q")
				must(t, setPolicy(b.node, tight))
				publishSized(t, b.node.channel(), "q", 10, 11, 10)
				r, said := b.foretold(backup.RestoreOptions{})
				says(t, said, "the remaining 6 messages of the backup would push its own out")
				says(t, r.Failures, "raise its length limit")
				if held := len(b.node.peekAll("/", "q")); held != 1 {
					t.Errorf("the queue has %d messages, want only its own", held)
				}
				must(t, setPolicy(b.node, wide))
				b.restore(backup.RestoreOptions{})
				b.node.holdsNumbers("q", 10, 11, 0, 6)
			})
		})
	}
}

func TestRepeatedRestorePushesNoHistoryOut(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
		ch := b.node.channel()
		args := rabbit.Table{"x-recent-history-length": 3}
		must(t, ch.ExchangeDeclare("h", "x-recent-history", true, false, false, false, args))
		sendThree(t, ch, "h", nil)
		b.create()
		b.node = serving(t, 2, 1).Nodes[0]
		b.interrupt(1, backup.RestoreOptions{})
		sendThree(t, b.node.channel(), "h", nil)
		r, said := b.foretold(backup.RestoreOptions{})
		says(t, said, "would push its own out")
		says(t, r.Losses, "is left as it is")
	})
}

// Dead letters of the backup would reach a queue whose restored messages have made way for others.
func TestRepeatedRestoreSparesAPurgedTargetOfDeadLetters(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		old := serving(t, 1, 1)
		b := tool{node: old.Nodes[0], dir: t.TempDir()}
		ch := b.node.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-max-length": 4})
		publish(t, ch, "q", 0, 2)
		args := lettersTo("q")
		args["x-message-ttl"] = 20_000
		declareQueue(t, ch, "brief", args)
		publish(t, ch, "brief", 2, 4)
		b.create()
		old.close()
		b.node = serving(t, 2, 1).Nodes[0]
		b.interrupt(2, backup.RestoreOptions{})
		b.node.purge("q")
		publish(t, b.node.channel(), "q", 10, 12)
		_, said := b.foretold(backup.RestoreOptions{})
		says(t, said, `push out the 2 of queue "q"`)
		time.Sleep(30 * time.Second)
		b.node.holdsNumbers("q", 10, 12, 0, 2)
	})
}

func TestRepeatedRestoreNamesADeletedUser(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		must(t, order(n, admin.AddUser, admin.Credentials{Name: "eve", Password: "secret"}))
		publish(t, n.channel(), "q", 0, 3)
		b.create()
		b.node = serving(t, 2, 1).Nodes[0]
		b.interrupt(1, backup.RestoreOptions{})
		must(t, order(b.node, admin.DeleteUser, admin.ObjectName{Name: "eve"}))
		_, said := b.foretold(backup.RestoreOptions{})
		says(t, said, `user "eve" is created with its password of the backup`)
	})
}

func TestRestoreRefusesANameThatNoClientCanUse(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, b := purgedAfterBackup(t)
		for _, name := range []string{strings.Repeat("x", 256), "a\xff", "a\nb", "a\rb"} {
			_, err := b.tryRestore(t.Context(), backup.RestoreOptions{Selection: backup.Selection{Queue: "q", ToQueue: name}})
			says(t, []string{fmt.Sprint(err)}, "no name that a client can use")
		}
	})
}

func TestRestoreSaysThatAQueueWasDeleted(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		ch := n.channel()
		b.before = nth(1, stepIs(snap.StepWrite), func(snap.RestoreRequest) {
			_, err := ch.QueueDelete("q", false, false, false)
			must(t, err)
		})
		r, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
		must(t, err)
		says(t, r.Failures, "the queue was deleted during the restore")
	})
}

func TestRefusedQueueLeavesNoUnfinishedRestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		id, ch := "", n.channel()
		for _, name := range []string{"transient", "exclusive"} {
			_, err := ch.QueueDeclare(name, name != "transient", false, name == "exclusive", false, nil)
			must(t, err)
		}
		must(t, n.importDefinitions(
			`{"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":{"max-queues":3}}]}`))
		for _, name := range []string{"transient", "exclusive", "beyond the limit"} {
			aside := backup.Selection{ID: id, Queue: "q", ToQueue: name}
			r, err := b.tryRestore(t.Context(), backup.RestoreOptions{Selection: aside})
			must(t, err)
			says(t, r.Failures, "no durable queue of this name")
			id = r.Backup.ID
			if caveats := b.create().Caveats; len(caveats) > 0 {
				t.Errorf("%s: %q", name, caveats)
			}
		}
	})
}
