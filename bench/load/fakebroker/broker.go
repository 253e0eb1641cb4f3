package fakebroker

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"
)

// Faults lists what the broker does wrong. Each number selects the publish at which the fault happens, counted from 1 over all connections.
// 0 means never.
type Faults struct {
	Lose         int // is confirmed and dropped
	Double       int // is delivered twice
	Refuse       int // is answered with basic.nack
	ConfirmTwice int // is confirmed a second time
	ConfirmAhead int // at this publish the one after it is confirmed too
	HangUp       int // at this publish the connection is closed, before the confirm
	Silent       int // from this publish on nothing is confirmed
	Pause        int // at this publish the connection is not served for PauseFor
	PauseFor     time.Duration
}

// Broker is a running fake broker.
type Broker struct {
	URI string

	faults   Faults
	listener net.Listener
	conns    sync.WaitGroup

	mu        sync.Mutex
	published int
	queue     []stored
	consumers map[*client]bool
	open      map[net.Conn]bool
}

// stored is a message. again is true if a consumer has had it before, and tag is that of its latest delivery.
type stored struct {
	body  []byte
	again bool
	tag   uint64
}

// client is the broker's side of one connection.
type client struct {
	b    *Broker
	conn net.Conn
	in   *bufio.Reader
	tag  uint64 // number of the latest publish
	sent uint64 // tag of the latest delivery

	mu sync.Mutex // serialises writes to conn

	noAck     bool
	settling  sync.Mutex
	unsettled []stored
}

// Start starts a broker. It stops when the test ends.
func Start(t testing.TB, faults Faults) *Broker {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &Broker{
		URI: "amqp://guest:guest@" + l.Addr().String(), faults: faults, listener: l,
		consumers: map[*client]bool{}, open: map[net.Conn]bool{},
	}
	b.conns.Go(b.accept)
	t.Cleanup(func() {
		_ = l.Close()
		b.mu.Lock()
		for c := range b.open {
			_ = c.Close()
		}
		b.mu.Unlock()
		b.conns.Wait()
	})
	return b
}

func (b *Broker) accept() {
	for {
		conn, err := b.listener.Accept()
		if err != nil {
			return
		}
		c := &client{b: b, conn: conn, in: bufio.NewReader(conn)}
		b.mu.Lock()
		b.open[conn] = true
		b.mu.Unlock()
		b.conns.Go(func() {
			c.serve()
			b.mu.Lock()
			delete(b.consumers, c)
			delete(b.open, conn)
			for _, m := range c.unsettled { // requeue the deliveries that were still in flight
				b.put(stored{body: m.body, again: true})
			}
			b.mu.Unlock()
			_ = conn.Close()
		})
	}
}

func (c *client) frame(kind byte, channel uint16, payload []byte) {
	out := append([]byte{kind, byte(channel >> 8), byte(channel)}, binary.BigEndian.AppendUint32(nil, uint32(len(payload)))...)
	out = append(append(out, payload...), 0xCE)
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.conn.Write(out) // a closed connection shows at the next read
}

func (c *client) method(channel uint16, class, id uint16, args ...byte) {
	p := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, class), id)
	c.frame(1, channel, append(p, args...))
}

func longlong(v uint64) []byte { return binary.BigEndian.AppendUint64(nil, v) }

func (c *client) next() (kind byte, channel uint16, payload []byte, err error) {
	var head [7]byte
	if _, err = io.ReadFull(c.in, head[:]); err != nil {
		return 0, 0, nil, err
	}
	payload = make([]byte, binary.BigEndian.Uint32(head[3:])+1)
	_, err = io.ReadFull(c.in, payload)
	return head[0], binary.BigEndian.Uint16(head[1:]), payload[:len(payload)-1], err
}

func (c *client) serve() {
	var greeting [8]byte
	if _, err := io.ReadFull(c.in, greeting[:]); err != nil {
		return
	}
	c.method(0, 10, 10, append([]byte{0, 9, 0, 0, 0, 0}, "\x00\x00\x00\x05PLAIN\x00\x00\x00\x05en_US"...)...)
	var body []byte
	left := uint64(0)
	for {
		kind, channel, p, err := c.next()
		if err != nil {
			return
		}
		switch {
		case kind == 1:
			if !c.onMethod(channel, binary.BigEndian.Uint16(p), binary.BigEndian.Uint16(p[2:]), p[4:]) {
				return
			}
		case kind == 2:
			left, body = binary.BigEndian.Uint64(p[4:]), nil
		case kind == 3:
			body = append(body, p...)
			left -= uint64(len(p))
			if left == 0 && !c.onPublish(body) {
				return
			}
		}
	}
}

// onMethod answers one AMQP method, given by its class and method IDs. It returns false to end the connection.
func (c *client) onMethod(channel, class, id uint16, args []byte) bool {
	switch [2]uint16{class, id} {
	case [2]uint16{10, 11}: // start-ok
		c.method(0, 10, 30, 0, 0, 0, 2, 0, 0, 0, 0) // tune: frames of 128 KiB
	case [2]uint16{10, 40}:
		c.method(0, 10, 41, 0)
	case [2]uint16{10, 50}:
		c.method(0, 10, 51)
		return false
	case [2]uint16{20, 10}:
		c.method(channel, 20, 11, 0, 0, 0, 0)
	case [2]uint16{20, 40}:
		c.method(channel, 20, 41)
	case [2]uint16{50, 10}: // queue.declare
		n := int(args[2])
		c.method(channel, 50, 11, append(append([]byte{byte(n)}, args[3:3+n]...), make([]byte, 8)...)...)
	case [2]uint16{50, 40}:
		c.b.dropUnsettled()
		c.method(channel, 50, 41, 0, 0, 0, 0)
	case [2]uint16{60, 10}:
		c.method(channel, 60, 11)
	case [2]uint16{60, 20}:
		c.method(channel, 60, 21, append([]byte{5}, "bench"...)...)
		queueEnd := 3 + int(args[2])
		c.noAck = args[queueEnd+1+int(args[queueEnd])]&2 != 0
		c.b.consume(c)
	case [2]uint16{60, 80}:
		c.acknowledge(binary.BigEndian.Uint64(args), args[8]&1 != 0)
	case [2]uint16{85, 10}:
		c.method(channel, 85, 11)
	}
	return true
}

func (b *Broker) consume(c *client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.consumers[c] = true
	for _, m := range b.queue {
		c.deliver(m)
	}
	b.queue = nil
}

// dropUnsettled answers the deletion of a queue. It drops what consumers have left unsettled, so that the next measurement does not get it. The
// other messages stay, because all names stand for the one queue, and a measurement may have filled it under another name.
func (b *Broker) dropUnsettled() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = slices.DeleteFunc(b.queue, func(m stored) bool { return m.again })
	for c := range b.consumers {
		c.settling.Lock()
		c.unsettled = nil
		c.settling.Unlock()
	}
}

func (c *client) acknowledge(tag uint64, multiple bool) {
	c.settling.Lock()
	defer c.settling.Unlock()
	for len(c.unsettled) > 0 && multiple && c.unsettled[0].tag < tag {
		c.unsettled = c.unsettled[1:]
	}
	if len(c.unsettled) > 0 && c.unsettled[0].tag == tag { // the measurements acknowledge in order
		c.unsettled = c.unsettled[1:]
	}
}

func (c *client) deliver(m stored) {
	c.sent++
	m.tag = c.sent
	if !c.noAck {
		c.settling.Lock()
		c.unsettled = append(c.unsettled, m)
		c.settling.Unlock()
	}
	var redelivered byte
	if m.again {
		redelivered = 1
	}
	args := append(append([]byte{5}, "bench"...), longlong(c.sent)...)
	c.method(1, 60, 60, append(args, redelivered, 0, 0)...)
	c.frame(2, 1, append(append([]byte{0, 60, 0, 0}, longlong(uint64(len(m.body)))...), 0, 0))
	c.frame(3, 1, m.body)
}

// onPublish stores and confirms a message, applying the configured faults. It returns false to end the connection.
func (c *client) onPublish(body []byte) bool {
	b, f := c.b, c.b.faults
	b.mu.Lock()
	defer b.mu.Unlock()
	b.published++
	c.tag++
	n := b.published
	if n == f.HangUp {
		return false
	}
	if n == f.Pause {
		<-time.After(f.PauseFor)
	}
	if n != f.Lose && n != f.Refuse {
		b.put(stored{body: body})
	}
	if n == f.Double {
		b.put(stored{body: body})
	}
	switch {
	case f.Silent != 0 && n >= f.Silent:
		return true
	case n == f.Refuse:
		c.method(1, 60, 120, append(longlong(c.tag), 0)...)
		return true
	case n == f.ConfirmAhead:
		c.method(1, 60, 80, append(longlong(c.tag+1000), 1)...)
		return true
	}
	c.method(1, 60, 80, append(longlong(c.tag), 0)...)
	if n == f.ConfirmTwice {
		c.method(1, 60, 80, append(longlong(c.tag), 0)...)
	}
	return true
}

// Published is the number of messages received.
func (b *Broker) Published() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.published
}

func (b *Broker) put(m stored) {
	for c := range b.consumers {
		c.deliver(m)
		return
	}
	b.queue = append(b.queue, m)
}
