package amqp

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
)

// rawClient speaks frames by hand.
type rawClient struct {
	t  testing.TB
	nc net.Conn
	fr codec.FrameReader
}

func rawDial(t testing.TB, addr string) *rawClient {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	if err := nc.SetDeadline(time.Now().Add(limit)); err != nil {
		t.Fatal(err)
	}
	return &rawClient{t: t, nc: nc, fr: codec.FrameReader{In: bufio.NewReader(nc), Max: 1 << 20}}
}

func (r *rawClient) write(b []byte) {
	r.t.Helper()
	if _, err := r.nc.Write(b); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rawClient) send(channel uint16, ms ...codec.Method) {
	r.t.Helper()
	var b []byte
	for _, m := range ms {
		b = codec.AppendMethodFrame(b, channel, m)
	}
	r.write(b)
}

// receive reads the next frame's method, heartbeats excepted.
func (r *rawClient) receive() (uint16, codec.Method) {
	r.t.Helper()
	for {
		f, err := r.fr.Next()
		if err != nil {
			r.t.Fatalf("receive: %v", err)
		}
		b, err := r.fr.Payload(f)
		if err != nil {
			r.t.Fatal(err)
		}
		if f.Type == codec.FrameHeartbeat {
			continue
		}
		d := field.Decoder{Rest: b}
		m := codec.NewMethod(d.Long())
		if f.Type != codec.FrameMethod || m == nil {
			r.t.Fatalf("frame type %d: % x", f.Type, b)
		}
		m.Decode(&d)
		if d.Err != nil {
			r.t.Fatal(d.Err)
		}
		return f.Channel, m
	}
}

func expect[M codec.Method](r *rawClient) M {
	r.t.Helper()
	_, m := r.receive()
	got, ok := m.(M)
	if !ok {
		r.t.Fatalf("received %s %+v, want %T", m.Name(), m, got)
	}
	return got
}

// begin does the handshake with the given tune-ok.
func (r *rawClient) begin(tune codec.ConnectionTuneOk, caps door.Table) {
	r.t.Helper()
	r.write([]byte(codec.ProtocolHeader))
	r.begun(tune, caps)
}

// begun is begin after the protocol header.
func (r *rawClient) begun(tune codec.ConnectionTuneOk, caps door.Table) {
	r.t.Helper()
	expect[*codec.ConnectionStart](r)
	r.send(0, &codec.ConnectionStartOk{ClientProperties: door.Table{"capabilities": caps}, Mechanism: "PLAIN", Response: "\x00guest\x00guest", Locale: "en_US"})
	expect[*codec.ConnectionTune](r)
	r.send(0, &tune, &codec.ConnectionOpen{VirtualHost: "/"})
	expect[*codec.ConnectionOpenOk](r)
}

var usualTune = codec.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 131072, Heartbeat: 60}

func (r *rawClient) openChannel(n uint16) {
	r.t.Helper()
	r.send(n, &codec.ChannelOpen{})
	expect[*codec.ChannelOpenOk](r)
}

// wantEnd expects nothing more but the end of the connection.
func (r *rawClient) wantEnd() {
	r.t.Helper()
	b, err := io.ReadAll(r.fr.In)
	var timeout net.Error
	if len(b) > 0 || errors.As(err, &timeout) && timeout.Timeout() {
		r.t.Errorf("want the end of the connection: % x, %v", b, err)
	}
}

func TestOtherProtocols(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	for _, header := range []string{"GET / HTTP/1.1\r\n\r\n", "AMQP\x00\x01\x00\x00", "AMQP\x01\x01\x08\x00", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"} {
		r := rawDial(t, addr)
		r.write([]byte(header))
		got, err := io.ReadAll(io.LimitReader(r.nc, 8))
		if err != nil || string(got) != codec.ProtocolHeader {
			t.Errorf("%q was answered with %q, %v", header, got, err)
		}
		r.wantEnd()
	}
}

func TestRefusalWithoutTheCapabilityIsAReset(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{RefusalDelay: time.Millisecond})
	r := rawDial(t, addr)
	r.write([]byte(codec.ProtocolHeader))
	expect[*codec.ConnectionStart](r)
	r.send(0, &codec.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00wrong"})
	if _, err := r.fr.In.ReadByte(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection ended with %v", err)
	}
}

func TestHeaderOfVersion09(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	r := rawDial(t, addr)
	r.write([]byte("AMQP\x01\x01\x00\x09"))
	r.begun(usualTune, nil)
	r.openChannel(1)
}

func TestConfiguredFrameBeforeTheLogin(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{InitialFrameMax: 32 << 10})
	r := rawDial(t, addr)
	r.write([]byte(codec.ProtocolHeader))
	expect[*codec.ConnectionStart](r)
	padded := door.Table{"padding": make([]byte, 30<<10)}
	r.send(0, &codec.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00guest", ClientProperties: padded})
	expect[*codec.ConnectionTune](r)
}

func TestHandshakeErrors(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{HandshakeTimeout: 5 * time.Second, RefusalDelay: time.Millisecond})
	login := func(mechanism, response string, caps door.Table) *codec.ConnectionStartOk {
		return &codec.ConnectionStartOk{ClientProperties: door.Table{"capabilities": caps}, Mechanism: mechanism, Response: response, Locale: "en_US"}
	}
	guest := login("PLAIN", "\x00guest\x00guest", nil)
	tests := []struct {
		name string
		send []codec.Method
		want string // the reply text; "": nothing is said
	}{
		{"wrong password, able", []codec.Method{login("PLAIN", "\x00guest\x00wrong", door.Table{"authentication_failure_close": true})},
			"ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN. For details see the broker logfile."},
		{"wrong password, not able", []codec.Method{login("PLAIN", "\x00guest\x00wrong", nil)}, ""},
		{"mechanism", []codec.Method{login("MAGIC", "", nil)}, "COMMAND_INVALID - unknown authentication mechanism 'MAGIC'"},
		{"bad response", []codec.Method{login("PLAIN", "guest", nil)}, "SYNTAX_ERROR - response of mechanism PLAIN invalid"},
		{"backend fails", []codec.Method{login("PLAIN", "\x00broken\x00x", nil)}, "INTERNAL_ERROR"},
		{"wrong state", []codec.Method{guest, &codec.ConnectionOpen{VirtualHost: "/"}}, "CHANNEL_ERROR - unexpected method in connection state tuning"},
		{"small frames", []codec.Method{guest, &codec.ConnectionTuneOk{ChannelMax: 1, FrameMax: 100}},
			"NOT_ALLOWED - negotiated frame_max = 100 is lower than the minimum allowed value (4096)"},
		{"large frames", []codec.Method{guest, &codec.ConnectionTuneOk{ChannelMax: 1, FrameMax: 200000}},
			"NOT_ALLOWED - negotiated frame_max = 200000 is higher than the maximum allowed value (131072)"},
		{"many channels", []codec.Method{guest, &codec.ConnectionTuneOk{ChannelMax: 0, FrameMax: 4096}},
			"NOT_ALLOWED - negotiated channel_max = 0 (no limit) is higher than the maximum allowed value (2047)"},
		{"vhost", []codec.Method{guest, &usualTune, &codec.ConnectionOpen{VirtualHost: "nope"}}, "NOT_ALLOWED - vhost nope not found"},
	}
	for _, tt := range tests {
		r := rawDial(t, addr)
		r.write([]byte(codec.ProtocolHeader))
		expect[*codec.ConnectionStart](r)
		r.send(0, tt.send...)
		if len(tt.send) > 1 {
			expect[*codec.ConnectionTune](r)
		}
		if tt.want != "" {
			if m := expect[*codec.ConnectionClose](r); m.ReplyText != tt.want {
				t.Errorf("%s: %q, want %q", tt.name, m.ReplyText, tt.want)
			}
			r.send(0, &codec.ConnectionCloseOk{})
		}
		r.wantEnd()
	}
}

func TestAMQPlain(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	response, err := field.AppendTable(nil, door.Table{"LOGIN": "guest", "PASSWORD": "guest"})
	if err != nil {
		t.Fatal(err)
	}
	r := rawDial(t, addr)
	r.write([]byte(codec.ProtocolHeader))
	start := expect[*codec.ConnectionStart](r)
	if start.Mechanisms != "PLAIN AMQPLAIN" || start.ServerProperties["product"] != "RabbitMQ" {
		t.Errorf("start: %+v", start)
	}
	r.send(0, &codec.ConnectionStartOk{Mechanism: "AMQPLAIN", Response: string(response[4:])})
	expect[*codec.ConnectionTune](r)
	r.send(0, &usualTune, &codec.ConnectionOpen{VirtualHost: "/"})
	expect[*codec.ConnectionOpenOk](r)
	r.send(0, &codec.ConnectionClose{ReplyCode: 200})
	expect[*codec.ConnectionCloseOk](r)
	r.wantEnd()
}

// TestBadFrames sends what no client should once a channel is open: the connection is closed with the code.
func TestBadFrames(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{CloseTimeout: time.Second})
	running := goleak.IgnoreCurrent()
	m := func(channel uint16, ms ...codec.Method) []byte {
		var b []byte
		for _, m := range ms {
			b = codec.AppendMethodFrame(b, channel, m)
		}
		return b
	}
	body := func(channel uint16, n int) []byte {
		return codec.CloseFrame(append(codec.OpenFrame(nil, codec.FrameBody, channel), make([]byte, n)...), 0)
	}
	header := func(class byte, size int) []byte {
		b := codec.AppendHeaderFrame(nil, 1, size, nil)
		b[8] = class
		return b
	}
	badEnd := m(1, &codec.BasicQos{})
	badEnd[len(badEnd)-1] = 0
	pub := &codec.BasicPublish{RoutingKey: "q"}
	tests := []struct {
		name string
		send []byte
		code uint16
		text string
	}{
		{"frame type", []byte{9, 0, 1, 0, 0, 0, 0, 0xCE}, 501, "{invalid_frame_type,9}"},
		{"frame end", badEnd, 501, "{invalid_frame_end_marker,0}"},
		{"oversize", []byte{3, 0, 1, 0xff, 0xff, 0xff, 0xff}, 501, "{frame_too_large,4294967295,131064}"},
		{"one too large", []byte{3, 0, 1, 0, 2, 0, 1}, 501, "{frame_too_large,131073,131064}"},
		{"unknown method", []byte{1, 0, 1, 0, 0, 0, 4, 0, 60, 0, 99, 0xCE}, 501, "cannot decode a method of class 60, id 99"},
		{"short method", []byte{1, 0, 1, 0, 0, 0, 5, 0, 60, 0, 10, 1, 0xCE}, 501, "cannot decode basic.qos"},
		{"short publish", []byte{1, 0, 1, 0, 0, 0, 5, 0, 60, 0, 40, 1, 0xCE}, 501, "cannot decode"},
		{"long method", []byte{1, 0, 1, 0, 0, 0, 6, 0, 20, 0, 20, 1, 1, 0xCE}, 501, "octets follow"},
		{"empty method frame", []byte{1, 0, 1, 0, 0, 0, 0, 0xCE}, 501, "cannot decode"},
		{"queue name not UTF-8", m(1, &codec.QueueDeclare{Queue: "q\xff"}), 501, "FRAME_ERROR - Malformed UTF-8 in shortstr"},
		{"exchange name not UTF-8", m(1, &codec.BasicPublish{Exchange: "x\xff"}), 501, "FRAME_ERROR - Malformed UTF-8 in shortstr"},
		{"heartbeat on a channel", []byte{8, 0, 1, 0, 0, 0, 0, 0xCE}, 505, "type 8"},
		{"closed channel", m(7, &codec.BasicQos{}), 504, "CHANNEL_ERROR - expected 'channel.open'"},
		{"body on a closed channel", body(7, 3), 504, "CHANNEL_ERROR - expected 'channel.open'"},
		{"opened twice", m(1, &codec.ChannelOpen{}), 504, "CHANNEL_ERROR - second 'channel.open' seen"},
		{"channel method on 0", m(0, &codec.BasicQos{}), 504, "CHANNEL_ERROR - unexpected method in connection state running"},
		{"start-ok again", m(0, &codec.ConnectionStartOk{}), 504, "CHANNEL_ERROR - unexpected method in connection state running"},
		{"body on 0", body(0, 3), 505, "UNEXPECTED_FRAME"},
		{"server's method", m(1, &codec.BasicDeliver{}), 503, "COMMAND_INVALID - unimplemented method"},
		{"server's answer", m(1, &codec.QueueDeclareOk{}), 503, "COMMAND_INVALID - unimplemented method"},
		{"connection's method on a channel", m(1, &codec.ConnectionOpen{}), 503, "COMMAND_INVALID - unimplemented method"},
		{"prefetch size", m(1, &codec.BasicQos{PrefetchSize: 5, PrefetchCount: 1}), 540, "NOT_IMPLEMENTED - prefetch_size!=0 (5)"},
		{"body first", body(1, 3), 505, "UNEXPECTED_FRAME - expected method frame, got non method frame instead"},
		{"header first", header(60, 3), 505, "UNEXPECTED_FRAME - expected method frame, got non method frame instead"},
		{"no header", m(1, pub, pub), 505, "UNEXPECTED_FRAME - expected content header for class 60, got non content header frame instead"},
		{"body for header", append(m(1, pub), body(1, 3)...), 505, "UNEXPECTED_FRAME - expected content header for class 60, got non content header frame instead"},
		{"wrong class", append(m(1, pub), header(50, 3)...), 505, "UNEXPECTED_FRAME - expected content header for class 60, got one for class 50 instead"},
		{"header twice", append(append(m(1, pub), header(60, 3)...), header(60, 3)...), 505, "UNEXPECTED_FRAME - expected content body, got non content body frame instead"},
		{"method for body", append(append(m(1, pub), header(60, 3)...), m(1, pub)...), 505, "UNEXPECTED_FRAME - expected content body, got non content body frame instead"},
		{"body too long", append(append(m(1, pub), header(60, 3)...), body(1, 4)...), 501, "the body is longer than its header says"},
		{"bad properties", append(m(1, pub), codec.CloseFrame(append(codec.OpenFrame(nil, codec.FrameHeader, 1), 0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff), 0)...), 501, "read content properties"},
		{"short header", append(m(1, pub), codec.CloseFrame(append(codec.OpenFrame(nil, codec.FrameHeader, 1), 0, 60), 0)...), 501, "content header too short: 2 octets"},
	}
	for _, tt := range tests {
		r := rawDial(t, addr)
		r.begin(usualTune, nil)
		r.openChannel(1)
		r.write(tt.send)
		c := expect[*codec.ConnectionClose](r)
		if c.ReplyCode != tt.code || !strings.Contains(c.ReplyText, tt.text) || !strings.HasPrefix(c.ReplyText, door.CodeName(tt.code)) {
			t.Errorf("%s: %d %q, want %d with %q", tt.name, c.ReplyCode, c.ReplyText, tt.code, tt.text)
		}
		r.send(0, &codec.ConnectionCloseOk{})
		_ = r.nc.(*net.TCPConn).CloseWrite() // where frames cannot be told apart any more the server waits for the end
		r.wantEnd()
	}
	// While the server goes on, nothing is left of those connections.
	for deadline := time.Now().Add(30 * time.Second); ; {
		err := goleak.Find(running)
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func TestChannelMax(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	r := rawDial(t, addr)
	r.begin(codec.ConnectionTuneOk{ChannelMax: 2, FrameMax: 4096}, nil)
	r.openChannel(1)
	r.openChannel(2)
	r.send(2, &codec.ChannelClose{})
	expect[*codec.ChannelCloseOk](r)
	r.openChannel(2)
	r.send(3, &codec.ChannelOpen{})
	if c := expect[*codec.ConnectionClose](r); c.ReplyCode != 530 ||
		c.ReplyText != "NOT_ALLOWED - number of channels opened (2) has reached the negotiated channel_max (2)" {
		t.Errorf("%+v", c)
	}
}

// TestChannelExceptionDiscards: after channel.close the client's frames on the channel are discarded until close-ok, and the
// number can be used again; other channels do not notice.
func TestChannelExceptionDiscards(t *testing.T) {
	b := newFakeBroker()
	_, addr := serve(t, b, Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.openChannel(2)
	r.send(1, &codec.BasicAck{DeliveryTag: 9})
	if n, m := r.receive(); n != 1 || m.(*codec.ChannelClose).ReplyCode != 406 || m.(*codec.ChannelClose).ClassId != 60 || m.(*codec.ChannelClose).MethodId != 80 {
		t.Errorf("channel %d: %+v", n, m)
	}
	r.send(1, &codec.BasicPublish{}, &codec.QueueDeclare{Queue: "ignored"}, &codec.BasicAck{DeliveryTag: 10})
	r.send(2, &codec.QueueDeclare{Queue: "q"})
	expect[*codec.QueueDeclareOk](r)
	r.send(1, &codec.ChannelCloseOk{})
	r.openChannel(1)
	r.send(1, &codec.ChannelClose{}, &codec.ChannelCloseOk{}) // a stray close-ok harms nothing
	expect[*codec.ChannelCloseOk](r)
	r.openChannel(1)
	if b.count(func() int { return len(b.queues) }) != 1 {
		t.Error("a discarded method was carried out")
	}
}

// TestChannelCloseCrossing: client and server close the channel at the same time.
func TestChannelCloseCrossing(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.send(1, &codec.BasicAck{DeliveryTag: 9})
	expect[*codec.ChannelClose](r)
	r.send(1, &codec.ChannelClose{})
	expect[*codec.ChannelCloseOk](r)
	r.send(1, &codec.ChannelCloseOk{})
	r.openChannel(1)
}

func TestFramesKeepFrameMax(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	r := rawDial(t, addr)
	r.begin(codec.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096}, nil)
	r.fr.Max = 4096
	r.openChannel(1)
	r.send(1, &codec.QueueDeclare{Queue: "q"})
	expect[*codec.QueueDeclareOk](r)
	content := bytes.Repeat([]byte("x"), 10_000)
	b := codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"})
	b = codec.AppendHeaderFrame(b, 1, len(content), []byte{0, 0})
	for rest := content; len(rest) > 0; {
		n := min(len(rest), 3000)
		start := len(b)
		b = codec.CloseFrame(append(codec.OpenFrame(b, codec.FrameBody, 1), rest[:n]...), start)
		rest = rest[n:]
	}
	r.write(b)
	r.send(1, &codec.BasicGet{Queue: "q", NoAck: true})
	expect[*codec.BasicGetOk](r)
	var got []byte
	for len(got) < len(content) {
		f, err := r.fr.Next()
		if err != nil {
			t.Fatal(err)
		}
		p, err := r.fr.Payload(f)
		if err != nil {
			t.Fatal(err)
		}
		if f.Type == codec.FrameBody {
			got = append(got, p...)
		}
	}
	if !bytes.Equal(got, content) {
		t.Error("the body differs")
	}
}

func TestRecover(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.send(1, &codec.QueueDeclare{Queue: "q"}, &codec.BasicPublish{RoutingKey: "q"})
	expect[*codec.QueueDeclareOk](r)
	r.write(codec.AppendHeaderFrame(nil, 1, 0, nil))
	r.send(1, &codec.BasicGet{Queue: "q"}, &codec.BasicGet{Queue: "q"}, &codec.BasicRecover{Requeue: true}, &codec.BasicRecoverAsync{Requeue: true}, &codec.BasicGet{Queue: "q"})
	expect[*codec.BasicGetOk](r)
	if _, err := r.fr.Next(); err != nil { // the content header
		t.Fatal(err)
	}
	if err := r.fr.Into(codec.Frame{}, make([]byte, codec.HeaderFixed+2)); err != nil {
		t.Fatal(err)
	}
	expect[*codec.BasicGetEmpty](r)
	expect[*codec.BasicRecoverOk](r)
	if m := expect[*codec.BasicGetOk](r); !m.Redelivered || m.DeliveryTag != 2 {
		t.Errorf("after recover: %+v", m)
	}
}

func TestUpdateSecret(t *testing.T) {
	b := newFakeBroker()
	_, addr := serve(t, b, Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.send(0, &codec.ConnectionUpdateSecret{NewSecret: "new", Reason: "old"})
	expect[*codec.ConnectionUpdateSecretOk](r)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.secret != "new" {
		t.Errorf("secret %q", b.secret)
	}
}

func TestUnfinishedPublishIsForgotten(t *testing.T) {
	b := newFakeBroker()
	_, addr := serve(t, b, Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.send(1, &codec.BasicPublish{RoutingKey: "q"})
	r.write(codec.AppendHeaderFrame(nil, 1, 1<<27, []byte{0, 0})) // promises 128 MiB
	r.write(codec.CloseFrame(append(codec.OpenFrame(nil, codec.FrameBody, 1), 1, 2, 3), 0))
	_ = r.nc.Close()
	eventually(t, "the session is closed", func() bool { return b.count(func() int { return b.sessions }) == 0 })
	if b.published != 0 {
		t.Error("an unfinished publish was handed over")
	}
}

// TestChannelNumbersAreUsedAgain: quickly, beside a channel that stays open.
func TestChannelNumbersAreUsedAgain(t *testing.T) {
	b := newFakeBroker()
	_, addr := serve(t, b, Config{})
	r := rawDial(t, addr)
	r.begin(codec.ConnectionTuneOk{ChannelMax: 3, FrameMax: 4096}, nil)
	r.openChannel(2)
	var many []byte
	const n = 500
	for range n {
		many = codec.AppendMethodFrame(codec.AppendMethodFrame(many, 1, &codec.ChannelOpen{}), 1, &codec.ChannelClose{})
	}
	r.write(many)
	opened, closed := 0, 0 // in no order: such a client does not wait for close-ok, as it should
	for range 2 * n {
		switch _, m := r.receive(); m.(type) {
		case *codec.ChannelOpenOk:
			opened++
		case *codec.ChannelCloseOk:
			closed++
		}
	}
	if opened != n || closed != n {
		t.Errorf("%d opened, %d closed, want %d", opened, closed, n)
	}
	if open := b.count(func() int { return b.channels }); open != 1 {
		t.Errorf("%d channels are open at the backend", open)
	}
}

// TestCancelFollowsTheReply: a client that deletes a queue it consumes from is told that its consumer ended after the answer that it
// waits for.
func TestCancelFollowsTheReply(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, door.Table{"consumer_cancel_notify": true})
	r.openChannel(1)
	r.send(1, &codec.QueueDeclare{Queue: "q"}, &codec.BasicConsume{Queue: "q", ConsumerTag: "c"}, &codec.QueueDelete{Queue: "q"})
	expect[*codec.QueueDeclareOk](r)
	expect[*codec.BasicConsumeOk](r)
	expect[*codec.QueueDeleteOk](r)
	if m := expect[*codec.BasicCancel](r); m.ConsumerTag != "c" {
		t.Errorf("%+v", m)
	}
}

// TestExpirationCountsFromTheCommit: a message of a transaction does not age before it is published.
func TestExpirationCountsFromTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker()
		_, r := pipe(t, b, Config{}, codec.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096})
		r.openChannel(1)
		r.send(1, &codec.QueueDeclare{Queue: "q"})
		expect[*codec.QueueDeclareOk](r)
		r.send(1, &codec.TxSelect{})
		expect[*codec.TxSelectOk](r)
		properties, err := property.Append(nil, property.List{Present: property.Expiration, Expiration: "1000"})
		if err != nil {
			t.Fatal(err)
		}
		r.write(codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, 0, properties))
		time.Sleep(5 * time.Second)
		r.send(1, &codec.TxCommit{})
		expect[*codec.TxCommitOk](r)
		if got, want := b.queues["q"].messages[0].m.Expiry, clock.Exact(time.Now()).Even+1000; got != want {
			t.Errorf("the message expires %d ms too early", want.Sub(got))
		}
	})
}
