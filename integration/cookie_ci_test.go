//go:build ci

package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/link"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// publishUntilClosed publishes to the queue orders, and ends at the first message that is not confirmed.
func publishUntilClosed(conn *amqp.Connection, confirmed *atomic.Int64) {
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	for {
		d, err := ch.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
		if err != nil || !d.Wait() {
			return
		}
		confirmed.Add(1)
	}
}

// TestCookieIsReplacedUnderLoad follows docs/operating/security.md on encrypted links: no link ends, and afterwards only the new cookie counts.
func TestCookieIsReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "warren.internode.encryption = always")
	c.Ctl(1, "set_policy", "all", "^orders$", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	if status, answer := harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/orders", `{"durable":true}`); status != 201 {
		t.Fatalf("declare: %d %s", status, answer)
	}
	harness.MirrorsListed(t, c, 1, "orders", 2)
	conn, err := amqp.Dial(c.URI(2))
	if err != nil {
		t.Fatal(err)
	}
	var confirmed atomic.Int64
	var load sync.WaitGroup
	load.Go(func() { publishUntilClosed(conn, &confirmed) })
	stopLoad := sync.OnceFunc(func() { _ = conn.Close(); load.Wait() })
	defer stopLoad()
	goesOn := func(when string) {
		before := confirmed.Load()
		cluster.Eventually(t, harness.Hang, "confirms come "+when, func() bool { return confirmed.Load() > before+20 })
	}
	goesOn("at first")
	linksEnded := strings.Count(c.Log(1), "link down")

	old, next := filepath.Join(t.TempDir(), "old"), c.CookieFile()+".next"
	secret, err := os.ReadFile(c.CookieFile())
	if err := errors.Join(err, os.WriteFile(old, secret, 0o400), os.WriteFile(next, []byte("the next cookie"), 0o400)); err != nil {
		t.Fatal(err)
	}
	accepts := func(file string) bool { return c.Tool("rabbitmqctl", 2, "--cookie-file", file, "list_users").Code == 0 }
	if a, b := accepts(old), accepts(next); !a || !b {
		t.Errorf("after the first step: the old cookie is accepted: %t, the next one: %t; want both", a, b)
	}
	goesOn("with two cookies")
	if err := os.Rename(next, c.CookieFile()); err != nil {
		t.Fatal(err)
	}
	if a, b := accepts(old), accepts(c.CookieFile()); a || !b {
		t.Errorf("after the second step: the old cookie is accepted: %t, the new one: %t; want only the new one", a, b)
	}
	goesOn("with the new cookie")
	stopLoad()
	log := c.Log(1)
	if got := strings.Count(log, "link down"); got != linksEnded {
		t.Errorf("%d links ended, want none", got-linksEnded)
	}
	if !strings.Contains(log, "encrypted=true") || strings.Contains(log, "encrypted=false") {
		t.Error("the links are not all encrypted")
	}
	c.StopNode(3)
	c.StartNode(3) // it knows only the new cookie
	harness.MirrorsListed(t, c, 3, "orders", 2)

	// The flag is enabled in a new cluster, so nobody gets a link in clear text, even with the cookie.
	_, err = link.DialAuthenticated(t.Context(), c.InternodeAddress(1), link.ProtoPeer, []byte("the next cookie"), nil)
	if !errors.Is(err, link.ErrProtoUnknown) {
		t.Errorf("ask for a link in clear text: got %v, want %v", err, link.ErrProtoUnknown)
	}
}
