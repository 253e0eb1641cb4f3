package adopt

import (
	"testing"

	bt "warren/dataplane/broker/bridge/bridgetest"
	"warren/dataplane/door"
)

// RabbitMQ's shovel from an exchange has a server-named queue that goes with its connection.
func TestShovelsOfOthersAreARisk(t *testing.T) {
	e := estate{links: []link{{Component: "shovel", Name: "own"}}}
	for _, name := range []string{"Shovel own", "Shovel far", "application"} {
		e.clients = append(e.clients, client{Properties: door.Table{"connection_name": name}.Describe()})
	}
	bt.Check(t, e.accepted(nil))
	e.queues = []queue{{Name: "amq.gen-1", Exclusive: true}}
	bt.Says(t, e.accepted(nil), ": Shovel far (--accept links)")
}
