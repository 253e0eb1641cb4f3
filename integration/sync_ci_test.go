//go:build ci

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A mirror that was away returns by delta, also in manual mode: only the difference crosses the links, messages that were consumed
// meanwhile are gone from it, and after a promotion it holds exactly the queue. An empty mirror is copied only under automatic.
func TestDeltaAndCopy(t *testing.T) {
	c := cluster.Start(t, 3)
	policy := func(mode string) string {
		return fmt.Sprintf(`{"ha-mode":"nodes","ha-params":["%s","%s"],"ha-sync-mode":"%s"}`, c.Name(1), c.Name(2), mode)
	}
	c.Ctl(1, "set_policy", "pair", "^", policy("manual"))
	harness.DeclareQueue(t, c, 1, "orders")
	harness.DeclareQueue(t, c, 1, "late")
	awaitCopies(t, c, "orders", "both copies", harness.InSync(1))
	harness.PublishBodies(t, c, 1, "orders", 1, 3000, 1000)
	c.Kill(2)
	awaitCopies(t, c, "orders", "the mirror is away", func(k harness.Copies) bool { return len(k.Mirrors) == 0 })
	if got := harness.TakeReady(t, c, 1, "orders", 40); len(got) != 40 {
		t.Fatalf("took %d", len(got))
	}
	harness.PublishBodies(t, c, 1, "orders", 3001, 3050, 1000)
	harness.PublishBodies(t, c, 1, "late", 1, 200, 0)
	c.StartNode(2)
	awaitCopies(t, c, "orders", "the mirror is back in sync", harness.InSync(1))
	if n := logged(c, "synchronisation complete", "queue=orders", "messages_sent=50 "); n != 1 {
		t.Errorf("%d synchronisations sent the 50 messages of the mirror's absence:\n%s", n, c.Log(1))
	}
	if bytes := harness.BytesSent(c, "orders"); bytes < 50*1000 || bytes > 50*1100 {
		t.Errorf("50 messages of 1000 bytes were sent as %d bytes", bytes)
	}
	k := awaitCopies(t, c, "late", "has its mirror", func(k harness.Copies) bool { return len(k.Mirrors) == 1 })
	if k.Synced == 0 && logged(c, "synchronisation complete", "queue=late", "messages_sent=200 ") == 0 {
		c.Ctl(1, "set_policy", "pair", "^", policy("automatic"))
		awaitCopies(t, c, "late", "was copied", harness.InSync(1))
	}
	c.Kill(1)
	harness.AwaitCopiesAt(t, c, 3, "orders", "the mirror is promoted", func(k harness.Copies) bool { return k.Master == 2 })
	if got, want := harness.Clipped(harness.TakeReady(t, c, 2, "orders", 0)), harness.Numbers(41, 3050); !slices.Equal(got, want) {
		t.Errorf("the promoted mirror held %d messages, want %d: %v …", len(got), len(want), got[:min(5, len(got))])
	}
	if got, want := harness.Clipped(harness.TakeReady(t, c, 2, "late", 0)), harness.Numbers(1, 200); !slices.Equal(got, want) {
		t.Errorf("the copied mirror held %d messages, want %d", len(got), len(want))
	}
}

// sync_queue and cancel_sync_queue answer as RabbitMQ's do. A synchronisation is visible, can be cancelled at once while a publisher
// and a consumer go on, keeps what was copied, and is completed by the next one.
func TestSyncByHand(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "mirroring_sync_max_throughput = 1MB")
	harness.DeclareQueue(t, c, 1, "orders")
	sync := "Synchronising queue '%s' in vhost '/' ...\n"
	stop := "Stopping synchronising queue '%s' in vhost '/' ...\n"
	want := func(verb, queue, stdout, stderr string, exit int) {
		t.Helper()
		r := c.Tool("rabbitmqctl", 2, verb, queue)
		if r.Stdout != fmt.Sprintf(stdout, queue) || r.Stderr != stderr || r.Code != exit {
			t.Errorf("%s %s: %q, %q, exit %d", verb, queue, r.Stdout, r.Stderr, r.Code)
		}
	}
	want("sync_queue", "orders", sync, "Error:\nnot_mirrored\n", 69)
	want("cancel_sync_queue", "orders", stop+"not_syncing\n", "", 0)
	want("sync_queue", "nosuch", sync, "Error:\nnot_found\n", 69)
	want("cancel_sync_queue", "nosuch", stop, "Error:\nnot_found\n", 69)

	harness.PublishBodies(t, c, 1, "orders", 1, 4000, 1000)
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all"}`)
	awaitCopies(t, c, "orders", "two mirrors, not in sync", func(k harness.Copies) bool { return len(k.Mirrors) == 2 && k.Synced == 0 })
	done := make(chan cluster.Result, 1)
	go func() { done <- c.Tool("rabbitmqctl", 3, "sync_queue", "orders") }()
	cluster.Eventually(t, harness.Hang, "the queue is seen to synchronise", func() bool {
		cols := harness.QueueColumns(c, 2, "orders", "state", "sync_messages_to_go", "sync_time_to_go")
		return len(cols) == 3 && strings.HasPrefix(cols[0], "{syncing, ") && cols[1] != "" && cols[2] != ""
	})
	clients := harness.StartClients(t, c, "orders")
	began := time.Now()
	want("cancel_sync_queue", "orders", stop, "", 0)
	if took := time.Since(began); took > time.Second {
		t.Errorf("cancelling took %v", took)
	}
	held := clients.End(t, 4000)
	if r := <-done; r.Code != 0 || !strings.HasPrefix(r.Stderr, "Warning: the synchronisation was cancelled") {
		t.Errorf("the cancelled sync_queue: %+v", r)
	}
	if k := harness.CopiesOf(c, 1, "orders"); k.Synced != 0 {
		t.Errorf("after cancelling %d mirrors are in sync", k.Synced)
	}
	want("cancel_sync_queue", "orders", stop+"not_syncing\n", "", 0)
	harness.PublishBodies(t, c, 1, "orders", 4051, 4060, 1000)
	harness.SyncIsThrottled(t, c, "orders")
	want("sync_queue", "orders", sync, "", 0)
	if k := harness.CopiesOf(c, 1, "orders"); k.Synced != 2 {
		t.Errorf("after sync_queue %d mirrors are in sync", k.Synced)
	}
	want("sync_queue", "orders", sync, "", 0)
	if n := logged(c, "synchronisation complete", "queue=orders", "messages_sent=4000 "); n != 0 {
		t.Error("what was copied before it was cancelled was sent again")
	}
	masterDiesInMidCopy(t, c, func() {
		k := harness.Copies{}
		harness.AwaitCopiesAt(t, c, 3, "orders", "a mirror is promoted", func(now harness.Copies) bool { k = now; return k.Master > 1 })
		if got, want := harness.Clipped(harness.TakeReady(t, c, k.Master, "orders", 0)), append(held, harness.Numbers(4051, 4060)...); !slices.Equal(got, want) {
			t.Errorf("the promoted mirror held %d messages, want %d", len(got), len(want))
		}
	})
}

// With ha-sync-strategy blocking, the queue stops until the mirrors are synchronised and then continues where it was. So do dead
// letters between two such queues.
func TestBlockingSync(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "mirroring_sync_max_throughput = 1MB")
	harness.DeclareQueue(t, c, 1, "orders")
	harness.PublishBodies(t, c, 1, "orders", 1, 1500, 1000)
	reject := harness.RejectLater(t, c)
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-strategy":"blocking"}`)
	reject()
	cluster.Eventually(t, harness.Hang, "the queue is seen to synchronise", func() bool {
		return strings.HasPrefix(strings.Join(harness.QueueColumns(c, 2, "orders", "state"), ""), "{syncing, ")
	})
	harness.PublishBodies(t, c, 2, "orders", 1501, 1502, 1000)
	if logged(c, "synchronisation complete", "queue=orders") == 0 {
		t.Error("a publish was confirmed while the queue should stand still")
	}
	awaitCopies(t, c, "orders", "both mirrors are in sync", harness.InSync(2))
	if got := harness.TakeReady(t, c, 3, "orders", 0); len(got) != 1502 {
		t.Errorf("%d messages", len(got))
	}
	awaitCopies(t, c, "dead", "its mirrors are in sync", harness.InSync(2))
	cluster.Eventually(t, harness.Hang, "the letters have come", func() bool { return listAll(c, 2)["dead"].messages == 1050 })
	if got, want := harness.Clipped(harness.TakeReady(t, c, 3, "dead", 0)), append(harness.Numbers(1, 1000), harness.Numbers(1, 50)...); !slices.Equal(got, want) {
		t.Errorf("the dead letters' queue holds %d messages, want %d in order", len(got), len(want))
	}
	if got, want := harness.Clipped(harness.TakeReady(t, c, 3, "source", 0)), harness.Numbers(51, 60); !slices.Equal(got, want) {
		t.Errorf("their source holds %v, want %v", got, want)
	}
}
