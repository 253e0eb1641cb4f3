//go:build ci

package integration

import (
	"fmt"
	"slices"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Many queues that synchronise at once share the limit of what may be on its way to a node: none of them waits for ever, and each
// mirror is complete afterwards.
func TestManyQueuesAreSynchronisedAtOnce(t *testing.T) {
	const queues, messages = 20, 250
	c := cluster.Start(t, 3)
	for i := range queues {
		harness.DeclareQueue(t, c, 1, fmt.Sprintf("many%d", i))
		harness.PublishBodies(t, c, 1, fmt.Sprintf("many%d", i), 1, messages, 4096)
	}
	c.Ctl(1, "set_policy", "all", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	for i := range queues {
		awaitCopies(t, c, fmt.Sprintf("many%d", i), "is synchronised", harness.InSync(2))
	}
	c.Kill(1)
	for _, i := range []int{0, queues / 2, queues - 1} {
		q := fmt.Sprintf("many%d", i)
		harness.AwaitCopiesAt(t, c, 2, q, "a mirror is promoted", func(k harness.Copies) bool { return k.Master != 1 && k.Master != 0 })
		if got, want := harness.Clipped(harness.TakeReady(t, c, 2, q, 0)), harness.Numbers(1, messages); !slices.Equal(got, want) {
			t.Errorf("%s: the promoted mirror held %d messages, want %d", q, len(got), len(want))
		}
	}
}
