package session

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
	"sync"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/message/wire"
	"warren/dataplane/queue/protocol"
)

// Direct reply-to (RabbitMQ's extension): a client consumes from amq.rabbitmq.reply-to and publishes requests with that name as
// reply-to, which becomes a name that leads to its channel. Replies go to the channel's node and from there to the client;
// no queue is in between. A reply that the client has no room for is dropped, like one to a client that is gone.

const (
	replyTo       = door.DirectReplyTo
	replyToPrefix = replyTo + "."
)

// replyMark is the property reply-to with that name, as it stands among the properties.
var replyMark = []byte("\x15" + replyTo)

// replyConsumer takes a channel's replies. A channel has one mailbox for them, or one for each link that asks.
type replyConsumer struct {
	service *Service
	sink    door.Sink
	vhost   string
	origin  []byte // what the name begins with: node, incarnation, connection, channel

	mu    sync.Mutex
	boxes []*mailbox
}

type mailbox struct {
	tag    string
	name   string // that replies come to
	unread int64  // replies that the client has not read
}

func (r *replyConsumer) init(c *channel) {
	self := c.service.cfg.Self
	r.service, r.sink, r.vhost = c.service, c.sink, c.vhost
	r.origin = wire.AppendUint(wire.AppendString(wire.AppendArray(nil, 5), self.Name), self.Incarnation)
	r.origin = wire.AppendUint(wire.AppendUint(r.origin, c.sess.number), c.info.ID)
}

// consume makes the consumer.
func (r *replyConsumer) consume(from door.Consume) error {
	if !from.NoAck {
		return door.Errorf(door.PreconditionFailed, "reply consumer cannot acknowledge")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.boxes) > 0 && !from.Credited {
		return door.Errorf(door.PreconditionFailed, "reply consumer already set")
	}
	var secret [16]byte
	if _, err := rand.Read(secret[:]); err != nil {
		return err
	}
	name := replyToPrefix + base64.RawURLEncoding.EncodeToString(wire.AppendBytes(bytes.Clone(r.origin), secret[:]))
	if from.Credited {
		name += vhostSuffix(r.vhost)
	}
	r.boxes = append(r.boxes, &mailbox{tag: from.Tag, name: name})
	r.service.replies.set(name, r)
	return nil
}

// vhostSuffix ends the name of a link's mailbox, which takes replies only from its own virtual host. Those of
// AMQP 0-9-1 take any, as in RabbitMQ 3.13.
func vhostSuffix(vhost string) string {
	sum := sha256.Sum256([]byte(vhost))
	return "." + base64.RawURLEncoding.EncodeToString(sum[:12])
}

// reachableFrom reports whether a client of a virtual host may reply to a name.
func reachableFrom(vhost, name string) bool {
	return !strings.Contains(strings.TrimPrefix(name, replyToPrefix), ".") || strings.HasSuffix(name, vhostSuffix(vhost))
}

// box is the mailbox with that tag, or any for "". It is nil if there is none, and needs the lock.
func (r *replyConsumer) box(tag string) *mailbox {
	for _, b := range r.boxes {
		if tag == "" || b.tag == tag {
			return b
		}
	}
	return nil
}

// nameOf is the name of box, or "".
func (r *replyConsumer) nameOf(tag string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if b := r.box(tag); b != nil {
		return b.name
	}
	return ""
}

// end closes the mailbox with that tag, or all for ""; it reports whether there was one.
func (r *replyConsumer) end(tag string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.boxes)
	for b := r.box(tag); b != nil; b = r.box(tag) {
		r.service.replies.set(b.name, nil)
		r.boxes = slices.DeleteFunc(r.boxes, func(other *mailbox) bool { return other == b })
	}
	return len(r.boxes) < before
}

// name replaces the name that a client may give as reply-to by the consumer's own.
func (r *replyConsumer) name(m *message.Message) error {
	if !bytes.Contains(m.Properties, replyMark) {
		return nil
	}
	p, err := property.Decode(m.Properties)
	if err != nil || p.Present&property.ReplyTo == 0 || p.ReplyTo != replyTo {
		return err
	}
	p.ReplyTo = r.nameOf("")
	if p.ReplyTo == "" {
		return door.Errorf(door.PreconditionFailed, "fast reply consumer does not exist")
	}
	m.Properties, err = property.Append(nil, p)
	return err
}

// drained gives room back; it reports whether the tag is the consumer's.
func (r *replyConsumer) drained(tag string, n int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.box(tag)
	if b != nil {
		b.unread -= int64(n)
	}
	return b != nil
}

// take gives a reply to the client if it has room.
func (r *replyConsumer) take(m *message.Message) bool {
	r.mu.Lock()
	i := slices.IndexFunc(r.boxes, func(b *mailbox) bool { return b.name == m.RoutingKey })
	if i < 0 || r.boxes[i].unread >= r.service.cfg.ConsumerWindow {
		r.mu.Unlock()
		return false
	}
	r.boxes[i].unread++
	tag := r.boxes[i].tag
	r.mu.Unlock()
	r.sink.Deliver([]door.Delivery{{ConsumerTag: tag, Message: *m}})
	return true
}

// replies are the consumers of replies on this node, by their names.
type replies struct {
	mu     sync.RWMutex
	byName map[string]*replyConsumer
}

func (r *replies) set(name string, c *replyConsumer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c == nil {
		delete(r.byName, name)
		return
	}
	r.byName[name] = c
}

func (r *replies) find(name string) *replyConsumer {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byName[name]
}

// isReply says whether a message goes to somebody's reply consumer.
func isReply(m *message.Message) bool {
	return m.Exchange == "" && strings.HasPrefix(m.RoutingKey, replyToPrefix)
}

func isReplyName(name string) bool { return name == replyTo || strings.HasPrefix(name, replyToPrefix) }

// reply sends a reply on its way; ok says whether there seems to be somebody to take it. For a mandatory one the other node is asked. wait is
// as for door.ChannelBackend's Publish.
func (s *Service) reply(m *message.Message, mandatory bool) (ok bool, wait <-chan struct{}) {
	node, ok := s.replyNode(m.RoutingKey)
	switch {
	case !ok:
		return false, nil
	case node == s.cfg.Self:
		return s.TakeReply(m), nil
	case mandatory && !s.awaitsReplies(context.Background(), m.RoutingKey):
		return false, nil
	}
	return s.cfg.Node.SendReply(node, m)
}

// replyNode is the incarnation of a node that a reply name leads to; ok is false if it is none, or is not up.
func (s *Service) replyNode(name string) (id protocol.NodeID, ok bool) {
	encoded, _, _ := strings.Cut(strings.TrimPrefix(name, replyToPrefix), ".")
	b, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return id, false
	}
	r := wire.NewReader(b)
	if r.Array() < 5 {
		return id, false
	}
	id = protocol.NodeID{Name: r.String(), Incarnation: r.Uint()}
	return id, r.Err() == nil && s.cfg.Node.Up(id)
}

// awaitsReplies says whether there is somebody, on whatever node, who awaits replies to a name. That with which clients ask for replies
// is always there.
func (s *Service) awaitsReplies(ctx context.Context, name string) bool {
	node, ok := s.replyNode(name)
	switch {
	case name == replyTo:
		return true
	case !ok:
		return false
	case node == s.cfg.Self:
		return s.AwaitsReplies(name)
	}
	return s.cfg.Node.AwaitsReplies(ctx, node, name)
}

// TakeReply gives a reply to the channel of this node that waits for it; false: there is none, or its client reads too slowly.
func (s *Service) TakeReply(m *message.Message) bool {
	r := s.replies.find(m.RoutingKey)
	return r != nil && r.take(m)
}

// AwaitsReplies says whether a channel of this node waits for replies to that name.
func (s *Service) AwaitsReplies(name string) bool { return s.replies.find(name) != nil }
