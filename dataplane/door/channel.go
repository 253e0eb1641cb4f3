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

	"warren/dataplane/info"
)

// Front is a protocol's side of one channel. Its methods may be called from any goroutine.
type Front interface {
	Sink
	// Describe gives the channel's figures.
	Describe() info.Channel
	// Waiting is Deliveries.Look of all that the client has not settled.
	Waiting(now time.Time) Ages
}

// Channel is a ChannelBackend behind the rules that hold for all protocols. Its methods are called as that one's are.
type Channel struct {
	backend ChannelBackend
	client  *Client
	front   Front
	info    ChannelInfo
	closed  chan struct{}
	looks   looks // of watchDeliveries
}

// OpenChannel begins a channel; it may be called from any goroutine. Exactly one Close follows if err is nil.
func (c *Client) OpenChannel(ctx context.Context, info ChannelInfo, front Front) (*Channel, error) {
	if info.ID > 1 { // the first one was admitted with its connection
		if refusal := c.afford("channel", channelCost, PreconditionFailed); refusal != nil {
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

// ExchangeDeclare lets a client declare again what the prefix amq. is reserved for, and nothing else with it.
func (ch *Channel) ExchangeDeclare(ctx context.Context, d ExchangeDeclare) error {
	d.Name = CleanName(d.Name)
	if err := notDefault(d.Name); err != nil {
		return err
	}
	if !d.Passive && strings.HasPrefix(d.Name, "amq.") {
		passive := d
		passive.Passive = true
		err := ch.backend.ExchangeDeclare(ctx, passive)
		var e *Error
		if errors.As(err, &e) && e.Code == NotFound {
			return reserved("exchange name '%s' contains reserved prefix 'amq.*'", d.Name)
		}
		if err != nil {
			return err
		}
	}
	return ch.backend.ExchangeDeclare(ctx, d)
}

// ExchangeDelete refuses the broker's own exchanges.
func (ch *Channel) ExchangeDelete(ctx context.Context, d ExchangeDelete) error {
	d.Name = CleanName(d.Name)
	if err := notDefault(d.Name); err != nil {
		return err
	}
	if strings.HasPrefix(d.Name, "amq.") {
		return reserved("deletion of system exchange '%s' in vhost '%s' not allowed", d.Name, ch.client.Info.VHost)
	}
	return ch.backend.ExchangeDelete(ctx, d)
}

// ExchangeBind refuses the default exchange, as the other three methods of bindings do.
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

func bind(ctx context.Context, change func(context.Context, Binding) error, b Binding, toExchange bool) error {
	b.Source, b.Destination = CleanName(b.Source), CleanName(b.Destination)
	err := notDefault(b.Source)
	if err == nil && toExchange {
		err = notDefault(b.Destination)
	}
	if err != nil {
		return err
	}
	return change(ctx, b)
}

// QueueDeclare names a queue that has no name, and refuses the prefix amq. otherwise.
func (ch *Channel) QueueDeclare(ctx context.Context, d QueueDeclare) (QueueInfo, error) {
	d.Name = CleanName(d.Name)
	switch {
	case d.Passive:
	case d.Name == "":
		d.Name, d.ServerNamed = "amq.gen-"+RandomName(), true
	case strings.HasPrefix(d.Name, "amq.") && !strings.HasPrefix(d.Name, "amq.rabbitmq.reply-to"):
		return QueueInfo{}, reserved("queue name '%s' contains reserved prefix 'amq.*'", d.Name)
	}
	return ch.backend.QueueDeclare(ctx, d)
}

// QueueDelete is ChannelBackend.QueueDelete.
func (ch *Channel) QueueDelete(ctx context.Context, d QueueDelete) (uint32, error) {
	d.Name = CleanName(d.Name)
	if ch.client.Ticket.Withholds(d.Name) {
		return 0, QueueIsMoving()
	}
	return ch.backend.QueueDelete(ctx, d)
}

// QueuePurge is ChannelBackend.QueuePurge.
func (ch *Channel) QueuePurge(ctx context.Context, queue string) (uint32, error) {
	queue = CleanName(queue)
	if ch.client.Ticket.Withholds(queue) {
		return 0, QueueIsMoving()
	}
	return ch.backend.QueuePurge(ctx, queue)
}

// Consume attaches a consumer beside the others that the channel has, and gives it its window. One of a queue that the
// client's ticket withholds gets nothing.
func (ch *Channel) Consume(ctx context.Context, c Consume, others int) error {
	cfg := &ch.client.door.cfg
	if cfg.MaxConsumers > 0 && others >= cfg.MaxConsumers {
		return Errorf(NotAllowed, "reached maximum (%d) of consumers per channel", cfg.MaxConsumers)
	}
	if refusal := ch.client.afford("consumer", consumerCost, PreconditionFailed); refusal != nil {
		return refusal
	}
	c.Queue, c.WindowMessages, c.WindowBytes = CleanName(c.Queue), cfg.WindowMessages, cfg.WindowBytes
	if ch.client.Ticket.Withholds(c.Queue) {
		return nil
	}
	return ch.backend.Consume(ctx, c)
}

// Get is ChannelBackend.Get. A queue that the client's ticket withholds is empty.
func (ch *Channel) Get(ctx context.Context, queue string, noAck bool) (g Got, ok bool, err error) {
	queue = CleanName(queue)
	if ch.client.Ticket.Withholds(queue) {
		return g, false, nil
	}
	return ch.backend.Get(ctx, queue, noAck)
}

// DefaultQos gives a client's new channel the configured prefetch, and returns that of each consumer and that of all
// together. The node's own connections choose theirs.
func (ch *Channel) DefaultQos(ctx context.Context) (each, global uint16, err error) {
	cfg := &ch.client.door.cfg
	switch {
	case cfg.Prefetch == 0 || ch.client.Local != nil:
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

// Drained is ChannelBackend.Drained, once the client has read what is spooled.
func (ch *Channel) Drained(tag string, messages int, bytes int64) {
	if c := ch.client; c.Socket.Spooled() {
		c.unread.add(unreadRun{ch, tag, messages, bytes}, c.Socket.backlog)
		return
	}
	ch.backend.Drained(tag, messages, bytes)
}

func reserved(format string, args ...any) error {
	return Errorf(AccessRefused, format, args...).OfKind(ReservedName)
}

func notDefault(exchange string) error {
	if exchange == "" {
		return reserved("operation not permitted on the default exchange")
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
