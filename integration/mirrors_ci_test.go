//go:build ci

package integration

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// B47: a mirror that stops responding delays publishers for about ha-mirror-timeout, less than it takes to declare its node down.
// TestSuspendedMirrorComesBack shows that it returns.
func TestMirrorIsSuspended(t *testing.T) {
	t.Parallel()
	suspendMirror(t, func(*cluster.Cluster, int, *harness.Stream) {})
}

// Under exactly N, a mirror that stays away is replaced, and takes its place back if its replacement is not synchronised yet. A mirror
// that only restarts keeps its place (B35).
func TestStandIn(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "warren.mirror_replacement_delay = 1s\nmirroring_sync_max_throughput = 1\nmirroring_sync_batch_size = 2")
	c.Ctl(1, "set_policy", "two", "^", `{"ha-mode":"exactly","ha-params":2}`)
	harness.DeclareQueue(t, c, 1, "orders")
	publishTo(t, c, 1, "orders", 10) // at one byte a second, the stand-in does not get them all
	mirror := awaitCopies(t, c, "orders", "two copies", harness.InSync(1)).Mirrors[0]
	third := others(c, mirror)[len(others(c, mirror))-1]
	c.Kill(mirror)
	awaitCopies(t, c, "orders", "the third node has a copy", func(k harness.Copies) bool {
		return len(k.Mirrors) == 1 && k.Mirrors[0] == third && k.Synced == 0
	})
	c.StartNode(mirror)
	awaitCopies(t, c, "orders", "the mirror takes its place back", func(k harness.Copies) bool {
		return len(k.Mirrors) == 1 && k.Mirrors[0] == mirror
	})
	if n := logged(c, "another node gets a copy"); n != 1 {
		t.Errorf("a stand-in was logged %d times", n)
	}
}

// A short ha-mirror-timeout does not drop a mirror that has nothing to do, whatever happened before.
func TestIdleRingKeepsItsMirrors(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-mirror-timeout":300}`)
	harness.DeclareQueue(t, c, 1, "orders")
	publishTo(t, c, 2, "orders", 20)
	takeAll(t, c, 3, "orders", 10)
	conn, ch := harness.DialChannel(t, c, 3)
	defer conn.Close()
	if err := ch.PublishWithContext(t.Context(), "", "orders", false, false, amqp.Publishing{Body: []byte("transient")}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := ch.Get("orders", false); err != nil { // stays unacknowledged
		t.Fatal(err)
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "transfer", "orders", "rabbit9@localhost"), 69,
		"to rabbit9@localhost: that node has no synchronised mirror of the queue\n")
	c.Ctl(1, "transfer", "orders", c.Name(2))
	began := time.Now()
	cluster.Eventually(t, harness.Hang, "several timeouts have passed", func() bool { return time.Since(began) > 2*time.Second })
	if n := logged(c, "holds up the queue"); n > 0 {
		t.Errorf("%d mirrors were taken out of an idle ring", n)
	}
	if k := harness.CopiesOf(c, 1, "orders"); len(k.Mirrors) != 2 || k.Synced != 2 {
		t.Errorf("copies: %+v", k)
	}
}
