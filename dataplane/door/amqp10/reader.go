package amqp10

import (
	"bufio"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/incoming"
	"warren/dataplane/message/amqp10wire"
)

const (
	readSize = 8 << 10
	// maxLoginFrame leaves room for an access token.
	maxLoginFrame = 64 << 10
	// firstRead is how much memory a frame gets before it has come.
	firstRead = 128 << 10
	// frameWeight is what the node keeps about a frame besides its bytes.
	frameWeight = 256
)

// frame is what a client has sent. A transfer reaches its session only as a whole message.
type frame struct {
	amqp10wire.Performative
	channel uint16
	// A message is in payload or in body, unless it was too large to keep.
	payload []byte
	body    *incoming.Body
	size    int64 // of the message, or else of the frame
	// admitted: there was no alarm when the first of its several frames came.
	admitted bool
}

type linkID struct {
	channel uint16
	handle  uint32
}

// reader cuts a connection's frames, joins the parts of its messages, and stops while the node holds too many of them.
type reader struct {
	conn       *conn
	buffer     *bufio.Reader
	unread     []byte // what another protocol has read
	maxFrame   uint32
	timeout    time.Duration     // for one read; 0 or less: none
	unfinished map[linkID]*frame // messages whose last frames have not come
	// stalled is the size of the messages that wait at blocked links.
	stalled atomic.Int64
}

func newReader(c *conn, read []byte) *reader {
	r := &reader{conn: c, unread: read, maxFrame: maxLoginFrame, unfinished: map[linkID]*frame{}}
	r.buffer = bufio.NewReaderSize(r, readSize)
	return r
}

// Read feeds the buffer. It limits the wait for the client, but not the time in which the reader is held back.
func (r *reader) Read(b []byte) (int, error) {
	if n := copy(b, r.unread); n > 0 {
		r.unread = r.unread[n:]
		return n, nil
	}
	client := r.conn.client
	if r.timeout > 0 {
		if err := client.Socket.SetReadDeadline(time.Now().Add(r.timeout)); err != nil {
			return 0, err
		}
	}
	n, err := client.Read(b)
	switch {
	case client.Context.Err() != nil:
		return 0, door.ErrGone
	case r.timeout > 0 && errors.Is(err, os.ErrDeadlineExceeded):
		client.NoteSilence(r.timeout)
		return 0, amqp10wire.Errorf(amqp10wire.ResourceLimitExceeded, "idle timeout: the client has sent nothing for %v", r.timeout)
	}
	return n, err
}

func (r *reader) take(n int) ([]byte, error) {
	b := make([]byte, min(n, firstRead))
	_, err := io.ReadFull(r.buffer, b)
	for have := len(b); err == nil && have < n; have = len(b) { // an announcement alone takes no memory
		b = append(b, make([]byte, min(n-have, have))...)
		_, err = io.ReadFull(r.buffer, b[have:])
	}
	return b, err
}

func (r *reader) header() (string, error) {
	b, err := r.take(len(amqp10wire.HeaderAMQP))
	return string(b), err
}

// next passes over empty frames. The result has memory of its own.
func (r *reader) next() (frame, error) {
	for {
		b, err := r.take(amqp10wire.FrameHeadSize)
		if err != nil {
			return frame{}, err
		}
		head, err := amqp10wire.ParseFrameHead(b, r.maxFrame)
		if err != nil {
			return frame{}, amqp10wire.Errorf(amqp10wire.FramingError, "%v", err)
		}
		if b, err = r.take(head.Size); err != nil {
			return frame{}, err
		}
		if head.Size == head.Extension {
			continue
		}
		f := frame{channel: head.Channel, size: int64(head.Size)}
		if f.Performative, f.payload, err = amqp10wire.ParseFrame(b[head.Extension:]); err != nil {
			return frame{}, amqp10wire.Errorf(amqp10wire.DecodeError, "cannot read a frame: %v", err)
		}
		return f, nil
	}
}

// route hands a frame to its session, which may be nil, and waits until the next one may be read.
func (r *reader) route(s *session, f frame) error {
	if s == nil || s.inbox.ended() {
		return amqp10wire.Errorf(amqp10wire.IllegalState, "%s on channel %d, which has no session", amqp10wire.Name(f.Performative), f.channel)
	}
	switch p := f.Performative.(type) {
	case *amqp10wire.Transfer:
		s.nextIncoming.Add(1)
		if complete, err := r.join(&f, p); !complete {
			return err
		}
	case *amqp10wire.Flow:
		// The sender may have counted an unfinished message, which its link counts only when it is complete.
		if p.Handle.Set && r.unfinished[linkID{f.channel, p.Handle.Value}] != nil {
			p.DeliveryCount.Value--
		}
	case *amqp10wire.Detach:
		r.abandon(linkID{f.channel, p.Handle})
	case *amqp10wire.End:
		for id := range r.unfinished {
			if id.channel == f.channel {
				r.abandon(id)
			}
		}
	}
	client := r.conn.client
	if !s.inbox.push(f) {
		f.body.Free()
	}
	for s.inbox.full() || r.conn.out.full() || r.stalled.Load() > client.Limits().Memory.Incoming.Limit()/2 {
		select {
		case <-r.conn.room:
		case <-client.Context.Done():
			return door.ErrGone
		}
	}
	return nil
}

// join adds a transfer to its message, and puts that into f once it is complete.
func (r *reader) join(f *frame, t *amqp10wire.Transfer) (complete bool, _ error) {
	id, client := linkID{f.channel, t.Handle}, r.conn.client
	u := r.unfinished[id]
	if u == nil && (!t.More || t.Aborted) {
		return true, nil
	}
	if u == nil {
		u = &frame{Performative: t, channel: f.channel, body: client.Bodies.Begin(incoming.Unknown)}
		r.unfinished[id], u.admitted = u, !client.Alarmed()
	}
	first := u.Performative.(*amqp10wire.Transfer)
	if t.DeliveryID.Set && t.DeliveryID != first.DeliveryID {
		return false, amqp10wire.Errorf(amqp10wire.InvalidField, "delivery %d begins before the last one has ended", t.DeliveryID.Value)
	}
	first.Settled, first.Aborted = first.Settled || t.Settled, t.Aborted
	u.size += int64(len(f.payload))
	fits := u.size <= client.Limits().MaxMessageSize+amqp10wire.MaxMetadata
	if fits && u.body.Append(f.payload) != nil {
		return false, door.ErrGone
	}
	if t.More && !t.Aborted {
		return false, nil
	}
	delete(r.unfinished, id)
	u.body.End()
	*f = *u
	if !fits {
		f.body.Free()
		f.body = nil
	}
	return true, nil
}

func (r *reader) abandon(id linkID) {
	if u := r.unfinished[id]; u != nil {
		u.body.Free()
		delete(r.unfinished, id)
	}
}
