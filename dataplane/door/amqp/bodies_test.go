package amqp

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/memory"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// A connection that begins more large messages than it may is closed with the reason, and its memory is free for others.
func TestUnfinishedBodiesAreLimited(t *testing.T) {
	const limit, largest, frame = 4 << 20, 8 << 20, 128 << 10
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker()
		s, r := pipe(t, b, Config{Memory: door.MemoryPlan{Incoming: memory.NewPool(limit)}, MaxMessageSize: largest}, usualTune)
		const channels = 10
		for n := range uint16(channels) {
			r.openChannel(n + 1)
			r.write(codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, n+1, &codec.BasicPublish{RoutingKey: "q"}), n+1, largest, nil))
		}
		part := codec.OpenFrame(nil, codec.FrameBody, 0)
		part = codec.CloseFrame(append(part, make([]byte, frame-codec.FrameOverhead)...), 0)
		if err := r.nc.SetWriteDeadline(time.Now().Add(time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		taken, err := 0, error(nil)
		for i := 0; err == nil && taken < channels*largest; i++ {
			part[2] = byte(i%channels + 1)
			if _, err = r.nc.Write(part); err == nil {
				taken += frame
			}
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) || taken > limit+largest+largest/8 {
			t.Errorf("%d bytes of unfinished bodies were taken, and then: %v", taken, err)
		}
		if m := expect[*codec.ConnectionClose](r); m.ReplyCode != door.ResourceError || !strings.Contains(m.ReplyText, "send fewer") {
			t.Errorf("%+v", m)
		}
		other := piped(t, s)
		other.begin(usualTune, nil)
		other.openChannel(1)
		other.send(1, &codec.QueueDeclare{Queue: "q"})
		expect[*codec.QueueDeclareOk](other)
		body := bytes.Repeat([]byte("x"), 1000)
		publishParts(other, body[:500], body[500:])
		other.send(1, &codec.QueueDeclare{Queue: "q", Passive: true})
		if m := expect[*codec.QueueDeclareOk](other); m.MessageCount != 1 {
			t.Errorf("%d messages were published beside the large ones", m.MessageCount)
		}
		_ = r.nc.Close()
		synctest.Wait()
		if used := s.IncompleteBodyBytes(); used != 0 {
			t.Errorf("%d bytes are still counted", used)
		}
	})
}

func publishParts(r *rawClient, parts ...[]byte) {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	b := codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, size, nil)
	for _, p := range parts {
		start := len(b)
		b = codec.CloseFrame(append(codec.OpenFrame(b, codec.FrameBody, 1), p...), start)
	}
	r.write(b)
}

// TestLargeMessagesDoNotWaitForEachOther: all of them come through, though there is room for one at a time and each connection sends
// several at once.
func TestLargeMessagesDoNotWaitForEachOther(t *testing.T) {
	b := newFakeBroker()
	s, addr := serve(t, b, Config{Memory: door.MemoryPlan{Incoming: memory.NewPool(1 << 20)}, MaxMessageSize: 64 << 20})
	const connections, channels, size = 4, 4, 3 << 20
	declare(t, open(t, dial(t, addr)), "q")
	var wg sync.WaitGroup
	for range connections {
		c := dial(t, addr)
		for range channels {
			ch := open(t, c)
			wg.Go(func() {
				if err := ch.PublishWithContext(t.Context(), "", "q", false, false, rabbit.Publishing{Body: make([]byte, size)}); err != nil {
					t.Error(err)
				}
			})
		}
	}
	wg.Wait()
	eventually(t, "all messages are there", func() bool {
		return b.count(func() int { return len(b.queues["q"].messages) }) == connections*channels
	})
	if used := s.IncompleteBodyBytes(); used != 0 {
		t.Errorf("%d bytes are still counted", used)
	}
}

// Some libraries cut a body into pieces of frame_max bytes, although a frame has eight more.
func TestFramesMayExceedFrameMaxByTheirOverhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, r := pipe(t, newFakeBroker(), Config{}, usualTune)
		r.openChannel(1)
		r.send(1, &codec.QueueDeclare{Queue: "q"})
		expect[*codec.QueueDeclareOk](r)
		full := make([]byte, usualTune.FrameMax)
		publishParts(r, full)
		publishParts(r, full, full, full[:1])
		r.send(1, &codec.QueueDeclare{Queue: "q", Passive: true})
		if m := expect[*codec.QueueDeclareOk](r); m.MessageCount != 2 {
			t.Errorf("%d messages have arrived", m.MessageCount)
		}
	})
}
