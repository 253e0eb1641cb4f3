//go:build ci

package simulation

import (
	"testing"

	"warren/ctl/backup"
)

func TestRestoreDoesNotWidenAShovel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		b := tool{node: n, dir: t.TempDir()}
		n.shovelKey("amqp://", "#")
		b.create()
		n.shovelKey("amqp://", "public")
		says(t, b.restore(backup.RestoreOptions{}).Notes, "is left out")
		n.getsOnlyPublicFrom(n)
	})
}

func TestRestoreOfOneQueueNamesItsLostGuard(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const buffer = "shovel: s -> (local):/"
		n := serving(t, 1, 1).Nodes[0]
		b, ch := tool{node: n, dir: t.TempDir()}, n.channel()
		declareQueue(t, ch, buffer, nil)
		must(t, ch.QueueBind(buffer, "", "amq.fanout", false, nil))
		sendThree(t, ch, "amq.fanout", nil)
		b.create()
		_, err := ch.QueueDelete(buffer, false, false, false)
		must(t, err)
		declareQueue(t, ch, buffer, nil)
		options := backup.RestoreOptions{}
		options.VHosts, options.Queue = []string{"/"}, buffer
		says(t, b.restore(options).Notes, "never bound here")
	})
}
