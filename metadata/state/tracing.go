package state

// numSetTracing is the number of SetTracing; see command.go.
const numSetTracing = 110

// FeatureTracing is the flag of the firehose: with it every virtual host has TraceExchange.
const FeatureTracing = "warren_tracing"

// Exchanges to which only nodes publish.
const (
	// TraceExchange gets a copy of each publish and delivery while its virtual host is traced.
	TraceExchange = "amq.rabbitmq.trace"
	// EventExchange gets the events of the whole cluster, so it exists only where an operator has asked for it.
	EventExchange = "amq.rabbitmq.event"
)

// SetTracing turns the firehose (message tracing) of a virtual host on or off, on all nodes. It is refused with CodeNotFound if the virtual
// host does not exist.
type SetTracing struct {
	Vhost string `msgpack:"v"`
	On    bool   `msgpack:"o"`
}

func (*SetTracing) number() uint16 { return numSetTracing }

// DeclareEventExchange is the command that creates EventExchange in a virtual host.
func DeclareEventExchange(vhost string) *DeclareExchange {
	return &DeclareExchange{Vhost: vhost, Name: EventExchange, Type: "topic", Durable: true, Internal: true}
}

func (s *State) setTracing(c *SetTracing) Result {
	was, ok := largeGet(&s.vhosts, c.Vhost)
	if !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	now := *was
	now.Tracing = c.On
	largePut(&s.vhosts, c.Vhost, &now)
	kind := TracingStopped
	if c.On {
		kind = TracingStarted
	}
	s.changes = append(s.changes, Change{Kind: kind, Vhost: c.Vhost})
	return Result{}
}

// addTraceExchange gives a virtual host TraceExchange, unless it has one.
func (s *State) addTraceExchange(vhost string) {
	if _, exists := s.Exchange(vhost, TraceExchange); !exists && s.hasTraceExchanges() {
		s.putExchange(&Exchange{Vhost: vhost, Name: TraceExchange, Type: "topic", Durable: true, Internal: true}, ExchangeCreated)
	}
}
