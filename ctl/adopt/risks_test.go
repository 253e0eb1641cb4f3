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

func TestHeldMessagesBeyondALimitAreARisk(t *testing.T) {
	q := queue{Name: "orders", Durable: true, Arguments: door.Table{"x-max-length": int32(100)}.Describe(), Messages: 90, Unacknowledged: 50}
	bt.Check(t, estate{stock: stock{queues: []queue{q}}}.accepted(nil))
	q.Messages = 140
	bt.Says(t, estate{stock: stock{queues: []queue{q}}}.accepted(nil), "orders (50 of 140 held) (--accept limits)")
}

func TestDelayQueueBeforeABoundedOneIsARisk(t *testing.T) {
	delay := door.Table{"x-message-ttl": int32(20_000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"}
	e := estate{stock: stock{queues: []queue{
		{Name: "waiting", Durable: true, Arguments: delay.Describe(), Messages: 100},
		{Name: "work", Durable: true, Arguments: door.Table{"x-max-length": int32(100)}.Describe()},
	}}}
	bt.Check(t, e.accepted(nil))
	e.queues[0].Messages = 300
	bt.Says(t, e.accepted(nil), "work (300 fall due) (--accept limits)")
	e.consumers = make([]consumer, 1)
	e.consumers[0].Queue.Name, e.consumers[0].Acks = "waiting", true
	bt.Check(t, e.accepted(nil))
}

func TestOverdueMessagesNeedADeadLetterQueueWithRoom(t *testing.T) {
	letters := door.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
	e := estate{stock: stock{queues: []queue{
		{Name: "work", Durable: true, Arguments: letters.Describe(), Messages: 50, Unacknowledged: 5, overdue: 5},
		{Name: "dead", Durable: true, Arguments: door.Table{"x-max-length": int32(10)}.Describe(), Messages: 5},
	}}}
	bt.Check(t, e.accepted(nil))
	e.queues[1].Messages++
	bt.Says(t, e.accepted(nil), "work (5) (--accept limits)")
	e.queues = e.queues[:1]
	bt.Says(t, e.accepted(nil), "work (5) (--accept limits)")
}
