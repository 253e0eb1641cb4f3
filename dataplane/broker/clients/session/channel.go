package session

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/dataplane/base/deque"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// channel is one client channel: it routes publishes, and hands deliveries on as far as the client's prefetch allows.
type channel struct {
	topology // declarations, and the fields that they share with the channel
	info     door.ChannelInfo
	sink     door.Sink
	replies  replyConsumer // the channel's mailbox for direct replies
	bytes    *byteLimit    // the limit on unsettled bytes; nil unless the client is a shovel or link

	// Only the channel's own goroutine uses these fields.
	targets       []*queueproxy.Proxy // the result of the last route
	scratch       exchange.Scratch
	ids           []uint64 // a buffer that Settle reuses
	moverExchange string   // the hash exchange that an adoption's mover publishes through

	meters  meters
	streams sync.WaitGroup // the goroutines of the consumers of streams
	loading sync.WaitGroup // the goroutine of loadWaiting, which reads a held-back message from the spool

	mu sync.Mutex
	// unwritten holds, by consumer tag and in order, the deliveries that the connection has not written yet. Drained uses it to give
	// each queue its credit back.
	unwritten map[string]*deque.Deque[unwritten]
	global    globalPrefetch
	selfAcked map[string]bool     // tags of no-ack consumers, whose deliveries the node acknowledges for them
	consumers map[string]consumer // by tag
}

// consumer is a consumer of a queue or a stream. Consumers of direct replies are in replyConsumer.
type consumer struct {
	info.Consumer
	queue  *queueproxy.Proxy
	stream *streamConsumer // nil unless the queue is a stream
}

// unwritten is a delivery that has come from its queue, and that the connection has not written to the client yet.
type unwritten struct {
	from     *queueproxy.Proxy
	consumer uint64
	stream   *streamConsumer // in place of from and consumer
	size     int64
	ack      uint64 // the delivery to acknowledge when the client has read it; 0: none
}

// newChannel makes a channel of the session. The channel of a shovel or link gets a byteLimit in front of its sink.
func newChannel(s *Session, i door.ChannelInfo, sink door.Sink) *channel {
	c := &channel{
		topology: topology{service: s.service, sess: s, vhost: s.info.VHost, access: s.access}, info: i, sink: sink,
		consumers: map[string]consumer{}, unwritten: map[string]*deque.Deque[unwritten]{}, selfAcked: map[string]bool{},
	}
	// The high bits of the channel's ID may carry marks, which tell the queues that the publisher resends refused messages, or is an
	// adoption's mover.
	c.queues = s.service.cfg.Queues.NewChannel(origin.Channel{Connection: s.number, Channel: i.ID | channelMarksOf(&s.info)}, c)
	if s.info.ClientProperties[door.InspectProperty] == true { // the client takes messages only to show them
		c.RequeueWithoutPenalty()
	}
	if s.info.HasResendsProperty() { // a shovel, link or mover, which publishes refused messages again
		c.queues.ExpectResends()
		c.bytes = &byteLimit{Sink: sink}
		c.sink = c.bytes
	}
	c.global.pager = s.service.cfg.Pager
	c.replies.init(c)
	c.meters.open(s.service.cfg.Traffic, c.vhost, s.info.Protocol)
	return c
}

// Confirm implements queueproxy.Receiver: it counts the answers to publishes, and passes them on to the client.
func (c *channel) Confirm(seqs []uint64, ok bool) {
	if ok {
		c.meters.all.Count(info.Confirmed, len(seqs))
	}
	c.sink.Confirm(seqs, ok)
}

// ConsumerCancelled implements queueproxy.Receiver. It forgets a consumer that its queue has ended, and tells the client. down
// means that the queue may come back, which only a door.LinkSink can express.
func (c *channel) ConsumerCancelled(tag string, down bool) {
	if k, consumed := c.forget(tag); consumed {
		c.consumerEvent("consumer.deleted", k)
	}
	c.ended(tag)
	if links, ok := c.sink.(door.LinkSink); ok && down {
		links.QueueDown(tag)
	} else {
		c.sink.ConsumerCancelled(tag)
	}
}

// Deliver implements queueproxy.Receiver: it hands deliveries to the client, as far as the channel's global prefetch allows.
// A delivery that needs no acknowledgement never waits, because its queue has removed the message and could not take it back.
func (c *channel) Deliver(from *queueproxy.Proxy, ds []origin.Delivery) {
	out := make([]door.Delivery, 0, len(ds))
	selfAcked := 0
	c.mu.Lock()
	if c.traced() {
		c.traceDeliveries(ds)
	}
	for _, d := range ds {
		u := unwritten{from: from, consumer: d.Consumer, size: d.Size}
		if c.selfAcked[d.Tag] {
			u.ack = d.ID
			selfAcked++
		}
		c.unwrittenOf(d.Tag).Push(u)
		delivery := door.Delivery{
			ConsumerTag: d.Tag, Token: door.Token{Ref: from, Pos: d.ID}, Position: d.Position, Redelivered: d.Redelivered,
			Message: d.Message,
		}
		if d.NoAck || c.global.admit(delivery, u.ack != 0) {
			out = append(out, delivery)
		}
	}
	c.meters.delivered(from, ds, selfAcked)
	if len(c.global.waiting) > 0 { // without the lock, a Settle could hand on the waiting deliveries before these
		defer c.mu.Unlock()
	} else {
		c.mu.Unlock()
	}
	if len(out) > 0 {
		c.sink.Deliver(out)
	}
}

// ReleaseWithheld implements queueproxy.Withholder. It drops the deliveries of a queue that wait for the global prefetch, for one
// consumer or for all if tag is empty, and returns their IDs.
func (c *channel) ReleaseWithheld(from *queueproxy.Proxy, tag string) (ids []uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range c.global.drop(from, tag) {
		ids = append(ids, d.Token.Pos)
		if line := c.unwritten[d.ConsumerTag]; line != nil && line.Len() > 0 {
			line.PopBack() // the dropped deliveries are the consumer's newest
		}
	}
	return ids
}

// unwrittenOf returns the consumer's list of unwritten deliveries, which it makes if necessary. It is called under mu.
func (c *channel) unwrittenOf(tag string) *deque.Deque[unwritten] {
	line := c.unwritten[tag]
	if line == nil {
		line = &deque.Deque[unwritten]{}
		c.unwritten[tag] = line
	}
	return line
}

// dropEmptyUnwritten forgets the list of unwritten deliveries of a consumer that has ended, once the list is empty. It is called under mu.
func (c *channel) dropEmptyUnwritten(tag string) {
	if line := c.unwritten[tag]; line != nil && line.Len() == 0 {
		if _, consumes := c.consumers[tag]; !consumes {
			delete(c.unwritten, tag)
		}
	}
}

// ended drops the delivery state of a consumer that has ended.
func (c *channel) ended(tag string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.selfAcked, tag)
	c.dropEmptyUnwritten(tag)
}

// Drained implements door.ChannelBackend. The consumer's oldest deliveries have been written, so their queue or stream gets its
// credit back, and those of a selfAcked consumer are acknowledged. It runs on the connection's writer and must not wait for long.
func (c *channel) Drained(tag string, messages int, _ int64) {
	type credit struct {
		from         *queueproxy.Proxy
		consumer     uint64
		count, bytes int64
		acks         []uint64
	}
	var credits []credit
	// Direct replies have no queue to give credit to. A channel at its byteLimit withholds the credit until Settle makes room.
	if c.replies.noteDrained(tag, messages) || c.bytes.withholdsCredit(tag, messages) {
		return
	}
	c.mu.Lock()
	line := c.unwritten[tag]
	for range messages {
		if line == nil || line.Len() == 0 {
			break
		}
		d := line.Pop()
		if d.stream != nil {
			d.stream.noteWritten(d.size)
			continue
		}
		if n := len(credits); n == 0 || credits[n-1].from != d.from || credits[n-1].consumer != d.consumer {
			credits = append(credits, credit{from: d.from, consumer: d.consumer})
		}
		last := &credits[len(credits)-1]
		last.count++
		last.bytes += d.size
		if d.ack != 0 {
			last.acks = append(last.acks, d.ack)
		}
	}
	c.dropEmptyUnwritten(tag)
	c.mu.Unlock()
	for _, cr := range credits {
		if len(cr.acks) > 0 {
			c.queues.Ack(cr.from, cr.acks)
		}
		cr.from.Taken(cr.consumer, cr.count, cr.bytes)
	}
}

// markUnwrittenUnseen is called when the channel closes. The deliveries that the node would have acknowledged after writing them go back to
// their queues without counting as an attempt, since no client has seen them.
func (c *channel) markUnwrittenUnseen() {
	unseen := map[*queueproxy.Proxy][]uint64{}
	c.mu.Lock()
	for _, line := range c.unwritten {
		for i := range line.Len() {
			if d := line.At(i); d.ack != 0 {
				unseen[d.from] = append(unseen[d.from], d.ack)
			}
		}
	}
	c.mu.Unlock()
	for from, ids := range unseen {
		c.queues.MarkUnseen(from, ids)
	}
}

// RetryRefusals implements door.Retrier.
func (c *channel) RetryRefusals(patience time.Duration) { c.queues.RetryRefusals(patience) }

// These tables translate a client's decision for the queue. outcomes has the decisions that remove a message, and returns those
// that give it back.
var (
	outcomes = map[door.Outcome]protocol.Outcome{door.Acked: protocol.Acked, door.Rejected: protocol.Rejected}
	returns  = map[door.Outcome]origin.Return{
		door.Requeued: {ByClient: true}, door.Failed: {ByClient: true, Cause: protocol.Failed},
		door.Released: {}, door.Unseen: {}, door.Abandoned: {Cause: protocol.Failed},
	}
)

// RequeueWithoutPenalty implements door.PenaltyWaiver.
func (c *channel) RequeueWithoutPenalty() { c.queues.RequeueWithoutPenalty() }

// Settle implements door.ChannelBackend. It passes the outcome to the queues, in one call for each run of tokens from the same
// queue. Then it delivers what the global prefetch has held back and now has room for.
func (c *channel) Settle(o door.Outcome, tokens []door.Token) {
	for tag, messages := range c.bytes.settled(tokens) {
		c.Drained(tag, messages, 0)
	}
	for start := 0; start < len(tokens); {
		from, end := tokens[start].Ref, start
		ids := c.ids[:0]
		for ; end < len(tokens) && tokens[end].Ref == from; end++ {
			ids = append(ids, tokens[end].Pos)
		}
		acked := 0
		if o == door.Acked || o == door.AutoAcked {
			acked = len(ids)
		}
		if s, isStream := from.(*streamConsumer); isStream {
			s.settled(len(ids))
			s.progress.note(s.now(), acked)
			c.meters.read(s, info.Acked, acked)
		} else if o == door.AutoAcked {
			c.queues.AutoAck(queueOf(from), ids)
			c.meters.consumed(queueOf(from), info.Acked, acked)
		} else if outcome, ends := outcomes[o]; !ends {
			c.queues.Return(queueOf(from), ids, returns[o], o == door.Unseen)
		} else {
			c.queues.Settle(queueOf(from), outcome, ids)
			c.meters.consumed(queueOf(from), info.Acked, acked)
		}
		c.ids, start = ids[:0], end
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.global.settled(tokens)
	c.deliverWaiting()
}

// Flush implements door.ChannelBackend.
func (c *channel) Flush() { c.queues.Flush() }

// Publish implements door.ChannelBackend. It routes and counts a message, and hands it to its queues. The publisher is asked to
// wait if one of the queues or the node's store has no room.
func (c *channel) Publish(p door.Publish) (<-chan struct{}, error) {
	// A request for a direct reply gets the address of this channel's mailbox as its reply-to.
	if err := c.replies.name(&p.Message); err != nil && c.moverQueue == nil { // a message copied from the old cluster keeps its reply-to address
		return nil, err
	}
	if p.Retain {
		c.service.retaining.RLock()
		defer c.service.retaining.RUnlock()
	}
	targets, err := c.route(&p.Message)
	if err != nil {
		return nil, err
	}
	c.meters.published(p.Message.Exchange, len(p.Message.Body), len(targets))
	if c.traced() {
		c.tracePublish(&p.Message)
	}
	if p.Seq != 0 {
		c.meters.all.Count(info.ToConfirm, 1)
	}
	if p.Retain || p.Deferred { // MQTT: a retained message, or one that reaches its queues later
		return c.publishForDevice(targets, &p)
	}
	if len(targets) == 0 {
		return c.handleUnrouted(&p), nil
	}
	// the exchange's history queue does not count as a destination
	if p.Mandatory && p.Message.Exchange != "" && len(targets) == len(c.scratch.Remembered()) {
		c.meters.unroutable(info.Returned)
		c.sink.Return(door.NoRoute, "NO_ROUTE", p.Message)
	}
	var wait <-chan struct{}
	// PublishMandatory refuses the message if all its targets are deleted before they answer. That is not wanted for an MQTT client, which
	// has a ClientID, because its publish does not depend on its subscribers.
	if p.Mandatory && c.sess.info.User.ClientID == "" {
		wait = c.queues.PublishMandatory(targets, p.Seq, p.Message)
	} else {
		wait = c.queues.Publish(targets, p.Seq, p.Message)
	}
	if wait == nil {
		wait = c.service.cfg.Node.Backpressure() // nil unless the node's store needs publishers to wait
	}
	return wait, nil
}

// route checks that the user may publish m, and returns the queues that m goes to. The result is valid until the next call.
func (c *channel) route(m *message.Message) ([]*queueproxy.Proxy, error) {
	if c.moverQueue != nil { // an adoption's mover publishes to the queue that it has declared last
		return c.routeMoved(m)
	}
	if err := c.access.publish(m); err != nil {
		return nil, err
	}
	if m.Exchange != "" {
		if err := c.refuseIfInternal(m.Exchange); err != nil {
			return nil, err
		}
	}
	c.targets, c.scratch.Pick = c.targets[:0], rand.Uint64()
	err := c.service.cfg.Routes.Route(c.vhost, m, &c.scratch, func(q *state.Queue) {
		c.targets = append(c.targets, c.service.proxy(q))
	})
	if err != nil {
		return nil, unroutable(c.vhost, m, err)
	}
	return c.targets, nil
}

// handleUnrouted handles a message that goes to no queue. A direct reply is sent to its requester. Any other message is returned if it
// is mandatory, and otherwise dropped. The publish is confirmed in each case.
func (c *channel) handleUnrouted(p *door.Publish) (wait <-chan struct{}) {
	replied := false
	if isReply(&p.Message) && reachableFrom(c.vhost, p.Message.RoutingKey) {
		c.Flush() // another node may have to be asked
		replied, wait = c.service.reply(&p.Message, p.Mandatory)
	}
	switch {
	case replied:
	case p.Mandatory:
		c.meters.unroutable(info.Returned)
		c.sink.Return(door.NoRoute, "NO_ROUTE", p.Message)
	default:
		c.meters.unroutable(info.Dropped)
	}
	if p.Seq != 0 {
		c.Confirm([]uint64{p.Seq}, true)
	}
	return wait
}

// Check implements door.ChannelBackend. It makes the checks of Publish without publishing the message.
func (c *channel) Check(p door.Publish) error {
	if err := c.replies.name(&p.Message); err != nil {
		return err
	}
	_, err := c.route(&p.Message)
	return err
}

// list describes the channel's consumers, sorted by their tags.
func (c *channel) list() (out []info.Consumer) {
	c.mu.Lock()
	all := slices.Collect(maps.Values(c.consumers))
	c.mu.Unlock()
	for _, k := range all {
		k.Number = c.queues.ConsumerID(k.queue, k.Tag)
		if k.stream != nil {
			k.Held = k.stream.holding()
		}
		out = append(out, k.Consumer)
	}
	slices.SortFunc(out, func(a, b info.Consumer) int { return strings.Compare(a.Tag, b.Tag) })
	return out
}
