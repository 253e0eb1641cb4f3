//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

// A shovel or link is removed, and defined again while its clean-up waits for a slow source. The queue there has the messages of the new one.
func TestStagedLateCleanUpSparesTheQueueOfANewDefinition(t *testing.T) {
	for component, definition := range map[string]string{
		"shovel":              `{"src-uri":"%s","src-exchange":"amq.fanout","src-exchange-key":"#","dest-uri":"amqp://","dest-queue":"q"}`,
		"federation-upstream": `{"uri":"%s"}`,
	} {
		t.Run(component, func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				n, source := c.Nodes[0], c.addFar(1).Nodes[0]
				c.fill(n, "q", 0)
				must(t, n.channel().QueueBind("q", "", "amq.fanout", false, nil))
				must(t, c.federatePolicy("exchanges", "amq.fanout", `{"federation-upstream":"s"}`))
				ch, value := source.channel(), fmt.Sprintf(definition, "amqp://guest:guest@"+source.Machine.Name)
				n.putTransfer(component, "s", value)
				time.Sleep(10 * time.Second)

				c.net.set(n.Machine.Name, source.Machine.Name, func(p *Path) { p.Latency = 200 * time.Millisecond })
				must(t, order(n, admin.ClearParameter, admin.ParameterName{VHost: "/", Component: component, Name: "s"}))
				c.logs(`connection closed" node=` + source.Name())
				time.Sleep(100 * time.Millisecond) // the clean-up connects
				n.putTransfer(component, "s", value)
				must(t, ch.Publish("amq.fanout", "", false, false, rabbit.Publishing{Body: []byte("new")}))
				time.Sleep(time.Minute)
				n.delivers("new")
			})
		})
	}
}
