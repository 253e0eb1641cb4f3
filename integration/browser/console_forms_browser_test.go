//go:build browser

package browser

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleAdministration drives the screens of policies, users, virtual hosts, shovels and federation on one node.
func TestConsoleAdministration(t *testing.T) {
	c := cluster.Start(t, 1)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	feedQueues(t, c)
	for _, part := range []struct {
		name string
		run  func(*testing.T, *cluster.Cluster, *browser)
	}{
		{"UnchangedForms", consoleSavesUnchangedForms}, {"VHost", consoleManagesVHost}, {"Shovel", consoleManagesShovel},
		{"Federation", consoleManagesFederation}, {"Search", consoleSearches}, {"Screens", consoleShowsAdministration},
		{"Growth", consoleReportsGrowth}, {"DeleteUser", consoleDeletesUser}, {"Hidden", consoleNamesHiddenMessages},
		{"Maintenance", consoleAsksBeforeMaintenance},
	} {
		t.Run(part.name, func(t *testing.T) {
			b.t = t
			part.run(t, c, b)
			b.clean(part.name)
		})
	}
}

// answers waits until an answer of the HTTP API has a text in it.
func answers(t *testing.T, c *cluster.Cluster, path, want string) {
	t.Helper()
	cluster.Eventually(t, browserTimeout, path+" has "+want, func() bool {
		_, text := harness.HTTPAPI(t, c, 1, "GET", path, "")
		return strings.Contains(text, want)
	})
}

// clickInRow clicks a button in the row of a table that begins with a name.
func (b *browser) clickInRow(name, text string) {
	b.t.Helper()
	b.wait(fmt.Sprintf("the row %s has a button %s", name, text), fmt.Sprintf(`(() => {
		const rows = [...document.querySelectorAll('main tbody tr')].filter((row) => row.cells[0].innerText.split('\n').includes(%s));
		const found = rows.flatMap((row) => [...row.querySelectorAll('button')]).find((e) => e.innerText === %s);
		found?.click();
		return !!found;
	})()`, quoted(name), quoted(text)))
}

// submit clicks a dialog's button, and waits until the dialog has done its work.
func (b *browser) submit(action string) {
	b.t.Helper()
	b.click(action)
	b.awaitSubmitted()
}

// awaitSubmitted waits until a dialog has closed. It submits again if the dialog has stopped to show a warning that came after the click.
func (b *browser) awaitSubmitted() {
	b.t.Helper()
	b.wait("the dialog is closed", `(box => {
		if (box?.querySelector('[data-must-be-seen]')) box.querySelector('[type=submit]:enabled')?.click();
		return !box;
	})(document.querySelector('dialog'))`)
}

// consoleSavesUnchangedForms opens the form of things that have more than it has fields for, and saves it: they must stay as they are.
func consoleSavesUnchangedForms(t *testing.T, c *cluster.Cluster, b *browser) {
	for _, tc := range []struct{ path, body, screen, row string }{
		{"policies/%2F/quorum", `{"pattern":"^q","apply-to":"quorum_queues","definition":{"max-length":1}}`, "policies", "quorum"},
		{"policies/%2F/classic", `{"pattern":"a\nb","apply-to":"classic_queues","definition":{"max-length":9007199254740993}}`, "policies", "classic"},
		{"policies/%2F/manual", `{"pattern":"","apply-to":"exchanges","priority":9007199254740993,"definition":{"ha-mode":"all"}}`, "policies", "manual"},
		{"operator-policies/%2F/mirrors", `{"pattern":"^m","apply-to":"queues","definition":{"ha-mode":"exactly","ha-params":2}}`, "policies", "mirrors"},
		{"users/ada", `{"password":"secret","tags":["impersonator","monitoring","team, north"]}`, "users/ada", ""},
		{"vhosts/odd", `{"description":"two\nlines","tags":["a","b"],"default_queue_type":"classic"}`, "vhosts/odd", ""},
		{"topic-permissions/%2F/ada", `{"exchange":"amq.topic","write":"","read":"^a"}`, "users/ada", "amq.topic"},
		{"parameters/shovel/%2F/odd", `{"value":{"src-uri":["amqp://","amqp:///%2F"],"src-queue":"odd","dest-uri":"amqp://","dest-exchange":"",` +
			`"dest-exchange-key":"nowhere","reconnect-delay":7}}`, "shovels", "odd"},
		{"parameters/federation-upstream/%2F/odd", `{"value":{"uri":"amqp://","expires":1000,"trust-user-id":true}}`, "federation", "odd"},
	} {
		mustAPI(t, c, "PUT", tc.path, tc.body)
		_, before := harness.HTTPAPI(t, c, 1, "GET", tc.path, "")
		b.open(tc.screen)
		if tc.row == "" {
			b.click("Change")
		} else {
			b.clickInRow(tc.row, "Edit")
		}
		b.wait("the form is saved", `(document.querySelector('dialog [type=submit]').click(), true)`)
		b.awaitSubmitted()
		if _, after := harness.HTTPAPI(t, c, 1, "GET", tc.path, ""); after != before {
			t.Errorf("%s changed:\n got %s\nwant %s", tc.path, after, before)
		}
	}
	answers(t, c, "policies/%2F/classic", `"classic_queues"`)

	b.open("users")
	b.click("Add a user")
	b.fill(map[string]string{"name": "ada", "password": "other"})
	b.click("Add")
	b.sees("ada exists already")
	b.click("Cancel")
	b.clean("adding a user twice", "412")
}

func consoleManagesVHost(t *testing.T, c *cluster.Cluster, b *browser) {
	b.open("vhosts")
	b.click("Add a virtual host")
	b.fill(map[string]string{"name": "shop", "description": "Orders", "tags": "production"})
	b.submit("Add")
	b.sees("Description Orders", "Tags production", "There are no topic permissions")
	answers(t, c, "permissions/shop/guest", `"configure":".*"`)

	b.click("Restrict a topic exchange")
	b.fill(map[string]string{"user": "guest", "write": `^order\.`})
	b.sees(`rabbitmqctl set_topic_permissions -p shop guest amq.topic '^order\.' '.*'`)
	b.submit("Set")
	answers(t, c, "topic-permissions/shop/guest", `"write":"^order\\."`)
	b.click("Give access")
	b.fill(map[string]string{"user": "guest"})
	b.sees("Replaces configure “.*”")
	b.click("Cancel")
	b.open("users/guest")
	b.clickInRow("amq.topic", "Remove")
	b.submit("Remove")
	answers(t, c, "vhosts/shop/topic-permissions", "[]")

	b.open("vhosts/shop")
	b.click("Delete")
	b.fill(map[string]string{"name": "shap"})
	b.click("Delete")
	b.sees("That is not its name")
	b.fill(map[string]string{"name": "shop"})
	b.submit("Delete")
	answers(t, c, "vhosts/shop", "Not Found")
}

func consoleManagesShovel(t *testing.T, c *cluster.Cluster, b *browser) {
	mustAPI(t, c, "PUT", "queues/%2F/inbox", `{"durable":true}`)
	publishMany(t, c, "inbox", 3)
	b.open("shovels")
	b.click("Add a shovel")
	b.fill(map[string]string{"name": "carry", "vhost": "/", "src-queue": "inbox", "dest-uri-place": "another broker", "dest-queue": "archive"})
	b.fill(map[string]string{"dest-uri": c.URI(1) + "%2F"})
	b.submit("Add")
	answers(t, c, "queues/%2F/archive?columns=messages", `{"messages":3}`)
	b.sees("carry running", "amqp://guest@"+c.Address(1))
	b.clickInRow("carry", "Restart")
	b.sees("The shovel connects again")
	b.clickInRow("odd", "Remove")
	b.submit("Remove")
	answers(t, c, "parameters/shovel/%2F/odd", "Not Found")
}

func consoleManagesFederation(t *testing.T, c *cluster.Cluster, b *browser) {
	b.open("federation")
	b.sees("There are no links")
	b.click("Add an upstream")
	b.fill(map[string]string{"name": "east", "vhost": "/", "uri": "amqp://", "exchange": "amq.fanout"})
	b.submit("Add")
	b.click("Add an upstream set")
	b.fill(map[string]string{"name": "regions", "vhost": "/", "others": `[{"upstream":"east"}]`})
	b.submit("Add")
	mustAPI(t, c, "PUT", "exchanges/%2F/news", `{"type":"fanout"}`)
	mustAPI(t, c, "DELETE", "policies/%2F/manual", "")
	mustAPI(t, c, "PUT", "policies/%2F/news", `{"pattern":"^news$","definition":{"federation-upstream-set":"regions"}}`)
	b.sees("news exchange east", "running")
	b.clickInRow("news", "Restart")
	b.sees("The link connects again")
	b.clickInRow("odd", "Remove")
	b.submit("Remove")
	answers(t, c, "parameters/federation-upstream/%2F/odd", "Not Found")
}

func consoleSearches(t *testing.T, c *cluster.Cluster, b *browser) {
	if _, err := clientChannel(t, c, 1, "Billing worker").Consume("archive", "biller", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	b.open("connections")
	b.fill(map[string]string{"search": "billing"})
	b.sees("1 of ")
	b.click("Billing worker")
	b.wait("the channel's page opens", `(document.querySelector('[aria-label=Channels] tbody a')?.click(), location.hash.startsWith('#/channels/'))`)
	b.sees("archive biller", "Unacknowledged 3 messages")

	for screen, pattern := range map[string]string{"queues": "^(inbox|none)$", "exchanges": "^n.ws", "users": "^a.a$", "vhosts": "^o", "policies": "um$"} {
		b.open(screen)
		b.wait("the switch is on", `(document.querySelector('[name=regex]').click(), location.hash.includes('regex=true'))`)
		b.fill(map[string]string{"search": pattern})
		b.sees("1 of ")
	}
	for _, screen := range []string{"queues", "users"} {
		b.open(screen + "?regex=true")
		b.fill(map[string]string{"search": "("})
		b.sees("is not a regular expression")
	}
}

func consoleShowsAdministration(t *testing.T, c *cluster.Cluster, b *browser) {
	if _, err := clientChannel(t, c, 1, "archiver").Consume("archive", "archiver-1", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	mustAPI(t, c, "PUT", "parameters/shovel/%2F/broken", `{"value":{"src-uri":"amqp://","src-exchange":"absent","dest-uri":"amqp://","dest-queue":"archive"}}`)
	var channels []struct{ Name string }
	harness.GetJSON(t, c.HTTPAddress(1)+"/api/channels?sort=consumer_count&sort_reverse=true", &channels)
	b.showsWell("administration", []string{
		"shovels", "federation", "vhosts", "vhosts/%2F", "users/ada", "channels/" + url.PathEscape(channels[0].Name), "policies", "queues?regex=true&name=%5Ea",
	})
}

// feedQueues publishes 50 messages a second to a retry queue, whose messages expire, and to a queue that keeps them.
func feedQueues(t *testing.T, c *cluster.Cluster) {
	mustAPI(t, c, "PUT", "queues/%2F/retry", `{"arguments":{"x-message-ttl":1000}}`)
	mustAPI(t, c, "PUT", "queues/%2F/forgotten", `{}`)
	ch := clientChannel(t, c, 1, "feeder")
	go func() { // until the connection is closed
		for range time.Tick(20 * time.Millisecond) {
			if ch.Publish("", "retry", false, false, amqp.Publishing{}) != nil || ch.Publish("", "forgotten", false, false, amqp.Publishing{}) != nil {
				return
			}
		}
	}()
}

func consoleReportsGrowth(t *testing.T, c *cluster.Cluster, b *browser) {
	cluster.Eventually(t, browserTimeout, "the queues have a history", func() bool {
		_, text := harness.HTTPAPI(t, c, 1, "GET", "queues/%2F/retry?lengths_age=60&lengths_incr=5&columns=messages_details", "")
		return strings.Count(text, "timestamp") > 3
	})
	cluster.Eventually(t, browserTimeout, "the API has the retry queue's rate near 0, not near 50", func() bool {
		var q struct {
			Details struct{ Rate float64 } `json:"messages_details"`
		}
		return harness.GetJSON(t, c.HTTPAddress(1)+"/api/queues/%2F/retry", &q) && q.Details.Rate < 5
	})
	b.open("vhosts/%2F")
	b.wait("the virtual host's charts have figures", `!/No traffic|begins with the next/.test(document.querySelector('main').innerText)`)
	b.open("")
	b.wait("the queue is said to grow", `document.querySelector('[aria-label="Queues that grow"]').innerText.includes('forgotten')`)
	b.wait("its backlog is marked", `!!document.querySelector('.troubles li:has(.mark.warn) a[href$="/forgotten"]')`)
	if text, _ := b.eval(`document.querySelector('[aria-label="Queues that grow"]').innerText`); strings.Contains(fmt.Sprint(text), "retry") {
		t.Errorf("the retry queue is said to grow:\n%s", text)
	}
}

// consoleDeletesUser: what the dialog says of connections is what happens.
func consoleDeletesUser(t *testing.T, c *cluster.Cluster, b *browser) {
	mustAPI(t, c, "PUT", "permissions/%2F/ada", `{"configure":"","write":"","read":""}`)
	conn, err := amqp.Dial("amqp://ada:secret@" + c.Address(1))
	if err != nil {
		t.Fatal(err)
	}
	b.open("users/ada")
	b.click("Delete")
	b.sees("connections are closed")
	b.submit("Delete")
	cluster.Eventually(t, browserTimeout, "the user's connection is closed", conn.IsClosed)
}

func consoleAsksBeforeMaintenance(t *testing.T, c *cluster.Cluster, b *browser) {
	node := "nodes/" + url.PathEscape(c.Name(1))
	b.open(node)
	b.click("Put it into maintenance")
	b.sees("Its clients are disconnected", "They are all shut out")
	b.click("Cancel")
	answers(t, c, node+"?columns=being_drained", "false")
	b.click("Put it into maintenance")
	b.submit("Put it into maintenance")
	answers(t, c, node+"?columns=being_drained", "true")
}

// consoleNamesHiddenMessages: a deletion also takes messages along that no consumer sees.
func consoleNamesHiddenMessages(t *testing.T, c *cluster.Cluster, b *browser) {
	mustAPI(t, c, "PUT", "exchanges/%2F/later", `{"type":"x-delayed-message","arguments":{"x-delayed-type":"direct"}}`)
	b.open("exchanges/%2F/later")
	b.click("Delete")
	b.sees("the messages that it still holds")
	b.click("Cancel")

	mustAPI(t, c, "PUT", "queues/%2F/stuck", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-message-ttl":1,
		"x-dead-letter-exchange":"missing","x-dead-letter-strategy":"at-least-once","x-overflow":"reject-publish"}}`)
	publishMany(t, c, "stuck", 3)
	answers(t, c, "queues/%2F/stuck", `"messages_dlx":3`)
	b.open("queues/%2F/stuck")
	b.click("Delete")
	b.sees("It still holds 3 dead letters")
	b.click("Cancel")
	b.open("queues")
	mustAPI(t, c, "DELETE", "queues/%2F/stuck", "")
}
