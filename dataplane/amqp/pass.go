package amqp

import (
	"bufio"
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"sync"
	"time"

	"warren/dataplane/amqp/codec"
	"warren/dataplane/door"
)

// A connection that is passed through to another broker (adoption.md, Passing through).

// passGrace is how long a client that is passed through has to answer connection.close. All other clients of its virtual host may be waiting.
const passGrace = 500 * time.Millisecond

// Prefixes of the consumer tags in cancellations that stand in for a request to a withheld queue.
const (
	forConsume = "\x00c"
	forGet     = "\x00g"
)

// absentQueues are names that no client can declare, by the request to a withheld queue that their passive declaration stands in for.
var absentQueues = map[uint32]string{codec.IDQueueDelete: "amq.warren.no-delete", codec.IDQueuePurge: "amq.warren.no-purge"}

// lane is one direction of a passage. After connection.close it carries only close-ok.
type lane struct {
	mu     sync.Mutex
	w      *bufio.Writer
	closed bool
}

func (l *lane) send(p codec.Packet, flush bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := p.Method()
	if l.closed && id != codec.IDConnectionCloseOk {
		return nil
	}
	l.closed = id == codec.IDConnectionClose || id == codec.IDConnectionCloseOk
	head := codec.OpenFrame(l.w.AvailableBuffer(), p.Type, p.Channel)
	binary.BigEndian.PutUint32(head[3:], uint32(len(p.Body)))
	_, _ = l.w.Write(head) // the writer keeps its first error
	_, _ = l.w.Write(p.Body)
	if err := l.w.WriteByte(codec.FrameEnd); err != nil || !flush && !l.closed {
		return err
	}
	return l.w.Flush()
}

// passage joins a client and the other broker.
type passage struct {
	*conn
	toClient, toFar lane
	declared        map[uint16]string // by channel: what an empty name of a queue means
}

// pass carries frames both ways until either end closes, or the connection is failed. If the other broker answers, it has carried out all
// that it was sent when pass returns.
func (c *conn) pass() {
	c.client.Note("connection passed through", "user", c.info.User.Name, "vhost", c.info.VHost, "to", c.far.RemoteAddr().String())
	p := &passage{conn: c, declared: map[uint16]string{}}
	p.toClient.w, p.toFar.w = bufio.NewWriterSize(c.nc, readSize), bufio.NewWriterSize(c.far, readSize)
	var both sync.WaitGroup
	ended := make(chan struct{}, 2)
	both.Go(func() { p.fromFar(); ended <- struct{}{} })
	both.Go(func() {
		p.fromClient()
		ended <- struct{}{}
		_ = p.toFar.send(codec.PacketOf(0, &codec.ConnectionClose{ReplyCode: 200, ReplyText: "the client has disconnected"}), true) // fromFar notices a failure
	})
	select {
	case <-ended:
	case <-c.stopping:
	}
	// These fail only on connections that are closed anyway.
	_ = c.far.SetDeadline(time.Now().Add(c.limits.CloseTimeout))
	_ = c.nc.SetWriteDeadline(time.Now().Add(c.limits.CloseTimeout))
	_ = c.nc.SetReadDeadline(time.Now().Add(passGrace))
	if failure := c.failed(); failure != nil {
		_ = c.nc.SetWriteDeadline(time.Now().Add(passGrace))
		_ = p.toClient.send(codec.PacketOf(0, closeMethod(failure)), true)
	}
	both.Wait()
}

func (p *passage) fromClient() {
	for {
		next, err := codec.ReadPacket(&p.fr)
		if err == nil && len(p.client.Ticket.Withheld) > 0 {
			next, err = p.withhold(next)
		}
		if err != nil || next.Method() == codec.IDConnectionCloseOk && p.failed() != nil {
			return
		}
		if p.toFar.send(next, p.fr.In.Buffered() == 0) != nil || next.Method() == codec.IDConnectionCloseOk {
			return
		}
	}
}

// fromFar reads on when the client is gone: the other broker's close-ok says that it is done with the connection.
func (p *passage) fromFar() {
	for {
		next, err := codec.ReadPacket(&p.far.fr)
		if err != nil {
			_ = p.toClient.send(codec.PacketOf(0, closeMethod(door.Errorf(door.ConnectionForced, "the connection to the old cluster was lost"))), true)
			return
		}
		last := next.Method() == codec.IDConnectionCloseOk
		if last && p.failed() != nil {
			return
		}
		_ = p.toClient.send(answerWithheld(next), p.far.fr.In.Buffered() == 0) // fromClient notices a failure
		if last {
			return
		}
	}
}

// withhold turns a request for messages of a withheld queue into the cancellation of a consumer that does not exist. The other broker answers
// that in its turn among the channel's other frames, which an answer from here could cut in two. A purge or deletion becomes a request that
// closes the channel there.
func (p *passage) withhold(next codec.Packet) (codec.Packet, error) {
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
		if d, purge := (codec.QueueDelete{}), (codec.QueuePurge{}); next.Is(&d) && withheld(d.Queue) || next.Is(&purge) && withheld(purge.Queue) {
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

// answerWithheld turns the answer to what withhold sent into the one that the client waits for.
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

// refuseWithheld gives a channel.close that withhold has provoked its true reason.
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
