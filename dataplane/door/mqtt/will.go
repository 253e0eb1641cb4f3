package mqtt

import (
	"slices"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/message/property"
)

// will is the message that is published if the connection ends abnormally. It is stored in the replicated session state (door.Device), so
// that it survives this node.
type will struct {
	message door.AcceptedMessage
	delay   time.Duration
	retain  bool
}

// storeWill stores the will of a CONNECT, which may be nil. As in RabbitMQ, a client whose will cannot be published is still admitted.
func (c *conn) storeWill(p *packet.Packet) error {
	if p == nil {
		return nil
	}
	w := &will{delay: time.Duration(p.Properties.Number(packet.WillDelay, 0)) * time.Second}
	key, err := c.cfg.publishKey(p.Topic)
	if err == nil {
		w.message, err = c.acceptMessage(p, key, true) // deferred: it is routed only when released
	}
	if err == nil {
		err = c.mayPublish(w)
	}
	hopeless := []packet.Reason{packet.NotAuthorized, packet.InvalidTopic, packet.TooLarge}
	if err != nil && slices.Contains(hopeless, c.toMQTTError(err).Reason) {
		c.client.Log.Warn("will has no effect", "client_id", c.id, "error", err)
		return nil
	}
	if err != nil {
		return err
	}
	c.will, w.retain = w, c.retains(p, key)
	return c.device.KeepWill(c.ctx, w.message.Message(), w.retain, c.willDelay())
}

// restampWill stores the will again if the node adds timestamps to messages, so that its timestamp says when the client left, not when it
// connected.
func (c *conn) restampWill() {
	if c.client.Limits().Stamp == nil {
		return
	}
	m := c.will.message.Message()
	e := property.Edit(m.Properties)
	e.Delete(property.Timestamp)
	e.DeleteHeader(property.HeaderTimestamp)
	unstamped, err := e.Bytes()
	if err == nil {
		ctx, cancel := c.cleanupContext()
		defer cancel()
		m.Properties = c.channel.ApplyStamps(unstamped)
		err = c.device.KeepWill(ctx, m, c.will.retain, c.willDelay())
	}
	if err != nil {
		c.client.Log.Info("will keeps the time of its CONNECT", "client_id", c.id, "reason", err)
	}
}

// willDelay returns the will's delay, but at most the session's expiry.
func (c *conn) willDelay() time.Duration { return min(c.will.delay, c.session.lifetime()) }

// mayPublish returns the error that publishing the will would cause now, such as a missing permission.
func (c *conn) mayPublish(w *will) error {
	return c.withChannel(func(ch *door.Channel) error { return ch.Check(&w.message) })
}

func (c *conn) dropWill() {
	if c.will != nil {
		c.will = nil
		c.device.DropWill()
	}
}

// sendWill publishes the will, after its delay, when a connection ends without having withdrawn it.
func (c *conn) sendWill() {
	if c.will == nil || !c.open || c.client.Ticket.Sealed() { // a sealed cluster sends the client to another site, so the client is not gone
		c.dropWill()
		return
	}
	if err := c.mayPublish(c.will); err != nil {
		c.client.Log.Warn("will dropped", "client_id", c.id, "error", err)
		c.dropWill()
		return
	}
	c.restampWill()
	c.device.SendWill(c.willDelay(), c.client.IsShuttingDown())
}
