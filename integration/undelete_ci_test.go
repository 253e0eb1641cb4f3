//go:build ci

package integration

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

const mistakesPage = "operating/mistakes.md"

// shopLedger runs a publisher and a slow consumer of the queue jobs in the virtual host shop, and notes which messages the queue owes.
// The publisher keeps its channel for as long as it can, so that the channel outlives a deletion of the queue.
type shopLedger struct {
	t         *testing.T
	c         *cluster.Cluster
	mandatory bool
	stop      context.CancelFunc
	clients   sync.WaitGroup

	mu                      sync.Mutex
	confirmed, acknowledged map[int]bool
}

func startShopLedger(t *testing.T, c *cluster.Cluster, mandatory bool) *shopLedger {
	ctx, stop := context.WithCancel(t.Context())
	l := &shopLedger{t: t, c: c, mandatory: mandatory, stop: stop, confirmed: map[int]bool{}, acknowledged: map[int]bool{}}
	t.Cleanup(l.clients.Wait)
	next := 0
	l.keepRunning(ctx, 2, func(ch *amqp.Channel) error { return l.publish(ctx, ch, &next) })
	l.keepRunning(ctx, 3, func(ch *amqp.Channel) error { return l.consume(ctx, ch, time.Tick(20*time.Millisecond)) })
	return l
}

// keepRunning connects a client to a node again whenever the client has failed.
func (l *shopLedger) keepRunning(ctx context.Context, node int, client func(*amqp.Channel) error) {
	l.clients.Go(func() {
		for retry := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-retry {
			conn, err := harness.DialAs(l.c, node, "guest", "guest", "shop")
			if err != nil {
				continue
			}
			if ch, err := conn.Channel(); err == nil {
				_ = client(ch)
			}
			_ = conn.Close()
		}
	})
}

// publish sends batches of numbers. A message is owed if it was confirmed and not returned.
func (l *shopLedger) publish(ctx context.Context, ch *amqp.Channel, next *int) error {
	const batch = 20
	returns := ch.NotifyReturn(make(chan amqp.Return, batch))
	err := ch.Confirm(false)
	for err == nil && ctx.Err() == nil {
		confirms := map[int]*amqp.DeferredConfirmation{}
		for ; len(confirms) < batch && err == nil; *next++ {
			m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(*next))}
			confirms[*next], err = ch.PublishWithDeferredConfirm("amq.direct", "job", l.mandatory, false, m)
		}
		for number, confirm := range confirms {
			if confirm == nil || !confirm.Wait() {
				delete(confirms, number)
			}
		}
		for len(returns) > 0 {
			number, _ := strconv.Atoi(string((<-returns).Body))
			delete(confirms, number)
		}
		l.mu.Lock()
		for number := range confirms {
			l.confirmed[number] = true
		}
		l.mu.Unlock()
	}
	return err
}

// consume acknowledges one message for each tick of pace, or without a pace as fast as it can.
func (l *shopLedger) consume(ctx context.Context, ch *amqp.Channel, pace <-chan time.Time) error {
	err := ch.Qos(50, 0, false)
	deliveries, failed := ch.ConsumeWithContext(ctx, "jobs", "", false, false, false, false, nil)
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	for d := range deliveries {
		if pace != nil {
			<-pace
		}
		number, _ := strconv.Atoi(string(d.Body))
		l.mu.Lock()
		l.acknowledged[number] = true
		l.mu.Unlock()
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	return nil
}

func (l *shopLedger) counts() (confirmed, owed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number := range l.confirmed {
		if !l.acknowledged[number] {
			owed++
		}
	}
	return len(l.confirmed), owed
}

func (l *shopLedger) awaitConfirms() {
	l.t.Helper()
	before, _ := l.counts()
	cluster.Eventually(l.t, time.Minute, "500 more messages are confirmed", func() bool {
		confirmed, _ := l.counts()
		return confirmed >= before+500
	})
}

// collect ends the clients, and consumes until nothing is owed.
func (l *shopLedger) collect() {
	l.t.Helper()
	l.stop()
	l.clients.Wait()
	confirmed, owed := l.counts()
	l.t.Logf("%d messages were confirmed, and %d of them are owed", confirmed, owed)
	l.keepRunning(l.t.Context(), 3, func(ch *amqp.Channel) error { return l.consume(l.t.Context(), ch, nil) })
	cluster.Eventually(l.t, time.Minute, "every confirmed message is delivered", func() bool {
		_, owed := l.counts()
		return owed == 0
	})
}

// startShop starts three nodes with the virtual host shop, whose queues are mirrored.
func startShop(t *testing.T, lines string) *cluster.Cluster {
	c := cluster.StartConfigured(t, 3, lines)
	for _, vhost := range []string{"shop", "staging"} {
		c.Ctl(1, "add_vhost", vhost)
		c.Ctl(1, "set_permissions", "-p", vhost, "guest", ".*", ".*", ".*")
	}
	c.Ctl(1, "set_policy", "-p", "shop", "mirrored", "^(jobs|secrets)$", `{"ha-mode":"all"}`)
	return c
}

// declareInShop declares a queue on node 1, binds it with the key job, and gives it messages.
func declareInShop(t *testing.T, c *cluster.Cluster, name string, args amqp.Table, messages int) {
	t.Helper()
	ch := harness.ChannelOf(t, harness.MustDial(t, c, 1, "guest", "guest", "shop"))
	harness.DeclareWith(t, ch, name, args)
	if err := ch.QueueBind(name, "job", "amq.direct", false, nil); err != nil {
		t.Fatal(err)
	}
	if messages > 0 {
		harness.PublishNumbers(t, ch, name, messages)
	}
}

func TestUndeleteUnderLoad(t *testing.T) {
	for what, deleted := range map[string]struct {
		delete, undelete string
		args             amqp.Table
	}{
		"a queue":        {"delete_queue jobs -p shop", "undelete jobs -p shop", nil},
		"a quorum queue": {"delete_queue jobs -p shop", "undelete jobs -p shop", amqp.Table{"x-queue-type": "quorum"}},
		"a virtual host": {"delete_vhost shop", "undelete -p shop", nil},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			c := startShop(t, "")
			declareInShop(t, c, "jobs", deleted.args, 0)
			// A publish to a deleted queue is unroutable, which only a mandatory publisher learns.
			l := startShopLedger(t, c, what != "a virtual host")
			restartAll := func() {
				for node := 1; node <= 3; node++ {
					c.Kill(node)
				}
				c.StartNodes(1, 2, 3)
			}
			for _, meanwhile := range []func(){func() {}, func() {}, restartAll, func() { c.Kill(1) }} {
				l.awaitConfirms()
				c.Ctl(3, strings.Fields(deleted.delete)...)
				meanwhile()
				harness.HasAll(t, c.Ctl(2, strings.Fields(deleted.undelete)...), "is back", "bindings: 1")
			}
			l.awaitConfirms()
			l.collect()
			for node := 1; node <= 3; node++ {
				if strings.Contains(c.Log(node), "of a deleted queue set aside") {
					t.Errorf("node %d has quarantined a kept copy", node)
				}
			}
		})
	}
}

func TestMistakesPage(t *testing.T) {
	t.Parallel()
	c := startShop(t, "")
	e := &examples{t: t, here: c, dir: t.TempDir(), unused: blocksOfThePages(t), words: strings.NewReplacer()}
	declareInShop(t, c, "jobs", amqp.Table{"x-expires": 3600000}, 7)
	application := harness.ChannelOf(t, harness.MustDial(t, c, 2, "guest", "guest", "shop"))
	harness.DeclareWith(t, application, "empty", nil)
	for _, name := range []string{"jobs", "empty"} {
		if _, err := application.QueueDelete(name, false, false, false); err != nil {
			t.Fatal(err)
		}
	}
	harness.DeclareWith(t, application, "jobs", nil)
	c.Ctl(1, "delete_vhost", "staging")
	if list := c.Ctl(1, "list_deleted"); strings.Contains(list, "empty") {
		t.Errorf("an application's empty queue is kept:\n%s", list)
	}

	c.Ctl(1, "set_policy", "-p", "shop", "short", "undeleted", `{"max-length":1}`)
	harness.HasAll(t, c.Tool("rabbitmqctl", 1, "undelete", "jobs", "-p", "shop").Stderr, "would drop up to 6 messages of queue 'jobs.undeleted' because of max-length")
	c.Ctl(1, "clear_policy", "-p", "shop", "short")
	move := e.take(mistakesPage, 2)
	e.shell(e.take(mistakesPage, 1), "queue\tshop\tjobs\t7\t3\t", "user guest", "vhost\tstaging", "Messages: 7", strings.TrimSpace(move), "Vhost 'staging' is back")
	e.lists(c, "amq.direct\tjobs", "list_bindings", "-p", "shop", "source_name", "destination_name")
	e.lists(c, "jobs.undeleted\t[{\"x-warren-copies\",3}]", "list_queues", "-p", "shop", "name", "arguments")
	e.shell(move)
	e.lists(c, "jobs\t7", "list_queues", "-p", "shop", "name", "messages")

	// An operator's empty queue is kept. A node that is away deletes what was destroyed, and does not quarantine it.
	declareInShop(t, c, "reports", nil, 0)
	declareInShop(t, c, "secrets", nil, 5)
	if status, body := harness.HTTPAPI(t, c, 1, "DELETE", "queues/shop/reports", ""); status != http.StatusNoContent {
		t.Fatal(status, body)
	}
	c.StopNode(3)
	e.shell(e.take(mistakesPage, 3), "The deleted queue 'reports' is destroyed")
	c.StartNode(3)
	declareInShop(t, c, "secrets", nil, 5)
	c.Ctl(1, "delete_queue", "-p", "shop", "secrets")
	c.Ctl(1, "forget_deleted", "-p", "shop", "secrets")
	harness.ComesToHave(t, func() string {
		_, events := harness.HTTPAPI(t, c, 1, "GET", "events", "")
		return events
	}, "was destroyed with 5 messages")
	if sets, list := harness.AsideSets(t, c, 3), c.Ctl(3, "list_deleted", "--silent"); len(sets) > 0 || strings.TrimSpace(list) != "" {
		t.Errorf("the quarantine has %v, and list_deleted says %q", sets, list)
	}
}

func TestLaterVhostOfTheSameNameInheritsNothing(t *testing.T) {
	t.Parallel()
	c := startShop(t, "")
	for _, name := range []string{"jobs", "secrets"} {
		declareInShop(t, c, name, nil, 2)
	}
	c.Ctl(1, "delete_queue", "-p", "shop", "jobs")
	c.Ctl(1, "delete_vhost", "shop")
	c.Ctl(1, "add_vhost", "shop")
	c.Ctl(1, "add_user", "tenant", "secret")
	c.Ctl(1, "set_user_tags", "tenant", "policymaker", "monitoring")
	c.Ctl(1, "set_permissions", "-p", "shop", "tenant", ".*", ".*", ".*")
	for request, want := range map[string]string{
		"GET deleted": `200 {"keep_seconds":86400,"items":[]}`, "GET deleted?vhost=shop": `"items":[]`,
		"POST deleted/vhosts/shop": "401", "DELETE deleted/vhosts/shop": "401",
		"POST deleted/queues/shop/jobs": "404", "POST deleted/queues/shop/secrets": "404", "DELETE deleted/queues/shop/jobs": "404",
	} {
		method, path, _ := strings.Cut(request, " ")
		status, body := harness.HTTPAPIAs(t, c, 1, "tenant", "secret", method, path, "")
		harness.HasAll(t, fmt.Sprintf("%s: %d %s", request, status, body), want)
	}
	harness.HasAll(t, c.Tool("rabbitmqctl", 1, "undelete", "-p", "shop").Stderr, "exists again")
	harness.HasAll(t, c.Ctl(1, "undelete", "secrets", "-p", "shop"), "Messages: 2")
	harness.HasAll(t, c.Tool("rabbitmqctl", 1, "delete_vhost", "shop", "--for-good").Stderr, "an earlier vhost named 'shop' is still kept")
	harness.HasAll(t, c.Ctl(1, "undelete", "-p", "shop"), "Vhost 'shop' is back")
}

func TestNothingIsKeptWhenTheKeyIsZero(t *testing.T) {
	t.Parallel()
	c := startShop(t, "warren.keep_deleted = 0")
	declareInShop(t, c, "jobs", nil, 2)
	c.Ctl(1, "delete_queue", "-p", "shop", "jobs")
	c.Ctl(1, "delete_vhost", "staging")
	harness.HasAll(t, c.Tool("rabbitmqctl", 1, "undelete", "jobs", "-p", "shop").Stderr, "because warren.keep_deleted is 0")
	if list := c.Ctl(1, "list_deleted", "--silent"); strings.TrimSpace(list) != "" {
		t.Errorf("list_deleted says %q", list)
	}
}
