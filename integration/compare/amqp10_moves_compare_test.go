//go:build compare

package compare

import (
	"fmt"
	"strings"
	"testing"

	azure "github.com/Azure/go-amqp"

	"warren/dataplane/base/info"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAMQP10Shovels: Warren's shovels send to RabbitMQ 4, and fetch from it.
func TestAMQP10Shovels(t *testing.T) {
	t.Setenv("PEER_VERSION", "4.2.5")
	p, c := startSinglePeer(t), cluster.Start(t, 1)
	p.ask(t, "PUT", "queues/%2F/in", `{"durable":true}`)
	ours, theirs := harness.CourierAt(t, c.Address(1)).Sends("out"), harness.CourierAt(t, p.address).Sends("out").Sends("out")
	c.Ctl(1, "set_parameter", "shovel", "push", fmt.Sprintf(`{"src-uri":"amqp://","src-queue":"out","dest-protocol":"amqp10",
		"dest-uri":"amqp://guest:guest@%s","dest-address":"/queues/in","dest-add-forward-headers":true}`, p.address))
	c.Ctl(1, "set_parameter", "shovel", "pull", fmt.Sprintf(`{"dest-uri":"amqp://","dest-queue":"in","src-protocol":"amqp10",
		"src-uri":"amqp://guest:guest@%s","src-address":"/queues/out","src-prefetch-count":3,"src-delete-after":4}`, p.address))
	theirs.Expects("in", false)
	ours.Expects("in", false)
	cluster.Eventually(t, harness.Hang, "the counted shovel ends", func() bool {
		return !strings.Contains(c.Ctl(1, "list_parameters"), "pull")
	})
	harness.HasAll(t, c.Ctl(1, "shovel_status"), "amqp10", "/queues/in")
	theirs.Expects("out", false).Leave()
	p.ask(t, "DELETE", "queues/%2F/out?if-empty=true", "")
}

// TestAMQP10Adoption: waiting messages arrive as in RabbitMQ 3.13, in Warren and after the way back.
func TestAMQP10Adoption(t *testing.T) {
	p, c := startSinglePeer(t), cluster.Start(t, 1)
	p.must(t, "plugins", "1", "enable", "rabbitmq_amqp1_0")
	o := &harness.TakeOver{
		Cluster: c, MovingLoad: &harness.MovingLoad{T: t}, Old: []string{"amqp://guest:guest@" + p.address}, Management: []string{p.management},
	}
	live := harness.CourierAt(t, p.address).Sends("stays").Sends("moves").Sends("returns").Expects("stays", false)
	cluster.Eventually(t, harness.Hang, "step 1 names the client", func() bool {
		look, _ := o.Try("1. Inspect the old cluster", "")
		return strings.Contains(look, "AMQP 1.0 clients cannot be passed through")
	})
	o.Does("2. Start passing clients through", "created")
	if conn, err := azure.Dial(t.Context(), c.URI(1), nil); err == nil {
		if _, err = conn.NewSession(t.Context(), nil); err == nil {
			t.Error("Warren lets a client in before the switch")
		}
		_ = conn.Close()
	}
	o.Refuses("4. Cut over", "", "clients left on the old cluster")
	live.Leave()
	o.Await("no client is left", func(a info.Adoption) bool { return a.Old.Clients == 0 })
	o.Forth()
	harness.CourierAt(t, c.Address(1)).Expects("moves", false).Sends("new").Leave()
	o.Back()
	harness.CourierAt(t, p.address).Expects("returns", false).Expects("new", true)
}
