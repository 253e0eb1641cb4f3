package amqp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message"
	"warren/metadata/base/must"
)

// pipe starts a connection over net.Pipe and does the handshake, for tests in a bubble of time.
func pipe(t *testing.T, b *fakeBroker, cfg Config, tune codec.ConnectionTuneOk) (*Server, *rawClient) {
	t.Helper()
	cfg.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	s := NewServer(cfg, b)
	t.Cleanup(func() {
		if err := s.Shutdown(context.Background(), "over"); err != nil {
			t.Error(err)
		}
	})
	r := piped(t, s)
	r.begin(tune, door.Table{"connection.blocked": true})
	return s, r
}

// piped connects to s over net.Pipe.
func piped(t *testing.T, s *Server) *rawClient {
	t.Helper()
	client, server := net.Pipe()
	s.ServeConn(server, s, nil)
	t.Cleanup(func() { _ = client.Close() })
	return &rawClient{t: t, nc: client, fr: codec.FrameReader{In: bufio.NewReader(client), Max: 1 << 20}}
}

func TestHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker()
		var cfg Config
		var reported atomic.Int64
		cfg.OnMissedHeartbeats = func(_, _ string, silence time.Duration) { reported.Add(int64(silence)) }
		_, r := pipe(t, b, cfg, codec.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096, Heartbeat: 10})
		start := time.Now()
		for i := range 5 { // sent while nothing else is, and received: the connection stays
			f, err := r.fr.Next()
			if err != nil || f.Type != codec.FrameHeartbeat {
				t.Fatalf("heartbeat %d: %+v, %v", i, f, err)
			}
			if _, err := r.fr.Payload(f); err != nil {
				t.Fatal(err)
			}
			r.write([]byte(codec.HeartbeatPayload))
		}
		if since := time.Since(start); since < 25*time.Second || since > 50*time.Second {
			t.Errorf("five heartbeats of 10 s took %s", since)
		}
		start = time.Now()
		if n, err := io.Copy(io.Discard, r.fr.In); err != nil || n == 0 {
			t.Errorf("until the end: %d octets, %v", n, err)
		}
		if since := time.Since(start); since != 30*time.Second {
			t.Errorf("a silent client was dropped after %s, want three intervals", since)
		}
		synctest.Wait()
		if silence := time.Duration(reported.Load()); silence != 30*time.Second {
			t.Errorf("a silence of %s was reported", silence)
		}
		if b.sessions != 0 {
			t.Error("the session was not closed")
		}
	})
}

func TestNoHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, r := pipe(t, newFakeBroker(), Config{}, codec.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096})
		if err := r.nc.SetReadDeadline(time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		var timeout net.Error
		if f, err := r.fr.Next(); !errors.As(err, &timeout) || !timeout.Timeout() {
			t.Errorf("heartbeat 0: %+v, %v", f, err)
		}
	})
}

func TestSilentHandshakeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(Config{Logger: slog.New(slog.NewTextHandler(io.Discard, nil))}, newFakeBroker())
		client, server := net.Pipe()
		s.ServeConn(server, s, nil)
		start := time.Now()
		if b, err := io.ReadAll(client); len(b) > 0 || err != nil || time.Since(start) != 10*time.Second {
			t.Errorf("% x, %v after %s", b, err, time.Since(start))
		}
		if err := s.Shutdown(context.Background(), ""); err != nil {
			t.Error(err)
		}
	})
}

func TestShutdownForcesConnections(t *testing.T) {
	s, addr := serve(t, newFakeBroker(), Config{CloseTimeout: 200 * time.Millisecond})
	c := dial(t, addr)
	open(t, c)
	closed := c.NotifyClose(make(chan *rabbit.Error, 1))
	mute := rawDial(t, addr) // does not answer connection.close
	mute.begin(usualTune, nil)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := s.Shutdown(ctx, "broker forced connection closure with reason 'shutdown'"); err != nil {
		t.Error(err)
	}
	wantClosed(t, "shutdown", closed, 320, "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'")
	if m := expect[*codec.ConnectionClose](mute); m.ReplyCode != 320 {
		t.Errorf("%+v", m)
	}
	if _, err := net.Dial("tcp", addr); err == nil {
		t.Error("still accepts")
	}
}

func TestCloseOneConnection(t *testing.T) {
	s, addr := serve(t, newFakeBroker(), Config{})
	a, b := dial(t, addr), dial(t, addr)
	closed := a.NotifyClose(make(chan *rabbit.Error, 1))
	infos := s.Connections()
	for deadline := time.Now().Add(limit); len(infos) < 2 && time.Now().Before(deadline); infos = s.Connections() {
		runtime.Gosched() // a client may have open-ok a moment before its connection counts as open
	}
	if len(infos) != 2 || infos[0].User.Name != "guest" || infos[0].VHost != "/" {
		t.Fatalf("connections: %+v", infos)
	}
	var id uint64
	for _, i := range infos {
		if i.Remote.String() == a.LocalAddr().String() {
			id = i.ID
		}
	}
	if !s.CloseConnection(id, "because") || s.CloseConnection(id+100, "") {
		t.Error("CloseConnection told the wrong thing")
	}
	wantClosed(t, "closed", closed, 320, "CONNECTION_FORCED - because")
	open(t, b)
}

// TestSlowReaderHoldsUpNobody: a consumer that does not read its socket gets no more than its window, and others on the
// same queue go on.
func TestSlowReaderHoldsUpNobody(t *testing.T) {
	b := newFakeBroker()
	_, addr := serve(t, b, Config{WindowMessages: 10, WindowBytes: 1 << 20})
	slow := rawDial(t, addr)
	if err := slow.nc.(*net.TCPConn).SetReadBuffer(4096); err != nil {
		t.Fatal(err)
	}
	slow.begin(usualTune, nil)
	slow.openChannel(1)
	c := dial(t, addr)
	ch := open(t, c)
	declare(t, ch, "q")
	slow.send(1, &codec.BasicConsume{Queue: "q", NoAck: true})
	expect[*codec.BasicConsumeOk](slow)
	const n, size = 400, 100_000
	ds := must.Value(ch.Consume("q", "", true, false, false, false, nil))(t)
	got := make(chan int)
	go func() {
		i := 0
		for range ds {
			i++
			got <- i
		}
		close(got)
	}()
	body := make([]byte, size)
	go func() {
		for range n {
			if err := ch.PublishWithContext(context.Background(), "", "q", false, false, rabbit.Publishing{Body: body}); err != nil {
				return // the test has ended
			}
		}
	}()
	for last := 0; last < n/2; {
		last = next(t, "delivery to the quick consumer", got)
	}
	var most int64
	b.count(func() int {
		for _, c := range b.queues["q"].consumers {
			most = max(most, c.bytes)
		}
		return 0
	})
	if most > 1<<20+size {
		t.Errorf("%d octets under way to the slow consumer", most)
	}
	go func() {
		for range got {
		}
	}()
	_ = slow.nc.Close()
	_ = c.Close()
}

func TestBackendGateHoldsTheClientBack(t *testing.T) {
	b := newFakeBroker()
	b.gate = make(chan struct{})
	_, addr := serve(t, b, Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.openChannel(2)
	one := codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{}), 1, 0, nil)
	r.write(one)
	eventually(t, "one publish", func() bool { return b.count(func() int { return b.published }) == 1 })
	// The other channel still answers: the inbox of the held one takes some more before the reader stops.
	r.write(one)
	r.send(2, &codec.QueueDeclare{Queue: "q"})
	expect[*codec.QueueDeclareOk](r)
	for range 2 * maxInbox {
		r.write(one)
	}
	r.send(2, &codec.QueueDeclare{Queue: "q"})
	if err := r.nc.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if f, err := r.fr.Next(); err == nil {
		t.Errorf("the connection is still read: %+v", f)
	}
	if n := b.count(func() int { return b.published }); n != 1 {
		t.Errorf("%d publishes passed the gate", n)
	}
	if err := r.nc.SetReadDeadline(time.Now().Add(limit)); err != nil {
		t.Fatal(err)
	}
	close(b.gate)
	expect[*codec.QueueDeclareOk](r)
	eventually(t, "all publishes", func() bool { return b.count(func() int { return b.published }) == 2+2*maxInbox })
}

func TestMaxUnconfirmed(t *testing.T) {
	b := newFakeBroker()
	b.holdConfirms = true
	_, addr := serve(t, b, Config{MaxUnconfirmed: 10})
	ch := open(t, dial(t, addr))
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	confirms := ch.NotifyPublish(make(chan rabbit.Confirmation, 100))
	for range 30 {
		publish(t, ch, "", "q", rabbit.Publishing{})
	}
	held := func() int { return b.count(func() int { return len(b.held) }) }
	eventually(t, "ten held", func() bool { return held() == 10 })
	for i := range 30 {
		eventually(t, "held", func() bool { return held() > i })
		if n := held(); n > i+10 {
			t.Fatalf("%d unconfirmed", n-i)
		}
		b.release(true, i)
		next(t, "confirm", confirms)
	}
}

func TestBlockedConnections(t *testing.T) {
	b := newFakeBroker()
	s, addr := serve(t, b, Config{CloseTimeout: 200 * time.Millisecond})
	r := rawDial(t, addr)
	r.begin(usualTune, door.Table{"connection.blocked": true})
	r.openChannel(1)
	s.Block("low on memory")
	r.send(1, &codec.QueueDeclare{Queue: "q"}) // what does not publish goes on
	expect[*codec.QueueDeclareOk](r)
	r.write(codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, 0, nil))
	if m := expect[*codec.ConnectionBlocked](r); m.Reason != "low on memory" {
		t.Errorf("%+v", m)
	}
	if b.count(func() int { return b.published }) != 0 {
		t.Error("published although blocked")
	}
	s.Unblock()
	s.Unblock()
	expect[*codec.ConnectionUnblocked](r)
	eventually(t, "published", func() bool { return b.count(func() int { return b.published }) == 1 })
	s.Block("again") // the server can be shut down while it blocks
	r.write(codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, 0, nil))
	expect[*codec.ConnectionBlocked](r)
}

// What a blocked client holds may be what keeps the alarm on.
func TestBlockedConnectionEndsWhenItIsReset(t *testing.T) {
	s, addr := serve(t, newFakeBroker(), Config{ConsumerTimeout: 40 * time.Millisecond})
	r := rawDial(t, addr)
	r.begin(usualTune, door.Table{"connection.blocked": true})
	r.openChannel(1)
	s.Block("low on memory")
	r.write(codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, 0, nil))
	expect[*codec.ConnectionBlocked](r)
	if err := errors.Join(r.nc.(*net.TCPConn).SetLinger(0), r.nc.Close()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the connection is gone", func() bool { return len(s.Connections()) == 0 })
}

// TestSlowRequestHoldsUpOnlyItsChannel, and its context ends with the connection.
func TestSlowRequestHoldsUpOnlyItsChannel(t *testing.T) {
	b := newFakeBroker()
	began, ended := make(chan struct{}), make(chan struct{})
	b.declareHook = func(ctx context.Context, name string) error {
		if name == "slow" {
			close(began)
			<-ctx.Done()
			close(ended)
			return ctx.Err()
		}
		return nil
	}
	_, addr := serve(t, b, Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.openChannel(2)
	r.send(1, &codec.QueueDeclare{Queue: "slow"})
	await(t, began)
	r.send(2, &codec.QueueDeclare{Queue: "quick"})
	expect[*codec.QueueDeclareOk](r)
	_ = r.nc.Close()
	await(t, ended)
}

func await(t *testing.T, c <-chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(limit):
		t.Fatal("nothing came")
	}
}

func TestWindowIsEnforced(t *testing.T) {
	b := newFakeBroker()
	b.overWindow = true
	_, addr := serve(t, b, Config{WindowMessages: 5})
	c := dial(t, addr)
	ch := open(t, c)
	declare(t, ch, "q")
	for i := range 50 {
		publish(t, ch, "", "q", rabbit.Publishing{Body: []byte(fmt.Sprint(i))})
	}
	closed := c.NotifyClose(make(chan *rabbit.Error, 1))
	_, _ = ch.Consume("q", "", false, false, false, false, nil) // the close tells
	if e := next(t, "close", closed); e.Code != 541 {
		t.Errorf("%+v", e)
	}
}

// TestManyClients mixes everything; nothing may be lost or doubled.
func TestManyClients(t *testing.T) {
	b := newFakeBroker()
	_, addr := serve(t, b, Config{WindowMessages: 16})
	const clients, each = 6, 300
	setup := open(t, dial(t, addr))
	declare(t, setup, "q")
	var publishers, consumers sync.WaitGroup
	var mu sync.Mutex
	seen := map[string]int{}
	t.Cleanup(consumers.Wait) // after the connections are closed
	for i := range clients {
		conn := dial(t, addr)
		in, out := open(t, conn), open(t, conn)
		if err := in.Confirm(false); err != nil {
			t.Fatal(err)
		}
		if err := out.Qos(20, 0, false); err != nil {
			t.Fatal(err)
		}
		ds := must.Value(out.Consume("q", fmt.Sprint("c", i), false, false, false, false, nil))(t)
		consumers.Go(func() {
			n := 0
			for d := range ds {
				n++
				if n%17 == 0 && !d.Redelivered {
					_ = d.Nack(false, true) // fails only once the test ends
					continue
				}
				mu.Lock()
				seen[string(d.Body)]++
				mu.Unlock()
				_ = d.Ack(false) // likewise
			}
		})
		publishers.Go(func() {
			for k := range each {
				body := fmt.Sprint(i, "-", k)
				d, err := in.PublishWithDeferredConfirmWithContext(context.Background(), "", "q", true, false, rabbit.Publishing{Body: []byte(body)})
				if err != nil {
					t.Error(err)
					return
				}
				if !d.Wait() {
					t.Error("nacked")
				}
			}
		})
	}
	publishers.Wait()
	eventually(t, "all consumed", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(seen) == clients*each
	})
	mu.Lock()
	defer mu.Unlock()
	for body, n := range seen {
		if n != 1 {
			t.Errorf("%s was acknowledged %d times", body, n)
		}
	}
}

// lastConn is a server that shows its newest connection.
type lastConn struct {
	*Server
	conn *conn
}

func (l *lastConn) Attach(c *door.Client) door.Conn {
	l.conn = newConn(l.Server, c)
	return l.conn
}

// TestDeadClientThatDidNotRead: the end of a client is noticed even while its connection is held back because it does not read.
func TestDeadClientThatDidNotRead(t *testing.T) {
	b := newFakeBroker()
	s, addr := serve(t, b, Config{CloseTimeout: 200 * time.Millisecond})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.send(1, &codec.QueueDeclare{Queue: "q"})
	expect[*codec.QueueDeclareOk](r)
	b.mu.Lock()
	b.queues["q"].messages = slices.Repeat([]fakeMessage{{m: message.Message{Body: make([]byte, 100_000)}}}, 5000)
	b.mu.Unlock()
	if err := r.nc.(*net.TCPConn).SetReadBuffer(4096); err != nil {
		t.Fatal(err)
	}
	var many []byte
	for range 1000 {
		many = codec.AppendMethodFrame(many, 1, &codec.BasicGet{Queue: "q", NoAck: true})
	}
	for err := error(nil); err == nil; { // until nothing moves
		if err := r.nc.SetWriteDeadline(time.Now().Add(500 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		_, err = r.nc.Write(many)
	}
	if err := r.nc.(*net.TCPConn).SetLinger(0); err != nil {
		t.Fatal(err)
	}
	if err := r.nc.Close(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(10 * time.Second); ; runtime.Gosched() {
		if len(s.Connections()) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("the connection is still there, ten seconds after its client died")
		}
	}
}
