package amqpclient

import (
	"time"
)

// ackLead is the head start that an acknowledgement gets before its channel is closed. RabbitMQ passes it to a queue on another node
// through a further process, but the end of the channel directly. If that arrives first, the queue delivers the messages again. No
// method of the protocol waits for an acknowledgement.
const ackLead = 25 * time.Millisecond

// noteAck records the time of an acknowledgement, so that Close can give it a head start of ackLead.
func (ch *Channel) noteAck() {
	if TakesResends(ch.conn.Server) { // Warren keeps the order
		return
	}
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.lastAck = time.Now()
	ch.conn.lastAck = ch.lastAck
}

// awaitAcks waits until ackLead has passed since the acknowledgement at *last, or the connection has ended. c.mu guards *last.
func (c *Conn) awaitAcks(last *time.Time) {
	c.mu.Lock()
	wait := time.Until(last.Add(ackLead))
	c.mu.Unlock()
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-c.done:
		}
	}
}
