//go:build browser

package browser

import (
	"testing"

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
