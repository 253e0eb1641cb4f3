package adopt

import (
	"testing"

	"warren/dataplane/base/info"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/metadata/base/must"
)

// RabbitMQ's shovel from an exchange has a server-named queue that goes with its connection.
func TestShovelsOfOthersAreARisk(t *testing.T) {
	e := inventory{links: []link{{Component: "shovel", Name: "own"}}}
	for _, name := range []string{"Shovel own", "Shovel far", "application"} {
		e.clients = append(e.clients, client{Properties: door.Table{"connection_name": name}.Describe()})
	}
	must.Succeed(t, e.accepted(nil))
	e.queues = []queue{{Name: "amq.gen-1", Exclusive: true}}
	bt.Says(t, e.accepted(nil), ": Shovel far (--accept links)")
}

func TestHeldMessagesBeyondALimitAreARisk(t *testing.T) {
	q := queue{Name: "orders", Durable: true, Arguments: door.Table{"x-max-length": int32(100)}.Describe(), Messages: 90, Unacknowledged: 50}
	must.Succeed(t, inventory{snapshot: snapshot{queues: []queue{q}}}.accepted(nil))
	q.Messages = 140
	bt.Says(t, inventory{snapshot: snapshot{queues: []queue{q}}}.accepted(nil), "orders (50 of 140 held) (--accept limits)")
}

func TestDelayQueueBeforeABoundedOneIsARisk(t *testing.T) {
	delay := door.Table{"x-message-ttl": int32(20_000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"}
	e := inventory{snapshot: snapshot{queues: []queue{
		{Name: "waiting", Durable: true, Arguments: delay.Describe(), Messages: 100},
		{Name: "work", Durable: true, Arguments: door.Table{"x-max-length": int32(100)}.Describe()},
	}}}
	must.Succeed(t, e.accepted(nil))
	e.queues[0].Messages = 300
	bt.Says(t, e.accepted(nil), "work (300 fall due) (--accept limits)")
	e.consumers = make([]consumer, 1)
	e.consumers[0].Queue.Name, e.consumers[0].Acks = "waiting", true
	must.Succeed(t, e.accepted(nil))
}

func TestOverdueMessagesNeedADeadLetterQueueWithRoom(t *testing.T) {
	letters := door.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
	e := inventory{snapshot: snapshot{queues: []queue{
		{Name: "work", Durable: true, Arguments: letters.Describe(), Messages: 50, Unacknowledged: 5, overdue: 5},
		{Name: "dead", Durable: true, Arguments: door.Table{"x-max-length": int32(10)}.Describe(), Messages: 5},
	}}}
	must.Succeed(t, e.accepted(nil))
	e.queues[1].Messages++
	bt.Says(t, e.accepted(nil), "work (5) (--accept limits)")
	e.queues = e.queues[:1]
	bt.Says(t, e.accepted(nil), "work (5) (--accept limits)")
}

// sharing is a layout in which "work" has some arguments, and its dead letter exchange leads to "dead" for one key.
func sharing(work queue, arguments door.Table, boundKey string) inventory {
	work.Name, work.Durable, work.Arguments = "work", true, arguments.Describe()
	e := inventory{snapshot: snapshot{queues: []queue{work, {Name: "dead", Durable: true, Arguments: door.Table{"x-max-length": int32(100)}.Describe()}}}}
	e.topology.Exchanges = []info.Exchange{{Name: "dlx", Type: "direct"}}
	e.topology.Bindings = []binding{{Binding: info.Binding{Source: "dlx", Destination: "dead", DestinationKind: kindQueue, RoutingKey: boundKey}}}
	return e
}

func TestDeadLettersGoByTheirKeys(t *testing.T) {
	held := queue{Messages: 20, Unacknowledged: 20, overdue: 20}
	for _, arguments := range []door.Table{
		{"x-message-ttl": int32(4000), "x-dead-letter-exchange": "dlx", "x-dead-letter-routing-key": "work"},
		{"x-message-ttl": int32(4000), "x-dead-letter-exchange": "dlx"},
	} {
		must.Succeed(t, sharing(held, arguments, "work").accepted(nil))
		bt.Says(t, sharing(held, arguments, "mail").accepted(nil), "work (20) (--accept limits)")
		must.Succeed(t, sharing(queue{Messages: 300}, arguments, "mail").accepted(nil))
		bt.Says(t, sharing(queue{Messages: 300}, arguments, "work").accepted(nil), "dead (300 fall due) (--accept limits)")
	}
}

func TestOnlyATimeToLiveNearTheMoveIsARisk(t *testing.T) {
	backlog := queue{Messages: 1500}
	must.Succeed(t, sharing(backlog, door.Table{"x-message-ttl": int32(86_400_000)}, "").accepted(nil))
	bt.Says(t, sharing(backlog, door.Table{"x-message-ttl": int32(60_000)}, "").accepted(nil), "work (--accept limits)")
	huge := sharing(queue{Messages: 50_000_000}, door.Table{"x-message-ttl": int32(86_400_000)}, "")
	huge.Messages = 50_000_000
	bt.Says(t, huge.accepted(nil), "work (--accept limits)")
}

func TestBacklogInARetryLoopIsNoRisk(t *testing.T) {
	e := sharing(queue{Messages: 1500}, door.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "retry"}, "")
	back := door.Table{"x-message-ttl": int32(5000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"}
	e.queues = append(e.queues, queue{Name: "retry", Durable: true, Arguments: back.Describe(), Messages: 10})
	must.Succeed(t, e.accepted(nil))
}
