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

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/rwlock"
)

// Direct reply-to (RabbitMQ's extension): a client consumes from amq.rabbitmq.reply-to and publishes requests with that name as reply-to.
// The broker replaces the name with one that addresses the client's channel. Replies go to the channel's node and from there to the client,
// without a queue. A reply is dropped if the client is gone or has no room for it.

const (
	replyTo       = door.DirectReplyTo
	replyToPrefix = replyTo + "."
)

// replyMark is the encoding of the name replyTo as a short string. Properties that lack these bytes need not be decoded.
var replyMark = []byte("\x15" + replyTo)

// replyConsumer receives a channel's direct replies. It has one mailbox for a channel of AMQP 0-9-1, and one for each link of AMQP 1.0 that
// asks for replies.
type replyConsumer struct {
	service *Service
	sink    door.Sink
	vhost   string
	origin  []byte // the prefix of its mailboxes' names: node, incarnation, connection, channel

	mu    sync.Mutex
	boxes []*mailbox
}

// mailbox is one consumer of direct replies.
type mailbox struct {
	tag    string
	name   string // the routing key that leads to this mailbox
	unread int64  // replies that the client has not read
}

// init ties the reply consumer to its channel, and encodes the channel's address for the names of its mailboxes.
func (r *replyConsumer) init(c *channel) {
	self := c.service.cfg.Self
	r.service, r.sink, r.vhost = c.service, c.sink, c.vhost
	// The address is a msgpack array of five elements. consume appends the fifth, a random secret.
	r.origin = fastmsgpack.AppendUint(fastmsgpack.AppendString(fastmsgpack.AppendArray(nil, 5), self.Name), self.Incarnation)
	r.origin = fastmsgpack.AppendUint(fastmsgpack.AppendUint(r.origin, c.sess.number), c.info.ID)
}

// consume opens a mailbox under a name that cannot be guessed, and registers that name with the node. A channel of AMQP 0-9-1 may
// have one mailbox, and a session of AMQP 1.0 (Credited) one for each link.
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
	name := replyToPrefix + base64.RawURLEncoding.EncodeToString(fastmsgpack.AppendBytes(bytes.Clone(r.origin), secret[:]))
	if from.Credited {
		name += vhostSuffix(r.vhost)
	}
	r.boxes = append(r.boxes, &mailbox{tag: from.Tag, name: name})
	r.service.replies.set(name, r)
	return nil
}

// vhostSuffix returns the suffix for the name of an AMQP 1.0 link's mailbox, which accepts replies only from its own virtual host. A
// mailbox of AMQP 0-9-1 accepts them from any, as in RabbitMQ 3.13.
func vhostSuffix(vhost string) string {
	sum := sha256.Sum256([]byte(vhost))
	return "." + base64.RawURLEncoding.EncodeToString(sum[:12])
}

// reachableFrom reports whether a client of a virtual host may reply to a name: the name has no vhostSuffix, or has that of this
// virtual host.
func reachableFrom(vhost, name string) bool {
	return !strings.Contains(strings.TrimPrefix(name, replyToPrefix), ".") || strings.HasSuffix(name, vhostSuffix(vhost))
}

// mailboxByTag returns the mailbox with the tag, or the first mailbox for "", or nil. The caller holds mu.
func (r *replyConsumer) mailboxByTag(tag string) *mailbox {
	for _, b := range r.boxes {
		if tag == "" || b.tag == tag {
			return b
		}
	}
	return nil
}

// nameOf returns the name of the mailbox with the tag, or of the first mailbox for "". It returns "" if there is none.
func (r *replyConsumer) nameOf(tag string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if b := r.mailboxByTag(tag); b != nil {
		return b.name
	}
	return ""
}

// end closes the mailbox with that tag, or all for ""; it reports whether there was one.
func (r *replyConsumer) end(tag string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.boxes)
	for b := r.mailboxByTag(tag); b != nil; b = r.mailboxByTag(tag) {
		r.service.replies.set(b.name, nil)
		r.boxes = slices.DeleteFunc(r.boxes, func(other *mailbox) bool { return other == b })
	}
	return len(r.boxes) < before
}

// name rewrites the property reply-to of a request from amq.rabbitmq.reply-to to the name of the channel's mailbox. It fails if
// the channel has no mailbox, and leaves other messages alone.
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

// noteDrained notes that n replies were written to the client, which makes room for more. It reports whether the tag belongs to a
// mailbox.
func (r *replyConsumer) noteDrained(tag string, n int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.mailboxByTag(tag)
	if b != nil {
		b.unread -= int64(n)
	}
	return b != nil
}

// take delivers a reply to the mailbox that its routing key names. It returns false if that mailbox is gone, or has ConsumerWindow
// replies unwritten.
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
	mu     rwlock.Mutex
	byName map[string]*replyConsumer
}

// set registers the consumer of a name, or removes the name if c is nil.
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

// isReplyName reports whether a queue name is amq.rabbitmq.reply-to itself, or has the form of a mailbox's name.
func isReplyName(name string) bool { return name == replyTo || strings.HasPrefix(name, replyToPrefix) }

// reply sends a direct reply to the node of its requester. ok is false if the reply is known to reach nobody. Only for a mandatory
// reply is another node asked first whether the requester still waits. wait is as for door.ChannelBackend's Publish.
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

// replyNode decodes the node and incarnation from the name of a mailbox. ok is false if the name is malformed, or that incarnation
// is not up.
func (s *Service) replyNode(name string) (id protocol.NodeID, ok bool) {
	encoded, _, _ := strings.Cut(strings.TrimPrefix(name, replyToPrefix), ".")
	b, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return id, false
	}
	r := fastmsgpack.NewReader(b)
	if r.Array() < 5 {
		return id, false
	}
	id = protocol.NodeID{Name: r.String(), Incarnation: r.Uint()}
	return id, r.Err() == nil && s.cfg.Node.Up(id)
}

// awaitsReplies reports whether a mailbox with this name is open on any node. The name amq.rabbitmq.reply-to itself always counts
// as open.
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
