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
	// maxLoginFrame is the largest frame during the login. It leaves room for an access token.
	maxLoginFrame = 64 << 10
	// firstRead is the most memory that is allocated for a frame before its bytes have arrived.
	firstRead = 128 << 10
	// frameWeight is the estimated memory overhead of a frame, in bytes.
	frameWeight = 256
)

// frame is one frame from the client. The transfer frames of a message are joined, and reach their session as one frame.
type frame struct {
	amqp10wire.Performative
	channel uint16
	// A message is in payload or in body. Both are empty if it was too large to keep.
	payload []byte
	body    *incoming.Body
	size    int64 // the size of the message, or of the frame if it is no transfer
	// admitted is set if the message spans several frames, and no alarm was on when the first one arrived. An alarm that has begun since
	// does not hold such a message back, unless its body has to be read from the spool.
	admitted bool
}

type linkID struct {
	channel uint16
	handle  uint32
}

// reader splits a connection's input into frames, and reassembles its messages. It blocks while too many of them wait in the node.
type reader struct {
	conn       *conn
	buffer     *bufio.Reader
	unread     []byte // bytes that another protocol read before handing the connection over
	maxFrame   uint32
	timeout    time.Duration     // for one read; 0 or less: none
	unfinished map[linkID]*frame // messages whose last frames have not come
	// backlogBytes is the size of the messages that wait at blocked links.
	backlogBytes atomic.Int64
}

func newReader(c *conn, read []byte) *reader {
	r := &reader{conn: c, unread: read, maxFrame: maxLoginFrame, unfinished: map[linkID]*frame{}}
	r.buffer = bufio.NewReaderSize(r, readSize)
	return r
}

// Read fills the buffer. Its timeout covers only the wait for the client, not the time in which the reader is blocked.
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
		client.ReportMissedHeartbeats(r.timeout)
		return 0, amqp10wire.Errorf(amqp10wire.ResourceLimitExceeded, "idle timeout: the client has sent nothing for %v", r.timeout)
	}
	return n, err
}

// readBytes reads n bytes into a new buffer.
func (r *reader) readBytes(n int) ([]byte, error) {
	b := make([]byte, min(n, firstRead))
	_, err := io.ReadFull(r.buffer, b)
	for have := len(b); err == nil && have < n; have = len(b) { // grow as the bytes arrive, so that announcing a large frame costs no memory
		b = append(b, make([]byte, min(n-have, have))...)
		_, err = io.ReadFull(r.buffer, b[have:])
	}
	return b, err
}

func (r *reader) header() (string, error) {
	b, err := r.readBytes(len(amqp10wire.HeaderAMQP))
	return string(b), err
}

// next reads the next frame, and skips empty ones. The result shares no memory with the reader.
func (r *reader) next() (frame, error) {
	for {
		b, err := r.readBytes(amqp10wire.FrameHeadSize)
		if err != nil {
			return frame{}, err
		}
		head, err := amqp10wire.ParseFrameHead(b, r.maxFrame)
		if err != nil {
			return frame{}, amqp10wire.Errorf(amqp10wire.FramingError, "%v", err)
		}
		if b, err = r.readBytes(head.Size); err != nil {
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

// route hands a frame to its session, and then waits until there is room to read the next one. A nil session is a protocol error.
func (r *reader) route(s *session, f frame) error {
	if s == nil || s.inbox.ended() {
		return amqp10wire.Errorf(amqp10wire.IllegalState, "%s on channel %d, which has no session", amqp10wire.Name(f.Performative), f.channel)
	}
	switch p := f.Performative.(type) {
	case *amqp10wire.Transfer:
		s.nextIncoming.Add(1)
		if complete, err := r.joinTransfer(&f, p); !complete {
			return err
		}
	case *amqp10wire.Flow:
		// The sender may have counted an unfinished message, which its link counts only when it is complete.
		if p.Handle.Set && r.unfinished[linkID{f.channel, p.Handle.Value}] != nil {
			p.DeliveryCount.Value--
		}
	case *amqp10wire.Detach:
		r.dropUnfinished(linkID{f.channel, p.Handle})
	case *amqp10wire.End:
		for id := range r.unfinished {
			if id.channel == f.channel {
				r.dropUnfinished(id)
			}
		}
	}
	client := r.conn.client
	if !s.inbox.push(f) {
		f.body.Free()
	}
	// Reading pauses while the session is behind, the client does not read its control frames, or the backlogs of blocked links exceed half
	// of the node's pool for incoming bodies.
	for s.inbox.full() || r.conn.out.full() || r.backlogBytes.Load() > client.Limits().Memory.Incoming.Limit()/2 {
		select {
		case <-r.conn.room:
		case <-client.Context.Done():
			return door.ErrGone
		}
	}
	return nil
}

// joinTransfer adds a transfer frame to its message. Once the message is complete, it replaces *f.
func (r *reader) joinTransfer(f *frame, t *amqp10wire.Transfer) (complete bool, _ error) {
	id, client := linkID{f.channel, t.Handle}, r.conn.client
	u := r.unfinished[id]
	if u == nil && (!t.More || t.Aborted) {
		return true, nil
	}
	if u == nil {
		u = &frame{Performative: t, channel: f.channel, body: client.Bodies.Begin(incoming.UnknownSize)}
		r.unfinished[id], u.admitted = u, !client.IsBlockedByAlarm()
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

func (r *reader) dropUnfinished(id linkID) {
	if u := r.unfinished[id]; u != nil {
		u.body.Free()
		delete(r.unfinished, id)
	}
}
