//go:build browser

package browser

import (
	"fmt"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The third node dies. It had the only copy of one queue's backlog, and the only mirror of another queue.
func TestConsoleShowsHoldersAndStandIns(t *testing.T) {
	c := cluster.Start(t, 3)
	for queue, node := range map[string]int{"backlog": 3, "busy": 1} {
		mustAPI(t, c, "PUT", "queues/%2F/"+queue, fmt.Sprintf(`{"durable":true,"node":%q}`, c.Name(node)))
	}
	c.Ctl(1, "set_policy", "busy", "^busy", fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, c.Name(1), c.Name(3)))
	harness.AwaitCopiesAt(t, c, 1, "busy", "the mirror is synchronised", harness.InSync(1))
	c.Ctl(1, "set_policy", "busy", "^busy", `{"ha-mode":"exactly","ha-params":2}`)
	harness.PublishBodies(t, c, 1, "busy", 1, 5, 0)
	harness.PublishBodies(t, c, 1, "backlog", 1, 5, 0)
	c.Ctl(1, "set_policy", "backlog", "^backlog", `{"ha-mode":"all"}`)
	harness.MirrorsListed(t, c, 1, "backlog", 2)
	c.Kill(3)
	harness.PublishBodies(t, c, 1, "busy", 6, 6, 0)

	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.open("queues/%2F/busy")
	b.sees("new messages only", "is a temporary stand-in")
	b.open("queues/%2F/backlog")
	b.sees("may hold messages", "then return by themselves", "lacks messages")
	b.open("queues/%2F/backlog?tab=about")
	b.sees("they may still return from another copy")
}
