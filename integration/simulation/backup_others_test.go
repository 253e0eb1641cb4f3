package simulation

import (
	"context"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
	snap "warren/dataplane/mirror/snapshot"
)

// Restores that meet other restores, and the messages and limits of their target.

// concludes reports whether a request records that a restore has counted all its queues.
func concludes(args any) bool {
	p, ok := args.(info.Parameter)
	return ok && strings.HasPrefix(p.Name, admin.RestoreParameters) && strings.Contains(string(p.Value), `"counted"`)
}

func stepIs(step snap.Step) func(snap.RestoreRequest) bool {
	return func(r snap.RestoreRequest) bool { return r.Step == step }
}

// purgedAfterBackup returns a tool with a backup of the numbers 0 to 2 in the queue q, which is empty now.
func purgedAfterBackup(t *testing.T) (*Node, tool) {
	c := serving(t, 1, 1)
	n := c.Nodes[0]
	c.fill(n, "q", 3)
	b := tool{node: n, dir: t.TempDir()}
	b.create()
	n.purge("q")
	return n, b
}

func TestContinuedRestorePushesNoMessageOut(t *testing.T) {
	for _, policy := range []string{`{"max-length":4}`, `{"max-length-bytes":49}`} {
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
				ctx, die := context.WithCancel(t.Context())
				defer die()
				dying := tool{n, b.dir, nth(1, stepIs(snap.StepWrite), func(snap.RestoreRequest) { die() })}
				if _, err := dying.tryRestore(ctx, backup.RestoreOptions{}); err == nil {
					t.Fatal("the first attempt was not interrupted")
				}
				publishSized(t, ch, "q", 7, 9, 10)
				r, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
				must(t, err)
				says(t, r.Failures, "would push its own out")
				must(t, setPolicy(n, `{"max-length":5}`))
				b.restore(backup.RestoreOptions{})
				n.holdsNumbers("q", 7, 9, 0, 3)
			})
		})
	}
}
