package session

import (
	"context"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/origin"
	"warren/dataplane/stream"
	"warren/metadata/state"
)

// endlessStream gives batches of one message.
type endlessStream struct {
	StreamReader
	body []byte
	last uint64
}

func (*endlessStream) Delivered() {}
func (*endlessStream) Close()     {}

func (s *endlessStream) Read(context.Context, int) ([]stream.Record, error) {
	s.last++
	return []stream.Record{{Position: s.last, Properties: []byte{0, 0}, Body: s.body}}, nil
}

// However high its prefetch, a client that does not read is sent 256 messages or 512 KiB of a stream.
func TestStreamWaitsForAClientThatDoesNotRead(t *testing.T) {
	for size, want := range map[int]int{1: 256, 32 << 10: 16} {
		brokertest.Run(t, func(t *testing.T) {
			r := newRig(t)
			r.service.cfg.ConsumerWindow = 1024
			r.service.cfg.ReadStream = func(context.Context, *state.Queue, stream.Start, *stream.Filter) (StreamReader, error) {
				return &endlessStream{body: make([]byte, size)}, nil
			}
			c := r.client()
			defer c.Close(t.Context())
			c.declare("s", nil) // the rig has no streams, and their masters only count the consumers
			q, from, err := c.readableQueue("s")
			if err == nil {
				err = c.consumeStream(t.Context(), q, from, door.Consume{Queue: "s", Tag: "t", Prefetch: 1000}, origin.Consume{Tag: "t"})
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := len(c.news()); got != want {
				t.Fatalf("%d messages of %d bytes came, want %d", got, size, want)
			}
			c.Drained("t", 3, int64(3*size))
			if got := len(c.news()); got != 3 {
				t.Errorf("%d messages of %d bytes came after the client had read 3", got, size)
			}
		})
	}
}
