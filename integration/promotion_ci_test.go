//go:build ci

package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// B02: after a power failure the last master continues, in whatever order the nodes return. If it stays away, another copy that was
// synchronised continues after warren.recovery_wait. No confirmed message is lost.
func TestPowerFailureOrders(t *testing.T) { powerFailures(t, []int{2, 3}, []int{3, 1, 2}) }

// B62, B07: every cell of the promotion table (metadata.md, Promotion), when the master's node is killed and when it is stopped; and
// the answers of a queue that is down.
func TestPromotionTable(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	table(t, c, "kill")
	c.Kill(1)
	expectTable(t, c, "kill", []string{"plain", "always"}, []string{"synced"})
	downQueue(t, c, "kill.none.synced")
	c.StartNode(1)
	returned(t, c, "kill.none.synced")
	table(t, c, "stop")
	c.StopNode(1)
	expectTable(t, c, "stop", []string{"always"}, []string{"plain", "synced"})
	c.StartNode(1)
	returned(t, c, "stop.none.plain", "stop.none.synced")
}

// A queue that went down with its master's orderly stop: deleted, or promoted by an operator.
func TestPromotionOnShutdown(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "warren.keep_deleted = 0") // the deleted queue's messages are to be quarantined
	for _, name := range []string{"plain", "always", "deleted"} {
		harness.DeclareQueue(t, c, 1, name)
		publishTo(t, c, 1, name, harness.TableMessages)
	}
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all"}`)
	c.Ctl(1, "set_policy", "always", "^always", `{"ha-mode":"all","ha-promote-on-shutdown":"always"}`, "--priority", "1")
	for _, name := range []string{"plain", "always", "deleted"} {
		awaitCopies(t, c, name, "two mirrors that are not synchronised", func(k harness.Copies) bool { return len(k.Mirrors) == 2 && k.Synced == 0 })
	}
	// B31: a mirror that was added later says how many messages it lacks.
	for _, name := range []string{"plain", "always", "deleted"} {
		cluster.Eventually(t, harness.Hang, "ring says what its mirrors lack", func() bool {
			return strings.Count(c.Ctl(3, "-q", "ring", name), "NOT synchronised, lacks 20 messages") == 2
		})
	}
	c.StopNode(1)
	cluster.Eventually(t, harness.Hang, "one is promoted, the others wait", func() bool {
		all := listAll(c, 3)
		return all["plain"].state == "down" && all["deleted"].state == "down" && all["always"].state == "running"
	})
	// B07: nobody can know whether it is empty, but it can be deleted, and its old master does not bring it back.
	r := c.Tool("rabbitmqctl", 2, "delete_queue", "deleted", "--if-empty")
	if r.Code == 0 || !strings.Contains(r.Stderr, "cannot check whether it is empty") {
		t.Errorf("delete_queue --if-empty of a queue that is down: exit %d, %q", r.Code, r.Stderr)
	}
	c.Ctl(2, "delete_queue", "deleted")
	if status, text := harness.HTTPAPI(t, c, 3, "POST", "queues/%2F/plain/peek", "{}"); status != 503 || !strings.Contains(text, "plain") {
		t.Errorf("look into a queue that is down: %d %s", status, text)
	}
	// An operator takes what is there.
	r = c.Tool("rabbitmqctl", 2, "-q", "promote", "plain")
	if r.Code == 0 || !strings.Contains(r.Stdout, "holds 0 messages and was NOT synchronised") {
		t.Errorf("promote without --yes: exit %d, %q", r.Code, r.Stdout)
	}
	c.Ctl(3, "promote", "plain", "--on", c.Name(3), "--yes")
	cluster.Eventually(t, harness.Hang, "what the promotion cost is logged once", func() bool { // the command returns before the copy acts
		return logged(c, "level=ERROR", "queue=plain ", "promoted without being synchronised", "messages_lost=20") == 1
	})
	if q := listAll(c, 2)["plain"]; q.master != c.Name(3) {
		t.Errorf("after the promotion of the copy on %s: %+v", c.Name(3), q)
	}
	c.StartNode(1)
	awaitCopies(t, c, "plain", "its old master is a mirror", func(k harness.Copies) bool { return k.Master == 3 && len(k.Mirrors) == 2 })
	if q, ok := listAll(c, 1)["deleted"]; ok {
		t.Errorf("a deleted queue is back: %+v", q)
	}
	harness.Holds(t, c, "plain", harness.TableMessages)
	harness.Holds(t, c, "always", harness.TableMessages)
	harness.Salvage(t, c, 1, "deleted")
}
