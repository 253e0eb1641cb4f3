//go:build ci

package simulation

import (
	"testing"
	"time"
)

func TestIdleNodeRestsItsDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		time.Sleep(time.Minute)
		before := n.disk.syncs.Load()
		time.Sleep(4 * time.Minute)
		if syncs := n.disk.syncs.Load() - before; syncs < 15 || syncs > 28 {
			t.Errorf("%d syncs in four minutes, want those of four test writes and one state of the removed messages a minute", syncs)
		}
	})
}

func TestFillingDiskIsFoundBeforeTheAlarm(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		for second := range int64(45) {
			n.disk.occupy((100 - second) << 20)
			time.Sleep(time.Second)
		}
		n.finds("disk_filling")
		time.Sleep(40 * time.Second)
		n.finds()
	})
}
