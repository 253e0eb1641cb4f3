package state

// ChangeKind says what a Change is about, and thereby which of its fields are set.
type ChangeKind uint8

const (
	// NodeChanged sets Node to the new record, and OldNode to the previous one or, for a new node, to nil.
	NodeChanged ChangeKind = iota + 1
	// QueueCreated sets Queue.
	QueueCreated
	// QueueChanged sets Queue to the new record and OldQueue to the previous one. If LastLossEpoch has risen, the node should log and count
	// a loss of messages.
	QueueChanged
	// QueueDeleted sets OldQueue, and Tombstone if the deletion can be undone.
	QueueDeleted
	// ExchangeCreated, ExchangeChanged and ExchangeDeleted set Exchange. An exchange changes when its policy does.
	ExchangeCreated
	ExchangeChanged
	ExchangeDeleted
	// BindingAdded and BindingRemoved set Binding.
	BindingAdded
	BindingRemoved
	// PoliciesChanged means that the policies of Vhost have changed. Each affected queue has its own QueueChanged.
	PoliciesChanged
	// VhostCreated and VhostDeleted set Vhost, and Tombstone if the virtual host comes out of one or goes into one.
	VhostCreated
	VhostDeleted
	// UsersChanged means that users or permissions have changed. User is set if a user was deleted.
	UsersChanged
	// NodeForgotten means that OldNode was removed from the cluster.
	NodeForgotten
	// ParametersChanged means that runtime parameters of Vhost have changed.
	ParametersChanged
	// Reset means that a snapshot was installed, so anything may have changed. The node must reconcile with the whole state.
	Reset
	// TracingStarted and TracingStopped set Vhost.
	TracingStarted
	TracingStopped
	// GlobalsChanged: a global parameter was set or cleared.
	GlobalsChanged
	// FeaturesChanged: feature flags were enabled.
	FeaturesChanged
	// SubscriptionRemoved means that Binding was a subscription of MQTT clients, and that somebody other than those clients removed it.
	SubscriptionRemoved
	// CalendarChanged means that a BeginEra command has recorded a new clock offset.
	CalendarChanged
	// DeletedQueueForgotten means that OldQueue has left its tombstone and will not return, so its copies are to be deleted.
	DeletedQueueForgotten
	// TombstoneEvicted means that Tombstone has ended before its time, to make room for another.
	TombstoneEvicted
)

// Change tells the node what a command changed, so that it can reconcile. The records are immutable.
type Change struct {
	Kind      ChangeKind
	Vhost     string
	User      string
	Node      *Node
	OldNode   *Node
	Queue     *Queue
	OldQueue  *Queue
	Exchange  *Exchange
	Binding   *Binding
	Tombstone *Tombstone
	Author    string // see Request.Author
}

// Route identifies a queue, an exchange or a binding. A node that has not yet learnt of such an object would drop the messages that are
// routed through it. So before a node answers a repeated declaration, it looks up by the Route which entry has created the object, and
// waits for the other nodes to apply that entry.
type Route struct {
	vhost, name            string
	kind                   Kind
	source, key, arguments string // set only for a binding, whose destination is name
	bound                  bool
}

// RouteOf names a queue or an exchange.
func RouteOf(kind Kind, vhost, name string) Route { return Route{vhost: vhost, name: name, kind: kind} }

// Route names the binding.
func (b *Binding) Route() Route {
	return Route{b.Vhost, b.Destination, b.Kind, b.Source, b.RoutingKey, string(b.Arguments), true}
}

// Route returns the queue, exchange or binding that the change has created, altered or removed. ok is false if the change is about
// something else.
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

// DeclaredRoute returns the queue, exchange or binding that a command declares. ok is false for any other command.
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
