//go:build browser

package browser

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestConsoleExplainsABacklog(t *testing.T) {
	c := cluster.Start(t, 1)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	harness.DeclareQueue(t, c, 1, "orders")
	conn, err := amqp.DialConfig(c.URI(1), amqp.Config{Properties: amqp.Table{"connection_name": "<b>worker-2</b>"}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch := harness.ChannelOf(t, conn)
	for range 9 {
		err = harness.FirstOf(err, ch.Publish("", "orders", false, false, amqp.Publishing{Body: make([]byte, 100)}))
	}
	const page = "queues/%2F/orders?tab=consumers"
	b.open(page)
	b.sees("The queue has no consumer; it has 9 messages ready")
	b.click("Pause")
	b.click("Pause it")
	b.sees("An operator has paused the queue")
	b.open("queues")
	b.wait("the list shows the pause", `/paused/.test(document.querySelector('view-queues tbody')?.innerText)`)
	b.open(page)
	err = harness.FirstOf(err, ch.Qos(7, 0, false))
	if _, failed := ch.Consume("orders", "", false, false, false, false, nil); harness.FirstOf(err, failed) != nil {
		t.Fatal(err, failed)
	}
	b.sees("<b>worker-2</b>", "it has 9 messages ready")
	b.click("Resume")
	b.sees("The only consumer is busy", "it has 2 messages ready")
	b.wait("the consumer holds seven", `document.querySelector('view-queue tbody tr').cells[4].textContent === '7'`)

	c.Ctl(1, "set_vhost_limits", `{"max-bytes":3800}`)
	b.open("vhosts/%2F")
	b.sees("Beyond that, its publishers will wait")
	b.click("Change the limits")
	b.fill(map[string]string{"max-bytes": "800"})
	b.click("Set")
	b.sees("Its publishers wait until consumers have made room", " of 800 B")
	b.showsWell("backlog", []string{page, "vhosts"})

	b.look("light", 1280)
	b.open(page)
	b.clickInRow("<b>worker-2</b>", "Close")
	b.click("Close it")
	b.sees("Nobody consumes from this queue")
	b.clean("backlog")
}
