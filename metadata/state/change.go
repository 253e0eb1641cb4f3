package state

// ChangeKind names a Change.
type ChangeKind uint8

const (
	// NodeChanged: Node is the new record, OldNode the one before (nil: new).
	NodeChanged ChangeKind = iota + 1
	// QueueCreated: Queue.
	QueueCreated
	// QueueChanged: Queue is the new record, OldQueue the one before. A raised LastLossEpoch is a loss to log and count.
	QueueChanged
	// QueueDeleted: OldQueue.
	QueueDeleted
	// ExchangeCreated, ExchangeChanged (its policy), ExchangeDeleted: Exchange.
	ExchangeCreated
	ExchangeChanged
	ExchangeDeleted
	// BindingAdded, BindingRemoved: Binding.
	BindingAdded
	BindingRemoved
	// PoliciesChanged: of Vhost; the queues concerned have their own QueueChanged.
	PoliciesChanged
	// VhostCreated, VhostDeleted: Vhost.
	VhostCreated
	VhostDeleted
	// UsersChanged: users or permissions. User is one that was deleted.
	UsersChanged
	// NodeForgotten: OldNode left the cluster.
	NodeForgotten
	// ParametersChanged: runtime parameters of Vhost.
	ParametersChanged
	// Reset: everything may have changed (a snapshot was installed): reconcile with the whole state.
	Reset
	// TracingStarted, TracingStopped: in Vhost.
	TracingStarted
	TracingStopped
	// GlobalsChanged: a global parameter was set or cleared.
	GlobalsChanged
	// FeaturesChanged: feature flags were enabled.
	FeaturesChanged
	// SubscriptionRemoved: Binding was that of MQTT clients, who have not asked for its removal.
	SubscriptionRemoved
	// CalendarChanged: another era has begun.
	CalendarChanged
)

// Change tells the node what a command changed, so that it can reconcile. The records are immutable.
type Change struct {
	Kind     ChangeKind
	Vhost    string
	User     string
	Node     *Node
	OldNode  *Node
	Queue    *Queue
	OldQueue *Queue
	Exchange *Exchange
	Binding  *Binding
}

// Route names a queue, an exchange or a binding: something without which a node would drop messages.
type Route struct {
	vhost, name            string
	kind                   Kind
	source, key, arguments string // of a binding, which leads to name
	bound                  bool
}

// RouteOf names a queue or an exchange.
func RouteOf(kind Kind, vhost, name string) Route { return Route{vhost: vhost, name: name, kind: kind} }

// Route names the binding.
func (b *Binding) Route() Route {
	return Route{b.Vhost, b.Destination, b.Kind, b.Source, b.RoutingKey, string(b.Arguments), true}
}

// Route is what a change has made or removed; ok is false if it is about something else.
func (c Change) Route() (r Route, removed, ok bool) {
	switch c.Kind {
	case QueueCreated:
		return RouteOf(KindQueue, c.Vhost, c.Queue.Name), false, true
	case QueueDeleted:
		return RouteOf(KindQueue, c.Vhost, c.OldQueue.Name), true, true
	case ExchangeCreated, ExchangeChanged, ExchangeDeleted: // a policy can name an alternate exchange
		return RouteOf(KindExchange, c.Vhost, c.Exchange.Name), c.Kind == ExchangeDeleted, true
	case BindingAdded, BindingRemoved:
		return c.Binding.Route(), c.Kind == BindingRemoved, true
	}
	return r, false, false
}

// DeclaredRoute is what a command declares, if it is one queue, exchange or binding.
func DeclaredRoute(cmd Command) (r Route, ok bool) {
	switch c := cmd.(type) {
	case *DeclareQueue:
		return RouteOf(KindQueue, c.Vhost, c.Name), true
	case *DeclareExchange:
		return RouteOf(KindExchange, c.Vhost, c.Name), true
	case *Bind:
		return c.Binding.Route(), true
	}
	return r, false
}
