// Package reach turns the exchanges, bindings and queues that a cluster lists, be it Warren or RabbitMQ, into the topology from which
// package loss predicts losses.
package reach

import (
	"warren/dataplane/base/info"
	"warren/dataplane/exchange"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/message/field"
)

// Topology is that of one virtual host. It gives the queues their Keys. alternates are the alternate exchanges that
// policies give, by exchange.
func Topology(queues map[string]*loss.Queue, exchanges []info.Exchange, bindings []info.Binding, alternates map[string]string) loss.Topology {
	table := exchange.NewTable()
	for _, x := range exchanges {
		args := map[string]any{"alternate-exchange": alternates[x.Name]}
		for name, value := range field.TableOf(x.Arguments) {
			args[name] = value
		}
		if table.Declare(exchange.Exchange{Name: x.Name, Type: x.Type, Args: args}) != nil {
			// Any binding of a plugin's exchange may match, as with headers.
			_ = table.Declare(exchange.Exchange{Name: x.Name, Type: exchange.Headers, Args: args})
		}
	}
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
	return loss.Topology{
		Queue: func(name loss.Name) *loss.Queue { return queues[name.Name] },
		Reach: func(to loss.Address) map[string]bool { return table.Reach(to.Exchange, to.Key, to.HasKey) },
	}
}
