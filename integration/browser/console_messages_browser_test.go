//go:build browser

package browser

import (
	"bytes"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleMessages does an operator's jobs on a phone, each with three clicks at most.
func TestConsoleMessages(t *testing.T) {
	const tab = "queues/%2F/dead?tab=messages"
	c := cluster.Start(t, 1)
	harness.DeadLetters(t, c)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.signIn("guest", "guest")
	b.open(tab)
	b.sees("3,000", "2,000", "Oldest message")
	b.showsWell("messages", []string{tab})
	b.look("light", 360)
	anew := func() {
		b.open("queues")
		b.open(tab)
	}
	askToRemoveFirst := func() {
		b.wait("a message is ticked", `(document.querySelector('.choosable input')?.click(), !!document.querySelector('.choosable input:checked'))`)
		b.click("Remove")
		b.sees("1 message would be removed")
	}

	b.fill(map[string]string{"text": "4711"})
	b.click("Find")
	b.sees(`"order": "4711"`)
	b.click("Remove")
	b.submit("Remove")
	b.sees("1 message removed. Done.", "No message matches")

	anew()
	askToRemoveFirst()
	mustAPI(t, c, "POST", "queues/%2F/dead/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`)
	b.submit("Remove")
	b.sees("0 messages removed, 1 skipped", `"order": "2001"`)
	askToRemoveFirst()
	b.submit("Remove")
	b.sees("1 message removed. Done.", `"order": "2002"`)

	b.click("expired")
	b.sees(`"invoice": "6000"`)
	b.click("Send them back")
	b.sees("2,000 messages would be moved")
	b.fill(map[string]string{"rate": "10"})
	b.submit("Move")
	b.sees("Stop")
	anew() // the move goes on without its page
	b.click("Stop")
	b.sees("Stopped.")
	harness.Holds(t, c, "orders", 0)

	c.Ctl(1, "delete_queue", "orders")
	b.click("Send them back")
	b.submit("Move")
	b.sees("2,997 failed. Done.", "queue 'orders' does not exist")
	harness.Holds(t, c, "invoices", 2000)
	b.open("queues/%2F/dead?tab=history")
	b.sees("by user guest", "1 deleted")
	b.clean("the tab of messages")
}

// TestConsoleExplainsMessages has a user who may only read, and who looks at a task of another node.
func TestConsoleExplainsMessages(t *testing.T) {
	c := cluster.Start(t, 2)
	_, ch := harness.DialChannel(t, c, 1)
	for _, queue := range []string{"held", "long", "parked"} {
		harness.DeclareWith(t, ch, queue, nil)
	}
	if err := ch.Publish("", "held", false, false, amqp.Publishing{Body: bytes.Repeat([]byte{0xff}, 60_000)}); err != nil {
		t.Fatal(err)
	}
	if _, got, err := ch.Get("held", false); !got {
		t.Fatalf("no message: %v", err)
	}
	harness.PublishBodies(t, c, 1, "long", 1, 1000, 0)
	c.Ctl(1, "add_user", "reader", "secret")
	c.Ctl(1, "set_user_tags", "reader", "management")
	c.Ctl(1, "set_permissions", "reader", "^$", "^$", ".*")
	b := startBrowser(t, c.HTTPAddress(2)+"/")
	b.signIn("reader", "secret")

	b.open("queues/%2F/held?tab=messages")
	b.sees("binary, shown in base64; only the first 48.8 KiB of 58.6 KiB")
	b.wait("a message is ticked", `(document.querySelector('.choosable input')?.click(), !!document.querySelector('.choosable input:checked'))`)
	b.click("Remove")
	b.sees("pause the queue meanwhile")
	b.click("Cancel")
	b.wait("a user who may not publish is offered no move", `![...document.querySelectorAll('button')].some((e) => e.textContent.trim() === 'Move')`)
	b.fill(map[string]string{"condition": "older_than", "text": "7"})
	b.click("Find")
	b.sees("A condition is not valid: it must be a second or more")

	mustAPI(t, c, "POST", "queues/%2F/long/messages/move", `{"select":{},"to":"parked","rate":1}`)
	b.open("queues/%2F/long?tab=messages")
	b.click("Stop")
	b.sees("moved to parked. Stopped.")
}

func TestConsoleShowsMessagesAndPoliciesTruly(t *testing.T) {
	c := cluster.Start(t, 1)
	_, ch := harness.DialChannel(t, c, 1)
	harness.DeclareWith(t, ch, "q", nil)
	for _, m := range []amqp.Publishing{
		{Body: []byte(`{"price":1.10,"2":1e3,"2":[],"to":"Z\u00fcrich","file":"a` + "\u202e" + `b"}`)},
		{Body: []byte("\x00\x53\x77\xa1\x0bfirst order"), Type: "amqp-1.0"},
	} {
		if err := ch.Publish("", "q", false, false, m); err != nil {
			t.Fatal(err)
		}
	}
	harness.Holds(t, c, "q", 2)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.signIn("guest", "guest")
	b.open("queues/%2F/q?tab=messages")
	b.sees(`"price": 1.10`, `"2": 1e3`, `"2": []`, `"to": "Zürich"`, `"file": "a\u202eb"`, "first order")
	b.fill(map[string]string{"text": "Zürich"})
	b.click("Find")
	b.sees("1 more would match", "No message matches")
	b.click("Include them")
	b.sees(`"price": 1.10`)

	c.Ctl(1, "set_policy", "safe", "^", `{"max-length":9,"overflow":"reject-publish"}`)
	b.open("policies")
	b.click("Add a policy")
	b.fill(map[string]string{"name": "p", "pattern": "^q", "priority": "1", "others": `{"max-length":9,"dead-letter-exchange":"dlx"}`})
	b.sees("would change the overflow of queue 'q'", "exchange 'dlx' does not exist")
	b.clean("messages and policies")
}
