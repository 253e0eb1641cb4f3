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
var absentQueues = map[uint32]string{idQueueDelete: "amq.warren.no-delete", idQueuePurge: "amq.warren.no-purge"}

// packet is a frame with its payload, which is good until the next one is read.
type packet struct {
	frame
	body []byte
}

func readPacket(r *frameReader) (p packet, err error) {
	if p.frame, err = r.next(); err == nil {
		p.body, err = r.payload(p.frame)
	}
	return p, err
}

func packetOf(channel uint16, m method) packet {
	return packet{frame{typ: frameMethod, channel: channel}, m.append(nil)}
}

// method is the number of the packet's method; 0 if it has none.
func (p packet) method() uint32 {
	if p.typ != frameMethod || len(p.body) < 4 {
		return 0
	}
	return binary.BigEndian.Uint32(p.body)
}

// is decodes the packet into m if it is such a method.
func (p packet) is(m method) bool {
	if p.method() != m.id() {
		return false
	}
	d := decoder{b: p.body[4:]}
	m.decode(&d)
	return d.err == nil
}

// lane is one direction of a passage. After connection.close it carries only close-ok.
type lane struct {
	mu     sync.Mutex
	w      *bufio.Writer
	closed bool
}

func (l *lane) send(p packet, flush bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := p.method()
	if l.closed && id != idConnectionCloseOk {
		return nil
	}
	l.closed = id == idConnectionClose || id == idConnectionCloseOk
	head := openFrame(l.w.AvailableBuffer(), p.typ, p.channel)
	binary.BigEndian.PutUint32(head[3:], uint32(len(p.body)))
	_, _ = l.w.Write(head) // the writer keeps its first error
	_, _ = l.w.Write(p.body)
	if err := l.w.WriteByte(frameEnd); err != nil || !flush && !l.closed {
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
		_ = p.toFar.send(packetOf(0, &connectionClose{ReplyCode: 200, ReplyText: "the client has disconnected"}), true) // fromFar notices a failure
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
		_ = p.toClient.send(packetOf(0, closeMethod(failure)), true)
	}
	both.Wait()
}

func (p *passage) fromClient() {
	for {
		next, err := readPacket(&p.fr)
		if err == nil && len(p.client.Ticket.Withheld) > 0 {
			next, err = p.withhold(next)
		}
		if err != nil || next.method() == idConnectionCloseOk && p.failed() != nil {
			return
		}
		if p.toFar.send(next, p.fr.br.Buffered() == 0) != nil || next.method() == idConnectionCloseOk {
			return
		}
	}
}

// fromFar reads on when the client is gone: the other broker's close-ok says that it is done with the connection.
func (p *passage) fromFar() {
	for {
		next, err := readPacket(&p.far.fr)
		if err != nil {
			_ = p.toClient.send(packetOf(0, closeMethod(Errorf(ConnectionForced, "the connection to the old cluster was lost"))), true)
			return
		}
		last := next.method() == idConnectionCloseOk
		if last && p.failed() != nil {
			return
		}
		if _ = p.toClient.send(answerWithheld(next), p.far.fr.br.Buffered() == 0); last { // fromClient notices a failure
			return
		}
	}
}

// withhold turns a request for messages of a withheld queue into the cancellation of a consumer that does not exist. The other broker answers
// that in its turn among the channel's other frames, which an answer from here could cut in two. A purge or deletion becomes a request that
// closes the channel there.
func (p *passage) withhold(next packet) (packet, error) {
	withheld := func(queue string) bool {
		if queue == "" {
			queue = p.declared[next.channel]
		}
		return p.client.Ticket.Withholds(door.CleanName(queue))
	}
	switch next.method() {
	case idQueueDeclare:
		if m := (queueDeclare{}); next.is(&m) {
			p.declared[next.channel] = m.Queue
		}
	case idQueueDelete, idQueuePurge:
		if d, purge := (queueDelete{}), (queuePurge{}); next.is(&d) && withheld(d.Queue) || next.is(&purge) && withheld(purge.Queue) {
			return packetOf(next.channel, &queueDeclare{Queue: absentQueues[next.method()], Passive: true}), nil
		}
	case idBasicGet:
		if m := (basicGet{}); next.is(&m) && withheld(m.Queue) {
			return packetOf(next.channel, &basicCancel{ConsumerTag: forGet}), nil
		}
	case idBasicConsume:
		if m := (basicConsume{}); next.is(&m) && withheld(m.Queue) {
			if len(forConsume+m.ConsumerTag) > math.MaxUint8 {
				return next, errors.New("the consumer tag is too long while the queue is moving; use a shorter tag")
			}
			return packetOf(next.channel, &basicCancel{ConsumerTag: forConsume + m.ConsumerTag, NoWait: m.NoWait}), nil
		}
	}
	return next, nil
}

// answerWithheld turns the answer to what withhold sent into the one that the client waits for.
func answerWithheld(next packet) packet {
	if next.method() == idChannelClose {
		return refuseWithheld(next)
	}
	if next.method() != idBasicCancelOk {
		return next
	}
	var m basicCancelOk
	if next.is(&m) && m.ConsumerTag == forGet {
		return packetOf(next.channel, &basicGetEmpty{})
	}
	if tag, ok := strings.CutPrefix(m.ConsumerTag, forConsume); ok {
		return packetOf(next.channel, &basicConsumeOk{ConsumerTag: consumerTag(tag)})
	}
	return next
}

// refuseWithheld gives a channel.close that withhold has provoked its true reason.
func refuseWithheld(next packet) packet {
	var m channelClose
	for request, name := range absentQueues {
		if next.is(&m) && strings.Contains(m.ReplyText, name) {
			why := closeMethod(door.QueueIsMoving())
			return packetOf(next.channel, &channelClose{
				ReplyCode: why.ReplyCode, ReplyText: why.ReplyText, ClassId: uint16(request >> 16), MethodId: uint16(request),
			})
		}
	}
	return next
}
