//go:build compare

package compare

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// mqttBroker is one of those that are measured.
type mqttBroker struct {
	name, address string
	memory        func() int // resident, of all its processes, in bytes
}

// meter is a device that is as light as can be, since it shares the machine with the brokers.
type meter struct {
	net.Conn
	in *bufio.Reader
}

var meters atomic.Int64

// dialMeter connects with a new client identifier, and subscribes to a filter unless that is empty.
func dialMeter(address string, clean bool, filter string, qos byte) (*meter, error) {
	nc, err := net.DialTimeout("tcp", address, harness.Hang)
	if err != nil {
		return nil, err
	}
	m := &meter{nc, bufio.NewReader(nc)}
	login := &packet.Login{Version: packet.V311, ClientID: fmt.Sprint("meter", meters.Add(1)), Clean: clean}
	err = errors.Join(nc.SetDeadline(time.Now().Add(10*time.Minute)), m.send(&packet.Packet{Type: packet.Connect, Login: login}))
	p, failure := m.next()
	if failure == nil && p.Reason == packet.Success && filter != "" {
		err = errors.Join(err, m.send(&packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Text: filter, QoS: qos}}}))
		p, failure = m.next()
	}
	if err = errors.Join(err, failure); err == nil && (p.Reason != packet.Success || slices.Contains(p.Reasons, packet.Unspecified)) {
		err = fmt.Errorf("the broker refuses: %+v", p)
	}
	return m, err
}

func (m *meter) send(p *packet.Packet) error {
	_, err := m.Write(packet.Append(nil, p, packet.V311))
	return err
}

func (m *meter) next() (*packet.Packet, error) { return mqtttest.ReadPacket(m.in, packet.V311) }

// dialMeters connects so many devices, 128 at a time.
func dialMeters(t *testing.T, count int, dial func(i int) (*meter, error)) (all []*meter, leave func()) {
	t.Helper()
	all = make([]*meter, count)
	var group errgroup.Group
	group.SetLimit(128)
	for i := range all {
		group.Go(func() (err error) {
			all[i], err = dial(i)
			return err
		})
	}
	leave = func() {
		for _, m := range all {
			if m != nil {
				_ = m.Close() // nothing depends on it
			}
		}
	}
	if err := group.Wait(); err != nil {
		leave()
		t.Fatal(err)
	}
	return all, leave
}

const (
	measuredDevices = 10_000
	measuredSpan    = 3 * time.Second
)

// connectRate has each device subscribe to a filter of its own, with QoS 0 and a clean session.
func connectRate(t *testing.T, b mqttBroker) float64 {
	before, began := b.memory(), time.Now()
	_, leave := dialMeters(t, measuredDevices, func(i int) (*meter, error) { return dialMeter(b.address, true, fmt.Sprintf("meters/%d/#", i), 0) })
	defer leave()
	rate := measuredDevices / time.Since(began).Seconds()
	t.Logf("%s: resident memory has grown by %.1f kB for each device", b.name, float64(b.memory()-before)/measuredDevices/1000)
	return rate
}

// sessionRate sends 100 bytes with QoS 1 into eight persistent sessions, and counts what is acknowledged and delivered.
func sessionRate(t *testing.T, b mqttBroker, window int) float64 {
	const sessions = 8
	run := meters.Add(1)
	topic := func(i int) string { return fmt.Sprintf("sessions/%d/%d", run, i) }
	readers, leave := dialMeters(t, sessions, func(i int) (*meter, error) { return dialMeter(b.address, false, topic(i), 1) })
	defer leave()
	writers, leave := dialMeters(t, sessions, func(int) (*meter, error) { return dialMeter(b.address, true, "", 0) })
	defer leave()
	var group errgroup.Group
	var delivered atomic.Int64
	began := time.Now()
	for i := range sessions {
		room := make(chan struct{}, 4*window) // so that a broker cannot do well by not delivering
		group.Go(func() error { return writers[i].flood(topic(i), window, room, began.Add(measuredSpan)) })
		group.Go(func() error {
			for {
				p, err := readers[i].next()
				if err != nil || len(p.Payload) == 0 {
					return err
				}
				delivered.Add(1)
				<-room
				if err := readers[i].send(&packet.Packet{Type: packet.PubAck, ID: p.ID}); err != nil {
					return err
				}
			}
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatalf("%s: %v", b.name, err)
	}
	return float64(delivered.Load()) / time.Since(began).Seconds()
}

// flood publishes until a time, and then an empty message. It returns when all are acknowledged.
func (m *meter) flood(topic string, window int, room chan<- struct{}, end time.Time) (err error) {
	p := &packet.Packet{Type: packet.Publish, Topic: topic, QoS: 1, Payload: make([]byte, 100)}
	for open := 0; err == nil && (open > 0 || p.Payload != nil); {
		if open == window || p.Payload == nil {
			_, err = m.next()
			open--
			continue
		}
		if time.Now().After(end) {
			p.Payload = nil
		}
		room <- struct{}{}
		p.ID = p.ID%0xFFFF + 1
		err = m.send(p)
		open++
	}
	return err
}

// fanOutRate sends 100 bytes with QoS 0 to 1,000 subscribers, at most 100 messages ahead of the slowest, and counts deliveries.
func fanOutRate(t *testing.T, b mqttBroker) float64 {
	const subscribers, ahead = 1000, 100
	readers, leave := dialMeters(t, subscribers, func(int) (*meter, error) { return dialMeter(b.address, true, "news", 0) })
	writer, leaveToo := dialMeters(t, 1, func(int) (*meter, error) { return dialMeter(b.address, true, "", 0) })
	defer leaveToo()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer leave()
	var arrivals [ahead]atomic.Int64
	complete := make(chan struct{}, ahead)
	for _, m := range readers {
		reading.Go(func() {
			for p, err := m.next(); err == nil; p, err = m.next() {
				if arrivals[p.Payload[0]].Add(1)%subscribers == 0 {
					complete <- struct{}{}
				}
			}
		})
	}
	began, sent, open := time.Now(), 0, 0
	for open > 0 || time.Since(began) < measuredSpan {
		if open < ahead && time.Since(began) < measuredSpan {
			body := append([]byte{byte(sent % ahead)}, make([]byte, 99)...)
			if err := writer[0].send(&packet.Packet{Type: packet.Publish, Topic: "news", Payload: body}); err != nil {
				t.Fatal(err)
			}
			sent, open = sent+1, open+1
			continue
		}
		select {
		case <-complete:
			open--
		case <-time.After(harness.Hang):
			t.Fatalf("%s has dropped a message", b.name)
		}
	}
	return float64(sent*subscribers) / time.Since(began).Seconds()
}

func residentMemory(t *testing.T, pids ...string) (sum int) {
	for _, pid := range pids {
		var size, resident int
		figures, err := os.ReadFile("/proc/" + pid + "/statm")
		if _, unread := fmt.Sscan(string(figures), &size, &resident); errors.Join(err, unread) != nil {
			t.Fatal(err, unread)
		}
		sum += resident * os.Getpagesize()
	}
	return sum
}

func writeConf(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "broker.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const measuredConf = "mqtt.prefetch = 100\nmqtt.tcp_listen_options.backlog = 4096\nmqtt.tcp_listen_options.nodelay = true\nmqtt.listeners.tcp.1 = "

func measuredWarren(t *testing.T) mqttBroker {
	address := harness.Loopback(harness.FreePort(t))
	c := cluster.Prepare(t, 3)
	c.Configure(1, measuredConf+address)
	c.StartNodes(1, 2, 3)
	return mqttBroker{"Warren", address, func() int { return c.ResidentMemory(1) + c.ResidentMemory(2) + c.ResidentMemory(3) }}
}

func measuredRabbitMQ(t *testing.T) mqttBroker {
	address := harness.Loopback(harness.FreePort(t))
	t.Setenv("EXTRA_CONF", writeConf(t, measuredConf+address+"\n"))
	p := startPeer(t, peerScript)
	p.must(t, "plugins", "1", "enable", "rabbitmq_mqtt")
	p.must(t, "ctl", "1", "enable_feature_flag", "all")
	p.must(t, "ctl", "1", "set_policy", "two", "qos1$", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
	status, err := p.command(t.Context(), "", "status").Output()
	if err != nil {
		t.Fatal(err)
	}
	var pids []string
	for _, found := range regexp.MustCompile(`pid=(\d+)`).FindAllSubmatch(status, -1) {
		pids = append(pids, string(found[1]))
	}
	return mqttBroker{"RabbitMQ", address, func() int { return residentMemory(t, pids...) }}
}

// measuredMosquitto is one node that keeps its messages in memory.
func measuredMosquitto(t *testing.T) mqttBroker {
	port := harness.FreePort(t)
	ctx, stop := context.WithCancel(context.Background())
	conf := fmt.Sprintf("listener %d 127.0.0.1\nallow_anonymous true\nmax_inflight_messages 100\nset_tcp_nodelay true\nlog_type none\n", port)
	server := exec.CommandContext(ctx, "/usr/sbin/mosquitto", "-c", writeConf(t, conf))
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stop()
		_ = server.Wait() // it was killed
	})
	cluster.Eventually(t, harness.Hang, "Mosquitto listens", func() bool {
		m, err := dialMeter(harness.Loopback(port), true, "", 0)
		return err == nil && m.Close() == nil
	})
	return mqttBroker{"Mosquitto", harness.Loopback(port), func() int { return residentMemory(t, strconv.Itoa(server.Process.Pid)) }}
}

// TestMQTTFigures measures, and asserts no speed. All devices use the first node. The brokers take turns.
func TestMQTTFigures(t *testing.T) {
	brokers := []mqttBroker{measuredWarren(t)}
	if os.Getenv("ALONE") == "" {
		brokers = append(brokers, measuredRabbitMQ(t), measuredMosquitto(t))
	}
	for _, load := range []struct {
		name   string
		rounds int
		rate   func(*testing.T, mqttBroker) float64
	}{
		{"QoS 1 into sessions, window 1", 3, func(t *testing.T, b mqttBroker) float64 { return sessionRate(t, b, 1) }},
		{"QoS 1 into sessions, window 100", 3, func(t *testing.T, b mqttBroker) float64 { return sessionRate(t, b, 100) }},
		{"QoS 0 to 1,000 subscribers", 3, fanOutRate},
		{"devices connect and subscribe", 1, connectRate}, // last: it takes the brokers long to forget them
	} {
		rates := make([][]float64, len(brokers))
		for range load.rounds {
			for i, b := range brokers {
				rates[i] = append(rates[i], load.rate(t, b))
				awaitRest()
			}
		}
		for i, b := range brokers {
			slices.Sort(rates[i])
			t.Logf("%s: %s %.0f per second; Warren's median is %.2f times that", load.name, b.name, rates[i],
				rates[0][load.rounds/2]/rates[i][load.rounds/2])
		}
	}
}

// awaitRest returns when the machine is nearly idle, so that a broker that tidies up does not slow the next one, or after a minute.
func awaitRest() {
	busy := func() (ticks int) {
		var user, nice, system int
		figures, _ := os.ReadFile("/proc/stat") // without it nothing is waited for
		_, _ = fmt.Sscanf(string(figures), "cpu %d %d %d", &user, &nice, &system)
		return user + nice + system
	}
	tick := time.NewTicker(time.Second / 2)
	defer tick.Stop()
	for last, looks := busy(), 0; looks < 120 && os.Getenv("ALONE") == ""; looks++ {
		<-tick.C
		now := busy()
		if now-last < 20 {
			return
		}
		last = now
	}
}
