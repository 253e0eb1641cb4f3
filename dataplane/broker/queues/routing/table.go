package routing

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
	"warren/metadata/base/rwlock"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// Table holds the exchanges, bindings and queues of all virtual hosts, as routing needs them. All methods may be called from any goroutine,
// but Reload and Apply must be called in the order of the metadata's log.
type Table struct {
	// Node is the name of the node that routes. It is set before the first use.
	Node string
	// Now reads the cluster's time, with which the table records when queues were declared and bound (see BindingTimes). From those times a
	// caller can tell whether an earlier message could have been routed to a queue. Now is set before the first use; without it, all the
	// times are 0.
	Now func() clock.Even
	log *slog.Logger

	mu        rwlock.Mutex
	vhosts    map[string]*vhost
	suspended *vhost // see Suspend; usually nil

	listeners    atomic.Pointer[listeners] // the virtual hosts in which a traced message or an event could reach a queue
	ownQueueGone chan struct{}
}

// vhost is the routing state of one virtual host.
type vhost struct {
	table     *exchange.Table
	exchanges map[string]Exchange
	queues    map[string]*state.Queue
	taps      // whether tracing is on, and how many bindings the trace and event exchanges have

	// times says when each queue got its first binding, and when it was last declared or bound. It has only the queues that were declared
	// or bound since the table was loaded. exchangesBound is when an exchange was last bound to another exchange, which may have opened a
	// new route to any queue.
	times          map[string]queueTimes
	exchangesBound clock.Even
}

// Exchange has the attributes of an exchange that decide what clients may do with it.
type Exchange struct {
	Type     string
	Internal bool // clients may not publish to it
	ByTopic  bool // topic permissions apply to it
}

// New makes an empty table.
func New(log *slog.Logger) *Table {
	return &Table{log: log, vhosts: map[string]*vhost{}, ownQueueGone: make(chan struct{}, 1)}
}

// OwnQueueGone returns a channel that is signalled when a delayed or history exchange may have lost its own queue, in which it keeps its
// messages. It is meant for one reader.
func (t *Table) OwnQueueGone() <-chan struct{} { return t.ownQueueGone }

// signalOwnQueueGone signals OwnQueueGone without blocking.
func (t *Table) signalOwnQueueGone() {
	select {
	case t.ownQueueGone <- struct{}{}:
	default:
	}
}

// Reload replaces the table's content with that of the metadata.
func (t *Table) Reload(s *state.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.vhosts = map[string]*vhost{}
	for _, v := range s.Vhosts() {
		t.vhost(v.Name).tracing = v.Tracing
		for _, x := range s.Exchanges(v.Name) {
			t.declare(x)
		}
		for _, b := range s.Bindings(v.Name) {
			t.bind(b)
		}
		for _, q := range s.VhostQueues(v.Name) {
			t.vhost(q.Vhost).queues[q.Name] = q
		}
	}
	t.recomputeListeners()
	t.signalOwnQueueGone()
}

// Apply updates the table for one change of the metadata.
func (t *Table) Apply(c state.Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noteBindingTime(c) // records the time if c creates a queue or a binding
	switch c.Kind {
	case state.QueueCreated, state.QueueChanged:
		t.vhost(c.Queue.Vhost).queues[c.Queue.Name] = c.Queue
	case state.QueueDeleted:
		// A queue of the same name may have been created after the deleted one, in the same batch.
		queues := t.vhost(c.OldQueue.Vhost).queues
		if now := queues[c.OldQueue.Name]; now != nil && now.ID == c.OldQueue.ID {
			delete(queues, c.OldQueue.Name)
			delete(t.vhost(c.OldQueue.Vhost).times, c.OldQueue.Name)
		}
		// HoldingExchange names the exchange whose own queue this was. If that exchange still exists, it has lost its queue.
		if name, own := c.OldQueue.HoldingExchange(); own && t.vhost(c.OldQueue.Vhost).exchanges[name] != (Exchange{}) {
			t.signalOwnQueueGone()
		}
	case state.ExchangeCreated, state.ExchangeChanged:
		t.declare(c.Exchange)
	case state.ExchangeDeleted:
		v := t.vhost(c.Exchange.Vhost)
		v.table.Delete(c.Exchange.Name)
		delete(v.exchanges, c.Exchange.Name)
	case state.BindingAdded:
		t.bind(c.Binding)
	case state.BindingRemoved:
		t.countTapBinding(c.Binding, -1)
		if b, ok := t.binding(c.Binding); ok {
			t.vhost(c.Binding.Vhost).table.Unbind(b)
		}
	case state.TracingStarted, state.TracingStopped:
		t.vhost(c.Vhost).tracing = c.Kind == state.TracingStarted
		t.recomputeListeners()
	case state.VhostDeleted:
		delete(t.vhosts, c.Vhost)
		t.recomputeListeners()
	}
}

// Suspend makes Route treat a virtual host as missing until resume is called. The caller applies the changes that remove or bring back
// all of its routes meanwhile. With only a part of them, a publish would be confirmed as unroutable, and be lost.
func (t *Table) Suspend(vhost string) (resume func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.suspended = t.vhost(vhost)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.suspended = nil
	}
}

// vhost returns the state of a virtual host, which it creates if necessary. The caller holds mu for writing.
func (t *Table) vhost(name string) *vhost {
	v := t.vhosts[name]
	if v == nil {
		v = &vhost{
			table: exchange.NewTable(), exchanges: map[string]Exchange{}, queues: map[string]*state.Queue{}, times: map[string]queueTimes{},
		}
		t.vhosts[name] = v
	}
	return v
}

// declare adds or updates an exchange. An exchange that cannot be used is logged and left out. The caller holds mu.
func (t *Table) declare(x *state.Exchange) {
	if x.Name == "" {
		return // the default exchange is always there
	}
	v := t.vhost(x.Vhost)
	args, err := declare.Arguments(x.Arguments)
	if err == nil {
		err = v.table.Declare(exchange.Exchange{Name: x.Name, Type: x.Type, Args: withPolicy(args, x.Effective)})
	}
	if err != nil {
		t.log.Error("exchange cannot be used for routing", "vhost", x.Vhost, "exchange", x.Name, "error", err)
		return
	}
	v.exchanges[x.Name] = Exchange{Type: x.Type, Internal: x.Internal, ByTopic: declare.RoutesByTopic(x)}
}

// withPolicy returns an exchange's arguments with the alternate exchange of its policy added, unless the arguments name one
// themselves. args is not changed.
func withPolicy(args door.Table, p policy.Definition) door.Table {
	const key = "alternate-exchange"
	name, ok := p.String(key)
	if _, own := args[key]; own || !ok {
		return args
	}
	all := door.Table{key: name}
	maps.Copy(all, args)
	return all
}

// bind adds a binding. A binding that cannot be used is logged and left out. The caller holds mu.
func (t *Table) bind(b *state.Binding) {
	t.countTapBinding(b, 1)
	if eb, ok := t.binding(b); ok {
		if err := t.vhost(b.Vhost).table.Bind(eb); err != nil {
			t.log.Error("binding cannot be used for routing", "vhost", b.Vhost, "exchange", b.Source, "error", err)
		}
	}
}

// binding converts a binding of the metadata for package exchange. It returns false for a binding that routes nothing, because its
// arguments cannot be read or it only records state of an MQTT session.
func (t *Table) binding(b *state.Binding) (exchange.Binding, bool) {
	args, err := declare.Arguments(b.Arguments)
	if err != nil {
		t.log.Error("binding cannot be used for routing", "vhost", b.Vhost, "exchange", b.Source, "error", err)
		return exchange.Binding{}, false
	}
	return exchange.Binding{
		Source: b.Source, Destination: b.Destination, ToExchange: b.Kind == state.KindExchange, Key: b.RoutingKey, Args: args,
		// As MQTT demands, a session's subscription that begins with a wildcard does not match the reserved topics.
		SkipsReserved: b.Kind == state.KindQueue && state.IsSessionQueue(b.Destination) && exchange.BeginsWithWildcard(b.RoutingKey),
	}, !b.IsMark(args)
}

// Queue finds a queue by its name.
func (t *Table) Queue(vhost, name string) (*state.Queue, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v := t.vhosts[vhost]
	if v == nil {
		return nil, false
	}
	q, ok := v.queues[name]
	return q, ok
}

// Exchange finds an exchange; the default exchange "" is in every virtual host.
func (t *Table) Exchange(vhost, name string) (Exchange, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v := t.vhosts[vhost]
	switch {
	case v == nil:
		return Exchange{}, false
	case name == "":
		return Exchange{Type: exchange.Direct}, true
	}
	x, ok := v.exchanges[name]
	return x, ok
}

// Route calls each once for every queue to which a message published in a virtual host is routed. The table is locked meanwhile, so each
// must neither wait nor use the table. It returns an *exchange.UnknownExchangeError, or a *door.Error for a message whose headers cannot be
// read or that cannot be delayed.
func (t *Table) Route(vhost string, m *message.Message, s *exchange.Scratch, each func(*state.Queue)) error {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v := t.vhosts[vhost]
	if v == nil || v == t.suspended {
		return &exchange.UnknownExchangeError{Name: m.Exchange}
	}
	cc, bcc, err := door.ExtraKeys(m.Properties)
	if err != nil {
		if _, exists := v.exchanges[m.Exchange]; !exists && m.Exchange != "" {
			return &exchange.UnknownExchangeError{Name: m.Exchange} // RabbitMQ looks for the exchange first
		}
		return err
	}
	if m.Exchange == "" && len(cc)+len(bcc) == 0 {
		if q := v.queues[m.RoutingKey]; q != nil && mayRouteTo(m.Exchange, q.Name) {
			each(q)
		}
		return nil
	}
	more := append(cc, bcc...)
	// The default exchange takes each key in CC and BCC as the name of a queue. A shovel passes these headers on when it publishes a
	// message, so a key that names the shovel's own internal queue would send the message back there without end. Such keys are ignored.
	if m.Exchange == "" {
		more = slices.DeleteFunc(more, IsBridgeQueue)
	}
	return v.route(t.Node, m, more, s, each)
}

// mayRouteTo reports whether a message that was published to exchange may be routed to queue by a binding or by name. A holding queue, the
// own queue of a delayed or history exchange, takes messages only from that exchange. MQTT's fan-out queue takes none from the default
// exchange, because its subscribers go by the routing key, for which the default exchange checks no topic permission.
func mayRouteTo(exchange, queue string) bool {
	return !state.IsHoldingQueue(queue) && (exchange != "" || !strings.HasPrefix(queue, state.FanOutPrefix))
}

// IsBridgeQueue reports whether a name has the form of the internal queue of a shovel or a federation link. Such a name begins with one of
// their prefixes, which is all that state.IsBuffer checks. It also contains " -> ", unless it was so long that it was truncated before the
// arrow.
func IsBridgeQueue(name string) bool {
	// bridge.ShortenName truncates a name of more than 255 bytes to about this many, and appends a hash that makes the result longer.
	const shortestCut = 230
	return state.IsBuffer(name) && (strings.Contains(name, " -> ") || len(name) > shortestCut)
}

// route calls each for the queues that m reaches through exchanges and bindings, and for the own queues of the history and delayed
// exchanges on its way. more are the keys from the headers CC and BCC, and node is the node that routes. If route fails, it has
// not called each.
func (v *vhost) route(node string, m *message.Message, more []string, s *exchange.Scratch, each func(*state.Queue)) error {
	var unreadable error
	names, err := v.table.Route(s, exchange.Message{Exchange: m.Exchange, Key: m.RoutingKey, More: more, Headers: func() map[string]any {
		t, err := property.HeadersOf(m.Properties)
		unreadable = err
		return t
	}, Property: func(name string) string { return propertyOf(m, name) }, Local: func(queue string) bool {
		q := v.queues[queue]
		return q != nil && q.Master == node && q.Status != state.QueueDown
	}})
	if err != nil {
		return err
	}
	if unreadable != nil {
		return unreadable
	}
	// Held names the delayed exchanges that keep the message back, and Remembered the history exchanges that keep a copy.
	for _, exchange := range s.Held() {
		if v.queues[state.HoldingQueue(exchange)] == nil {
			return door.Errorf(door.NotFound, "exchange '%s' has lost its queue for delayed messages; publish again when it has a new one", exchange)
		}
	}
	for _, name := range names {
		if q := v.queues[name]; q != nil && mayRouteTo(m.Exchange, name) {
			each(q)
		}
	}
	for _, exchange := range s.Remembered() {
		if q := v.queues[state.HistoryQueue(exchange)]; q != nil {
			each(q)
		}
	}
	for _, exchange := range s.Held() {
		each(v.queues[state.HoldingQueue(exchange)])
	}
	return nil
}

// propertyOf returns, as text, a property by which a consistent-hash exchange may route. It returns "" for any other name, and for
// unreadable properties.
func propertyOf(m *message.Message, name string) string {
	p, err := property.Decode(m.Properties)
	switch {
	case err != nil:
		return ""
	case name == "message_id":
		return p.MessageID
	case name == "correlation_id":
		return p.CorrelationID
	case name == "timestamp":
		return fmt.Sprint(p.Timestamp)
	}
	return ""
}
