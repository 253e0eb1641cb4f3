package deadletter

import (
	"fmt"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

func TestMultiplyingCycles(t *testing.T) {
	const expiring, bounded = `"message-ttl":1000`, `"max-length":10`
	same, own := func(int) string { return "orders.#" }, func(i int) string { return fmt.Sprint("key", i) }
	for name, c := range map[string]struct {
		exchange, policy string
		queues           int
		key              func(queue int) string
		want             int // queues in the cycle
	}{
		"three that expire":       {"fanout", expiring, 3, own, 3},
		"a crowd that overflows":  {"fanout", bounded, 40, own, 40},
		"the same pattern":        {"topic", expiring, 3, same, 3},
		"two do not multiply":     {"fanout", expiring, 2, own, 0},
		"each has its own key":    {"direct", expiring, 3, own, 0},
		"only consumers reject":   {"fanout", `"expires":60000`, 3, own, 0},
		"full queues that refuse": {"fanout", bounded + `,"overflow":"reject-publish"`, 3, own, 0},
	} {
		m := brokertest.NewMetadata(t)
		m.Must(&state.DeclareExchange{Vhost: "/", Name: "x", Type: c.exchange})
		m.SetPolicy("^q", `{"dead-letter-exchange":"x",`+c.policy+`}`)
		for i := range c.queues {
			queue := fmt.Sprint("q", i)
			m.Must(&state.DeclareQueue{Vhost: "/", Name: queue, Durable: true, Node: brokertest.Self})
			m.Must(&state.Bind{Binding: state.Binding{Vhost: "/", Source: "x", Kind: state.KindQueue, Destination: queue, RoutingKey: c.key(i)}})
		}
		cycles := MultiplyingCycles(m.View, "/")
		if len(cycles) != min(c.want, 1) || c.want > 0 && len(cycles[0]) != c.want {
			t.Errorf("%s: the cycles are %v, want %d queues", name, cycles, c.want)
		}
	}
}
