package state

// Exchanges to which only nodes publish.
const (
	// TraceExchange gets a copy of each publish and delivery while its virtual host is traced.
	TraceExchange = "amq.rabbitmq.trace"
	// EventExchange gets the events of the whole cluster, so it exists only where an operator has asked for it.
	EventExchange = "amq.rabbitmq.event"
)

// DeclareEventExchange is the command that creates EventExchange in a virtual host.
func DeclareEventExchange(vhost string) *DeclareExchange {
	return &DeclareExchange{Vhost: vhost, Name: EventExchange, Type: "topic", Durable: true, Internal: true}
}
