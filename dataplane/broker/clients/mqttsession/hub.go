package mqttsession

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/state"
)

const (
	// These are the limits of a hub's queue, which fills only if the node cannot keep up with all its subscribers together.
	hubMessages = 100_000
	hubBytes    = 256 << 20
	// maxConcurrentUnbinds is how many bindings a hub removes at a time.
	maxConcurrentUnbinds = 64
	// closeTimeout limits the deletion of a hub's queue. If the deletion fails, package session later removes the queue as an orphan.
	closeTimeout = 5 * time.Second

	hubConsumer = "subscribers with QoS 0"
)

type hubKey struct{ vhost, exchange string }

// hub feeds the MQTT subscribers of one node that have clean sessions and want QoS 0. It has one exclusive queue, with a binding for each
// topic filter. A message therefore reaches the node only once, and a subscriber needs no queue of its own.
type hub struct {
	hubKey
	service *Service
	queue   string
	devices int // how many devices use the hub; guarded by Service.mu

	ctx     context.Context
	end     context.CancelCauseFunc
	ready   chan struct{} // closed when channel is set, or ctx has ended
	channel door.ChannelBackend
	wake    chan struct{}

	arrivedMu sync.Mutex // guards arrived; taken under the lock of the queue's proxy, which must not wait for a fan-out
	arrived   []door.Delivery

	mu       sync.Mutex
	filters  map[string]*filter
	table    *exchange.Table // finds the keys of the filters that match a message
	unused   []*filter       // to be unbound
	removing int             // how many bindings are being removed
}

// filter is a topic filter with its subscribers. It has one binding to the hub's queue.
type filter struct {
	key       string
	listeners map[*Device]struct{}
	unbound   chan struct{} // not nil while its binding is being removed; closed when it is gone
	listed    bool          // in hub.unused
}

// Listen implements door.Device.
func (d *Device) Listen(ctx context.Context, b door.Binding) error {
	d.mu.Lock()
	d.listenPermissionQueue = b.Destination
	d.mu.Unlock()
	if err := d.mayListen(); err != nil { // again: CheckListening may have run before the queue was noted
		return err
	}
	if d.hub == nil {
		d.hub = d.service.joinHub(hubKey{d.id.VHost, b.Source})
	}
	if !slices.Contains(d.keys, b.RoutingKey) {
		d.keys = append(d.keys, b.RoutingKey)
	}
	return d.hub.listen(ctx, d, b.RoutingKey)
}

// Unlisten implements door.Device.
func (d *Device) Unlisten(key string) {
	at := len(d.keys) - 1
	for at >= 0 && d.keys[at] != key {
		at--
	}
	if at < 0 {
		return
	}
	d.keys = slices.Delete(d.keys, at, at+1)
	d.hub.unlisten(d, key)
	if len(d.keys) == 0 {
		d.service.leaveHub(d.hub)
		d.hub = nil
	}
}

// joinHub adds a device to the hub of an exchange, and starts that hub if none is running.
func (s *Service) joinHub(key hubKey) *hub {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hubs[key]
	if h == nil || h.ctx.Err() != nil {
		s.hubsCreated++
		h = &hub{
			hubKey: key, service: s, queue: fmt.Sprintf("%s%s.%d.%d", state.FanOutPrefix, s.cfg.Self.Name, s.cfg.Self.Incarnation, s.hubsCreated),
			ready: make(chan struct{}), wake: make(chan struct{}, 1), filters: map[string]*filter{}, table: exchange.NewTable(),
		}
		_ = h.table.Declare(exchange.Exchange{Name: key.exchange, Type: exchange.Topic}) // the type exists
		h.ctx, h.end = context.WithCancelCause(s.ctx)
		s.hubs[key] = h
		s.cfg.Go(h.run)
	}
	h.devices++
	return h
}

// leaveHub removes a device from a hub, and ends the hub if that was the last one.
func (s *Service) leaveHub(h *hub) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.devices--
	if h.devices > 0 {
		return
	}
	h.end(nil)
	if s.hubs[h.hubKey] == h {
		delete(s.hubs, h.hubKey)
	}
}

// listen subscribes a device to a filter. It binds the queue even if the hub already has the filter, because somebody may have removed the
// binding. Repeating an existing binding costs no write.
func (h *hub) listen(ctx context.Context, d *Device, key string) error {
	h.mu.Lock()
	f := h.filters[key]
	if f == nil {
		f = &filter{key: key, listeners: map[*Device]struct{}{}}
		h.filters[key] = f
		_ = h.table.Bind(h.localBinding(key)) // the exchange exists
	}
	f.listeners[d] = struct{}{}
	unbound := f.unbound
	h.mu.Unlock()
	// The hub must be open, and a running removal of this binding must end first, or it could remove the new binding.
	for _, wait := range []chan struct{}{h.ready, unbound} {
		if wait == nil {
			continue
		}
		select {
		case <-wait:
		case <-h.ctx.Done():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if h.ctx.Err() != nil {
		return context.Cause(h.ctx)
	}
	return h.channel.QueueBind(ctx, h.binding(key))
}

// localBinding returns a filter's binding in the hub's own table, whose destination is the filter's key.
func (h *hub) localBinding(key string) exchange.Binding {
	return exchange.Binding{Source: h.exchange, Destination: key, Key: key}
}

func (h *hub) binding(key string) door.Binding {
	return door.Binding{Source: h.exchange, Destination: h.queue, RoutingKey: key}
}

// unlisten removes a device from a filter. The binding of a filter without listeners is removed later, by the hub's goroutine.
func (h *hub) unlisten(d *Device, key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.filters[key]; f != nil {
		delete(f.listeners, d)
		if len(f.listeners) == 0 && !f.listed {
			f.listed = true
			h.unused = append(h.unused, f)
			signal(h.wake)
		}
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run is the hub's goroutine. If the hub ends while it has listeners, their connections are closed, because they would receive nothing
// more.
func (h *hub) run() {
	var tasks sync.WaitGroup
	closing, err := h.open()
	if err != nil {
		h.end(err)
	}
	close(h.ready)
	var scratch exchange.Scratch
	for h.ctx.Err() == nil {
		select {
		case <-h.wake:
			h.fanOut(&scratch)
			h.unbindUnused(&tasks)
		case <-h.ctx.Done():
		}
	}
	if err == nil { // otherwise listen returns the error to the listeners
		h.failListeners()
	}
	tasks.Wait()
	closing()
}

// open declares the hub's exclusive queue in a session of the broker's own, and consumes from it. closing must be called even after an
// error.
func (h *hub) open() (closing func(), err error) {
	s, err := h.service.cfg.Sessions.Open(door.ConnectionInfo{
		VHost: h.vhost, User: door.User{Name: "mqtt", System: true}, Protocol: info.ProtocolFanOut,
	})
	if err != nil {
		return func() {}, err
	}
	h.channel, _ = s.OpenChannel(h.ctx, door.ChannelInfo{Number: 1, ID: 1}, h) // a session has no limit on channels
	closing = func() {
		ctx, cancel := context.WithTimeout(h.service.ctx, closeTimeout)
		defer cancel()
		h.channel.Close(ctx)
		s.Close(ctx)
	}
	_, err = h.channel.QueueDeclare(h.ctx, door.QueueDeclare{Name: h.queue, Exclusive: true, Arguments: door.Table{
		state.ArgQueueType: state.Classic.String(), "x-max-length": int64(hubMessages), "x-max-length-bytes": int64(hubBytes),
	}})
	if err != nil {
		return closing, err
	}
	return closing, h.channel.Consume(h.ctx, door.Consume{Queue: h.queue, Tag: hubConsumer, NoAck: true})
}

func (h *hub) failListeners() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.filters {
		for d := range f.listeners {
			d.sink.Fail(context.Cause(h.ctx))
		}
	}
}

// fanOut offers each message that has arrived to the matching listeners, once to each.
func (h *hub) fanOut(scratch *exchange.Scratch) {
	h.arrivedMu.Lock()
	arrived := h.arrived
	h.arrived = nil
	h.arrivedMu.Unlock()
	if len(arrived) == 0 {
		return
	}
	for i := range arrived {
		s := h.service.cfg.Pager.Share(arrived[i].Message)
		arrived[i] = door.Delivery{}
		h.offerToListeners(s, scratch)
		s.Release()
	}
	h.channel.Drained(hubConsumer, len(arrived), 0)
}

// offerToListeners hands a message to each device that has a matching filter, only once even if several match.
func (h *hub) offerToListeners(s *outgoing.SharedMessage, scratch *exchange.Scratch) {
	m := &s.Message
	cc, bcc, _ := property.ExtraKeys(m.Properties) // cannot fail: routing has already read them
	h.mu.Lock()
	defer h.mu.Unlock()
	keys, _ := h.table.Route(scratch, exchange.Message{Exchange: h.exchange, Key: m.RoutingKey, More: append(cc, bcc...)})
	for i, key := range keys {
		for d := range h.filters[key].listeners {
			if !h.listensToAny(d, keys[:i]) {
				d.sink.Offer(s)
			}
		}
	}
}

func (h *hub) listensToAny(d *Device, keys []string) bool {
	return slices.ContainsFunc(keys, func(key string) bool {
		_, listens := h.filters[key].listeners[d]
		return listens
	})
}

// unbindUnused begins to remove the bindings to which nobody listens.
func (h *hub) unbindUnused(tasks *sync.WaitGroup) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.unused) > 0 && h.removing < maxConcurrentUnbinds {
		f := h.unused[0]
		h.unused[0], h.unused = nil, h.unused[1:]
		f.listed = false
		if len(f.listeners) == 0 && f.unbound == nil && h.filters[f.key] == f {
			f.unbound = make(chan struct{})
			h.removing++
			tasks.Go(func() { h.unbind(f) })
		}
	}
}

// unbind removes a filter's binding, and then the filter unless it has got a new listener meanwhile.
func (h *hub) unbind(f *filter) {
	if err := h.channel.QueueUnbind(h.ctx, h.binding(f.key)); err != nil {
		h.end(err) // the unbind may still be executed, and remove a later subscriber's binding
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	close(f.unbound)
	f.unbound = nil
	h.removing--
	if len(f.listeners) == 0 {
		delete(h.filters, f.key)
		h.table.Unbind(h.localBinding(f.key))
	}
	signal(h.wake)
}

// Deliver implements door.Sink.
func (h *hub) Deliver(ds []door.Delivery) {
	h.arrivedMu.Lock()
	defer h.arrivedMu.Unlock()
	h.arrived = append(h.arrived, ds...)
	signal(h.wake)
}

// ConsumerCancelled implements door.Sink.
func (h *hub) ConsumerCancelled(string) {
	h.end(door.Errorf(door.NotFound, "queue '%s' in vhost '%s' was deleted", h.queue, h.vhost))
}

// Fail implements door.Sink.
func (h *hub) Fail(err error) { h.end(err) }

// Confirm implements door.Sink. A hub does not publish.
func (*hub) Confirm([]uint64, bool) {}

// Return implements door.Sink.
func (*hub) Return(uint16, string, message.Message) {}
