package broker

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/brokertest/slowclients"
	"warren/dataplane/broker/host/alarms"
	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
)

// beyondBuffers is more than the network of these tests holds for a client that does not read.
const beyondBuffers = 1200 << 10

// crowdAt makes a crowd at one node, whose queues have their masters on another.
func crowdAt(at, home *member, each, size int) *slowclients.Crowd {
	ports := map[slowclients.Port]string{
		slowclients.AMQP: ":5672", slowclients.STOMP: ":61613", slowclients.WebSTOMP: ":15674",
		slowclients.MQTT: ":1883", slowclients.WebMQTT: ":15675",
	}
	return &slowclients.Crowd{
		Each: each, Body: slowclients.Body(size), Home: home.client().Channel,
		Dial: func(p slowclients.Port, below func(net.Conn) net.Conn) (net.Conn, error) {
			nc, err := at.Dial(at.t.Context(), "tcp", at.name+ports[p])
			if err != nil {
				return nil, err
			}
			return below(socket{nc}), nil
		},
	}
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := timeoutContext()
	t.Cleanup(cancel)
	return ctx
}

// holdsNothing waits until the node's spool and its clients' pools are empty. Its queues may still have messages.
func (m *member) holdsNothing() {
	m.t.Helper()
	var held []string
	defer func() {
		if len(held) > 0 {
			m.t.Log(m.name, "holds", held)
		}
	}()
	until(m.t, m.name+" has given all room back", func() bool {
		plan := m.Alarms.Plan()
		held = nil
		for _, p := range plan.Pools {
			if p.Name != "read_ahead" && p.Name != alarms.QueuesPool && (p.Used != 0 || p.Waiting != 0) {
				held = append(held, fmt.Sprint(p))
			}
		}
		return len(held) == 0 && plan.Spooled == 0
	})
}

// withoutSpool has a node's disk too full for the spool, but not for messages.
func (m *member) withoutSpool() { m.disk.Limit(spoolMargin) }

// A consumer's window returns when the client has read, and not when the spool has taken the messages.
func TestQueuesDoNotEmptyThemselvesIntoTheSpool(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		const messages, size = 100, 100 << 10
		n[0].Alarms.Pools.Small.SetLimit(1 << 20)
		home := n[0].client().declare("q", nil)
		for i := range messages {
			home.publish("q", fmt.Sprintf("%0*d", size, i))
		}
		nc, err := n[0].Dial(t.Context(), "tcp", "a:5672")
		must.Succeed(t, err)
		stalling := &stallingConn{Conn: socket{nc}, resumed: make(chan struct{})}
		conn, err := rabbit.Open(stalling, rabbit.Config{
			Vhost: "/", SASL: []rabbit.Authentication{&rabbit.PlainAuth{Username: "guest", Password: "guest"}},
		})
		must.Succeed(t, err)
		ch, err := conn.Channel()
		must.Succeed(t, err)
		deliveries, err := ch.Consume("q", "", true, false, false, false, nil)
		must.Succeed(t, err)
		time.Sleep(10 * time.Second)
		if spooled := n[0].Alarms.Pager.Spooled(); spooled == 0 || spooled > n[0].consumerWindow().Bytes+2*size {
			t.Errorf("%d bytes are spooled", spooled)
		}
		close(stalling.resumed)
		for i := range messages {
			if d := next(t, deliveries); string(d.Body) != fmt.Sprintf("%0*d", size, i) {
				t.Fatalf("message %d is another one", i)
			}
		}
		n[0].holdsNothing()
	})
}

// stallingConn stops reading at the first large message.
type stallingConn struct {
	net.Conn
	read    int
	resumed chan struct{}
}

func (c *stallingConn) Read(b []byte) (int, error) {
	if c.read > 8<<10 {
		<-c.resumed
	}
	n, err := c.Conn.Read(b)
	c.read += n
	return n, err
}

func TestRetainedMessagesAreHeldOnce(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		const topics, size = 50, 4000
		publisher := n[0].device(hello{id: "publisher"})
		for i := range topics {
			publisher.put(retained(fmt.Sprint("settings/", i), strings.Repeat("x", size), 1))
		}
		var devices []*device
		for i := range 10 {
			one := packet.Properties{{ID: packet.ReceiveMaximum, Number: 1}}
			devices = append(devices, n[0].device(hello{id: fmt.Sprint(i), more: one}).on("settings/#", 1))
		}
		time.Sleep(time.Second)
		if used := n[0].Alarms.Pools.Small.Used(); used < (topics-1)*size || used > 2*topics*size {
			t.Errorf("%d bytes are held", used)
		}
		n[0].Alarms.Pools.Small.SetLimit(1) // what waits goes to the spool, and comes back from there
		n[0].Alarms.Pager.Wake()
		until(t, "the messages are spooled", func() bool { return n[0].Alarms.Pools.Small.Used() == 0 })
		for _, d := range devices {
			if got := len(d.rest()); got != topics {
				t.Errorf("a device has got %d messages", got)
			}
		}
		n[0].holdsNothing()
	})
}

func TestNodeNearItsLimitRefusesNewcomers(t *testing.T) {
	inCluster(t, 1, allPorts+"total_memory_available_override_value = 2GiB", func(t *testing.T, n []*member) {
		const reason = "near its limit of memory"
		old := n[0].client().declare("q", nil).declare("other", nil)
		old.publish("q", "first", "second")
		must.Succeed(t, old.Qos(1, 0, false))
		deliveries := old.consume("q")
		spare, err := old.conn.Channel()
		must.Succeed(t, err)

		n[0].memory.Store(1200 << 20) // above the watermark, where consumers are needed
		until(t, "the alarm is raised", func() bool { return n[0].Alarms.Local() == alarms.Memory })
		n[0].client().consume("other")

		n[0].memory.Store(1700 << 20)
		time.Sleep(2 * time.Second)
		for protocol, speak := range speakers {
			_, err := speak(n[0], login{"guest", "guest", "/"})
			if err == nil || !strings.HasPrefix(protocol, "mqtt3") && !strings.HasPrefix(protocol, "amqp") && !strings.Contains(err.Error(), reason) {
				t.Errorf("%s: %v", protocol, err)
			}
		}
		_, err = old.conn.Channel()
		fails(t, err, reason)
		_, err = spare.Consume("other", "", false, false, false, false, nil)
		fails(t, err, reason)
		must.Succeed(t, next(t, deliveries).Ack(false))
		next(t, deliveries)
		if short := n[0].Clients.Server().Shortage(); short != door.ShortOfMemory {
			t.Errorf("health checks are told of the shortage %d", short)
		}
		if refused := n[0].Alarms.Plan().Refused; refused != uint64(len(speakers)+2) {
			t.Errorf("%d refusals are counted", refused)
		}
		for version, want := range map[packet.Version]packet.Reason{packet.V311: 3, packet.V5: packet.Unavailable} {
			if d, err := n[0].tryDevice(hello{id: "late", version: version}); d == nil || d.granted == nil || d.granted.Reason != want {
				t.Errorf("a device of version %d is not told that the server is unavailable: %v", version, err)
			}
		}

		n[0].memory.Store(0)
		n[0].client().consume("other")
	})
}

func TestConsumersWithoutAPrefetchWaitWhileMemoryIsShort(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		inCluster(t, nodes, "total_memory_available_override_value = 2GiB", func(t *testing.T, n []*member) {
			const messages = 2100 // more than two of a consumer's windows: credit for the first can leave before the hold does
			at, home := n[nodes-1], n[0].client().declare("q", nil).declare("other", nil)
			for range messages {
				home.send("q", "x")
			}
			home.publish("other", "served")
			at.memory.Store(1400 << 20)
			until(t, "the throttle is on", at.Alarms.Pools.UnackedThrottle.Full)
			hoarded := at.client().consume("q")
			count := func() (got int) {
				for {
					select {
					case <-hoarded:
						got++
					case <-time.After(5 * time.Second):
						return got
					}
				}
			}
			first := count()
			if first < memory.UnackedLimit || first == messages || nodes == 1 && first > memory.UnackedLimit {
				t.Errorf("the consumer has got %d messages", first)
			}
			next(t, at.client().consume("other"))
			at.memory.Store(0)
			if first+count() != messages {
				t.Error("the rest has not come")
			}
		})
	}
}
