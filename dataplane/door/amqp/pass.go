package amqp

import (
	"bufio"
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// This file relays a client's frames to the old cluster during an adoption, the move of a virtual host from RabbitMQ to Warren, while the
// old cluster still serves the virtual host (adoption.md, Passing through). conn.upstream is the connection to the old cluster. A withheld
// queue is one that is being moved, and gives clients no messages.

// passGrace is how long a client that is passed through has to answer connection.close. It is short because all other clients of the
// virtual host may be waiting.
const passGrace = 500 * time.Millisecond

// Prefixes of the consumer tags in cancellations that stand in for a request to a withheld queue. For example, withhold turns a basic.get
// into a basic.cancel with the tag forGet, and answerWithheld turns the old cluster's cancel-ok with that tag into get-empty.
const (
	forConsume = "\x00c"
	forGet     = "\x00g"
)

// absentQueues maps the deletion and the purge of a withheld queue to the names of queues that no client can declare. withhold
// declares such a name passively, so that the old cluster closes the channel.
var absentQueues = map[uint32]string{codec.IDQueueDelete: "amq.warren.no-delete", codec.IDQueuePurge: "amq.warren.no-purge"}

// relayWriter writes the frames of one direction of a relay. After connection.close it lets only close-ok through.
type relayWriter struct {
	mu     sync.Mutex
	w      *bufio.Writer
	closed bool
}

// send writes one frame, or drops it if this direction is closed. It flushes if asked to, and always after connection.close or close-ok.
func (l *relayWriter) send(p codec.Packet, flush bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := p.Method()
	if l.closed && id != codec.IDConnectionCloseOk {
		return nil
	}
	l.closed = id == codec.IDConnectionClose || id == codec.IDConnectionCloseOk
	head := codec.OpenFrame(l.w.AvailableBuffer(), p.Type, p.Channel)
	binary.BigEndian.PutUint32(head[3:], uint32(len(p.Body))) // the payload's size follows the frame's type and channel
	_, _ = l.w.Write(head)                                    // the writer keeps its first error
	_, _ = l.w.Write(p.Body)
	if err := l.w.WriteByte(codec.FrameEnd); err != nil || !(flush || l.closed) {
		return err
	}
	return l.w.Flush()
}

// relay relays frames between a client and the old cluster.
type relay struct {
	*conn
	toClient, toOld relayWriter
	declared        map[uint16]string // the queue that each channel declared last, which an empty queue name stands for
}

// passThrough relays frames in both directions until either end closes, or the connection is failed. Unless the old cluster has stopped
// answering, it has processed all relayed frames when passThrough returns.
func (c *conn) passThrough() {
	c.client.LogEvent("connection passed through", "user", c.info.User.Name, "vhost", c.info.VHost, "to", c.upstream.RemoteAddr().String())
	p := &relay{conn: c, declared: map[uint16]string{}}
	p.toClient.w, p.toOld.w = bufio.NewWriterSize(c.nc, readSize), bufio.NewWriterSize(c.upstream, readSize)
	var both sync.WaitGroup
	ended := make(chan struct{}, 2)
	both.Go(func() { p.fromOld(); ended <- struct{}{} })
	both.Go(func() {
		p.fromClient()
		ended <- struct{}{}
		_ = p.toOld.send(codec.PacketOf(0, &codec.ConnectionClose{ReplyCode: 200, ReplyText: "the client has disconnected"}), true) // fromOld notices a failure
	})
	select {
	case <-ended:
	case <-c.stopping:
	}
	// These fail only on connections that are closed anyway.
	_ = c.upstream.SetDeadline(time.Now().Add(c.limits.CloseTimeout))
	_ = c.nc.SetWriteDeadline(time.Now().Add(c.limits.CloseTimeout))
	_ = c.nc.SetReadDeadline(time.Now().Add(passGrace))
	if failure := c.failed(); failure != nil {
		_ = c.nc.SetWriteDeadline(time.Now().Add(passGrace))
		_ = p.toClient.send(codec.PacketOf(0, closeMethod(failure)), true)
	}
	both.Wait()
}

// fromClient forwards the client's frames to the old cluster until the client's close-ok or an error. The answer to a
// connection.close that this node has sent itself is not forwarded.
func (p *relay) fromClient() {
	for {
		next, err := codec.ReadPacket(&p.fr)
		if err == nil && len(p.client.Ticket.Withheld) > 0 {
			next, err = p.withhold(next)
		}
		if err != nil || next.Method() == codec.IDConnectionCloseOk && p.failed() != nil {
			return
		}
		if p.toOld.send(next, p.fr.In.Buffered() == 0) != nil || next.Method() == codec.IDConnectionCloseOk {
			return
		}
	}
}

// fromOld forwards the old cluster's frames to the client. It reads on when the client is gone, because only the old cluster's
// close-ok proves that it is done with the connection. If the old cluster is lost, the client is closed with 320.
func (p *relay) fromOld() {
	for {
		next, err := codec.ReadPacket(&p.upstream.fr)
		if err != nil {
			_ = p.toClient.send(codec.PacketOf(0, closeMethod(door.Errorf(door.ConnectionForced, "the connection to the old cluster was lost"))), true)
			return
		}
		last := next.Method() == codec.IDConnectionCloseOk
		if last && p.failed() != nil { // this node has closed the client itself, so the client expects no close-ok
			return
		}
		_ = p.toClient.send(answerWithheld(next), p.upstream.fr.In.Buffered() == 0) // fromClient notices a failure
		if last {
			return
		}
	}
}

// withhold rewrites a client's request that concerns a withheld queue, and returns other frames unchanged.
//
// basic.get and basic.consume become the cancellation of a consumer that does not exist, whose answer answerWithheld translates
// back. This node cannot answer by itself, because its answer could land amid the frames of a message from the old cluster. A
// purge or a deletion becomes a request that makes the old cluster close the channel.
func (p *relay) withhold(next codec.Packet) (codec.Packet, error) {
	withheld := func(queue string) bool {
		if queue == "" {
			queue = p.declared[next.Channel]
		}
		return p.client.Ticket.Withholds(door.CleanName(queue))
	}
	switch next.Method() {
	case codec.IDQueueDeclare:
		if m := (codec.QueueDeclare{}); next.Is(&m) {
			p.declared[next.Channel] = m.Queue
		}
	case codec.IDQueueDelete, codec.IDQueuePurge:
		d, purge := codec.QueueDelete{}, codec.QueuePurge{}
		deletes := next.Is(&d) && withheld(d.Queue)
		purges := next.Is(&purge) && withheld(purge.Queue)
		if deletes || purges {
			return codec.PacketOf(next.Channel, &codec.QueueDeclare{Queue: absentQueues[next.Method()], Passive: true}), nil
		}
	case codec.IDBasicGet:
		if m := (codec.BasicGet{}); next.Is(&m) && withheld(m.Queue) {
			return codec.PacketOf(next.Channel, &codec.BasicCancel{ConsumerTag: forGet}), nil
		}
	case codec.IDBasicConsume:
		if m := (codec.BasicConsume{}); next.Is(&m) && withheld(m.Queue) {
			if len(forConsume+m.ConsumerTag) > math.MaxUint8 {
				return next, errors.New("the consumer tag is too long while the queue is moving; use a shorter tag")
			}
			return codec.PacketOf(next.Channel, &codec.BasicCancel{ConsumerTag: forConsume + m.ConsumerTag, NoWait: m.NoWait}), nil
		}
	}
	return next, nil
}

// answerWithheld translates the old cluster's answer to a request that withhold has rewritten into the answer that the client
// waits for: get-empty, consume-ok or a refusal. Other frames are returned unchanged.
func answerWithheld(next codec.Packet) codec.Packet {
	if next.Method() == codec.IDChannelClose {
		return refuseWithheld(next)
	}
	if next.Method() != codec.IDBasicCancelOk {
		return next
	}
	var m codec.BasicCancelOk
	if next.Is(&m) && m.ConsumerTag == forGet {
		return codec.PacketOf(next.Channel, &codec.BasicGetEmpty{})
	}
	if tag, ok := strings.CutPrefix(m.ConsumerTag, forConsume); ok {
		return codec.PacketOf(next.Channel, &codec.BasicConsumeOk{ConsumerTag: consumerTag(tag)})
	}
	return next
}

// refuseWithheld replaces a channel.close that withhold has provoked by one that says that the queue is moving. Such a close is
// recognised by the name from absentQueues, which the old cluster repeats in its text.
func refuseWithheld(next codec.Packet) codec.Packet {
	var m codec.ChannelClose
	for request, name := range absentQueues {
		if next.Is(&m) && strings.Contains(m.ReplyText, name) {
			why := closeMethod(door.QueueIsMoving())
			return codec.PacketOf(next.Channel, &codec.ChannelClose{
				ReplyCode: why.ReplyCode, ReplyText: why.ReplyText, ClassId: uint16(request >> 16), MethodId: uint16(request),
			})
		}
	}
	return next
}
