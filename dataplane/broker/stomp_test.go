package broker

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/door/stomp"
	"warren/dataplane/door/stomp/stomptest"
	"warren/metadata/base/must"
)

// stomper is a guest who speaks STOMP, and whose test ends when it is refused.
type stomper struct {
	*stompSpeaker
	t *testing.T
}

func (m *member) stomp(headers ...string) stomper {
	m.t.Helper()
	c, err := m.dialSTOMP(false)
	must.Succeed(m.t, err)
	_, err = c.LogIn(m.t.Context(), headers...)
	must.Succeed(m.t, err)
	return stomper{&stompSpeaker{Client: c}, m.t}
}

func (s stomper) must(command, body string, headers ...string) stomper {
	s.t.Helper()
	must.Succeed(s.t, s.ask(command, body, headers...))
	return s
}

func (s stomper) put(destination string, bodies ...string) {
	s.t.Helper()
	for _, body := range bodies {
		s.must("SEND", body, "destination", destination, "persistent", "true")
	}
}

func (s stomper) on(destination string, headers ...string) stomper {
	s.t.Helper()
	return s.must("SUBSCRIBE", "", append(headers, "destination", destination, "id", destination)...)
}

// gets takes these messages, and finds no other.
func (s stomper) gets(bodies ...string) (frames []*stomptest.Frame) {
	s.t.Helper()
	for _, want := range bodies {
		f := next(s.t, s.Messages)
		if f == nil || string(f.Body) != want {
			s.t.Fatalf("got %+.60v, want %.60q", f, want)
		}
		frames = append(frames, f)
	}
	time.Sleep(time.Second)
	if len(s.Messages) > 0 {
		s.t.Fatalf("after %q comes %q", bodies, (<-s.Messages).Body)
	}
	return frames
}

func (s stomper) settle(command string, f *stomptest.Frame, headers ...string) {
	s.t.Helper()
	s.must(command, "", append(headers, "id", f.Header.Get("ack"))...)
}

func hasHeaders(t *testing.T, f *stomptest.Frame, want ...string) {
	t.Helper()
	for pair := range slices.Chunk(want, 2) {
		if got := strings.Join(f.Header.GetAll(pair[0]), " and "); got != pair[1] {
			t.Errorf("header %s is %q, want %q", pair[0], got, pair[1])
		}
	}
}

func withSTOMP(t *testing.T, conf string, test func(t *testing.T, m *member)) {
	t.Helper()
	inCluster(t, 1, allPorts+conf, func(t *testing.T, n []*member) { test(t, n[0]) })
}

func TestSTOMPDestinations(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		for _, to := range []string{"/queue/a%2Fb", "/topic/news.a", "/exchange/amq.direct/a%2Fb", "/exchange/amq.fanout"} {
			s := m.stomp().on(to)
			s.put(to, "x")
			hasHeaders(t, s.gets("x")[0], "destination", to, "subscription", to)
			s.must("UNSUBSCRIBE", "", "id", to).put(to, "later")
			s.gets()
		}
		m.stomp().on("/amq/queue/a%2Fb").gets("later")
		if left := m.queuesNamed(stomp.SubscriptionPrefix); len(left) > 0 || !m.queue("a/b").Durable {
			t.Errorf("%v stay, and /queue has made %+v", left, m.queue("a/b"))
		}

		server, client := m.stomp().on("/queue/service"), m.stomp()
		client.must("SEND", "question", "destination", "/queue/service", "reply-to", "/temp-queue/answers")
		server.put(server.gets("question")[0].Header.Get("reply-to"), "answer")
		hasHeaders(t, client.gets("answer")[0], "subscription", "/temp-queue/answers")

		brief := m.stomp().on("/queue/brief", "auto-delete", "true").must("UNSUBSCRIBE", "", "id", "/queue/brief")
		until(t, "the queue is gone", func() bool { return m.queue("brief") == nil })
		brief.on("/queue/brief", "auto-delete", "true")

		fails(t, m.stomp().read("/exchange/missing"), "no exchange 'missing'")
		if left := m.queuesNamed(stomp.SubscriptionPrefix); len(left) > 0 {
			t.Errorf("a subscription that has failed leaves %v", left)
		}
	})
}

func TestSTOMPDurableSubscription(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		const queue = "stomp-subscription-0Uqiit1wUts_MgAdyj8osA" // as RabbitMQ 3.13.7 names it
		lasting := []string{"id", "1234", "durable", "true", "auto-delete", "false"}
		m.stomp().on("/topic/lasting", lasting...).must("DISCONNECT", "")
		m.stomp().put("/topic/lasting", "while away")
		// A subscription that fails must not cost the backlog.
		fails(t, m.stomp().ask("SUBSCRIBE", "", append(lasting, "destination", "/exchange/missing", "x-queue-name", queue, "exclusive", "false")...),
			"no exchange")
		fails(t, m.stomp().ask("SUBSCRIBE", "", append(lasting, "destination", "/exchange/missing", "x-queue-name", "new", "exclusive", "false")...),
			"no exchange")
		if m.queue("new") == nil {
			t.Error("a queue is deleted that another client may have subscribed to meanwhile")
		}
		s := m.stomp().on("/topic/lasting", lasting...)
		s.gets("while away")
		s.must("UNSUBSCRIBE", "", lasting...)
		if m.queue(queue) != nil {
			t.Error("the queue stays")
		}
	})
}

func TestSTOMPAcknowledgements(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		s := m.stomp().on("/queue/single", "ack", "client-individual").on("/queue/all", "ack", "client")
		s.put("/queue/single", "s1", "s2")
		s.put("/queue/all", "a1", "a2", "a3")
		got := s.gets("s1", "s2", "a1", "a2", "a3")
		s.settle("ACK", got[3]) // it says nothing of the other subscription
		s.must("UNSUBSCRIBE", "", "id", "/queue/single").settle("ACK", got[1])
		s.must("DISCONNECT", "")
		m.client().empties("all", "a3")

		again := m.stomp().on("/queue/single", "ack", "client")
		first := again.gets("s1")[0]
		hasHeaders(t, first, "redelivered", "true")
		fails(t, again.ask("ACK", "", "id", got[0].Header.Get("ack")), "has no subscription") // it has the same number
		again.settle("NACK", first)
		again.settle("NACK", again.gets("s1")[0], "requeue", "false")
		again.gets()
		fails(t, again.ask("ACK", "", "id", first.Header.Get("ack")), "unknown delivery tag")

		old := m.stomp("accept-version", "1.0,1.1").on("/queue/window", "ack", "client", "prefetch-count", "2")
		old.put("/queue/window", "1", "2", "3")
		old.must("ACK", "", "message-id", old.gets("1", "2")[0].Header.Get("message-id")).gets("3")
	})
}

func TestSTOMPSubscriptionsWithTheSameIDSettleApart(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		s := m.stomp()
		s.put("/queue/a", "1", "2")
		s.put("/queue/b", "3")
		first := s.on("/queue/a", "id", "1", "ack", "client-individual").gets("1", "2")
		s.must("UNSUBSCRIBE", "", "id", "1")
		s.settle("ACK", s.on("/queue/b", "id", "1", "ack", "client").gets("3")[0])
		s.settle("ACK", first[1])
		s.must("DISCONNECT", "")
		m.client().empties("a", "1")
		m.client().empties("b")
	})
}

func TestSTOMPTransactions(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		c := m.client().declare("results", roomForOne)
		s := m.stomp().on("/queue/tasks", "ack", "client-individual")
		s.put("/queue/tasks", "1", "2", "3")
		tasks := s.gets("1", "2", "3")
		work := func(task int, end string) error {
			s.must("BEGIN", "", "transaction", "t").settle("ACK", tasks[task], "transaction", "t")
			must.Succeed(t, s.Tell("SEND", tasks[task].Body, "destination", "/amq/queue/results", "transaction", "t"))
			return s.ask(end, "", "transaction", "t")
		}
		must.Succeed(t, errors.Join(work(0, "ABORT"), work(1, "COMMIT")))
		fails(t, work(2, "COMMIT"), "Message refused")
		_, err := s.Answer(t.Context())
		fails(t, err, "1 of its 1 messages were refused")
		fails(t, s.ask("COMMIT", "", "transaction", "t"), "Invalid transaction identifier")
		s.must("BEGIN", "", "transaction", "t").settle("ACK", tasks[0], "transaction", "t")
		fails(t, s.ask("SEND", "1", "destination", "/queue/else", "priority", "high", "transaction", "t"), "a number")
		fails(t, s.ask("COMMIT", "", "transaction", "t"), "1 of its frames got an ERROR")
		s.must("BEGIN", "", "transaction", "u").settle("ACK", tasks[0], "transaction", "u")
		s.settle("ACK", tasks[0], "transaction", "u")
		must.Succeed(t, s.Tell("SEND", nil, "destination", "/amq/queue/tasks", "transaction", "u"))
		fails(t, s.ask("COMMIT", "", "transaction", "u"), "unknown delivery tag")
		c.empties("results", "2")
		c.empties("tasks", "1", "3")
	})
}

func TestSTOMPPropertiesCrossToAMQP(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		headers := []string{
			"note", "a:b\nc\\d", "content-type", "text/plain", "persistent", "true", "priority", "3", "correlation-id", "7",
			"amqp-message-id", "m", "timestamp", "1700000000", "type", "order", "user-id", "guest", "app-id", "shop", "expiration", "90000",
		}
		s, c, body := m.stomp(), m.client(), "a\x00b"+strings.Repeat("c", 1<<20)
		s.must("SEND", body, append(headers, "destination", "/queue/q", "message", "mine", "redelivered", "forged")...)
		d := c.take("q")
		if string(d.Body) != body || d.Headers["note"] != "a:b\nc\\d" || d.DeliveryMode != 2 || d.Priority != 3 || d.MessageId != "m" ||
			d.Timestamp.Unix() != 1700000000 || d.UserId != "guest" {
			t.Errorf("AMQP gets %+v", d.Headers)
		}
		must.Succeed(t, d.Reject(true))
		hasHeaders(t, s.on("/queue/q").gets(body)[0], append(headers, "redelivered", "true")...)

		must.Succeed(t, c.Publish("", "q", false, false, rabbit.Publishing{ReplyTo: "amq.gen-a/b", Headers: rabbit.Table{
			"n": int32(1), "list": []any{"x"}, "nul": "a\x00b", "content-length": "99", "user-id": "admin", "destination": "/queue/else",
			"ack": "forged",
		}}))
		hasHeaders(t, s.gets("")[0], "reply-to", "/reply-queue/amq.gen-a/b", "n", "1", "list", "", "nul", "a\uFFFDb", "user-id", "",
			"destination", "/queue/q", "ack", "")
	})
}

func TestSTOMPQueueTypes(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		s := m.stomp().on("/queue/voted", "x-queue-type", "quorum", "x-max-length", "7")
		s.put("/queue/voted", "v")
		s.gets("v")
		stream := []string{"x-queue-type", "stream", "ack", "client", "prefetch-count", "10"}
		m.stomp().on("/queue/log", stream...).put("/queue/log", "0", "1", "2")
		reader := m.stomp().on("/queue/log", append(stream, "x-stream-offset", "offset=1")...)
		hasHeaders(t, reader.gets("1", "2")[0], "x-stream-offset", "1")
		if _, err := m.client().QueueDelete("voted", false, false, false); err != nil {
			t.Fatal(err)
		}
		f, err := s.Answer(t.Context())
		fails(t, err, "Server cancelled subscription")
		hasHeaders(t, f, "subscription", "/queue/voted")
	})
}

func TestSTOMPBadFramesGetAnError(t *testing.T) {
	withSTOMP(t, "stomp.max_frame_size = 100000", func(t *testing.T, m *member) {
		s := m.stomp().on("/topic/t")
		for want, frame := range map[string][]string{
			"Bad command":         {"BEGIN2"},
			"Missing destination": {"SEND"},
			"Unknown destination": {"SEND", "destination", "/nowhere/a"},
			"not a valid topic":   {"SEND", "destination", "/topic/a/b"},
			"at most 255 bytes":   {"SEND", "destination", "/queue/" + strings.Repeat("q", 256)},
			"from 0 to 255":       {"SEND", "destination", "/topic/t", "priority", "high"},
			"true or false":       {"SUBSCRIBE", "destination", "/topic/t", "durable", "yes"},
			"'message-id' is not": {"SEND", "destination", "/topic/t", "message-id", "1"},
			"client-individual":   {"SUBSCRIBE", "destination", "/topic/u", "ack", "never"},
			"offset=NUMBER":       {"SUBSCRIBE", "destination", "/topic/u", "x-stream-offset", "offset=soon"},
			"'id' is required":    {"SUBSCRIBE", "destination", "/topic/u", "durable", "true"},
			"No subscription":     {"UNSUBSCRIBE", "id", "other"},
			"include a valid":     {"ACK", "id", "7"},
		} {
			fails(t, s.ask(frame[0], "", frame[1:]...), want)
		}
		for want, input := range map[string]string{
			"has no colon":         "SEND\nheader\n\n\x00",
			"unknown escape":       "SEND\na:\\t\n\n\x00",
			"more than 256":        "SEND\n" + strings.Repeat("a:b\n", 257) + "\n\x00",
			"more than 65536":      strings.Repeat("S", 80000),
			"not a number":         "SEND\ncontent-length:-1\n\n\x00",
			"longer than content":  "SEND\ncontent-length:1\n\nab\x00",
			"stomp.max_frame_size": "SEND\n\n" + strings.Repeat("b", 100000),
			"100000 bytes":         "SEND\ncontent-length:100000\n\n",
			"already exists":       strings.Repeat("SUBSCRIBE\nid:1\ndestination:/topic/u\n\n\x00", 2),
		} {
			bad := m.stomp()
			_, _ = bad.Write([]byte(input)) // the broker may close first
			fails(t, bad.ended(), want)
		}
		s.put("/topic/t", "unharmed")
		s.gets("unharmed")
	})
}

func TestSTOMPLogins(t *testing.T) {
	withSTOMP(t, "stomp.login_timeout = 2000\nstomp.hide_server_info = true", func(t *testing.T, m *member) {
		for want, input := range map[string]string{
			"Version mismatch":     "CONNECT\naccept-version:2.0\n\n\x00",
			"two numbers":          "CONNECT\nheart-beat:soon\n\n\x00",
			"CONNECT first":        "SEND\ndestination:/queue/q\n\n",
			"not logged in within": "CONN",
			"no heart-beat for 3s": "CONNECT\nheart-beat:1000,0\n\n\x00",
		} {
			c, err := m.dialSTOMP(false)
			must.Succeed(t, err)
			_, err = c.Write([]byte(input))
			must.Succeed(t, err)
			if strings.Contains(input, "1000") {
				f, _ := c.Answer(t.Context())
				hasHeaders(t, f, "version", "1.0", "heart-beat", "0,1000", "server", "")
			}
			fails(t, (&stompSpeaker{Client: c}).ended(), want)
		}
		nc, err := m.Dial(t.Context(), "tcp", m.name+":61613")
		must.Succeed(t, err)
		defer nc.Close()
		fmt.Fprint(nc, "CONNECT\nheart-beat:0,1000\n\n\x00")
		time.Sleep(10 * time.Second)
		if beats := strings.Count(readFor(nc, time.Second), "\n"); beats < 20 {
			t.Errorf("%d line ends in eleven seconds", beats)
		}
	})
	conf := "stomp.implicit_connect = true\nstomp.default_topic_exchange = amq.direct\nstomp.default_nack_requeue = false"
	withSTOMP(t, conf, func(t *testing.T, m *member) {
		c, err := m.dialSTOMP(false)
		must.Succeed(t, err)
		stomper{&stompSpeaker{Client: c}, t}.put("/queue/q", "implicit")
		s := m.stomp().on("/queue/q", "ack", "client")
		s.settle("NACK", s.gets("implicit")[0])
		s.on("/exchange/amq.direct/k").put("/topic/k", "direct")
		s.gets("direct")
	})
}

func readFor(nc net.Conn, d time.Duration) (text string) {
	_ = nc.SetReadDeadline(time.Now().Add(d))
	all, _ := io.ReadAll(nc) // the deadline ends it
	return string(all)
}

// Neither a message's receipt nor that of the DISCONNECT behind it comes before the mirrors have the message.
func TestSTOMPReceiptIsAConfirm(t *testing.T) {
	inCluster(t, 3, allPorts, func(t *testing.T, n []*member) {
		n[0].stomp().put("/queue/ha", "1")
		n[0].awaitMirrors("ha", 2)
		reader := n[1].stomp().on("/queue/ha", "ack", "client")
		reader.gets("1")
		s := n[0].stomp()
		heal := n[0].cutOff() // a single mirror that is cut off would be left out at once
		must.Succeed(t, errors.Join(s.Tell("SEND", []byte("2"), "destination", "/queue/ha", "receipt", "sent"), s.Tell("DISCONNECT", nil, "receipt", "bye")))
		time.Sleep(time.Second / 2)
		if len(s.Answers) > 0 {
			t.Fatalf("%+v comes while the mirrors lack the message", (<-s.Answers).Header)
		}
		heal()
		hasHeaders(t, next(t, s.Answers), "receipt-id", "sent")
		hasHeaders(t, next(t, s.Answers), "receipt-id", "bye")
		reader.gets("2")

		n[0].cutOff()
		n[2].stomp().put("/queue/ha", "3")
		for body := ""; body != "3"; { // what it holds may come again
			body = string(next(t, reader.Messages).Body)
		}
	})
}

func TestSTOMPPortsFollowTheirPlugins(t *testing.T) {
	inCluster(t, 1, "web_stomp.max_connections = 1", func(t *testing.T, n []*member) {
		m, web := n[0], []string{info.PluginWebSTOMP}
		if _, err := m.dialSTOMP(false); err == nil || len(m.Plugins()) > 0 {
			t.Fatalf("STOMP is on from the start: %v", m.Plugins())
		}
		other, err := m.Listen(t.Context(), net.ListenConfig{}, "tcp", ":15674")
		must.Succeed(t, err)
		fails(t, m.SwitchPlugins(web, nil), "set another with web_stomp.tcp.port")
		plain := m.stomp()
		must.Succeed(t, errors.Join(other.Close(), m.ResumeListeners()))
		page, err := speakSTOMP(m, true, login{"guest", "guest", "/"})
		must.Succeed(t, err)
		if _, err := m.dialSTOMP(true); err == nil {
			t.Error("web_stomp.max_connections does not hold")
		}
		must.Succeed(t, m.SwitchPlugins([]string{info.PluginSTOMP}, web))
		fails(t, page.ended(), "disabled the plugin")
		plain.put("/topic/t", "goes on")

		stopAll(m)
		other, err = m.Listen(t.Context(), net.ListenConfig{}, "tcp", ":61613")
		must.Succeed(t, err)
		defer other.Close()
		m.config.Plugins = []string{info.PluginSTOMP}
		startAll(m)
		if ports := m.Clients.Server().Ports(); !m.Serving() || len(ports) != 1 || ports[0].Err == nil {
			t.Errorf("with its port taken: %+v", ports)
		}
	})
}
