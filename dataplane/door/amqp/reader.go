package amqp

import (
	"encoding/binary"
	"errors"
	"io"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/door/incoming"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// States of a channel's content assembly.
const (
	wantMethod uint8 = iota
	wantHeader
	wantBody
	skipBody // the body is too large, and is read and discarded
)

// assembly builds a channel's next command from its frames. A publish has a method frame, a header frame and body frames.
type assembly struct {
	state     uint8
	cmd       command
	remaining int64          // bytes of the body that have not come yet
	props     []byte         // the properties of the publish, until allocate copies them
	body      *incoming.Body // collects a body that does not arrive in one ordinary frame; otherwise nil
}

// read is the reader's loop. It handles frames until the client closes the connection (errClosed) or the connection breaks. An
// AMQP error fails the connection, after which frames are discarded until the client's close-ok.
func (c *conn) read() error {
	c.readFilledBuffer = false // a large login is no reason for a large buffer
	c.nc.Gather(c.coalescer.pause)
	for {
		if c.readFilledBuffer {
			c.enlargeBuffer()
		}
		f, err := c.fr.Next()
		if err == nil {
			err = c.frame(f)
		}
		if err == nil {
			continue
		}
		var e *door.Error
		if !errors.As(err, &e) {
			return err
		}
		c.Fail(e)
		if e.Code == door.FrameError {
			c.timeout = 0
			c.discardUntilCloseOk() // the framing is broken; this ends when the linger timer closes the socket
			return err
		}
	}
}

// frame reads the payload of one frame and dispatches it by its channel and type. An AMQP error that it returns closes the
// connection.
func (c *conn) frame(f codec.Frame) error {
	switch {
	case f.Type == codec.FrameHeartbeat:
		if _, err := c.fr.Payload(f); err != nil {
			return err
		}
		if f.Channel != 0 {
			return door.Errorf(door.UnexpectedFrame, "type 8, all octets = <<>>")
		}
		return nil
	case f.Channel == 0:
		return c.control(f)
	case c.failed() != nil:
		_, err := c.fr.Payload(f)
		return err
	}
	s := c.channels[f.Channel]
	if s != nil && s.ch.ended.Load() {
		return c.endedChannelFrame(f, s)
	}
	switch f.Type {
	case codec.FrameMethod:
		return c.methodFrame(f, s)
	case codec.FrameHeader:
		return c.headerFrame(f, s)
	}
	return c.bodyFrame(f, s)
}

// control handles a frame on channel 0. It returns errClosed for connection.close, and io.EOF for the close-ok that answers the
// server's own close.
func (c *conn) control(f codec.Frame) error {
	b, err := c.fr.Payload(f)
	if err != nil {
		return err
	}
	if f.Type != codec.FrameMethod {
		return door.Errorf(door.UnexpectedFrame, "expected a method on channel 0")
	}
	m, err := c.decode(b)
	if err != nil {
		return err
	}
	failing := c.failed() != nil
	switch m := m.(type) {
	case *codec.ConnectionClose:
		return errClosed
	case *codec.ConnectionCloseOk:
		if failing {
			return io.EOF
		}
	case *codec.ConnectionUpdateSecret:
		if failing {
			return nil
		}
		if err := c.updateSecret(m); err != nil {
			return err
		}
		c.w.waitRoom(c.stopping)
		c.w.send(&codec.ConnectionUpdateSecretOk{}, false) // not final: further methods may follow
		return nil
	}
	if failing {
		return nil
	}
	return withMethod(door.Errorf(door.ChannelError, "unexpected method in connection state running"), m.ID())
}

// updateSecret handles connection.update-secret. A refusal always gets a code that closes the connection, because there is no
// channel to close.
func (c *conn) updateSecret(m *codec.ConnectionUpdateSecret) error {
	err := c.client.Session.UpdateSecret(c.ctx, m.NewSecret, m.Reason)
	if err == nil {
		return nil
	}
	e, internal := door.AsError(err)
	if internal {
		c.log.Error("cannot update the secret", "error", err)
	}
	out := &door.Error{Code: e.Code, Text: e.Text}
	if !out.IsConnectionError() {
		out.Code = door.NotAllowed
	}
	return withMethod(out, m.ID())
}

// decode decodes the payload of a method frame. A method that is unknown or malformed is a frame error.
func (c *conn) decode(b []byte) (codec.Method, error) {
	d := field.Decoder{Rest: b, Names: &c.names, Arguments: true}
	id := d.Long()
	m := codec.NewMethod(id)
	if d.Err != nil || m == nil {
		return nil, door.Errorf(door.FrameError, "cannot decode a method of class %d, id %d", id>>16, id&0xffff)
	}
	m.Decode(&d)
	if d.Err == nil && len(d.Rest) > 0 {
		d.Fail(errTrailing)
	}
	if errors.Is(d.Err, field.ErrNotUTF8) {
		return nil, door.Errorf(door.FrameError, "%v", d.Err)
	}
	if d.Err != nil {
		return nil, withMethod(door.Errorf(door.FrameError, "cannot decode %s: %v", m.Name(), d.Err), id)
	}
	return m, nil
}

var errTrailing = errors.New("octets follow the last field")

// endedChannelFrame handles a frame on a channel that the server is closing or has closed. Such frames are discarded, except for the
// client's close-ok and a channel.close that has crossed the server's. Both free the channel's number.
func (c *conn) endedChannelFrame(f codec.Frame, s *slot) error {
	b, err := c.fr.Payload(f)
	if err != nil || f.Type != codec.FrameMethod {
		return err
	}
	d := field.Decoder{Rest: b}
	switch d.Long() {
	case codec.IDChannelClose:
		c.freeChannelNumber(f.Channel, s)
		c.w.waitRoom(c.stopping)
		c.w.sendOn(f.Channel, &codec.ChannelCloseOk{})
	case codec.IDChannelCloseOk:
		c.freeChannelNumber(f.Channel, s)
	}
	return nil
}

// freeChannelNumber frees the number of a channel that has ended, and drops the body that was arriving on it.
func (c *conn) freeChannelNumber(number uint16, s *slot) {
	s.asm.body.Free()
	delete(c.channels, number)
	s.ch.out.stopAccepting() // a late channel.close must not reach the next channel with this number
	s.ch.in.close()
}

// methodFrame handles a method frame; s is nil if the channel is not open. The frequent methods (publish, ack, nack and reject)
// are decoded here without an allocation. A publish then waits for its content; other methods go to the inbox at once.
func (c *conn) methodFrame(f codec.Frame, s *slot) error {
	b, err := c.fr.Payload(f)
	if err != nil {
		return err
	}
	if s == nil {
		return c.unopenedChannelMethod(f, b)
	}
	a := &s.asm
	switch a.state {
	case wantHeader:
		return withMethod(door.Errorf(door.UnexpectedFrame, "expected content header for class 60, got non content header frame instead"), a.cmd.id)
	case wantBody, skipBody:
		return withMethod(door.Errorf(door.UnexpectedFrame, "expected content body, got non content body frame instead"), a.cmd.id)
	}
	d := field.Decoder{Rest: b, Names: &c.names}
	a.cmd = command{id: d.Long()}
	switch a.cmd.id {
	case codec.IDBasicPublish:
		var m codec.BasicPublish
		m.Decode(&d)
		a.cmd.mandatory, a.cmd.immediate = m.Mandatory, m.Immediate
		a.cmd.msg = message.Message{Exchange: m.Exchange, RoutingKey: m.RoutingKey}
		a.state = wantHeader
	case codec.IDBasicAck:
		var m codec.BasicAck
		m.Decode(&d)
		a.cmd.tag, a.cmd.multiple = m.DeliveryTag, m.Multiple
	case codec.IDBasicNack:
		var m codec.BasicNack
		m.Decode(&d)
		a.cmd.tag, a.cmd.multiple, a.cmd.requeue = m.DeliveryTag, m.Multiple, m.Requeue
	case codec.IDBasicReject:
		var m codec.BasicReject
		m.Decode(&d)
		a.cmd.tag, a.cmd.requeue = m.DeliveryTag, m.Requeue
	default:
		return c.otherMethod(f, s, b)
	}
	if errors.Is(d.Err, field.ErrNotUTF8) {
		return door.Errorf(door.FrameError, "%v", d.Err)
	}
	if d.Err != nil || len(d.Rest) > 0 {
		return withMethod(door.Errorf(door.FrameError, "cannot decode a method of class 60, id %d", a.cmd.id&0xffff), a.cmd.id)
	}
	if a.state == wantHeader {
		return nil
	}
	c.deliver(s)
	return nil
}

// otherMethod decodes a method other than publish, ack, nack and reject, and puts it into the channel's inbox. channel.close frees
// the channel's number at once.
func (c *conn) otherMethod(f codec.Frame, s *slot, b []byte) error {
	m, err := c.decode(b)
	if err != nil {
		return err
	}
	switch {
	case m.ID() == codec.IDChannelOpen:
		return withMethod(door.Errorf(door.ChannelError, "second 'channel.open' seen"), m.ID())
	case codec.HasContent(m.ID()):
		return withMethod(door.Errorf(door.CommandInvalid, "unimplemented method"), m.ID())
	}
	s.asm.cmd.m = m
	c.deliver(s)
	if m.ID() == codec.IDChannelClose {
		s.ch.out.noteClientClose()
		delete(c.channels, f.Channel)
	}
	return nil
}

// unopenedChannelMethod handles a method on a channel that is not open. channel.open starts a channel and its goroutine, close-ok is ignored,
// and anything else is an error.
func (c *conn) unopenedChannelMethod(f codec.Frame, b []byte) error {
	m, err := c.decode(b)
	if err != nil {
		return err
	}
	switch m.ID() {
	case codec.IDChannelOpen:
	case codec.IDChannelCloseOk:
		return nil // the server's channel.close crossed the client's
	default:
		return withMethod(door.Errorf(door.ChannelError, "expected 'channel.open'"), m.ID())
	}
	c.removeEndedChannels()
	c.w.waitRoom(c.stopping)
	if n := len(c.channels); n >= int(c.info.ChannelMax) {
		return door.Errorf(door.NotAllowed, "number of channels opened (%d) has reached the negotiated channel_max (%d)", n, c.info.ChannelMax)
	}
	c.channelID++
	ch := newChannel(c, door.ChannelInfo{Connection: c.info.ID, Number: f.Channel, ID: c.channelID})
	c.channels[f.Channel] = &slot{ch: ch}
	c.running = append(c.running, ch)
	go ch.run(c.ctx)
	return nil
}

// removeEndedChannels removes the channels whose goroutines have ended from c.running. It does so only when the list has grown to reapAt, which
// keeps the cost per channel low. It blocks while more than ChannelMax closed channels are still ending, so that a client cannot
// pile up goroutines by opening and closing channels.
func (c *conn) removeEndedChannels() {
	if len(c.running) < c.reapAt {
		return
	}
	for {
		kept := c.running[:0]
		for _, ch := range c.running {
			select {
			case <-ch.done:
			default:
				kept = append(kept, ch)
			}
		}
		clear(c.running[len(kept):])
		c.running = kept
		if ending := len(kept) - len(c.channels); ending <= int(c.info.ChannelMax) {
			c.reapAt = min(2*len(kept)+16, len(kept)+int(c.info.ChannelMax))
			return
		}
		select {
		case <-c.ended:
		case <-c.stopping:
			return
		}
	}
}

// headerFrame handles the content header of a publish. A message that is too large fails its channel, and its body is skipped.
// Otherwise the reader waits here while an alarm blocks publishers.
func (c *conn) headerFrame(f codec.Frame, s *slot) error {
	b, err := c.fr.Payload(f)
	if err != nil {
		return err
	}
	if s == nil {
		return door.Errorf(door.ChannelError, "expected 'channel.open'")
	}
	a := &s.asm
	switch a.state {
	case wantMethod:
		return door.Errorf(door.UnexpectedFrame, "expected method frame, got non method frame instead")
	case wantBody, skipBody:
		return withMethod(door.Errorf(door.UnexpectedFrame, "expected content body, got non content body frame instead"), a.cmd.id)
	}
	if len(b) < codec.HeaderFixed+2 { // the property flags take two more octets
		return withMethod(door.Errorf(door.FrameError, "content header too short: %d octets", len(b)), a.cmd.id)
	}
	if class := binary.BigEndian.Uint16(b); class != codec.BasicClass {
		return withMethod(door.Errorf(door.UnexpectedFrame, "expected content header for class 60, got one for class %d instead", class), a.cmd.id)
	}
	size := binary.BigEndian.Uint64(b[4:])
	if err := c.client.CheckSize(size); err != nil {
		s.ch.Fail(withMethod(err, a.cmd.id))
		a.state, a.remaining = skipBody, int64(min(size, 1<<62))
		return nil
	}
	a.state, a.remaining = wantBody, int64(size)
	c.client.AwaitAlarm() // wait before reading the body, which could prolong a memory alarm
	a.props = append(a.props[:0], b[codec.HeaderFixed:]...)
	if size == 0 {
		a.allocate(0)
		c.publish(s)
	}
	return nil
}

// allocate gives the message one buffer for its properties, which it copies from a.props, and for a body of n octets.
func (a *assembly) allocate(n int) {
	p := len(a.props)
	buf := make([]byte, p+n)
	copy(buf, a.props)
	a.cmd.msg.Properties = buf[:p:p]
	a.cmd.msg.Body = buf[p:]
	if cap(a.props) > 4096 {
		a.props = nil
	}
}

// bodyFrame handles a body frame. A body that comes whole in one ordinary frame is read straight into the message. All other
// bodies go through bodyPart.
func (c *conn) bodyFrame(f codec.Frame, s *slot) error {
	if s == nil || s.asm.state != wantBody {
		if _, err := c.fr.Payload(f); err != nil {
			return err
		}
		return c.strayBody(f, s)
	}
	a := &s.asm
	if int64(f.Size) > a.remaining {
		return withMethod(door.Errorf(door.FrameError, "the body is longer than its header says"), a.cmd.id)
	}
	if a.body != nil || int64(f.Size) < a.remaining || f.Size > ordinaryFrame {
		return c.bodyPart(f, s)
	}
	a.allocate(int(f.Size))
	if err := c.fr.Into(f, a.cmd.msg.Body); err != nil {
		return err
	}
	c.publish(s)
	return nil
}

// ordinaryFrame is the size up to which a body in one frame is read without taking room in the node's memory pool for unfinished bodies
// (package incoming).
const ordinaryFrame = 128 << 10

// bodyPart adds a frame to a body that is collected in an incoming.Body, and publishes the message when the body is complete.
//
// It returns only errors that must stop the reader. Any other error of the body has already failed the connection, and the reader discards
// frames until the client has received the reason.
func (c *conn) bodyPart(f codec.Frame, s *slot) (readErr error) {
	a, read := &s.asm, false
	if a.body == nil {
		a.body = c.client.Bodies.Begin(a.remaining)
	}
	err := a.body.Receive(int(f.Size), func(b []byte) error {
		read, readErr = true, c.fr.Into(f, b)
		return readErr
	})
	if !read { // the connection has too many unfinished bytes, so the rest is not even read
		c.client.Bodies.Close()
		time.Sleep(c.limits.RefusalDelay) // or the reset could overtake connection.close
		return err
	}
	a.remaining -= int64(f.Size)
	if err == nil && a.remaining > 0 {
		return nil
	}
	a.allocate(0)
	if err == nil {
		a.cmd.msg.Body, err = a.body.Take()
	}
	a.body.Free()
	a.state, a.body = skipBody, nil // after an error, the rest of the body is discarded; publish resets the state
	if err == nil {
		c.publish(s)
	}
	return readErr
}

// strayBody handles a body frame for which no body is being gathered. It counts the frame if the body is being skipped, and
// otherwise returns the protocol error.
func (c *conn) strayBody(f codec.Frame, s *slot) error {
	switch {
	case s == nil:
		return door.Errorf(door.ChannelError, "expected 'channel.open'")
	case s.asm.state == skipBody:
		s.asm.remaining -= int64(f.Size)
		if s.asm.remaining <= 0 {
			s.asm.state = wantMethod
		}
		return nil
	case s.asm.state == wantHeader:
		return withMethod(door.Errorf(door.UnexpectedFrame, "expected content header for class 60, got non content header frame instead"), s.asm.cmd.id)
	}
	return door.Errorf(door.UnexpectedFrame, "expected method frame, got non method frame instead")
}

// publish hands a complete publish to its channel.
func (c *conn) publish(s *slot) {
	s.asm.state = wantMethod
	c.deliver(s)
}

// deliver puts the assembled command into its channel's inbox. While the inbox is full, the reader waits, and so the client is not
// read. The command is dropped if the connection fails meanwhile.
func (c *conn) deliver(s *slot) {
	// The number of the channel's open publishes or deliveries tells whether the client waits for answers, or sends a stream of commands
	// that is worth reading in larger pieces.
	c.coalescer.countCommand(s.ch.depth(s.asm.cmd.id))
	for !s.ch.in.offer(&s.asm.cmd) {
		select {
		case <-s.ch.in.room:
		case <-s.ch.done:
		case <-c.stopping:
			return
		}
	}
	s.asm.cmd = command{}
}
