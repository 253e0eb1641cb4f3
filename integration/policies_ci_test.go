//go:build ci

package integration

import (
	"fmt"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A queue's policy changes while clients publish and consume: nothing is lost, and nobody is disconnected.
func TestPolicyChangesUnderLoad(t *testing.T) {
	c := cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 1, "orders")
	s := harness.StartStream(c.URI(1), c.URI(2), "orders")
	s.Count(t, 200)
	set := func(definition string, extra ...string) {
		t.Helper()
		c.Ctl(2, append([]string{"set_policy", "ha", "^orders", definition}, extra...)...)
	}
	set(`{"ha-mode":"all"}`)
	awaitCopies(t, c, "orders", "two synchronised mirrors", harness.InSync(2))
	s.Count(t, 200)
	set(`{"ha-mode":"exactly","ha-params":2}`)
	awaitCopies(t, c, "orders", "one mirror", harness.InSync(1))
	set(fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, c.Name(3), c.Name(2)))
	awaitCopies(t, c, "orders", "the master moves to a listed node, and the one that is not listed loses its copy", func(k harness.Copies) bool {
		return k.Master != 1 && len(k.Mirrors) == 1 && k.Mirrors[0] != 1 && k.Synced == 1
	})
	s.Count(t, 200)
	c.Ctl(1, "clear_policy", "ha")
	k := awaitCopies(t, c, "orders", "no mirror", harness.InSync(0))
	s.Count(t, 200)
	set(`{"ha-mode":"all"}`)
	awaitCopies(t, c, "orders", "two synchronised mirrors again", harness.InSync(2))
	to := others(c, k.Master)[0]
	c.Ctl(1, "transfer", "orders", c.Name(to))
	if now := harness.CopiesOf(c, 1, "orders"); now.Master != to || len(now.Mirrors) != 2 {
		t.Errorf("after the transfer to node %d: %+v", to, now)
	}
	s.Count(t, 200)
	s.End(t)
}

// Which policy applies to a queue, and where it places the copies. All on one cluster, since nothing here needs a failure.
func TestWhichPolicyApplies(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "low", "^p[.]", `{"ha-mode":"all"}`, "--priority", "1")
	c.Ctl(1, "set_policy", "high", "^p[.]two", `{"ha-mode":"exactly","ha-params":2}`, "--priority", "2")
	c.Ctl(1, "set_policy", "exchanges", "^p[.]two", `{"alternate-exchange":"x"}`, "--priority", "9", "--apply-to", "exchanges")
	c.Ctl(1, "set_policy", "look", "^(?!amq[.]|p[.]|own).*", `{"ha-mode":"nodes","ha-params":["`+c.Name(3)+`"]}`)
	c.Ctl(1, "set_policy", "own", "^own", `{"ha-mode":"all"}`)
	for _, tc := range []struct {
		queue, policy   string
		declaredOn      int
		master, mirrors int
	}{
		{"p.all", "low", 1, 1, 2},
		{"p.two", "high", 2, 2, 1},
		{"else", "look", 1, 3, 0}, // placed on the listed node, though the client is elsewhere
		{"amq2", "look", 2, 3, 0},
	} {
		harness.DeclareQueue(t, c, tc.declaredOn, tc.queue)
		k := awaitCopies(t, c, tc.queue, "placed", harness.InSync(tc.mirrors))
		if cols := harness.QueueColumns(c, 2, tc.queue, "policy"); k.Master != tc.master || cols == nil || cols[0] != tc.policy {
			t.Errorf("%s: %+v under policy %v, want %+v", tc.queue, k, cols, tc)
		}
	}
	conn, ch := harness.DialChannel(t, c, 2)
	defer conn.Close()
	if _, err := ch.QueueDeclare("own.exclusive", false, false, true, false, nil); err != nil {
		t.Fatal(err)
	}
	if cols := harness.QueueColumns(c, 1, "own.exclusive", "slave_pids"); cols == nil || cols[0] != "" {
		t.Errorf("an exclusive queue lists mirrors: %v", cols)
	}
	operatorAndLocator(t, c, ch)
}
