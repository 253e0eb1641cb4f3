package door

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/dataplane/base/info"
)

// ChannelFrontend is a protocol's side of one channel. Its methods may be called from any goroutine.
type ChannelFrontend interface {
	Sink
	// Describe returns the channel's statistics for operators.
	Describe() info.Channel
	// UnsettledAges returns the ages of the deliveries that the client has not settled; see Deliveries.CollectAges.
	UnsettledAges(now time.Time) Ages
}

// Channel wraps a ChannelBackend in the rules that hold for all protocols. Its methods are called under the same conditions as
// those of ChannelBackend.
type Channel struct {
	backend  ChannelBackend
	client   *Client
	front    ChannelFrontend
	info     ChannelInfo
	closed   chan struct{}   // closed when Close has finished
	schedule overdueSchedule // when the consumer timeout is checked next
}

// OpenChannel begins a channel; it may be called from any goroutine. Exactly one Close follows if err is nil.
func (c *Client) OpenChannel(ctx context.Context, info ChannelInfo, front ChannelFrontend) (*Channel, error) {
	if info.ID > 1 { // the memory for the first channel was checked with its connection
		if refusal := c.checkMemory("channel", channelCost, PreconditionFailed); refusal != nil {
			return nil, refusal
		}
	}
	backend, err := c.Session.OpenChannel(ctx, info, front)
	if err != nil {
		return nil, err
	}
	ch := &Channel{backend: backend, client: c, front: front, info: info, closed: make(chan struct{})}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.channels == nil {
		c.channels = map[*Channel]struct{}{}
	}
	c.channels[ch] = struct{}{}
	return ch, nil
}

// openChannels returns a snapshot of the connection's open channels.
func (c *Client) openChannels() []*Channel {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.channels))
}

// Close is ChannelBackend.Close, within Config.CloseTimeout.
func (ch *Channel) Close() {
	c := ch.client
	ctx, cancel := context.WithTimeout(context.Background(), c.door.cfg.CloseTimeout)
	defer cancel()
	ch.WaivePenaltyIfLeaving()
	ch.backend.Close(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.channels, ch)
	close(ch.closed)
}

// ExchangeDeclare refuses the default exchange. A name with the reserved prefix amq. may be declared only if that exchange exists
// already.
func (ch *Channel) ExchangeDeclare(ctx context.Context, d ExchangeDeclare) error {
	d.Name = CleanName(d.Name)
	if err := refuseDefaultExchange(d.Name); err != nil {
		return err
	}
	if !d.Passive && strings.HasPrefix(d.Name, "amq.") {
		passive := d
		passive.Passive = true
		err := ch.backend.ExchangeDeclare(ctx, passive)
		var e *Error
		if errors.As(err, &e) && e.Code == NotFound {
			return reservedNameError("exchange name '%s' contains reserved prefix 'amq.*'", d.Name)
		}
		if err != nil {
			return err
		}
	}
	return ch.backend.ExchangeDeclare(ctx, d)
}

// ExchangeDelete refuses the default exchange and the exchanges with the prefix amq., and deletes any other.
func (ch *Channel) ExchangeDelete(ctx context.Context, d ExchangeDelete) error {
	d.Name = CleanName(d.Name)
	if err := refuseDefaultExchange(d.Name); err != nil {
		return err
	}
	if strings.HasPrefix(d.Name, "amq.") {
		return reservedNameError("deletion of system exchange '%s' in vhost '%s' not allowed", d.Name, ch.client.Info.VHost)
	}
	return ch.backend.ExchangeDelete(ctx, d)
}

// ExchangeBind is ChannelBackend.ExchangeBind. Like the other three binding methods, it refuses the default exchange.
func (ch *Channel) ExchangeBind(ctx context.Context, b Binding) error {
	return bind(ctx, ch.backend.ExchangeBind, b, true)
}

// ExchangeUnbind is ChannelBackend.ExchangeUnbind.
func (ch *Channel) ExchangeUnbind(ctx context.Context, b Binding) error {
	return bind(ctx, ch.backend.ExchangeUnbind, b, true)
}

// QueueBind is ChannelBackend.QueueBind.
func (ch *Channel) QueueBind(ctx context.Context, b Binding) error {
	return bind(ctx, ch.backend.QueueBind, b, false)
}

// QueueUnbind is ChannelBackend.QueueUnbind.
func (ch *Channel) QueueUnbind(ctx context.Context, b Binding) error {
	return bind(ctx, ch.backend.QueueUnbind, b, false)
}

// bind cleans the names of a binding and calls change, which adds or removes the binding. It refuses the default exchange as the
// source and, with toExchange, as the destination.
func bind(ctx context.Context, change func(context.Context, Binding) error, b Binding, toExchange bool) error {
	b.Source, b.Destination = CleanName(b.Source), CleanName(b.Destination)
	err := refuseDefaultExchange(b.Source)
	if err == nil && toExchange {
		err = refuseDefaultExchange(b.Destination)
	}
	if err != nil {
		return err
	}
	return change(ctx, b)
}

// QueueDeclare generates a name for a queue that has none. It refuses the reserved prefix amq., except in a passive declaration
// and for the names of direct reply-to.
func (ch *Channel) QueueDeclare(ctx context.Context, d QueueDeclare) (QueueInfo, error) {
	d.Name = CleanName(d.Name)
	switch {
	case d.Passive:
	case d.Name == "":
		d.Name, d.ServerNamed = "amq.gen-"+RandomName(), true
	case strings.HasPrefix(d.Name, "amq.") && !strings.HasPrefix(d.Name, "amq.rabbitmq.reply-to"):
		return QueueInfo{}, reservedNameError("queue name '%s' contains reserved prefix 'amq.*'", d.Name)
	}
	return ch.backend.QueueDeclare(ctx, d)
}

// QueueDelete is ChannelBackend.QueueDelete, but refuses a queue whose messages an adoption (the take-over of a RabbitMQ cluster) is
// moving. The connection's Ticket knows these queues.
func (ch *Channel) QueueDelete(ctx context.Context, d QueueDelete) (uint32, error) {
	d.Name = CleanName(d.Name)
	if ch.client.Ticket.Withholds(d.Name) {
		return 0, QueueIsMoving()
	}
	return ch.backend.QueueDelete(ctx, d)
}

// QueuePurge is ChannelBackend.QueuePurge, but refuses a queue that is being moved.
func (ch *Channel) QueuePurge(ctx context.Context, queue string) (uint32, error) {
	queue = CleanName(queue)
	if ch.client.Ticket.Withholds(queue) {
		return 0, QueueIsMoving()
	}
	return ch.backend.QueuePurge(ctx, queue)
}

// Consume starts a consumer with the configured window, unless the channel has too many consumers or the node too little memory. others is
// how many consumers the channel has already. If the queue is being moved by an adoption (see Ticket.Withholds), Consume succeeds without
// attaching anything.
func (ch *Channel) Consume(ctx context.Context, c Consume, others int) error {
	cfg := &ch.client.door.cfg
	if cfg.MaxConsumers > 0 && others >= cfg.MaxConsumers {
		return Errorf(NotAllowed, "reached maximum (%d) of consumers per channel", cfg.MaxConsumers)
	}
	if refusal := ch.client.checkMemory("consumer", consumerCost, PreconditionFailed); refusal != nil {
		return refusal
	}
	c.Queue, c.WindowMessages, c.WindowBytes = CleanName(c.Queue), cfg.WindowMessages, cfg.WindowBytes
	if ch.client.Ticket.Withholds(c.Queue) {
		return nil
	}
	return ch.backend.Consume(ctx, c)
}

// Get is ChannelBackend.Get, but a queue that is being moved by an adoption appears empty.
func (ch *Channel) Get(ctx context.Context, queue string, noAck bool) (g GetResult, ok bool, err error) {
	queue = CleanName(queue)
	if ch.client.Ticket.Withholds(queue) {
		return g, false, nil
	}
	return ch.backend.Get(ctx, queue, noAck)
}

// DefaultQos applies the configured default prefetch to a new channel. It returns the limit of each consumer and that of all
// consumers together; 0 means none. The node's own connections get no default.
func (ch *Channel) DefaultQos(ctx context.Context) (each, global uint16, err error) {
	cfg := &ch.client.door.cfg
	switch {
	case cfg.Prefetch == 0 || ch.client.LocalUser != nil:
		return 0, 0, nil
	case !cfg.GlobalPrefetch:
		return cfg.Prefetch, 0, nil
	}
	return cfg.Prefetch, cfg.Prefetch, ch.backend.Qos(ctx, cfg.Prefetch)
}

// Qos is ChannelBackend.Qos.
func (ch *Channel) Qos(ctx context.Context, global uint16) error { return ch.backend.Qos(ctx, global) }

// Cancel is ChannelBackend.Cancel.
func (ch *Channel) Cancel(ctx context.Context, tag string) error { return ch.backend.Cancel(ctx, tag) }

// Settle is ChannelBackend.Settle.
func (ch *Channel) Settle(o Outcome, tokens []Token) { ch.backend.Settle(o, tokens) }

// Flush is ChannelBackend.Flush.
func (ch *Channel) Flush() { ch.backend.Flush() }

// Drained reports that deliveries to a consumer were written, which reopens the consumer's window, the limit on its unwritten deliveries.
// If the connection's output is waiting in the spool on disk, the report is postponed until the client has read that output.
func (ch *Channel) Drained(tag string, messages int, bytes int64) {
	if c := ch.client; c.Socket.Spooled() {
		c.postponedDrains.add(postponedDrain{ch, tag, messages, bytes}, c.Socket.spoolConn)
		return
	}
	ch.backend.Drained(tag, messages, bytes)
}

// reservedNameError makes the refusal of a name that only the broker may use.
func reservedNameError(format string, args ...any) error {
	return Errorf(AccessRefused, format, args...).OfKind(ReservedName)
}

// refuseDefaultExchange refuses the default exchange, whose name is empty.
func refuseDefaultExchange(exchange string) error {
	if exchange == "" {
		return reservedNameError("operation not permitted on the default exchange")
	}
	return nil
}

// CleanName drops line ends from a name, as RabbitMQ does (strip_cr_lf).
func CleanName(name string) string {
	if !strings.ContainsAny(name, "\r\n") {
		return name
	}
	return strings.NewReplacer("\r", "", "\n", "").Replace(name)
}

// RandomName is 16 random octets in the URL-safe base64 form, as RabbitMQ makes names.
func RandomName() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(b[:])
}
