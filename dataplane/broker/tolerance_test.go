package broker

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// Clients that bend the standards, and that RabbitMQ serves.

// converse sends bytes to the MQTT port, and expects these in return.
func (m *member) converse(sent, want string) {
	m.t.Helper()
	nc, err := m.Dial(m.t.Context(), "tcp", m.name+":1883")
	must.Succeed(m.t, err)
	defer nc.Close()
	_, err = io.WriteString(nc, sent)
	must.Succeed(m.t, err)
	if got := readFor(nc, 5*time.Second); got != want {
		m.t.Errorf("%q is answered with %q, want %q", sent, got, want)
	}
}

func TestMQTTCarelessPackets(t *testing.T) {
	connect := func(flags string) string { return "\x10\x0d\x00\x04MQTT\x04" + flags + "\x00\x3c\x00\x01d" }
	const accepted = "\x20\x02\x00\x00"
	withMQTT(t, 1, "loopback_users = none", func(t *testing.T, n []*member) {
		for _, flags := range []string{"\x0a", "\x1a", "\x22", "\x03"} {
			n[0].converse(connect(flags), accepted)
		}
		for sent, want := range map[string]string{
			"\x82\x06\x00\x00\x00\x01a\x00":                         "\x90\x03\x00\x00\x00",
			"\x8b\x06\x00\x01\x00\x01a\xc1":                         "\x90\x03\x00\x01\x01",
			"\x32\x05\x00\x01a\x00\x00":                             "\x40\x02\x00\x00",
			"\xa2\x06\x00\x00\x00\x01a\x01":                         "\xb0\x02\x00\x00",
			"\x42\x02\x00\x00\xc2\x00":                              "\xd0\x00",
			"\x82\x05\x00\x01\x00\x00\x00\x30\x03\x00\x00x\xc0\x00": "\x90\x03\x00\x01\x00\xd0\x00",
		} {
			n[0].converse(connect("\x02")+sent, accepted+want)
		}
	})
}

func TestMQTTFiltersAreBindingKeys(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		writer := n[0].device(hello{}).put(retained("meters/7/state", "old", 1))
		var readers []*device
		for qos := range byte(2) {
			for _, filter := range []string{"meters.#", "meters.+.state", "meters/#/state", "#.state"} {
				readers = append(readers, n[0].device(hello{}).on(filter, qos))
			}
		}
		deaf := n[0].device(hello{}).on("", 1).on("meters#", 0).on("$share/g", 1)
		refusedWith(t, deaf.trySubscribe(packet.Filter{Text: strings.Repeat("x", 256)}), packet.InvalidFilter)
		writer.put(note("meters.7.state", "new", 1))
		for _, d := range readers {
			d.gets("old", "new")
		}
		deaf.gets()
	})
}

func TestMQTTTextsThatWouldCloseASubscriber(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		other := n[0].client().declare("q", nil)
		must.Succeed(t, other.QueueBind("q", "#", "amq.topic", false, nil))
		all, exact, writer := n[0].device(hello{}).on("#", 1), n[0].device(hello{}).on("a\n", 1), n[0].device(hello{})
		m := retained("a\n", "x", 1)
		m.Properties = packet.Properties{
			{ID: packet.WillDelay}, {ID: packet.PayloadFormat, Number: 2}, {ID: packet.SubscriptionID, Number: 1},
			{ID: packet.ResponseTopic, Text: "first"}, {ID: packet.ResponseTopic, Text: "b/#"},
			{ID: packet.UserProperty, Text: "k", Value: "a\tb\xff"},
		}
		writer.put(m)
		want := packet.Properties{{ID: packet.ResponseTopic, Text: "b/_"}, {ID: packet.UserProperty, Text: "k", Value: "a b_"}}
		for d, topic := range map[*device]string{all: "a\uFFFD", exact: "a\n", n[0].device(hello{}).on("+", 1): "a\uFFFD"} {
			if got := d.gets("x")[0]; got.Topic != topic || !slices.Equal(got.Properties, want) {
				t.Errorf("got %+v, want %q with %+v", got, topic, want)
			}
		}
		if got := other.take("q"); got.RoutingKey != "a\n" || got.Headers["k"] != "a\tb\xff" {
			t.Errorf("AMQP gets %+v", got)
		}
		writer.put(note("#", "y", 1))
		if got := all.gets("y")[0].Topic; got != "\uFFFD" {
			t.Errorf("a subscriber gets the topic %q", got)
		}
	})
}

func TestMQTTSubscribersSeeOnlyTopicsThatThePublisherMayWrite(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}},
			&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Write: "topic"}},
			&state.SetTopicPermission{Permission: state.TopicPermission{
				User: "app", Vhost: "/", Exchange: "amq.topic", Write: `^plant\.(?!valve_1\.)|^hash\.#$`,
			}})
		app, watcher := hello{user: "app", password: "app"}, n[0].device(hello{}).on("#", 1)
		for _, odd := range []string{"#", "\x01", "\xff", "\t"} {
			n[0].device(app).put(note("plant/valve"+odd+"1/cmd", "open", 1))
			if got := watcher.gets("open")[0].Topic; got != "plant/valve\uFFFD1/cmd" {
				t.Errorf("with %q a subscriber gets the topic %q", odd, got)
			}
		}
		n[0].device(app).put(retained("plant/"+strings.Repeat("#", 249), "long", 1))
		watcher.gets("long")
		app.will = note("hash/#", "will", 1)
		refusedWith(t, n[0].device(app).tryPut(note("hash/#", "forged", 1)), packet.NotAuthorized)
		watcher.gets()
	})
}

func TestMQTTQoS2FromAPublisherThatNeverReleases(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		reader := n[0].device(hello{}).on("#", 2)
		for _, h := range []hello{{}, lasting("writer")} {
			writer := n[0].device(h)
			for _, m := range []struct {
				topic, body string
				dup         bool
			}{{"a", "1", false}, {"a", "1", true}, {"a", "1", false}, {"a", "2", false}, {"a", "3", true}, {"b", "3", true}} {
				p := note(m.topic, m.body, 2)
				p.ID, p.Dup = 1, m.dup
				writer.must(p, packet.PubRec)
			}
			writer.must(&packet.Packet{Type: packet.PubRel, ID: 1}, packet.PubComp)
			reader.gets("1", "1", "2", "3", "3")
		}
	})
}

func TestConnectionMaxOfZeroRefusesAll(t *testing.T) {
	withMQTT(t, 1, "loopback_users = none\nconnection_max = 0", func(t *testing.T, n []*member) {
		if _, err := n[0].tryDevice(hello{}); err == nil {
			t.Error("a client is let in")
		}
	})
}

func TestMQTTAnyClientIdentifierHasItsSession(t *testing.T) {
	long := strings.Repeat("é", 200)
	ids := []string{"d", "d\n", "d\x00s", "d\xff", "$share/g/a", long + "1", long + "2"}
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		for i, id := range ids {
			n[0].device(lasting(id)).isPresent(false).on(fmt.Sprint(i), 1).leave()
		}
		for i, id := range ids {
			n[0].device(hello{}).put(note(fmt.Sprint(i), id, 1))
			n[0].device(lasting(id)).isPresent(true).gets(id)
		}
	})
}

func TestMQTTCarelessWillsAndFarewells(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		watcher := n[0].device(hello{}).on("#", 1)
		for _, topic := range []string{"", strings.Repeat("x", 256), "state/#"} {
			n[0].device(hello{version: packet.V311, will: retained(topic, topic, 1)}).Close()
		}
		n[0].device(hello{will: note("a", "withdrawn", 1)}).
			leave(packet.Property{ID: packet.SessionExpiry, Number: 1}, packet.Property{ID: packet.ReasonString, Text: "two\nlines"})
		watcher.gets("state/#")
	})
}

func TestMQTTBridgeDoesNotGetItsOwnMessages(t *testing.T) {
	withMQTT(t, 1, "loopback_users = none", func(t *testing.T, n []*member) {
		nc, err := n[0].Dial(t.Context(), "tcp", n[0].name+":1883")
		must.Succeed(t, err)
		bridge := &device{Client: mqtttest.New(socket{nc}, packet.V311), t: t}
		defer bridge.Close()
		login := &packet.Login{Version: packet.V311, Bridge: true, ClientID: "bridge"}
		bridge.must(&packet.Packet{Type: packet.Connect, Login: login}, packet.ConnAck)
		bridge.on("#", 0).put(note("a", "own", 1))
		n[0].device(hello{}).put(retained("a", "foreign", 1))
		if !bridge.gets("foreign")[0].Retain {
			t.Error("the other broker is not told to retain the message")
		}
	})
}

func TestMQTTPoliciesLeaveSubscribersWithoutAQueueAlone(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		reader := n[0].device(hello{}).on("a", 0)
		n[0].policy(".", `{"max-length-bytes":1,"overflow":"reject-publish"}`)
		writer := n[0].device(hello{})
		for range 500 {
			must.Succeed(t, writer.Send(note("a", "burst", 1)))
		}
		reader.gets(slices.Repeat([]string{"burst"}, 500)...)
	})
}

func TestSTOMPCarelessHeaders(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		s, long := m.stomp("heart-beat", "-1,-1"), strings.Repeat("x", 300)
		s.on("/topic/caf\xe9", "prefetch-count", "100000", "x-queue-name", "", "x-stream-offset", "soon")
		for _, value := range []string{"1", "0", ""} {
			s.must("SEND", value, "destination", "/topic/caf\xe9", "persistent", value, "priority", "256", "correlation-id", long)
			hasHeaders(t, s.gets(value)[0], "persistent", "", "priority", "255", "correlation-id", long)
		}
		s.must("SEND", "kept", "destination", "/queue/a\n", "persistent", "0")
		if q := m.queue("a"); q == nil || !q.Durable || q.Exclusive {
			t.Errorf("the queue is %+v", q)
		}
		m.client().empties("a", "kept")

		s.must("SUBSCRIBE", "", "destination", "/queue/b", "durable", "True").must("UNSUBSCRIBE", "", "destination", "/queue/b", "durable", "True")
		s.must("SUBSCRIBE", "", "destination", "/queue/b", "id", "b\x00", "ack", "client").put("/queue/b", "settled")
		s.settle("ACK", s.gets("settled")[0])

		away := m.stomp().on("/topic/t", "durable", "true", "auto-delete", "0", "x-queue-name", "backlog").must("DISCONNECT", "")
		away.Close()
		s.must("BEGIN", "", "transaction", "t")
		must.Succeed(t, s.Tell("SEND", []byte("dropped"), "destination", "/topic/t", "transaction", "t"))
		s.must("BEGIN", "", "transaction", "t").must("COMMIT", "", "transaction", "t").put("/topic/t", "while away")
		m.client().empties("backlog", "while away")
	})
}

func TestStampsInEveryProtocol(t *testing.T) {
	const conf = `message_interceptors.incoming.set_header_timestamp.overwrite = false
message_interceptors.incoming.set_header_routing_node.overwrite = true`
	withSTOMP(t, conf, func(t *testing.T, m *member) {
		c := m.client().declare("q", nil)
		must.Succeed(t, c.QueueBind("q", "#", "amq.topic", false, nil))
		d := m.device(hello{id: "d", resume: true, expiry: 60, will: note("a", "will", 1)})
		own := rabbit.Table{"timestamp_in_ms": int64(7), "x-routed-by": "forged"}
		must.Succeed(t, c.Publish("amq.topic", "a", false, false, rabbit.Publishing{Timestamp: time.Unix(5, 0), Headers: own}))
		if got := c.take("q"); got.Timestamp.Unix() != 5 || got.Headers["timestamp_in_ms"] != int64(7) || got.Headers["x-routed-by"] != m.cfg.Node {
			t.Errorf("a message with stamps of its own arrives as %+v", got)
		}
		for _, publish := range []func(){
			func() { c.publish("q", "AMQP") }, func() { m.stomp().put("/topic/a", "STOMP") },
			func() { d.put(note("a", "MQTT", 0)) }, func() { d.put(note("a", "held", 2)) }, d.Close,
		} {
			time.Sleep(time.Minute)
			sent := time.Now()
			publish()
			got := c.take("q")
			ms, _ := got.Headers["timestamp_in_ms"].(int64)
			if time.UnixMilli(ms).Sub(sent).Abs() > time.Second || got.Timestamp.Unix() != ms/1000 || got.Headers["x-routed-by"] != m.cfg.Node {
				t.Errorf("%s, sent at %v, has %v and %v", got.Body, sent, got.Timestamp, got.Headers)
			}
		}
		time.Sleep(time.Minute)
		c.empties("q")
	})
}

func TestWebSocketPingOfASlowSubscriber(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		nc, err := m.Dial(t.Context(), "tcp", m.name+":15674")
		must.Succeed(t, err)
		defer nc.Close()
		send := func(first byte, text string) {
			fmt.Fprintf(nc, "%s%s", []byte{first, 0x80 | byte(len(text)), 0, 0, 0, 0}, text)
		}
		fmt.Fprint(nc, "GET /ws/ HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n",
			"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: short\r\n\r\n")
		if status, _ := bufio.NewReader(nc).ReadString('\n'); !strings.Contains(status, " 101 ") {
			t.Fatal(status)
		}
		send(0x81, "CONNECT\n\n\x00SUBSCRIBE\ndestination:/queue/q\n\n\x00")
		m.stomp().put("/queue/q", append(slices.Repeat([]string{strings.Repeat("x", 1<<20)}, 9), "the last")...)
		send(0x89, "ping")
		time.Sleep(time.Minute)
		if got := readFor(nc, time.Minute); !strings.Contains(got, "\x8a\x04ping") || !strings.Contains(got, "the last") {
			t.Errorf("%d bytes end with %q", len(got), got[max(0, len(got)-20):])
		}
	})
}
