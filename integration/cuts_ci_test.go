//go:build ci

package integration

import (
	"testing"

	"warren/integration/harness"
)

// B58, B61, B11, and a refusal that looks like a crash: a node that is cut off from both others, while it is master of a queue and leads the metadata, closes its clients and
// confirms nothing. The others go on, and the node returns automatically. No confirmed message is lost.
func TestLinksAreCut(t *testing.T) {
	x := newCuts(t)
	alone := raftLeader(t, x.c, 1)
	rest := others(x.c, alone)
	queue := x.queues[alone-1]
	x.during("the leader, which is master, is cut off", func() { x.net.Isolate(alone) }, func() {
		harness.AwaitCopiesAt(t, x.c, rest[0], queue, "another node is master", func(k harness.Copies) bool { return k.Master != alone })
		if confirmed, _ := publishTo(t, x.c, rest[1], declaredAt(t, x.c, rest[0], "meanwhile"), 10); confirmed != 10 {
			t.Errorf("the majority confirmed %d of 10", confirmed)
		}
		x.awaitPaused(alone)
	})
	refused := raftLeader(t, x.c, 1)
	queue = x.queues[refused-1]
	x.during("a firewall resets and refuses connections in the name of the leader, which is master and lives", func() { x.net.Refuse(refused) }, func() {
		harness.AwaitCopiesAt(t, x.c, others(x.c, refused)[0], queue, "another node is master", func(k harness.Copies) bool { return k.Master != refused })
		x.awaitPaused(refused)
	})
}
