//go:build browser

package browser

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"math"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// consoleScreens are all addresses of the console, on the cluster that fillShop fills.
var consoleScreens = []string{
	"", "copies", "copies?without=rabbit2%40localhost", "copies?without=rabbit2%40localhost&planned=true", "synchronisations", "history", "history?span=600&kind=policy",
	"nodes", "nodes/rabbit2%40localhost", "queues", "queues?sort=messages&down=true", "queues?name=mail", "queues?name=none", "queues?vhost=empty", "queues/%2F/orders", "queues/%2F/audit.log",
	"queues/%2F/refunds.dead?tab=messages", "queues/%2F/orders?tab=history", "queues/%2F/orders?tab=consumers", "queues/%2F/orders?tab=bindings", "queues/%2F/invoices?tab=messages", "queues/%2F/orders?tab=about", "queues/%2F/orders?tab=removed", "exchanges", "exchanges/%2F/shop.events",
	"exchanges/%2F/amq.default", "connections", "channels", "policies", "vhosts", "vhosts/%2F", "shovels", "federation", "users", "users/guest", "feature-flags", "definitions", "deleted", "adoption",
}

// fillShop makes the queues of a web shop: mirrored ones, one whose mirrors on other nodes than the second lack all its messages, and one
// on the second node that has no mirror. Clients publish and consume until the test ends.
func fillShop(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	api := func(verb, path, body string) {
		t.Helper()
		if status, text := harness.HTTPAPI(t, c, 1, verb, path, body); status >= 300 {
			t.Fatalf("%s %s: %d %s", verb, path, status, text)
		}
	}
	api("PUT", "vhosts/empty", `{"description":"Nothing is in it"}`)
	api("PUT", "permissions/empty/guest", `{"configure":".*","write":".*","read":".*"}`)
	api("PUT", "users/anna", `{"password":"secret","tags":"monitoring"}`)
	api("PUT", "policies/%2F/mirror-all", `{"pattern":"^(orders|payments|invoices|shipping)","definition":{"ha-mode":"all"},"apply-to":"queues","priority":1}`)
	api("PUT", "policies/%2F/two-copies", `{"pattern":"^mail\\.","definition":{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"},"apply-to":"queues"}`)
	api("PUT", "exchanges/%2F/shop.events", `{"type":"topic","durable":true}`)
	api("PUT", "queues/%2F/refunds", `{"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"refunds.dead"}}`)
	api("PUT", "queues/%2F/refunds.dead", `{"durable":true}`)
	publishMany(t, c, "refunds", 20)
	api("POST", "queues/%2F/refunds/get", `{"count":20,"ackmode":"reject_requeue_false","encoding":"auto"}`)
	for queue, of := range map[string]struct {
		node, messages int
		key            string
	}{
		"orders": {1, 0, "order.*"}, "payments": {2, 0, "order.paid"}, "invoices": {3, 3, ""}, "shipping": {1, 0, "order.shipped"}, "shipping.express": {2, 0, ""},
		"mail.outgoing": {1, 0, "order.paid"}, "mail.newsletter": {3, 820, ""}, "sessions": {2, 124, ""}, "audit.log": {2, 5000, ""}, "thumbnails": {3, 31, ""},
		"search.index": {1, 0, "product.#"},
	} {
		api("PUT", "queues/%2F/"+queue, fmt.Sprintf(`{"durable":true,"node":%q}`, c.Name(of.node)))
		if of.key != "" {
			api("POST", "bindings/%2F/e/shop.events/q/"+queue, fmt.Sprintf(`{"routing_key":%q}`, of.key))
		}
		if of.messages > 0 {
			publishMany(t, c, queue, of.messages)
		}
	}
	api("PUT", "policies/%2F/audit", `{"pattern":"^audit","definition":{"ha-mode":"all","ha-sync-mode":"manual"},"apply-to":"queues"}`)
	for i, name := range []string{"checkout-1", "checkout-2", "catalogue"} {
		go shopPublisher(clientChannel(t, c, i+1, name))
	}
	for i, queue := range []string{"orders", "payments", "shipping", "mail.outgoing"} {
		ch := clientChannel(t, c, i%3+1, "worker-"+queue)
		if err := ch.Qos(20, 0, false); err != nil {
			t.Fatal(err)
		}
		deliveries, err := ch.Consume(queue, "worker", false, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		go func() { // until the connection is closed
			for d := range deliveries {
				_ = d.Ack(false)
			}
		}()
	}
}

// clientChannel opens a channel on a connection with a name, which is closed when the test ends.
func clientChannel(t testing.TB, c *cluster.Cluster, node int, name string) *amqp.Channel {
	t.Helper()
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName(name)
	conn, err := amqp.DialConfig(c.URI(node), amqp.Config{Properties: properties, Heartbeat: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

func publishMany(t testing.TB, c *cluster.Cluster, queue string, n int) {
	t.Helper()
	ch := clientChannel(t, c, 1, "importer")
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	var last *amqp.DeferredConfirmation
	for i := range n {
		var err error
		last, err = ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{
			DeliveryMode: amqp.Persistent, ContentType: "application/json", MessageId: fmt.Sprint("m-", i), Headers: amqp.Table{"source": "importer"},
			Body: fmt.Appendf(nil, `{"number": %d, "total": "19.90", "currency": "EUR", "note": "%s"}`, 1000+i, bytes.Repeat([]byte("-"), 200)),
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	last.Wait()
	_ = ch.Close()
}

// shopPublisher publishes until its connection is closed, now more and now less.
func shopPublisher(ch *amqp.Channel) {
	began := time.Now()
	for i := 0; ; i++ {
		key := []string{"order.placed", "order.paid", "order.shipped", "product.changed"}[i%4]
		if err := ch.Publish("shop.events", key, false, false, amqp.Publishing{Body: fmt.Appendf(nil, `{"order": %d}`, i)}); err != nil {
			return
		}
		time.Sleep(time.Duration(12+6*math.Sin(time.Since(began).Seconds()/9)) * time.Millisecond)
	}
}

// signIn signs in through the form.
func (b *browser) signIn(name, password string) {
	b.t.Helper()
	b.call("Page.navigate", map[string]any{"url": b.home}, nil)
	b.wait("the form is there", `!!document.querySelector('.sign-in form')`)
	b.fill(map[string]string{"name": name, "password": password})
	b.click("Sign in")
}

// TestConsole drives the web console in a browser, against a cluster under load. PICTURES= is where it writes the pictures of the
// documentation, SCREENS= that for pictures of all screens, in both themes and widths.
func TestConsole(t *testing.T) {
	c := cluster.Start(t, 3)
	fillShop(t, c)
	front := newFront(t, c)
	b := startBrowser(t, front.server.URL+"/")
	b.look("light", 1280)

	b.signIn("guest", "wrong")
	b.sees("The name or the password is wrong.")
	b.clean("wrong password", "401")
	b.signIn("guest", "guest")
	b.ready()
	b.clean("signing in")

	t.Run("Screens", func(t *testing.T) { consoleShowsAll(t, c, b) })
	t.Run("Accessibility", func(t *testing.T) { consoleIsAccessible(t, b) })
	if dir := os.Getenv("PICTURES"); dir != "" {
		t.Run("Pictures", func(t *testing.T) { takePictures(t, c, b, dir) })
	}
	t.Run("Queue", func(t *testing.T) { consoleChangesQueue(t, c, b) })
	t.Run("Actions", func(t *testing.T) { consoleActs(t, c, b) })
	t.Run("Topology", func(t *testing.T) { consoleChangesTopology(t, c, b) })
	t.Run("Synchronisation", func(t *testing.T) { consoleCancelsSync(t, c, b) })
	t.Run("OutOfService", func(t *testing.T) { consoleTakesNodeOut(t, c, b) })
	t.Run("NodeDown", func(t *testing.T) { consoleWithoutNode(t, c, b, front) })
	t.Run("NoMajority", func(t *testing.T) { consoleWithoutMajority(t, c, b) })
}

// front is a load balancer before the nodes, which sends everything to one of them.
type front struct {
	server *httptest.Server
	node   atomic.Pointer[url.URL]
}

func newFront(t *testing.T, c *cluster.Cluster) *front {
	t.Helper()
	f := &front{}
	f.choose(t, c, 1)
	f.server = httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(f.node.Load()) }, ErrorLog: log.New(io.Discard, "", 0),
	})
	t.Cleanup(f.server.Close)
	return f
}

func (f *front) choose(t *testing.T, c *cluster.Cluster, node int) {
	t.Helper()
	u, err := url.Parse(c.HTTPAddress(node))
	if err != nil {
		t.Fatal(err)
	}
	f.node.Store(u)
}

// consoleShowsAll looks at every screen, also with names that are very long.
func consoleShowsAll(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	long := strings.Repeat("quarterly-report.", 12)
	for _, thing := range []string{"queues/%2F/" + long, "exchanges/%2F/" + long, "vhosts/" + long, "users/" + long} {
		if status, text := harness.HTTPAPI(t, c, 1, "PUT", thing, `{"durable":true,"tags":"monitoring","password":"x"}`); status != 201 {
			t.Fatalf("PUT %s: %d %s", thing, status, text)
		}
		defer harness.HTTPAPI(t, c, 1, "DELETE", thing, "")
	}
	screens := append(consoleScreens[:len(consoleScreens):len(consoleScreens)], "queues/%2F/"+long, "exchanges/%2F/"+long, "users/"+long, "vhosts/"+long)
	var all []struct{ Name string }
	if !harness.GetJSON(t, c.HTTPAddress(1)+"/api/connections?sort=recv_oct_details.rate&sort_reverse=true", &all) || len(all) == 0 {
		t.Fatal("there are no connections")
	}
	screens = append(screens, "connections/"+url.PathEscape(all[0].Name))
	b.showsWell("shop", screens)
}

// showsWell: no screen has an error, fails a request, is wider than the window, or has a control without a name, in either theme, on a
// desk or on a phone.
func (b *browser) showsWell(scene string, screens []string) {
	t := b.t
	for _, look := range []struct {
		theme string
		width int
	}{{"light", 1280}, {"dark", 1280}, {"light", 360}, {"dark", 360}} {
		b.look(look.theme, look.width)
		for i, screen := range screens {
			b.open(screen)
			if dir := os.Getenv("SCREENS"); dir != "" {
				b.still()
				b.whole(filepath.Join(dir, fmt.Sprintf("%s-%s-%d-%02d.png", scene, look.theme, look.width, i)), look.width)
			}
			if wide, err := b.eval(`document.documentElement.scrollWidth`); err != nil || wide.(float64) > float64(look.width) {
				t.Errorf("%q is %v pixels wide in a window of %d (%v)", screen, wide, look.width, err)
			}
			if look.theme == "light" {
				b.namesControls(screen)
			}
			b.clean(fmt.Sprintf("%q, %s, %d pixels", screen, look.theme, look.width))
		}
	}
	b.look("light", 1280)
}

// takePictures makes the pictures of README and docs.
func takePictures(t *testing.T, c *cluster.Cluster, b *browser, dir string) {
	b.t = t
	cluster.Eventually(t, 3*time.Minute, "the charts have a course", func() bool {
		_, text := harness.HTTPAPI(t, c, 1, "GET", "overview?lengths_age=600&lengths_incr=5&columns=queue_totals.messages_details", "")
		return strings.Count(text, "timestamp") > 24
	})
	for _, p := range []struct {
		name, screen, theme string
		width, height       int
	}{
		{"overview", "", "light", 1280, 860}, {"copies", "copies?without=rabbit2%40localhost", "light", 1280, 860}, {"ring", "queues/%2F/audit.log", "light", 1280, 900},
		{"node", "nodes/rabbit2%40localhost", "light", 1280, 760}, {"copies-dark", "copies", "dark", 1280, 700}, {"queue-phone", "queues/%2F/orders", "dark", 390, 1500},
	} {
		b.look(p.theme, p.width)
		b.open(p.screen)
		b.still()
		b.picture(filepath.Join(dir, p.name+".webp"), p.width, p.height)
	}
	b.look("light", 1280)
}

// becomes waits until an answer of node 2's HTTP API has a text in it, or with not, has it no longer.
func becomes(t testing.TB, c *cluster.Cluster, path, want string, not bool) {
	t.Helper()
	cluster.Eventually(t, browserTimeout, fmt.Sprintf("%s has %s: %t", path, want, !not), func() bool {
		_, text := harness.HTTPAPI(t, c, 2, "GET", path, "")
		return strings.Contains(text, want) != not
	})
}

// consoleChangesQueue: what the buttons of a queue's page promise happens in the cluster.
func consoleChangesQueue(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	b.open("queues")
	b.click("Declare a queue")
	b.fill(map[string]string{"name": "from console/1", "arguments": `{"x-max-length": 5}`})
	b.click("Declare")
	b.sees("Queues in the virtual host /", "from console/1")
	becomes(t, c, "queues/%2F/from%20console%2F1?columns=arguments,durable", `{"arguments":{"x-max-length":5},"durable":true}`, false)

	b.click("Publish")
	b.fill(map[string]string{"payload": "hello from the console", "headers": `{"a": 1`})
	b.click("Publish")
	b.sees("This is not JSON")
	b.fill(map[string]string{"headers": `{"a": 1}`})
	b.click("Publish")
	b.sees("The message is published and confirmed")
	becomes(t, c, "queues/%2F/from%20console%2F1?columns=messages", `{"messages":1}`, false)

	b.open("queues/%2F/from%20console%2F1?tab=messages")
	b.sees("hello from the console", "persistent")
	b.open("queues/%2F/from%20console%2F1?tab=bindings")
	b.click("Bind to an exchange")
	b.fill(map[string]string{"source": "shop.events", "routing_key": "nobody.sends"})
	b.click("Bind")
	b.sees("nobody.sends")
	becomes(t, c, "queues/%2F/from%20console%2F1/bindings?columns=routing_key", "nobody.sends", false)

	b.click("Purge")
	b.click("Purge")
	becomes(t, c, "queues/%2F/from%20console%2F1?columns=messages", `{"messages":0}`, false)
	b.open("queues/%2F/from%20console%2F1?tab=about")
	b.click("Protect it from deletion")
	b.sees("nobody can delete or purge it")
	b.click("Delete")
	b.click("Delete")
	b.sees("it is protected from deletion; remove the protection first")
	b.click("Cancel")
	b.click("Let it be deleted")
	becomes(t, c, "queues/%2F/from%20console%2F1?columns=protected_from_deletion", "false", false)
	b.click("Delete")
	b.click("Delete")
	b.sees("from console/1 is deleted")
	becomes(t, c, "queues/%2F/from%20console%2F1", "Not Found", false)
	b.clean("a queue's life", "404", "400 (Bad Request)") // its page may have asked once more
}

// consoleActs does the same for other screens.
func consoleActs(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	b.open("queues/%2F/refunds.dead?tab=messages")
	b.sees("Came from refunds: rejected, once")
	b.click("Send them back")
	b.fill(map[string]string{"rate": "15"})
	b.click("Move")
	b.sees("20 messages moved. Done.")
	becomes(t, c, "queues/%2F/refunds?columns=messages", `{"messages":20}`, false)

	b.open("queues/%2F/orders")
	b.click("Move the master")
	b.fill(map[string]string{"node": c.Name(3)})
	b.click("Move")
	becomes(t, c, "queues/%2F/orders?columns=node", c.Name(3), false)

	becomes(t, c, "connections?columns=recv_oct_details,user_provided_name", `{"rate":0},"user_provided_name":"importer"`, false) // it is idle now
	b.open("connections?name=")
	b.click("worker-shipping")
	b.sees("worker-shipping", "for ")
	b.click("Close")
	b.click("Close it")
	b.sees("The connection is closed")
	becomes(t, c, "connections?columns=user_provided_name", "worker-shipping", true)
	b.clean("closing a connection", "404")

	b.open("synchronisations")
	b.click("Limit the rate")
	b.fill(map[string]string{"rate": "2.5"})
	b.sees("rabbitmqctl set_sync_throughput 2500000")
	b.click("Set")
	b.click("At most 2.5 MB a second")
	b.fill(map[string]string{"rate": ""})
	b.click("Set")
	becomes(t, c, "global-parameters/warren_sync_throughput", `"value":0`, false)

	b.open("users")
	b.click("Add a user")
	b.fill(map[string]string{"name": "bert", "password": "secret"})
	b.click("Add")
	b.sees("The user has access to no virtual host")
	b.click("Give access")
	b.fill(map[string]string{"write": "^shop"})
	b.click("Set")
	becomes(t, c, "users/bert/permissions", `"write":"^shop"`, false)
	b.clean("actions")
}

// consoleTakesNodeOut does what operators want to do with the page alone: find what would be lost without a node, cure it, and take the
// node out of service.
func consoleTakesNodeOut(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	b.open("copies")
	b.click("What if rabbit2@localhost stops?")
	b.sees("1 queue would lack messages. The mirror that takes over is not synchronised. A durable queue gets them back when a complete copy returns. audit.log")

	b.click("audit.log")
	b.sees("is a mirror that is not synchronised: it lacks 5000 messages", "rabbitmqctl sync_queue audit.log")
	b.click("Always do this")
	b.sees("Change the policy audit", `"ha-sync-mode":"automatic"`)
	b.click("Cancel")
	b.open("queues/%2F/audit.log")
	b.click("Synchronise now")
	b.sees("nothing confirmed is lost")

	b.open("queues/%2F/sessions")
	b.sees("rabbitmqctl set_policy mirror-sessions '^sessions$'")
	b.open("policies")
	b.click("Add a policy")
	b.fill(map[string]string{"name": "two-copies", "pattern": `^mail\.`, "others": `{"max-length": 100000}`})
	b.sees("Replaces policy two-copies; 2 queues lose their spare", "Replace")
	b.click("Cancel")

	stop := "rabbitmqctl -n rabbit2@localhost stop"
	b.open("nodes/rabbit2%40localhost")
	b.sees("1 queue would stop.", "no spare until it is back", "sessions has no mirror")
	b.click("Put it into maintenance")
	b.submit("Put it into maintenance")
	b.sees("Do not stop it yet: 1 master could not move away.", "1 queue would stop.", "sessions has no mirror")
	b.wait("the command that stops the node is held back", fmt.Sprintf(`!document.querySelector('main').innerText.includes(%q)`, stop))
	b.open("copies")
	b.sees("in maintenance")
	b.open("nodes/rabbit2%40localhost")
	b.click("Set a policy that mirrors it")
	b.sees("1 queue in the virtual host / would have this policy.", "1 mirror would come", "124 messages")
	b.click("Add")
	b.sees("The policy applies")
	b.open("nodes/rabbit2%40localhost")
	b.wait("nothing would be lost", `!/would (stop|lose)/.test(document.querySelector('main').innerText)`)
	b.click("Move the rest away")
	b.sees("No master is left on the node", "no spare until it is back", stop)
	if masters := c.Ctl(1, "list_queues", "-q", "name", "pid"); strings.Contains(masters, "rabbit2@") {
		t.Errorf("masters after draining:\n%s", masters)
	}
	b.click("Take it out of maintenance")
	b.sees("What becomes of queues if the node is stopped now", "No masters here yet", "Spread the masters")
	b.open("history?kind=maintenance")
	b.sees("rabbit2@localhost was put into maintenance", "rabbit2@localhost was taken out of maintenance")
	b.clean("taking a node out of service")
}

// consoleWithoutNode: when the node that served the page goes away, the page reconnects to another one behind the same address; a node
// that is down costs its row only.
func consoleWithoutNode(t *testing.T, c *cluster.Cluster, b *browser, f *front) {
	b.t = t
	b.open("")
	c.Kill(1)
	b.sees("The node does not answer")
	f.choose(t, c, 2)
	b.sees("rabbit1@localhost is down")
	b.wait("the notice is gone", `!document.querySelector('main').innerText.includes('does not answer')`)
	b.clean("another node takes over the page", "502", "ERR_INCOMPLETE_CHUNKED_ENCODING")
	for _, screen := range consoleScreens {
		b.open(screen)
	}
	b.open("nodes")
	b.sees("2 of 3 run")
	b.clean("a node is down", "messages/list") // the messages of a queue that is down cannot be looked at
}

// consoleWithoutMajority begins with node 1 down and the page on node 2. SCREENSHOTS= names a directory for what it shows.
func consoleWithoutMajority(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	keep := func(name string) {
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			b.whole(filepath.Join(dir, name+".png"), 1280)
		}
	}
	b.open("")
	b.sees("One more failure would pause the whole cluster", "queues are down")
	keep("node-down")
	b.open("nodes/rabbit3%40localhost")
	b.sees("The cluster would be without its majority")

	c.Kill(3)
	b.open("")
	b.sees("This node has no majority", "rabbit2@localhost has no majority, and serves no clients", "rabbit3@localhost does not answer", "are unknown.")
	b.wait("nothing is green", `!/No alarms|All queues are empty|No queue grows/.test(document.querySelector('main').innerText)`)
	keep("no-majority")
	for _, screen := range consoleScreens {
		if _, err := b.eval(`location.hash = ` + quoted("#/"+screen)); err != nil {
			t.Fatal(err)
		}
		// The screens of users and parameters are refused, since the node cannot know whether the user still has the right.
		b.wait("the screen is loaded or refused", `!document.querySelector('main .empty[role=status], main .loading') &&
			(!!document.querySelector('main h1') || document.querySelector('main').innerText.includes("cannot check the user's rights"))`)
		b.sees("This node has no majority")
	}
	b.open("queues")
	b.sees("unknown", "?")
	keep("queues")
	b.open("nodes")
	b.sees("1 of 3 run", "paused", "unreachable")
	b.clean("no majority", "messages/list", "503")
}
