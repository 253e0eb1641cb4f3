package mqtt

import (
	"hash/crc32"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

// receiveMaximum is how many of a client's messages with QoS 1 or 2 may be unanswered. Beyond it the client is not read.
const receiveMaximum = 1024

// publish handles a PUBLISH from the client. A duplicate of an unreleased QoS 2 message is only acknowledged again.
func (c *conn) publish(p *packet.Packet) error {
	key, err := c.keyOfPublish(p)
	if err != nil {
		return err
	}
	c.storeQueuelessSession()
	if p.QoS > 0 {
		if err := c.await((*outbox).mayPublish); err != nil {
			return err
		}
	}
	if p.QoS == 2 {
		sum := checksum(key, p.Payload)
		if earlier, open := c.received[p.ID]; open && p.Dup && earlier == sum && !c.out.wasRefused(p.ID) {
			c.out.repeatAnswer(p.ID)
			return nil
		}
		if err := c.noteReceived(p.ID, sum); err != nil {
			return err
		}
	}
	// A matching SUBSCRIBE that is in progress on this node must not miss the message.
	c.device.AwaitSubscribers(c.ctx, key)
	// Only a session that can be resumed needs the message to wait for its PUBREL.
	held := p.QoS == 2 && c.session.persistent
	accepted, err := c.acceptMessage(p, key, held)
	if err != nil {
		return err
	}
	var seq uint64
	if p.QoS > 0 {
		seq = c.out.expectConfirm(p, held)
	}
	var wait <-chan struct{}
	err = c.withChannel(func(ch *door.Channel) (err error) {
		wait, err = ch.Publish(&accepted, seq)
		return err
	})
	if err != nil {
		return c.toMQTTError(err)
	}
	if held {
		c.out.hold(hold{id: p.ID, seq: seq, message: accepted.Message()}, false) // stored until its PUBREL; false: not a trial retry
	}
	return c.awaitRoom(wait)
}

// awaitRoom applies back-pressure: it blocks the reader until wait, the result of Channel.Publish, is ready. nil means no wait.
func (c *conn) awaitRoom(wait <-chan struct{}) error {
	if wait == nil {
		return nil
	}
	c.flush()
	select {
	case <-wait:
		return nil
	case <-c.ctx.Done():
		return door.ErrGone
	}
}

// keyOfPublish returns the routing key of a PUBLISH, and resolves or records its topic alias.
func (c *conn) keyOfPublish(p *packet.Packet) (string, error) {
	property, aliased := p.Properties.Find(packet.TopicAlias)
	alias := uint16(property.Number)
	switch {
	case !aliased:
		return c.cfg.publishKey(p.Topic)
	case alias == 0 || alias > c.cfg.TopicAliases:
		return "", packet.Errorf(packet.InvalidAlias, "the topic alias %d is not from 1 to mqtt.topic_alias_maximum, %d", alias, c.cfg.TopicAliases)
	case p.Topic == "" && c.aliases[alias] == "":
		return "", packet.Errorf(packet.ProtocolError, "the topic alias %d has no topic yet", alias)
	case p.Topic == "":
		return c.aliases[alias], nil
	}
	key, err := c.cfg.publishKey(p.Topic)
	if c.aliases == nil {
		c.aliases = map[uint16]string{}
	}
	c.aliases[alias] = key
	return key, err
}

// acceptMessage converts a PUBLISH or a will, and has the door check it. A deferred message is stored in the session's state, and reaches
// its queues only when it is released.
func (c *conn) acceptMessage(p *packet.Packet, key string, deferred bool) (accepted door.AcceptedMessage, err error) {
	if err := c.client.CheckSize(uint64(len(p.Payload))); err != nil {
		return accepted, packet.Errorf(packet.TooLarge, "%v", err)
	}
	var e extras
	if c.out.check((*outbox).hasNoLocal) { // the option No Local needs the publisher's name in the message
		e.publisher = c.id
	}
	publish, claims, err := c.cfg.publishOf(p, key, e)
	if err != nil {
		return accepted, c.toMQTTError(err)
	}
	publish.Deferred, publish.Mandatory, publish.Retain = deferred, p.QoS > 0, c.retains(p, key)
	err = c.withChannel(func(ch *door.Channel) (err error) {
		if err := checkVisibleTopic(ch, publish); err != nil {
			return err
		}
		if accepted, err = ch.Accept(publish, claims); err != nil || !publish.Retain {
			return err
		}
		return ch.Check(&accepted) // a user who may not publish must not trigger the creation of the retained store
	})
	if err == nil && publish.Retain {
		err = c.device.EnsureRetainedTable(c.ctx)
	}
	if err != nil {
		return accepted, c.toMQTTError(err)
	}
	return accepted, nil
}

// checkVisibleTopic checks the publisher's permission for the topic that subscribers will see, if that differs from the routing key because asTopic
// replaces characters.
func checkVisibleTopic(ch *door.Channel, p door.Publish) error {
	if isTopic(p.Message.RoutingKey) {
		return nil
	}
	p.Message.RoutingKey = asTopic(p.Message.RoutingKey)
	shown, err := ch.Accept(p, door.CheckedProperties{})
	if err != nil {
		return err
	}
	return ch.Check(&shown)
}

// retains reports whether a message changes the retained message of its key. An empty key, or one with a zero byte, cannot be stored.
func (c *conn) retains(p *packet.Packet, key string) bool {
	return p.Retain && (!c.cfg.RetainsNothing || len(p.Payload) == 0) && key != "" && !strings.Contains(key, "\x00")
}

// checksum distinguishes a duplicate from a new message with the same packet identifier.
func checksum(key string, payload []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE([]byte(key+"\x00")), crc32.IEEETable, payload)
}

// releaseEarlier releases an earlier QoS 2 message, as its PUBREL would, if the client has reused its identifier for a new message.
func (c *conn) releaseEarlier(id uint16) error {
	if _, open := c.received[id]; !open {
		return nil
	}
	// A refusal is recorded by identifier, so the earlier message must be answered before the new one is registered.
	if err := c.await((*outbox).allAnswered); err != nil {
		return err
	}
	delete(c.received, id)
	if c.session.persistent && !c.out.wasRefused(id) {
		c.flush()
		c.device.Release(id, nil)
	}
	return nil
}

// noteReceived registers a QoS 2 message until its PUBREL. It fails if a client of MQTT 5 has too many unreleased messages. Blocking the
// reader instead would also block the PUBRELs.
func (c *conn) noteReceived(id uint16, sum uint32) error {
	if err := c.releaseEarlier(id); err != nil {
		return err
	}
	for _, refused := range c.out.takeRefused() {
		delete(c.received, refused)
	}
	if c.version == packet.V5 && len(c.received) >= receiveMaximum {
		return packet.Errorf(packet.ReceiveMaxExceeded, "the client has not released %d messages with QoS 2", receiveMaximum)
	}
	if c.received == nil {
		c.received = map[uint16]uint32{}
	}
	c.received[id] = sum
	return nil
}

// handlePubRel handles a PUBREL. In a persistent session, the message may have been received by another node.
func (c *conn) handlePubRel(id uint16) {
	_, known := c.received[id]
	delete(c.received, id)
	complete := &packet.Packet{Type: packet.PubComp, ID: id}
	if !c.session.persistent {
		if !known {
			complete.Reason = packet.UnknownID
		}
		c.out.send(complete)
		return
	}
	c.flush()
	c.device.Release(id, c.out.sendWhenStored(complete))
}
