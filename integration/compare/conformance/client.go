package conformance

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
)

// Methods of AMQP 0-9-1: the class in the upper half, the method in the lower.
const (
	connectionStartOK = 10<<16 | 11
	connectionTuneOK  = 10<<16 | 31
	connectionOpen    = 10<<16 | 40
	connectionClose   = 10<<16 | 50
	channelOpen       = 20<<16 | 10
	channelClose      = 20<<16 | 40
	channelCloseOK    = 20<<16 | 41
	exchangeDeclare   = 40<<16 | 10
	exchangeDelete    = 40<<16 | 20
	exchangeBind      = 40<<16 | 30
	exchangeUnbind    = 40<<16 | 40
	queueDeclare      = 50<<16 | 10
	queueBind         = 50<<16 | 20
	queuePurge        = 50<<16 | 30
	queueDelete       = 50<<16 | 40
	queueUnbind       = 50<<16 | 50
	basicQos          = 60<<16 | 10
	basicPublish      = 60<<16 | 40
	basicReturn       = 60<<16 | 50
	basicGet          = 60<<16 | 70
	basicGetOK        = 60<<16 | 71
	basicAck          = 60<<16 | 80
	basicRecover      = 60<<16 | 110
	basicNack         = 60<<16 | 120
	confirmSelect     = 85<<16 | 10
)

const answerTimeout = 30 * time.Second

// client is a connection with one channel in confirm mode. Client libraries cannot write every field type, and hide which
// properties are absent.
type client struct {
	conn net.Conn
	in   *bufio.Reader
	out  *bufio.Writer // flushed before each read
}

// reply is a method from the broker, with its content if it has any.
type reply struct {
	method           uint32
	args             []byte
	properties, body []byte
}

// closedError is the broker's close of the channel or the connection.
type closedError struct {
	connection bool
	code       uint16
	text       string
}

func (e *closedError) Error() string {
	return fmt.Sprintf("%d %s", e.code, strings.Join(strings.Fields(e.text), " ")) // Erlang breaks long lines
}

type longString string

func dial(address, vhost string) (*client, error) {
	conn, err := net.DialTimeout("tcp", address, answerTimeout)
	if err != nil {
		return nil, err
	}
	c := &client{conn, bufio.NewReader(conn), bufio.NewWriter(conn)}
	if _, err = conn.Write([]byte("AMQP\x00\x00\x09\x01")); err == nil {
		_, err = c.read()
	}
	if err == nil {
		_, err = c.call(connectionStartOK, door.Table{}, "PLAIN", longString("\x00guest\x00guest"), "en_US")
	}
	if err == nil {
		err = c.send(connectionTuneOK, uint16(1), uint32(131072), uint16(0))
	}
	if err == nil {
		_, err = c.call(connectionOpen, vhost, "", byte(0))
	}
	if err == nil {
		err = c.openChannel()
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("connect to %s: %w", address, err)
	}
	return c, nil
}

func (c *client) openChannel() error {
	_, err := c.call(channelOpen, "")
	if err == nil {
		_, err = c.call(confirmSelect, byte(0))
	}
	return err
}

func (c *client) close() {
	_, _ = c.call(connectionClose, uint16(200), "", uint32(0)) // the broker may have closed it
	_ = c.conn.Close()
}

func frame(kind byte, channel uint16, payload []byte) []byte {
	b := binary.BigEndian.AppendUint16([]byte{kind}, channel)
	return append(append(binary.BigEndian.AppendUint32(b, uint32(len(payload))), payload...), 0xce)
}

func (c *client) send(method uint32, args ...any) (err error) {
	b := binary.BigEndian.AppendUint32(nil, method)
	for _, arg := range args {
		switch v := arg.(type) {
		case string:
			b = append(append(b, byte(len(v))), v...)
		case longString:
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
		case door.Table:
			b, err = field.AppendTable(b, v)
		default:
			b, err = binary.Append(b, binary.BigEndian, v)
		}
		if err != nil {
			return err
		}
	}
	channel := uint16(1)
	if method>>16 == connectionOpen>>16 {
		channel = 0
	}
	_, err = c.out.Write(frame(1, channel, b))
	return err
}

func (c *client) sendContent(properties, body []byte) error {
	header := append(binary.BigEndian.AppendUint64([]byte{0, 60, 0, 0}, uint64(len(body))), properties...)
	frames := frame(2, 1, header)
	if len(body) > 0 {
		frames = append(frames, frame(3, 1, body)...)
	}
	_, err := c.out.Write(frames)
	return err
}

func (c *client) call(method uint32, args ...any) (reply, error) {
	if err := c.send(method, args...); err != nil {
		return reply{}, err
	}
	return c.read()
}

func (c *client) readFrame() ([]byte, error) {
	var head [7]byte
	_ = c.conn.SetDeadline(time.Now().Add(answerTimeout)) // the read reports a closed connection
	if err := c.out.Flush(); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return nil, err
	}
	payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
	_, err := io.ReadFull(c.in, payload)
	return payload[:len(payload)-1], err
}

// read returns the next method. A close is a *closedError.
func (c *client) read() (reply, error) {
	payload, err := c.readFrame()
	if err != nil {
		return reply{}, err
	}
	r := reply{method: binary.BigEndian.Uint32(payload), args: payload[4:]}
	switch r.method {
	case channelClose, connectionClose:
		text, _ := shortString(r.args[2:])
		return r, &closedError{r.method == connectionClose, binary.BigEndian.Uint16(r.args), text}
	case basicGetOK, basicReturn:
		header, err := c.readFrame()
		if err != nil {
			return r, err
		}
		r.properties = header[12:]
		if binary.BigEndian.Uint64(header[4:]) > 0 {
			r.body, err = c.readFrame() // bodies of scripts fit into a frame
		}
		return r, err
	}
	return r, nil
}

func shortString(b []byte) (text string, rest []byte) { return string(b[1 : 1+b[0]]), b[1+b[0]:] }
