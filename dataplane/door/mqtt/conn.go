package mqtt

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

const (
	// readSize is the size of the read buffer. It is small because most clients are idle. A larger packet is read straight into its own
	// memory.
	readSize = 1024
	// smallPacket is the largest packet whose memory is allocated before its bytes have arrived.
	smallPacket = 4096
	// maxControl bounds every packet but PUBLISH and CONNECT, in bytes.
	maxControl = 256 << 10
)

// Attach implements door.Protocol.
func (cfg *Config) Attach(client *door.Client) door.Conn {
	c := &conn{cfg: cfg, client: client, ctx: client.Context, version: packet.V311}
	// The outbox starts paused, because no message may be sent before the CONNACK.
	c.out.conn, c.out.changed, c.out.paused = c, make(chan struct{}, 1), true
	client.Held.OnStall(c.out.parkWaitingMessages)
	return c
}

// conn is one MQTT connection. The goroutine of Serve is its reader. It reaches the broker through channel, for publishing and consuming,
// and through device, for the session's state.
type conn struct {
	cfg    *Config
	client *door.Client
	ctx    context.Context
	out    outbox

	// These do not change after the login.
	version  packet.Version
	id       string
	bridge   bool // the client is a broker, so its subscriptions get No Local and Retain As Published
	maxSize  int  // the largest packet that the client accepts
	channel  *door.Channel
	device   door.Device
	settings door.Table // the details of the login that operators see

	// Only the reader uses these fields.
	in          *bufio.Reader
	session     session
	will        *will
	idleTimeout time.Duration     // the client counts as gone after this time without input; 0: never
	aliases     map[uint16]string // the topic aliases that the client has assigned
	// received holds the checksum of each QoS 2 message whose PUBREL has not arrived, by packet identifier.
	received map[uint16]uint32

	// Only the writer uses outgoingAliases, the topic aliases that it has assigned.
	outgoingAliases map[string]uint16

	// calls serialises the calls of channel, and guards channelClosed.
	calls         sync.Mutex
	channelClosed bool

	mu        sync.Mutex
	open      bool // the CONNECT was accepted
	takenOver bool // a newer connection has claimed the client identifier
	failure   *packet.Error
	timer     *time.Timer // limits a takeover, or the wait for the client to close its socket

	cancelLoginTimeout context.CancelFunc // stops the login timeout; only the reader uses it
}

// Serve implements door.Conn.
func (c *conn) Serve() {
	if err := onFreshStack(c.client.Handshake); err != nil {
		c.logRefusal(err)
		return
	}
	c.startLoginTimeout()
	defer c.stopLoginTimeout()
	c.finish(c.read())
}

// read reads and dispatches packets until the connection ends.
func (c *conn) read() error {
	c.in = bufio.NewReaderSize(c, readSize)
	for c.ctx.Err() == nil {
		head, err := packet.ReadHead(c.in)
		if err != nil {
			return err
		}
		body, err := c.readBody(c.in, head)
		if err != nil {
			return err
		}
		if err := c.dispatchPacket(head, body); err != nil {
			return err
		}
	}
	return door.ErrGone
}

// dispatchPacket dispatches one undecoded packet. CONNECT and SUBSCRIBE need a deep stack, so they run through onFreshStack: a client may send
// nothing else for days.
func (c *conn) dispatchPacket(head packet.Head, body []byte) error {
	switch head.Type {
	case packet.Connect:
		return onFreshStack(func() error { return c.decodeAndHandle(head, body) })
	case packet.Subscribe:
		p, err := packet.Decode(head, body, c.version)
		if err != nil {
			return err
		}
		defer c.blockMatchingPublishes(p.Filters)()
		return onFreshStack(func() error { return c.handlePacket(&p) })
	}
	return c.decodeAndHandle(head, body)
}

// onFreshStack runs f on another goroutine, and waits for it. Otherwise the reader would keep the largest stack that it has ever needed.
func onFreshStack(f func() error) (err error) {
	var running sync.WaitGroup
	running.Go(func() { err = f() })
	running.Wait()
	return err
}

// decodeAndHandle decodes a packet, and passes a CONNECT to connect and any other packet to handlePacket.
func (c *conn) decodeAndHandle(head packet.Head, body []byte) error {
	p, err := packet.Decode(head, body, c.version)
	switch {
	case head.Type == packet.Connect:
		return c.connect(&p, err)
	case err != nil:
		return err
	}
	if err := c.handlePacket(&p); err != nil {
		return err
	}
	c.clearOwedMarksIfAcked()
	return nil
}

// checkHead refuses a packet before its body is read.
func (c *conn) checkHead(h packet.Head) error {
	limit, setting := min(c.cfg.MaxPacket, maxControl), "the limit of such packets"
	switch first := c.channel == nil; {
	case first != (h.Type == packet.Connect):
		return packet.Errorf(packet.ProtocolError, "the client has sent %v; the first packet, and only that, must be CONNECT", h.Type)
	case first:
		limit, setting = c.cfg.MaxConnect, "mqtt.max_packet_size_unauthenticated"
	case h.Type == packet.Publish:
		limit, setting = c.maxPacket(), "mqtt.max_packet_size_authenticated or max_message_size"
	}
	if h.Size > limit { // as in RabbitMQ, the packet's first bytes with its type and length do not count
		return packet.Errorf(packet.TooLarge, "%v has %d bytes, more than %s allows (%d)", h.Type, h.Size, setting, limit)
	}
	return nil
}

// maxPacket returns the size of the largest packet that the client may send.
func (c *conn) maxPacket() int {
	const around = packet.MaxProperties + 1024 // the size of a PUBLISH without its payload
	return int(min(int64(c.cfg.MaxPacket), c.client.Limits().MaxMessageSize+around))
}

// readBody reads the rest of a packet. For a PUBLISH it first waits until no resource alarm blocks publishers.
func (c *conn) readBody(in io.Reader, h packet.Head) (body []byte, err error) {
	if err := c.checkHead(h); err != nil {
		return nil, err
	}
	if h.Type == packet.Publish {
		if err := c.client.AwaitAdmission(); err != nil {
			return nil, err
		}
	}
	if h.Size <= smallPacket {
		body = make([]byte, h.Size)
		_, err = io.ReadFull(in, body)
		return body, err
	}
	if h.Type != packet.Publish { // Bodies.Read could wait for an alarm, which must block only publishes
		var b bytes.Buffer
		_, err = io.CopyN(&b, in, int64(h.Size))
		return b.Bytes(), err
	}
	return c.client.Bodies.Read(in, int64(h.Size))
}

// Read fills the reader's buffer, after flushing the batched work because the read may block. Its timeout covers only the wait for the
// client, not the time in which the reader is blocked. A connection that was taken over is read only while packets keep arriving, so that
// the client's last messages and its DISCONNECT are not lost.
func (c *conn) Read(b []byte) (int, error) {
	c.flush()
	c.mu.Lock()
	idleTimeout := c.idleTimeout
	if c.takenOver {
		idleTimeout = takeoverReadGap
	}
	if idleTimeout > 0 {
		_ = c.client.Socket.SetReadDeadline(time.Now().Add(idleTimeout)) // on a closed socket the read fails too
	}
	c.mu.Unlock()
	if c.ctx.Err() != nil {
		return 0, door.ErrGone
	}
	return c.client.Read(b)
}

// handlePacket executes a decoded packet of a client that has logged in. It first waits for room in the outbox, which slows down a client that
// does not read its replies.
func (c *conn) handlePacket(p *packet.Packet) error {
	if err := c.await((*outbox).hasRoom); err != nil {
		return err
	}
	if err := c.finishPendingTakeover(p); err != nil {
		return err
	}
	switch p.Type {
	case packet.Publish:
		return c.publish(p)
	case packet.PubRel:
		c.handlePubRel(p.ID)
	case packet.PubAck, packet.PubRec, packet.PubComp:
		c.settle(c.out.handleAck(p))
	case packet.Subscribe:
		return c.subscribe(p)
	case packet.Unsubscribe:
		return c.unsubscribe(p)
	case packet.PingReq:
		c.storeQueuelessSession()
		c.out.send(&packet.Packet{Type: packet.PingResp})
	case packet.Disconnect:
		return c.disconnect(p)
	default:
		return packet.Errorf(packet.ProtocolError, "a client must not send %v here", p.Type)
	}
	return nil
}

// withChannel runs f with exclusive use of the channel. It returns door.ErrGone if the channel is closed.
func (c *conn) withChannel(f func(*door.Channel) error) error {
	c.calls.Lock()
	defer c.calls.Unlock()
	if c.channelClosed || c.channel == nil {
		return door.ErrGone
	}
	return f(c.channel)
}

// flushAndCall is like withChannel, for a request that waits for the broker. It first flushes the batched work.
func (c *conn) flushAndCall(f func(*door.Channel) error) error {
	c.flush()
	return c.withChannel(f)
}

// flush passes the channel's batched publishes and acknowledgements on to the broker.
func (c *conn) flush() {
	_ = c.withChannel(func(ch *door.Channel) error { // a closed channel has nothing to flush
		ch.Flush()
		return nil
	})
}

// await blocks the reader until ok returns true. ok is called under the outbox's lock whenever the outbox has changed.
func (c *conn) await(ok func(*outbox) bool) error {
	for !c.out.check(ok) {
		c.flush()
		select {
		case <-c.out.changed:
		case <-c.ctx.Done():
			return door.ErrGone
		}
	}
	return nil
}

// Blocked implements door.Conn. MQTT has no packet for it, so it only flushes the earlier work, which must not wait for the alarm.
func (c *conn) Blocked(string) { c.flush() }
