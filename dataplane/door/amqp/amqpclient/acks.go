package amqpclient

import (
	"time"
)

// ackHeadStart is the head start that an acknowledgement gets before its channel is closed. RabbitMQ relays an acknowledgement to a queue on
// another node through an extra process, but reports the end of the channel directly. If the end arrives first, the queue delivers the
// messages again. The protocol has no way to wait until an acknowledgement is processed.
const ackHeadStart = 25 * time.Millisecond

// noteAck records the time of an acknowledgement, so that Close can give it a head start of ackHeadStart.
func (ch *Channel) noteAck() {
	if SupportsResends(ch.conn.ServerProperties) { // a Warren broker keeps them in order
		return
	}
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.lastAck = time.Now()
	ch.conn.lastAck = ch.lastAck
}

// awaitAckHeadStart waits until ackHeadStart has passed since the acknowledgement at *last, or the connection has ended. c.mu guards *last.
func (c *Conn) awaitAckHeadStart(last *time.Time) {
	c.mu.Lock()
	wait := time.Until(last.Add(ackHeadStart))
	c.mu.Unlock()
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-c.done:
		}
	}
}
