//go:build ci

package integration

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/brokertest/slowclients"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// stalledCost is what docs/reference/limits.md says that a connection costs whose client does not read, in bytes.
const stalledCost = 200_000

// fillingCrowd is how many clients of each kind it takes until pools and garbage have all that the watermark gives them.
// The peak of a smaller crowd is no measure for that of a larger one.
const fillingCrowd = 5

// cappedNode is a node that dies if it takes more than memoryCap, and serves every protocol. A second node is
// there to be synchronised.
type cappedNode struct {
	*cluster.Cluster
	t     *testing.T
	ports map[slowclients.Port]string
	trust *tls.Config
}

func startCapped(t *testing.T) cappedNode {
	cluster.MeasuresMemory(t)
	ca := newAuthority(t, "ours")
	n := cappedNode{Cluster: cluster.Prepare(t, 2), t: t, trust: ca.clientConfig(nil)}
	n.trust.ServerName = "127.0.0.1"
	server := ca.issue("server")
	conf := fmt.Sprintf("total_memory_available_override_value = %d\nstomp.max_frame_size = 8000000\n"+
		"ssl_options.certfile = %s\nssl_options.keyfile = %s\n", memoryCap, server.Cert, server.Key)
	n.ports = map[slowclients.Port]string{slowclients.AMQP: n.Address(1)}
	for port, key := range map[slowclients.Port]string{
		slowclients.STOMP: "stomp.listeners.tcp.1", slowclients.WebSTOMP: "web_stomp.tcp.port", slowclients.AMQPS: "listeners.ssl.1",
		slowclients.MQTT: "mqtt.listeners.tcp.1", slowclients.WebMQTT: "web_mqtt.tcp.port",
	} {
		number := harness.FreePort(t)
		conf += fmt.Sprintf("%s = %d\n", key, number)
		n.ports[port] = fmt.Sprint("127.0.0.1:", number)
	}
	n.Configure(1, conf)
	var second sync.WaitGroup
	defer second.Wait()
	second.Go(func() { n.StartNode(2) })
	start := fmt.Sprintf("ulimit -d %d && bin/warren cluster start-node --dir '%s' 1", memoryCap>>10, n.Dir)
	if out, err := n.Shell(start).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", start, err, out)
	}
	return n
}

func (n cappedNode) crowd(name string, each int) *slowclients.Crowd {
	_, home := harness.ChannelTo(n.t, n.URI(1))
	if err := home.Confirm(false); err != nil {
		n.t.Fatal(err)
	}
	c := &slowclients.Crowd{Name: name, Each: each, Body: slowclients.Body(4 << 20), Home: home}
	c.Dial = func(p slowclients.Port, below func(net.Conn) net.Conn) (net.Conn, error) {
		nc, err := net.Dial("tcp", n.ports[p])
		if err != nil {
			return nil, err
		}
		if err := nc.(*net.TCPConn).SetReadBuffer(64 << 10); err != nil {
			return nil, err
		}
		nc = below(nc)
		if p == slowclients.AMQPS {
			nc = tls.Client(nc, n.trust)
		}
		return nc, nil
	}
	n.t.Cleanup(c.Leave)
	return c
}

// peak is the most memory that the node has had, in bytes.
func (n cappedNode) peak() int {
	pid := regexp.MustCompile(`OS PID: (\d+)`).FindStringSubmatch(n.Ctl(1, "status"))[1]
	status, err := os.ReadFile("/proc/" + pid + "/status")
	if err != nil {
		n.t.Fatal(err)
	}
	kib, _ := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1])) // they are digits
	return kib << 10
}

// carriesByOtherMeans has shovels, a synchronisation, the HTTP API and a backup read large messages.
func (n cappedNode) carriesByOtherMeans(c *slowclients.Crowd) {
	t, source, target := n.t, c.Name+"source", c.Name+"target"
	for _, queue := range []string{source, target} {
		if _, err := c.Home.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	for range c.Each {
		if err := c.Home.Publish("", source, false, false, amqp.Publishing{Body: c.Body, DeliveryMode: 2}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range min(c.Each, 4) {
		n.Ctl(1, "set_parameter", "shovel", fmt.Sprint(c.Name, i),
			fmt.Sprintf(`{"src-uri":"amqp://","src-queue":%q,"dest-uri":"amqp://","dest-queue":%q}`, source, target))
	}
	cluster.Eventually(t, 2*time.Minute, "the shovels have moved all", func() bool {
		q, err := c.Home.QueueDeclarePassive(target, true, false, false, false, nil)
		return err == nil && q.Messages == c.Each
	})
	n.Ctl(1, "set_policy", target, "^"+target+"$", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	cluster.Eventually(t, 2*time.Minute, "the mirror is synchronised", func() bool {
		columns := harness.QueueColumns(n.Cluster, 1, target, "synchronised_slave_pids")
		return columns != nil && len(harness.NodesOf(columns[0])) == 1
	})
	var readers sync.WaitGroup
	for range c.Each {
		readers.Go(func() {
			const get = `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`
			status, answer := harness.HTTPAPI(t, n.Cluster, 1, "POST", "queues/%2F/"+target+"/get", get)
			if status != http.StatusOK || !strings.Contains(answer, string(c.Body)) {
				t.Errorf("get over HTTP: %d %.200s", status, answer)
			}
		})
	}
	readers.Wait()
	if out, err := n.Shell("bin/warren backup create -n rabbit1@localhost " + t.TempDir()).CombinedOutput(); err != nil {
		t.Errorf("backup: %v\n%s", err, out)
	}
}

// TestCrowdsOnASmallNode has clients of every kind ask a node with 512 MiB for messages of 4 MiB and not read them, and
// then ten times as many. CROWD= is how many there are of each kind at first.
func TestCrowdsOnASmallNode(t *testing.T) {
	n, kinds := startCapped(t), append([]slowclients.Kind{slowclients.TLS}, slowclients.Kinds...)
	each, _ := strconv.Atoi(os.Getenv("CROWD")) // 0 if it is not set
	each = max(each, 2)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var peaks []int
	for round, each := range []int{each, 10 * each} {
		crowd := n.crowd(fmt.Sprint("round", round), each)
		if err := crowd.Gather(ctx, kinds); err != nil {
			t.Fatal(err)
		}
		quick := crowd.Name + "quick"
		if _, err := crowd.Home.QueueDeclare(quick, false, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		deliveries, err := crowd.Home.Consume(quick, "", true, false, false, false, nil)
		for _, size := range []int{10, 4 << 20} {
			if err == nil {
				err = crowd.Home.Publish("", quick, false, false, amqp.Publishing{Body: make([]byte, size)})
			}
			select {
			case <-deliveries:
			case <-time.After(time.Minute):
				t.Fatalf("a quick client does not get a message of %d bytes: %v", size, err)
			}
		}
		n.carriesByOtherMeans(crowd)
		harness.HasAll(t, n.Tool("rabbitmq-diagnostics", 1, "memory_breakdown").Stdout, "large_deliveries: ", "slow clients: ")
		if err := crowd.Read(ctx, false); err != nil {
			t.Fatal(err)
		}
		crowd.Leave()
		peaks = append(peaks, n.peak())
		t.Logf("%d clients: at most %d MiB", each*len(kinds), peaks[round]>>20)
	}
	if each < fillingCrowd {
		peaks[0] = max(peaks[0], memoryCap*4/10)
	}
	if most := peaks[0] + 9*each*len(kinds)*stalledCost; peaks[1] > most {
		t.Errorf("ten times the crowd has taken %d MiB, want at most %d", peaks[1]>>20, most>>20)
	}
}

func TestPublishersOnASmallNode(t *testing.T) {
	n, body := startCapped(t), slowclients.Body(400<<10)
	harness.DeclareQueue(t, n.Cluster, 1, "q")
	channels := make([]*amqp.Channel, 700)
	for i := range channels {
		_, channels[i] = harness.ChannelTo(t, n.URI(1))
	}
	var publishers sync.WaitGroup
	for _, ch := range channels {
		publishers.Go(func() {
			if err := ch.Publish("", "q", false, false, amqp.Publishing{Body: body, DeliveryMode: 2}); err != nil {
				t.Error(err)
			}
		})
	}
	cluster.Eventually(t, 2*time.Minute, "all messages are in the queue", func() bool {
		_, answer := harness.HTTPAPI(t, n.Cluster, 1, "GET", "queues/%2F/q?columns=messages", "")
		return answer == fmt.Sprintf(`{"messages":%d}`, len(channels))
	})
	publishers.Wait()
}
