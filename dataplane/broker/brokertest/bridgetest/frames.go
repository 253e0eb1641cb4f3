package bridgetest

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp10"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/must"
)

func amqp10Config(name string) *amqp10.Config {
	return &amqp10.Config{
		Node: name, ClusterName: func() string { return name },
		Mechanisms: []string{"PLAIN"}, Anonymous: door.Credentials{Username: "guest", Password: Password},
		DefaultVHost: "/", FrameMax: 128 << 10, ChannelMax: 64,
	}
}

// Connect opens a connection as from another machine, for either version of AMQP.
func (b *Broker) Connect() net.Conn {
	near, far := net.Pipe()
	b.ServeConn(far, b.Server, nil)
	return near
}

// logBuffer keeps the beginning of a log.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text.Len() < 64<<10 {
		l.text.Write(line)
	}
	return len(line), nil
}

// Log is what the broker has logged about its clients.
func (b *Broker) Log() string {
	b.log.mu.Lock()
	defer b.log.mu.Unlock()
	return b.log.text.String()
}

// Frames speaks AMQP 1.0 frame by frame and without SASL, as a client or as a broker.
type Frames struct {
	net.Conn
	// Payload is the payload of the last frame received.
	Payload []byte

	t     *testing.T
	heard chan []byte
}

// ReadFrame10 reads a protocol header or a whole frame of AMQP 1.0.
func ReadFrame10(r io.Reader) ([]byte, error) {
	b := make([]byte, amqp10wire.FrameHeadSize)
	if _, err := io.ReadFull(r, b); err != nil || string(b[:4]) == "AMQP" {
		return b, err
	}
	head, err := amqp10wire.ParseFrameHead(b, 1<<20)
	if err == nil {
		b = append(b, make([]byte, head.Size)...)
		_, err = io.ReadFull(r, b[amqp10wire.FrameHeadSize:])
	}
	return b, err
}

// Speak wraps a connection in Frames, and sends the protocol header. The connection is closed with the test.
func Speak(t *testing.T, nc net.Conn) *Frames {
	f := &Frames{Conn: nc, t: t, heard: make(chan []byte, 1000)}
	go func() {
		defer close(f.heard)
		for b, err := ReadFrame10(nc); err == nil; b, err = ReadFrame10(nc) {
			if len(b) > amqp10wire.FrameHeadSize {
				f.heard <- b[amqp10wire.FrameHeadSize:]
			}
		}
	}()
	t.Cleanup(func() {
		_ = nc.Close() // it may be closed already
		for range f.heard {
		}
	})
	f.write([]byte(amqp10wire.HeaderAMQP))
	return f
}

func (f *Frames) write(b []byte) {
	_, err := f.Write(b)
	must.Succeed(f.t, err)
}

// Say sends frames on channel 0.
func (f *Frames) Say(all ...amqp10wire.Performative) {
	var b []byte
	for _, p := range all {
		b = amqp10wire.AppendFrame(b, 0, p, 0)
	}
	f.write(b)
}

// Transfer sends sections of a message in one frame.
func (f *Frames) Transfer(t amqp10wire.Transfer, sections ...amqp10wire.Described) {
	var payload []byte
	for _, s := range sections {
		payload = amqp10wire.Append(payload, s)
	}
	f.write(append(amqp10wire.AppendFrame(nil, 0, &t, len(payload)), payload...))
}

// Listen returns the next frame of type P, and skips frames of other types. ok is false if the connection ends, or is quiet for a second.
func Listen[P amqp10wire.Performative](f *Frames) (wanted P, ok bool) {
	for !ok {
		var b []byte
		select {
		case b = <-f.heard:
		case <-time.After(time.Second):
		}
		if b == nil {
			break
		}
		p, payload, err := amqp10wire.ParseFrame(b)
		must.Succeed(f.t, err)
		wanted, ok = p.(P)
		f.Payload = payload
	}
	return wanted, ok
}

// Hear is Listen for a frame that must come.
func Hear[P amqp10wire.Performative](f *Frames) P {
	f.t.Helper()
	p, ok := Listen[P](f)
	if !ok {
		f.t.Fatalf("no %T has come", p)
	}
	return p
}

// HearNo is Listen for a frame that must not come.
func HearNo[P amqp10wire.Performative](f *Frames) {
	f.t.Helper()
	if p, ok := Listen[P](f); ok {
		f.t.Fatalf("%s has come: %+v", amqp10wire.Name(p), p)
	}
}

// Credit is a flow for the link with the handle 0, with a wide window.
func Credit(count, credit uint32) *amqp10wire.Flow {
	return &amqp10wire.Flow{
		IncomingWindow: 1 << 20, Handle: amqp10wire.Some[uint32](0), DeliveryCount: amqp10wire.Some(count), LinkCredit: amqp10wire.Some(credit),
	}
}

// Outcome is a receiver's disposition that settles deliveries.
func Outcome(state amqp10wire.Kind, first, last uint32) *amqp10wire.Disposition {
	return &amqp10wire.Disposition{Receiver: true, First: first, Last: last, Settled: true, Outcome: amqp10wire.Outcome{State: state}}
}

// Delivery is the transfer of a whole, unsettled message.
func Delivery(id uint32) amqp10wire.Transfer {
	return amqp10wire.Transfer{DeliveryID: amqp10wire.Some(id)}
}

// Data returns a data section with the text as its body.
func Data(text string) amqp10wire.Described { return amqp10wire.KindData.Of([]byte(text)) }
