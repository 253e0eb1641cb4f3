//go:build ci

package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
)

func TestRestorePausesOnlyWhatItCreatesOrFills(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n, queues := c.Nodes[0], map[string]bool{"skipped": false, "filled": true, "created": true}
		for name := range queues {
			c.fill(n, name, 3)
			must(t, order(n, admin.PauseQueue, admin.ObjectName{VHost: "/", Name: name}))
		}
		b := tool{node: n, dir: t.TempDir()}
		b.create()
		for name := range queues {
			must(t, order(n, admin.ResumeQueue, admin.ObjectName{VHost: "/", Name: name}))
		}
		n.purge("filled")
		_, err := n.channel().QueueDelete("created", false, false, false)
		must(t, err)
		var changes []string
		restored := b.restore(backup.RestoreOptions{IfNotEmpty: backup.Skip, OnChange: func(text string) { changes = append(changes, text) }})
		says(t, restored.Notes, `"skipped" in vhost "/" is paused in the backup`)
		says(t, changes, `"filled" in vhost "/" is paused`)
		for name, paused := range queues {
			n.counts(name, func(q info.Queue) bool { return q.Paused == paused && q.Messages == 3 })
		}
	})
}

func TestRestoreDoesNotCallWaitingRetriesExpired(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		ch := n.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-message-ttl": 10_000, "x-delayed-retry-type": "all", "x-delayed-retry-min": 3_600_000})
		publish(t, ch, "q", 0, 3)
		d, _, err := ch.Get("q", false)
		must(t, err)
		must(t, d.Nack(false, true))
		n.counts("q", func(q info.Queue) bool { return q.MessagesDelayed == 1 })
		b := tool{node: n, dir: t.TempDir()}
		b.create()
		n.purge("q")
		time.Sleep(time.Minute)
		var warnings []string
		// The last two read the messages before they know the queue's rules.
		for _, o := range []backup.RestoreOptions{{}, {IfNotEmpty: backup.Replace, DryRun: true}, {IfNotEmpty: backup.Replace}} {
			warnings, o.OnObstacle = nil, func(text string) { warnings = append(warnings, text) }
			b.restore(o)
			says(t, warnings, "2 of its 3 messages have expired")
			n.holdsInAll("q", 1)
		}

		declareQueue(t, ch, "prompt", rabbit.Table{"x-message-ttl": 10_000})
		selected := backup.Selection{VHosts: []string{"/"}, Queue: "q", ToQueue: "prompt"}
		r, err := b.tryRestore(t.Context(), backup.RestoreOptions{Selection: selected})
		must(t, err)
		says(t, r.Losses, "all 3 messages have expired")
		n.holdsInAll("prompt", 0)
	})
}
