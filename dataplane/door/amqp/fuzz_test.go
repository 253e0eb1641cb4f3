package amqp

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"warren/dataplane/door/amqp/codec"
)

// FuzzConnection sends arbitrary octets on a connection that has a channel open. Whatever they are, the server neither
// panics nor keeps anything once the client is gone.
func FuzzConnection(f *testing.F) {
	pub := codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"})
	whole := codec.AppendHeaderFrame(append([]byte{}, pub...), 1, 3, []byte{0x10, 0, 2})
	start := len(whole)
	whole = codec.CloseFrame(append(codec.OpenFrame(whole, codec.FrameBody, 1), "abc"...), start)
	f.Add(whole)
	for _, m := range []codec.Method{&codec.QueueDeclare{Queue: "q"}, &codec.BasicConsume{Queue: "q"}, &codec.BasicGet{Queue: "q"}, &codec.BasicAck{Multiple: true},
		&codec.ChannelClose{}, &codec.ChannelOpen{}, &codec.ConfirmSelect{}, &codec.TxSelect{}, &codec.TxCommit{}, &codec.BasicRecover{Requeue: true}, &codec.ExchangeDeclare{Exchange: "e", Type: "fanout"}} {
		f.Add(append(codec.AppendMethodFrame(nil, 1, m), whole...))
	}
	f.Add(codec.AppendMethodFrame(nil, 0, &codec.ConnectionClose{}))
	f.Fuzz(func(t *testing.T, octets []byte) {
		b := newFakeBroker()
		s := NewServer(Config{Logger: slog.New(slog.NewTextHandler(io.Discard, nil)), CloseTimeout: 5 * time.Second}, b)
		client, server := net.Pipe()
		s.ServeConn(server, s, nil)
		r := &rawClient{t: t, nc: client, fr: codec.FrameReader{Max: 1 << 20, In: bufio.NewReader(client)}}
		r.begin(usualTune, nil)
		r.openChannel(1)
		drained := make(chan struct{})
		go func() {
			_, _ = io.Copy(io.Discard, client) // until either side closes
			close(drained)
		}()
		_, _ = client.Write(octets) // the server may have closed the connection
		_ = client.Close()
		<-drained
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := s.Shutdown(ctx, "over"); err != nil {
			t.Fatal(err)
		}
		if b.sessions != 0 || b.channels != 0 {
			t.Fatalf("%d sessions, %d channels left", b.sessions, b.channels)
		}
	})
}
