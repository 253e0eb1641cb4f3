package shovel

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/parameter"
)

// dialect is what an oddBroker knows of a protocol.
type dialect struct {
	read      func(io.Reader) ([]byte, error)
	heartbeat string
	// alter returns frames that are well formed, and make little sense in the place of this one.
	alter func(*rand.Rand, []byte) []byte
}

var (
	dialect091 = dialect{readFrame091, codec.HeartbeatPayload, alter091}
	dialect10  = dialect{bt.ReadFrame10, amqp10wire.EmptyFrame, alter10}
)

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func readFrame091(r io.Reader) ([]byte, error) {
	b := make([]byte, 7)
	_, err := io.ReadFull(r, b)
	if err == nil {
		b = append(b, make([]byte, binary.BigEndian.Uint32(b[3:])+1)...)
		_, err = io.ReadFull(r, b[7:])
	}
	return b, err
}

func alter091(r *rand.Rand, frame []byte) []byte {
	n, flag, channel := pick[uint64](r, 0, 1, 3, math.MaxUint64), r.IntN(2) == 0, uint16(r.IntN(3))
	b := codec.AppendMethodFrame(nil, channel, pick[codec.Method](r,
		&codec.BasicAck{DeliveryTag: n, Multiple: flag}, &codec.BasicNack{DeliveryTag: n, Multiple: flag},
		&codec.BasicDeliver{DeliveryTag: n}, &codec.BasicGetOk{}, &codec.BasicReturn{}, &codec.BasicCancel{},
		&codec.BasicConsumeOk{}, &codec.QueueDeclareOk{MessageCount: uint32(n)}, &codec.ChannelFlow{}, &codec.ChannelCloseOk{},
		&codec.ChannelClose{ReplyCode: 404}, &codec.ConnectionBlocked{}, &codec.ConnectionTune{ChannelMax: 1, FrameMax: uint32(n)}))
	if r.IntN(3) == 0 {
		b = codec.AppendHeaderFrame(b, channel, pick(r, 0, 0, 1, math.MaxInt32), pick(r, nil, []byte{0xff, 0xff}))
	}
	return append(b, pick(r, nil, frame)...)
}

func alter10(r *rand.Rand, frame []byte) []byte {
	v, payload, err := amqp10wire.Decode(frame[amqp10wire.FrameHeadSize:])
	if err != nil {
		return []byte(pick(r, amqp10wire.HeaderAMQP, amqp10wire.HeaderSASL))
	}
	p, before := v.(amqp10wire.Described), []byte(nil)
	if r.IntN(3) == 0 {
		before, p = frame, pick[amqp10wire.Performative](r, bt.Credit(0, 1), bt.Outcome(amqp10wire.KindRejected, 0, 1),
			new(bt.Delivery(0)), &amqp10wire.Attach{}, &amqp10wire.Detach{}, &amqp10wire.Begin{}).Described()
	}
	fields := append(p.Value.([]any), nil, nil, nil, nil)
	i := r.IntN(len(fields))
	if _, number := fields[i].(uint32); number {
		fields[i] = pick[any](r, nil, uint32(0), uint32(1), uint32(math.MaxInt32), uint32(1<<31), uint32(math.MaxUint32))
	} else {
		fields[i] = pick[any](r, nil, nil, true, true, false, uint8(1), uint32(1), uint64(1), "", amqp10wire.KindReceived.With())
	}
	p.Value = fields
	return append(amqp10wire.AppendFrame(before, 0, p, len(payload)), payload...)
}

// oddBroker changes what a real one sends.
type oddBroker struct {
	dialect
	real *bt.Broker
	// change gets each frame with its number in the connection.
	change func(n int, frame []byte) []byte

	healed atomic.Bool
	frames atomic.Int64
	relays sync.WaitGroup
}

func (o *oddBroker) dial(context.Context, string, string) (net.Conn, error) {
	real := o.real.Connect()
	if o.healed.Load() {
		return real, nil
	}
	near, far := net.Pipe()
	hangUp := func() { _, _ = far.Close(), real.Close() }
	o.relays.Go(func() {
		defer hangUp()
		_, _ = io.Copy(real, far)
	})
	unsent := make(chan []byte, 1000) // like the buffer of a socket
	o.relays.Go(func() {
		defer close(unsent)
		for n := 0; ; n++ {
			frame, err := o.read(real)
			o.frames.Add(1)
			if err != nil {
				return
			}
			unsent <- o.change(n, frame)
		}
	})
	o.relays.Go(func() {
		defer hangUp()
		for open := true; open; {
			b := []byte(o.heartbeat) // a broker that has stopped answering still seems alive
			select {
			case b, open = <-unsent:
			case <-time.After(20 * time.Second):
			}
			_, _ = far.Write(b)
		}
	})
	return near, nil
}

// quirk is the same oddity in each connection, at one frame or from it on.
func (d dialect) quirk(seed uint64) func(int, []byte) []byte {
	r := rand.New(rand.NewPCG(seed, 0))
	at, kind, lasting := r.IntN(1+r.IntN(32))+r.IntN(8), r.IntN(8), r.IntN(3) == 0
	return func(n int, frame []byte) []byte {
		switch r := rand.New(rand.NewPCG(seed, uint64(n+1))); {
		case n < at || n > at && !lasting:
		case kind == 0:
			return nil
		case kind == 1:
			return slices.Repeat(frame, 3)
		case kind == 2:
			return frame[:r.IntN(len(frame))]
		case kind == 3:
			frame[r.IntN(len(frame))] = pick(r, 0, 0xff, byte(r.Uint32()))
		default:
			return d.alter(r, frame)
		}
		return frame
	}
}

const farURI = `"amqp://guest:` + bt.Password + `@far"`

// The ends of a shovel, of which the first is at an oddBroker.
const (
	oddQueue       = `"src-uri":` + farURI + `,"src-queue":"q","dest-uri":"amqp://","dest-queue":"q"`
	oddExchange    = `"src-uri":` + farURI + `,"src-exchange":"amq.fanout","src-exchange-key":"","dest-uri":"amqp://","dest-queue":"q"`
	oddSource10    = `"src-uri":` + farURI + `,"src-address":"/queues/q","dest-uri":"amqp://","dest-queue":"q"`
	oddDestination = `"dest-uri":` + farURI + `,"dest-queue":"q","src-uri":"amqp://old@","src-queue":"q"`
	oddTarget10    = `"dest-uri":` + farURI + `,"dest-address":"/queues/q","src-uri":"amqp://old@","src-queue":"q"`
)

func (s *site) oddBrokerFor(ends string) *oddBroker {
	o := &oddBroker{dialect: dialect091, real: s.old}
	if strings.Contains(ends, "-address") {
		o.dialect = dialect10
	}
	if strings.HasPrefix(ends, `"dest`) {
		o.real = s.here
	}
	s.network = o.dial
	s.here.Declare("q", nil)
	s.t.Cleanup(o.relays.Wait)
	return o
}

// FuzzOddBroker: whatever the other broker sends, a shovel does not panic or spin, and waits for nothing in silence. It
// ends when it is told to, and works when the broker does. A loop without a wait stops the clock, so the test hangs.
func FuzzOddBroker(f *testing.F) {
	for seed := range uint64(50) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		withSite(t, func(t *testing.T, s *site) {
			r := rand.New(rand.NewPCG(0, seed))
			ends := pick(r, oddQueue, oddExchange, oddSource10, oddDestination, oddTarget10)
			o := s.oddBrokerFor(ends)
			o.change = o.quirk(seed)
			settings := ends + fmt.Sprintf(`,"reconnect-delay":60,"src-prefetch-count":%d,"ack-mode":%q,"src-delete-after":%s`,
				pick(r, 1, 2, 100), pick(r, "on-confirm", "on-confirm", "on-publish"), pick(r, `"never"`, "1000"))
			s.start(settings)
			var status bridge.Status
			for range 10 {
				bt.Pass(20 * time.Second)
				status = s.jobs.Statuses(parameter.ComponentShovel)[0]
				if strings.Contains(status.Reason, "internal error") {
					t.Fatal(status.Reason)
				}
			}
			stalled := o.real == s.here && status.State == bridge.Running && s.old.Queues.Len(s.old.ID("q")) > 0
			if status.State == bridge.Starting || stalled || o.frames.Load() > 3000 {
				t.Fatalf("%s: it is %s after %d frames", settings, status.State, o.frames.Load())
			}
			o.healed.Store(true)
			s.jobs.Restart(status.Key)
			bt.Pass(15 * time.Second)
			s.old.Publish("", "q", "z")
			s.old.Publish("amq.fanout", "", "z")
			if !slices.Contains(s.here.Queues.Bodies(s.here.ID("q")), "z") {
				t.Fatalf("%s: after a restart it is %+v", settings, s.jobs.Statuses(parameter.ComponentShovel)[0])
			}
		})
	})
}

func TestBrokerSendsWhatNobodyHasAskedFor(t *testing.T) {
	message := func(m codec.Method, size int) []byte {
		return codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, m), 1, size, nil)
	}
	for _, c := range []struct {
		ends, want string
		frames     []byte
	}{
		{oddDestination, "basic.deliver that was not asked", message(&codec.BasicDeliver{}, 0)},
		{oddDestination, "that was not asked", message(&codec.BasicGetOk{}, 1<<30)},
		{oddDestination, "basic.return that was not asked", message(&codec.BasicReturn{}, 1<<30)},
		{oddQueue, "before the last one has ended", slices.Repeat(message(&codec.BasicDeliver{}, 1), 2)},
		{oddQueue, "basic.deliver that was not asked", slices.Repeat(message(&codec.BasicDeliver{}, 0), 70_000)},
	} {
		withSite(t, func(t *testing.T, s *site) {
			s.oddBrokerFor(c.ends).change = func(_ int, frame []byte) []byte {
				if string(frame) == codec.HeartbeatPayload {
					return c.frames
				}
				return frame
			}
			s.start(c.ends + `,"reconnect-delay":0`)
			s.here.Queues.Hold(s.here.ID("q"))
			bt.Pass(time.Minute)
			s.here.Queues.Release(s.here.ID("q"))
			bt.Settle()
			s.is(bridge.Terminated, c.want)
		})
	}
}

func TestConsumerWithoutATagDoesNotFinishTheShovel(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		nameless := codec.AppendMethodFrame(nil, 1, &codec.BasicConsumeOk{})
		s.oddBrokerFor(oddQueue).change = func(_ int, frame []byte) []byte {
			if strings.HasPrefix(string(frame[7:]), string(nameless[7:11])) {
				return nameless
			}
			return frame
		}
		s.start(oddQueue)
		s.is(bridge.Terminated, "no tag")
	})
}
