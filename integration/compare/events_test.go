package compare

import (
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// recordedEvents has a line for each header of the events that RabbitMQ 3.13.7 sends during playEvents. TestEventsOfRabbitMQ checks it.
const recordedEvents = "testdata/events.txt"

// Warren's events have every header of RabbitMQ's, with the same type and value. They may have more.
func TestEventsAreAsRecorded(t *testing.T) {
	t.Parallel()
	mqtt, stomp := harness.FreeAddress(t), harness.FreeAddress(t)
	c := cluster.StartConfigured(t, 1, "mqtt.listeners.tcp.1 = "+mqtt+"\nstomp.listeners.tcp.1 = "+stomp)
	got := playEvents(t, c.Address(1), mqtt, stomp)
	recorded, err := os.ReadFile(recordedEvents)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(recorded)) {
		if !slices.Contains(got, line) && !eventDifferences.MatchString(line) {
			header, _, _ := strings.Cut(line, " = ")
			other := slices.DeleteFunc(slices.Clone(got), func(own string) bool { return !strings.HasPrefix(own, header+" = ") })
			t.Errorf("RabbitMQ sends %sWarren sends %q", line, other)
		}
	}
}

// eventDifferences matches the recorded lines in which Warren differs on purpose. They describe how RabbitMQ's plugins are built: STOMP
// goes through an internal AMQP connection, and MQTT has no channel. Warren's events show these connections as its HTTP API does.
var eventDifferences = regexp.MustCompile(`^(mqtt connection.\w+ (auth_mechanism|channel_max)|stomp connection.created (channels|type)) =`)

// playEvents creates and removes one object of each kind, and returns the sorted headers of the events as lines.
func playEvents(t *testing.T, address, mqtt, stomp string) []string {
	uri := "amqp://guest:guest@" + address
	_, observer := harness.ChannelTo(t, uri)
	must.Value(observer.QueueDeclare("events", false, false, true, false, nil))(t)
	for _, kind := range []string{"connection", "channel", "consumer", "queue", "exchange", "binding"} {
		must.Succeed(t, observer.QueueBind("events", kind+".*", "amq.rabbitmq.event", false, nil))
	}
	deliveries, err := observer.Consume("events", "observer", true, false, false, false, nil)
	must.Succeed(t, err)
	log := eventLog{t: t, deliveries: deliveries, pids: map[string]string{}}
	log.until("start", "consumer.created")
	log.lines, log.pids = nil, map[string]string{}

	conn, err := amqp.DialConfig(uri, amqp.Config{ChannelMax: 100, FrameSize: 65536, Heartbeat: 10 * time.Second, Properties: amqp.Table{
		"connection_name": "till-3", "accent": "é \"a\"\n", "euro": "€", "bytes": []byte{255, 0}, "empty": "", "void": nil, "real": 2.0,
		"nested": amqp.Table{"list": []any{"a", int32(2), true}},
	}})
	must.Succeed(t, err)
	ch, err := conn.Channel()
	must.Succeed(t, err)
	match := amqp.Table{"x-match": "all"}
	must.Succeed(t, ch.ExchangeDeclare("x", "headers", false, false, false, false, amqp.Table{"a": "b"}))
	must.Value(ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-max-length": int32(5)}))(t)
	must.Succeed(t, ch.QueueBind("q", "key", "x", false, match))
	must.Succeed(t, ch.Qos(7, 0, false))
	must.Value(ch.Consume("q", "tag", false, false, false, false, amqp.Table{"x-priority": int32(1)}))(t)
	must.Succeed(t, ch.Cancel("tag", false))
	must.Succeed(t, ch.QueueUnbind("q", "key", "x", match))
	must.Value(ch.QueueDelete("q", false, false, false))(t)
	must.Succeed(t, ch.ExchangeDelete("x", false, false))
	log.until("amqp", "exchange.deleted")
	must.Value(ch.QueueDeclare("own", false, false, true, false, nil))(t)
	must.Succeed(t, ch.Close())
	must.Succeed(t, conn.Close())
	log.until("close", "channel.closed", "queue.deleted", "connection.closed")

	for _, client := range []struct{ name, address, login, goodbye string }{
		{"mqtt", mqtt, "\x10\x22\x00\x04MQTT\x04\xc2\x00\x00\x00\x08boiler-7\x00\x05guest\x00\x05guest", "\xe0\x00"},
		{"stomp", stomp, "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00", "DISCONNECT\n\n\x00"},
	} {
		socket, err := net.Dial("tcp", client.address)
		must.Succeed(t, err)
		must.Value(socket.Write([]byte(client.login)))(t)
		log.until(client.name, "connection.created")
		must.Value(socket.Write([]byte(client.goodbye)))(t)
		log.until(client.name, "connection.closed")
		must.Succeed(t, socket.Close())
	}
	slices.Sort(log.lines)
	return log.lines
}

// eventLog turns events into lines without the values that differ between two runs.
type eventLog struct {
	t          *testing.T
	deliveries <-chan amqp.Delivery
	pids       map[string]string // a stable name for each PID
	lines      []string
}

// until records events under the name of a step until each of the keys has come.
func (l *eventLog) until(step string, keys ...string) {
	l.t.Helper()
	for len(keys) > 0 {
		select {
		case d := <-l.deliveries:
			keys = slices.DeleteFunc(keys, func(key string) bool { return key == d.RoutingKey })
			if pid, ok := d.Headers["pid"].(string); ok && strings.HasSuffix(d.RoutingKey, ".created") {
				l.pids[pid] = "PID of the " + strings.TrimSuffix(d.RoutingKey, ".created")
			}
			for _, name := range slices.Sorted(maps.Keys(d.Headers)) {
				value := d.Headers[name]
				l.lines = append(l.lines, fmt.Sprintf("%s %s %s = %T %s\n", step, d.RoutingKey, name, value, l.stable(name, value)))
			}
		case <-time.After(harness.Hang):
			l.t.Fatalf("%s: the events %q do not come", step, keys)
		}
	}
}

var portInName = regexp.MustCompile(`:\d+`)

func (l *eventLog) stable(name string, value any) string {
	if slices.Contains([]string{"timestamp_in_ms", "connected_at", "node", "port", "peer_port"}, name) {
		return "ANY"
	}
	if list, isList := value.([]any); isList {
		var entries []string
		for _, entry := range list {
			if text := fmt.Sprint(entry); !strings.Contains(text, "capabilities") { // the client sends them in any order
				entries = append(entries, text)
			}
		}
		slices.Sort(entries)
		return "[" + strings.Join(entries, " ") + "]"
	}
	text := fmt.Sprint(value)
	if stable, isPID := l.pids[text]; isPID {
		return stable
	}
	return `"` + portInName.ReplaceAllString(text, ":PORT") + `"`
}
