package amqp10

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/amqp10wire"
)

// Config holds a node's settings for AMQP 1.0.
type Config struct {
	Node, Platform string
	ClusterName    func() string
	// Mechanisms lists the configured auth_mechanisms. Only PLAIN and EXTERNAL apply to AMQP 1.0.
	Mechanisms []string
	// Anonymous holds the credentials for a client that names no user. If its Username is empty, such clients are refused.
	Anonymous    door.Credentials
	DefaultVHost string
	FrameMax     uint32
	ChannelMax   uint16
	// Heartbeat is the idle timeout that is announced to clients; 0 or less turns it off.
	Heartbeat time.Duration
	Convert   convert.Options
}

// TakeOver serves a connection on another protocol's port. read holds the bytes that the other protocol has already read. TakeOver returns
// nil unless they begin with a header of AMQP 1.0.
func (cfg *Config) TakeOver(client *door.Client, read []byte) door.Conn {
	if header := string(read[:len(amqp10wire.HeaderSASL)]); header != amqp10wire.HeaderSASL && header != amqp10wire.HeaderAMQP {
		return nil
	}
	client.Info.Protocol = info.ProtocolAMQP10
	c := &conn{cfg: cfg, client: client, sessions: map[uint16]*session{}, room: make(chan struct{}, 1)}
	c.in, c.out = newReader(c, read), newWriter(client, c.room)
	return c
}

// conn is one client connection of AMQP 1.0. The goroutine of Serve reads its frames, and hands them to the sessions.
type conn struct {
	cfg    *Config
	client *door.Client
	in     *reader
	out    *writer
	// room wakes the reader when a session's inbox, the writer's queue or a link's backlog has shrunk.
	room chan struct{}
	// maxPayload is how many bytes of a message fit into one frame to the client. It does not change after the login.
	maxPayload int

	// Only the goroutine of Serve uses sessions, and begun, which counts the sessions so far.
	sessions map[uint16]*session
	begun    uint64

	mu      sync.Mutex
	opened  bool // the client has been sent an open, and so understands a close
	failure *door.Error
	linger  *time.Timer // cuts the connection if the client does not leave
}

// errClosed says that the client has sent a close.
var errClosed = errors.New("closed by the client")

// Serve implements door.Conn.
func (c *conn) Serve() {
	var writing sync.WaitGroup
	writing.Go(c.out.run)
	err := c.logIn()
	if err == nil {
		err = c.read()
	}
	if isReportable(err) {
		c.fail(err)
	}
	c.release(err)
	c.sendClose(nil, nil)
	// Closing a socket with unread input would reset the connection, which could destroy the last frames sent.
	_, _ = io.Copy(io.Discard, c.client.Socket) // how it ends does not matter
	writing.Wait()
	c.linger.Stop()
}

// read hands frames to their sessions until the connection ends.
func (c *conn) read() error {
	for {
		f, err := c.in.next()
		if err != nil {
			return err
		}
		switch p := f.Performative.(type) {
		case *amqp10wire.Close:
			return errClosed
		case *amqp10wire.Begin:
			err = c.begin(f.channel, p)
		default:
			err = c.in.route(c.sessions[f.channel], f)
		}
		if err != nil {
			return err
		}
	}
}

// begin starts a session and its goroutine on a channel number. If an earlier session on that number is still ending, begin waits for it.
func (c *conn) begin(number uint16, b *amqp10wire.Begin) error {
	old := c.sessions[number]
	switch {
	case number >= c.client.Info.ChannelMax:
		return amqp10wire.Errorf(amqp10wire.FramingError, "channel %d is beyond channel_max, %d", number, c.client.Info.ChannelMax)
	case b.RemoteChannel.Set || old != nil && !old.inbox.ended():
		return amqp10wire.Errorf(amqp10wire.IllegalState, "no session can begin on channel %d now", number)
	case old != nil:
		<-old.done
	}
	c.begun++
	s := newSession(c, number, b)
	c.sessions[number] = s
	go s.run(door.ChannelInfo{Connection: c.client.Info.ID, Number: number + 1, ID: c.begun})
	return nil
}

// release ends the sessions, which first process the frames that they have received, and logs why the connection ended.
func (c *conn) release(cause error) {
	late := time.AfterFunc(c.client.Limits().CloseTimeout, c.client.Cancel)
	defer late.Stop()
	for _, s := range c.sessions {
		s.inbox.push(frame{Performative: &amqp10wire.Close{}})
	}
	for _, s := range c.sessions {
		<-s.done
	}
	defer c.client.ReturnTicket()
	if c.client.Session == nil {
		level := slog.LevelWarn
		if c.client.WasEvicted() { // cut in favour of another connection, which is logged already
			level = slog.LevelDebug
		}
		c.client.Log.Log(context.Background(), level, "handshake failed", "protocol", info.ProtocolAMQP10, "error", cause)
		return
	}
	c.client.Close()
	if errors.Is(cause, errClosed) {
		cause = nil
	}
	c.client.LogEnd(c.failed(), cause)
}

// Fail implements door.Conn.
func (c *conn) Fail(e *door.Error) { c.fail(e) }

// fail closes the connection with an error, which the client receives in the close frame.
func (c *conn) fail(err error) {
	wireErr := toWireError(err)
	logged, ok := errors.AsType[*door.Error](err)
	if !ok {
		logged = door.Errorf(door.NotAllowed, "%v", err)
	}
	c.sendClose(logged, wireErr)
	c.client.Cancel()
}

// sendClose queues a close frame as the writer's last output, and cuts the connection after CloseTimeout. logged is the error for the log,
// and wireErr the one for the client. Only the first call has an effect.
func (c *conn) sendClose(logged *door.Error, wireErr *amqp10wire.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.linger != nil {
		return
	}
	c.failure, c.linger = logged, time.AfterFunc(c.client.Limits().CloseTimeout, c.client.Abort)
	last := batch{last: true}
	if c.opened {
		last.control(0, &amqp10wire.Close{Error: wireErr})
	}
	c.out.push(&last)
}

func (c *conn) failed() *door.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// Closing implements door.Conn.
func (c *conn) Closing() bool { return c.failed() != nil }

// Blocked implements door.Conn. It does nothing, because a blocked client of AMQP 1.0 merely gets no more credit.
func (c *conn) Blocked(string) {}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
