package loss

import (
	"warren/dataplane/base/info"
	"warren/dataplane/exchange"
	"warren/dataplane/message/field"
)

// TopologyOf builds the topology of one virtual host from the objects that a cluster lists, be it Warren or RabbitMQ. It also sets the
// Keys of the queues. alternates maps an exchange to the alternate exchange that a policy gives it.
func TopologyOf(queues map[string]*Queue, exchanges []info.Exchange, bindings []info.Binding, alternates map[string]string) Topology {
	table := exchange.NewTable()
	for _, x := range exchanges {
		args := map[string]any{"alternate-exchange": alternates[x.Name]}
		for name, value := range field.TableOf(x.Arguments) {
			args[name] = value
		}
		if table.Declare(exchange.Exchange{Name: x.Name, Type: x.Type, Args: args}) != nil {
			// An unknown type belongs to a plugin. Any of its bindings may match, as with a headers exchange.
			_ = table.Declare(exchange.Exchange{Name: x.Name, Type: exchange.Headers, Args: args})
		}
	}
	// Every queue can be reached through the default exchange, with its own name as the key.
	for name, q := range queues {
		q.Keys = []string{name}
	}
	for _, b := range bindings {
		toExchange := b.DestinationKind == "exchange"
		err := table.Bind(exchange.Binding{Source: b.Source, Destination: b.Destination, ToExchange: toExchange, Key: b.RoutingKey})
		if q := queues[b.Destination]; q != nil && !toExchange && err == nil {
			q.BoundBy(table.Type(b.Source), b.RoutingKey)
		}
	}
	return Topology{
		Queue: func(name Name) *Queue { return queues[name.Name] },
		Reach: func(to Address) map[string]bool { return table.Reach(to.Exchange, to.Key, to.HasKey) },
	}
}
