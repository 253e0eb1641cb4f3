//go:build browser

package browser

import (
	"fmt"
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

// estate is a cluster under a policy that matches every name, with the kinds of queues that applications have.
type estate struct {
	*cluster.Cluster
	rejecting atomic.Bool // the worker of the queue "invoices" rejects everything
}

func startEstate(t *testing.T) *estate {
	e := &estate{Cluster: cluster.Start(t, 3)}
	e.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`, "--apply-to", "queues")
	ch := clientChannel(t, e.Cluster, 1, "shop")
	lettersTo := func(queue string, ttl int) amqp.Table {
		return amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue, "x-message-ttl": ttl}
	}
	for _, q := range []struct {
		name                  string
		autoDelete, exclusive bool
		args                  amqp.Table
	}{
		{name: "orders"}, {name: "invoices"}, {name: "reports"}, {name: "parked"}, {name: "mail"},
		{name: "events", autoDelete: true}, {name: "replies", exclusive: true},
		{name: "orders.delay", args: lettersTo("orders", 2000)}, {name: "mail.delay", args: lettersTo("mail", 500)},
		{name: "refunds", args: lettersTo("parked", 3_600_000)},
	} {
		if _, err := ch.QueueDeclare(q.name, !q.autoDelete && !q.exclusive, q.autoDelete, q.exclusive, false, q.args); err != nil {
			t.Fatal(err)
		}
	}
	publishMany(t, e.Cluster, "refunds", 5)
	mustAPI(t, e.Cluster, "POST", "queues/%2F/refunds/get", `{"count":5,"ackmode":"reject_requeue_false","encoding":"auto"}`)
	for _, queue := range []string{"orders", "invoices", "mail", "events", "replies"} {
		deliveries, err := ch.Consume(queue, "worker-"+queue, false, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		go func() { // until the connection is closed
			for d := range deliveries {
				if queue == "invoices" && e.rejecting.Load() {
					_ = d.Reject(false)
				} else {
					_ = d.Ack(false)
				}
			}
		}()
	}
	for _, queue := range []string{"orders.delay", "mail.delay", "invoices", "events", "replies"} {
		e.feed(t, "", queue)
	}
	return e
}

// feed publishes ten messages a second until the test ends.
func (e *estate) feed(t *testing.T, exchange, key string) {
	ch := clientChannel(t, e.Cluster, 2, "feeder of "+key)
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			if ch.Publish(exchange, key, false, false, amqp.Publishing{}) != nil {
				return
			}
		}
	}()
}

// Selectors of marks.
const (
	redMarks   = ".bad, .alone"
	amberMarks = ".warn"
)

// marks waits until exactly the named queues of the list have a kind of mark.
func (b *browser) marks(selector, queues string) {
	b.t.Helper()
	b.wait(fmt.Sprintf("exactly [%s] have %s", queues, selector), `[...document.querySelectorAll('view-queues tbody tr')]
		.filter((row) => row.querySelector(`+quoted(selector)+`)).map((row) => row.querySelector('a').textContent).join(' ') === `+quoted(queues))
}

// hasRate waits until a queue's row in the list has a rate above zero in a column.
func (b *browser) hasRate(queue, column string) {
	b.t.Helper()
	b.wait(queue+" has a rate of "+column, `(() => {
		const at = [...document.querySelectorAll('view-queues th')].findIndex((th) => th.textContent === `+quoted(column)+`);
		const row = [...document.querySelectorAll('view-queues tbody tr')].find((row) => row.querySelector('a').textContent === `+quoted(queue)+`);
		return parseFloat(row.cells[at].textContent) > 0;
	})()`)
}

// TestConsoleMarksWhatIsBroken finds no mark in a healthy cluster. It then breaks three queues, and finds exactly those
// marked, in the list, in the overview, by the doctor and by why.
func TestConsoleMarksWhatIsBroken(t *testing.T) {
	e := startEstate(t)
	b := startBrowser(t, e.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	b.open("queues")
	// A backlog is a finding after a minute, so the delay queues and the parked messages must be older than that.
	cluster.Eventually(t, 2*browserTimeout, "the parked messages are over a minute old", func() bool {
		var parked struct {
			Age int `json:"oldest_message_age"`
		}
		return harness.GetJSON(t, e.HTTPAddress(1)+"/api/queues/%2F/parked", &parked) && parked.Age > 70
	})
	b.hasRate("invoices", "Acks")
	b.marks(redMarks+", "+amberMarks, "")
	b.marks(".mark.ok", "events invoices mail mail.delay orders orders.delay parked refunds replies reports")
	for _, screen := range []string{"", "copies", "queues/%2F/replies"} {
		b.open(screen)
		b.wait(screen+" has no red mark", `!document.querySelector('main .bad, main tbody .alone')`)
	}
	b.sees("is exclusive: it ends with its connection")

	e.rejecting.Store(true)
	mustAPI(t, e.Cluster, "DELETE", "queues/%2F/mail", "") // the dead letters of mail.delay have no route
	e.Ctl(1, "set_policy", "--priority", "1", "strict", "^reports$", `{"ha-mode":"nodes","ha-params":["`+e.Name(1)+`"],"ha-min-in-sync":2}`)
	b.open("queues")
	b.hasRate("invoices", "Rejects")
	b.hasRate("invoices", "Drops")
	b.hasRate("mail.delay", "Drops")
	cluster.Eventually(t, 2*browserTimeout, "the rejections have lasted", func() bool {
		return strings.Contains(e.Ctl(2, "why", "invoices"), "WARNING: work fails (consumers_failing)")
	})
	b.marks(redMarks, "invoices mail.delay reports")
	b.marks(amberMarks, "")
	b.open("")
	b.wait("the overview has the same queues in red", `[...document.querySelectorAll('.troubles li:has(.mark.bad) a[href^="#/queues/"]')]
		.map((a) => a.textContent).sort().join(' ') === 'invoices mail.delay reports'`)

	mustAPI(t, e.Cluster, "PUT", "queues/%2F/unread", `{"arguments":{"x-message-ttl":200}}`)
	e.feed(t, "", "unread")
	e.feed(t, "amq.direct", "misspelt")
	b.sees("1 queue lets its messages expire unread", "1 exchange gets messages that reach no queue", "amq.direct")
	b.open("queues")
	b.marks(amberMarks, "unread")
	b.hasRate("unread", "Drops")
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.still()
		b.picture(filepath.Join(dir, "queues.webp"), 1280, 700)
	}

	screens := []string{"", "queues", "queues/%2F/invoices", "queues/%2F/replies", "connections", "channels"}
	b.showsWell("marks", screens)
	b.loadAxe()
	for _, screen := range screens {
		b.open(screen)
		b.passesAxe(screen, 360)
		b.passesAxe(screen, 1280)
	}
	t.Run("FirstScreen", func(t *testing.T) { consoleShowsLengthFirst(t, b) })
	t.Run("Clients", func(t *testing.T) { consoleListsClients(t, e.Cluster, b) })
	t.Run("Forms", func(t *testing.T) { consoleHasFieldsForKeys(t, e.Cluster, b) })
}

func consoleShowsLengthFirst(t *testing.T, b *browser) {
	b.t = t
	b.look("light", 360)
	b.open("queues/%2F/parked")
	b.wait("the length is on the first screen", `(([ready]) => ready.textContent === '5' && ready.getBoundingClientRect().bottom < 500)(document.querySelectorAll('.figures dd'))`)
	b.wait("the ring comes after the consumers and the arguments", `/Nobody consumes[^]*Arguments[^]*The ring/.test(document.querySelector('main').innerText)`)
	b.look("light", 1280)
}

func consoleListsClients(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	b.open("connections")
	answers(t, c, "connections?columns=user_provided_name", "GET /api/live")
	b.sees("Virtual host", "feeder of events")
	b.wait("the page's own request is not listed", `!document.querySelector('main').innerText.includes('/api/live')`)
	b.click("Columns")
	b.wait("a column is ticked", `(document.querySelector('dialog [name=Heartbeat]').click(), true)`)
	b.submit("Show them")
	b.sees("Heartbeat")

	c.Ctl(2, "set_vm_memory_high_watermark", "absolute", "1")
	defer c.Ctl(2, "set_vm_memory_high_watermark", "0.4")
	b.open("channels")
	b.sees("Unconfirmed", "Acks", "idle", "blocked")
}

func consoleHasFieldsForKeys(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	checkDialog := func(name string) {
		for _, width := range []int{360, 1280} {
			b.passesAxe(name, width)
			if dir := os.Getenv("SCREENS"); dir != "" {
				b.picture(filepath.Join(dir, fmt.Sprintf("form-%s-%d.png", name, width)), width, 860)
			}
		}
	}
	b.open("queues")
	b.click("Declare a queue")
	b.fill(map[string]string{"name": "typed", "x-max-length": "1e3", "x-dead-letter-exchange": "amq.default", "arguments": `{"x-max-length":5}`})
	b.click("Declare")
	b.sees("x-max-length is both in its field and in the JSON")
	checkDialog("queue")
	b.fill(map[string]string{"arguments": `{"x-max-priority":3}`})
	b.click("Declare")
	b.sees("x-max-length must be a whole number")
	b.fill(map[string]string{"x-max-length": "1000"})
	b.submit("Declare")
	answers(t, c, "queues/%2F/typed?columns=arguments", `{"x-dead-letter-exchange":"","x-max-length":1000,"x-max-priority":3}`)

	b.open("policies")
	b.click("Add a policy")
	b.fill(map[string]string{"name": "short", "pattern": "^none$", "message-ttl": "60000", "overflow": "reject-publish"})
	checkDialog("policy")
	b.submit("Add")
	answers(t, c, "policies/%2F/short", `{"message-ttl":60000,"overflow":"reject-publish"}`)
	b.clickInRow("short", "Edit")
	b.wait("the key is in its field", `document.querySelector('[name=message-ttl]').value === '60000' && document.querySelector('[name=others]').value === ''`)
	b.click("Cancel")
	b.clean("forms")
}

// TestConsoleShowsNoHealthThatANodeDoesNotTell removes the fields about health from the answers that a page gets.
func TestConsoleShowsNoHealthThatANodeDoesNotTell(t *testing.T) {
	c := cluster.Start(t, 1)
	if _, err := clientChannel(t, c, 1, "shop").QueueDeclare("orders", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	const channelState = `document.querySelector('view-channels tbody tr').cells[1].textContent.trim()`
	b.open("channels")
	b.wait("the channel has a state", `['idle', 'running'].includes(`+channelState+`)`)
	b.open("queues/%2F/orders")
	b.wait("the examined queue is green", `!!document.querySelector('main .health .mark.ok')`)

	b.open("policies")
	b.wait("the answers lack the fields about health", `(() => {
		const real = window.fetch;
		window.fetch = async (url, options) => {
			const got = await real(url, options);
			if (!url.pathname.endsWith('/live')) return got;
			let unfinished = '';
			const older = new TransformStream({ transform(text, out) {
				const lines = (unfinished + text).split('\n');
				unfinished = lines.pop();
				for (const line of lines) out.enqueue(line.replace(/"(findings|warren_connection_state)":/g, '"absent":') + '\n');
			} });
			return new Response(got.body.pipeThrough(new TextDecoderStream()).pipeThrough(older).pipeThrough(new TextEncoderStream()), got);
		};
		return true;
	})()`)
	b.open("channels")
	b.wait("the channel's state is unknown", channelState+` === 'unknown'`)
	b.open("queues/%2F/orders")
	b.sees("running, not examined")
	b.wait("the queue is not green", `!document.querySelector('main .health .mark.ok')`)
}
