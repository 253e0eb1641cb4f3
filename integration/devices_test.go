package integration

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"warren/dataplane/mqtt/mqtttest"
	"warren/dataplane/mqtt/packet"
	"warren/integration/cluster"
)

// fleet is a cluster that serves MQTT, with the addresses of its first node.
type fleet struct {
	*cluster.Cluster
	tcp, web string
}

func startFleet(t *testing.T, nodes int, lines string) (f fleet) {
	t.Helper()
	f.Cluster = cluster.StartEachConfigured(t, nodes, func(node int) string {
		tcp, web := fmt.Sprint("127.0.0.1:", freePort(t)), freePort(t)
		if node == 1 {
			f.tcp, f.web = tcp, fmt.Sprint("127.0.0.1:", web)
		}
		return fmt.Sprintf("mqtt.listeners.tcp.1 = %s\nweb_mqtt.tcp.port = %d\n%s", tcp, web, lines)
	})
	return f
}

// fleetDevice is a client of MQTT that fails its test if it is refused.
type fleetDevice struct {
	*mqtttest.Client
	t *testing.T
}

// connect logs in at one of the fleet's addresses. A session that is not clean outlasts its connection.
func (f fleet) connect(t *testing.T, address string, login packet.Login) fleetDevice {
	t.Helper()
	nc, err := net.Dial("tcp", address)
	if err == nil && address == f.web {
		nc, err = mqtttest.Upgrade(t.Context(), nc, "ws://"+address+"/ws")
	}
	if err != nil {
		t.Fatal(err)
	}
	d := fleetDevice{mqtttest.New(nc, login.Version), t}
	t.Cleanup(d.Close)
	d.ask(&packet.Packet{Type: packet.Connect, Login: &login}, packet.ConnAck)
	return d
}

func (d fleetDevice) ask(p *packet.Packet, want packet.Type) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), hang)
	defer cancel()
	if _, err := d.Ask(ctx, p, want); err != nil {
		d.t.Fatal(err)
	}
}

func (d fleetDevice) subscribe(filter string, qos byte) {
	d.t.Helper()
	d.ask(&packet.Packet{Type: packet.Subscribe, Filters: []packet.Filter{{Text: filter, QoS: qos}}}, packet.SubAck)
}

func (d fleetDevice) publish(topic string, retain bool) {
	d.t.Helper()
	d.ask(&packet.Packet{Type: packet.Publish, Topic: topic, Payload: []byte("on"), QoS: 1, Retain: retain}, packet.PubAck)
}

// leaveSession leaves a session with three subscriptions behind.
func (f fleet) leaveSession(t *testing.T, id string) {
	t.Helper()
	d := f.connect(t, f.tcp, packet.Login{Version: packet.V311, ClientID: id})
	d.subscribe("orders/+", 2)
	d.subscribe("news/#", 0)
	d.subscribe("$share/g/jobs", 1)
	d.Close()
	f.answers(t, "mqtt/devices/%2F/"+url.PathEscape(id), `"state":"away"`)
}

// comesToHave waits until a text has all that is wanted.
func comesToHave(t *testing.T, read func() string, wanted ...string) {
	t.Helper()
	var last string
	defer func() {
		if t.Failed() {
			t.Logf("the last answer: %s", last)
		}
	}()
	for _, want := range wanted {
		cluster.Eventually(t, hang, "the answer has "+want, func() bool {
			last = read()
			return strings.Contains(last, want)
		})
	}
}

func (f fleet) answers(t *testing.T, path string, wanted ...string) {
	t.Helper()
	comesToHave(t, func() string {
		_, text := httpAPI(t, f.Cluster, 1, "GET", path, "")
		return text
	}, wanted...)
}

func (f fleet) measures(t *testing.T, wanted ...string) {
	t.Helper()
	comesToHave(t, func() string { return fetch(t, http.DefaultClient, f.MetricsAddress(1)+"/metrics") }, wanted...)
}

func TestDevicesAreSeen(t *testing.T) {
	t.Parallel()
	f := startFleet(t, 2, "")
	f.leaveSession(t, "meter/7")
	tab := f.connect(t, f.web, packet.Login{Version: packet.V5, ClientID: "tab", Clean: true})
	tab.subscribe("orders/#", 0)
	f.connect(t, f.tcp, packet.Login{Version: packet.V311, ClientID: "office", Clean: true}).publish("orders/7", false)

	f.measures(t, `rabbitmq_global_messages_received_total{protocol="mqtt311"} 1`+"\n",
		`rabbitmq_global_messages_delivered_total{protocol="mqtt50",queue_type="rabbit_mqtt_qos0_queue"} 1`+"\n",
		`rabbitmq_global_messages_received_total{protocol="amqp091"} 0`, `rabbitmq_global_publishers{protocol="mqtt311"} 1`,
		`rabbitmq_global_messages_delivered_total{protocol="amqp091",queue_type="rabbit_classic_queue"} 0`,
		`rabbitmq_global_publishers{protocol="amqp091"} 0`, "warren_mqtt_session_queues_limit 200000")
	f.answers(t, "mqtt/devices?columns=client_id,state",
		`[{"client_id":"meter/7","state":"away"},{"client_id":"office","state":"connected"},{"client_id":"tab","state":"connected"}]`)
	f.answers(t, "mqtt/devices/%2F/meter%2F7", `"messages_ready":1`, `"connection":null`,
		`[{"filter":"$share/g/jobs","qos":1},{"filter":"news/#","qos":0},{"filter":"orders/+","qos":2}]`)
	f.answers(t, "mqtt/devices/%2F/tab", `[{"filter":"orders/#","qos":0}]`, `"messages_dropped":0`, `"queues":[]`)
	f.answers(t, "overview", `"warren_unconsumed_queues":0`)

	columns := []string{"--silent", "client_id", "protocol", "clean_sess", "messages_dropped"}
	for command, want := range map[string]string{
		"list_mqtt_connections": "office\t{'MQTT', {3,1,1}}\ttrue\t0\n", "list_web_mqtt_connections": "tab\t{'Web MQTT', {5,0}}\ttrue\t0\n",
	} {
		if got := f.Ctl(2, append([]string{command}, columns...)...); got != want {
			t.Errorf("%s prints %q, want %q", command, got, want)
		}
	}
	hasAll(t, f.Ctl(2, "list_web_mqtt_connections", "--verbose"), "orders/#", "amq.topic", "guest")
	hasAll(t, f.Ctl(2, "list_web_mqtt_connections", "--verbose", "--formatter", "json"), `"client_id":"tab"`, "orders/#")
}

func TestRetainedMessagesAreListedAndDeleted(t *testing.T) {
	t.Parallel()
	f := startFleet(t, 1, "mqtt.sparkplug = true\nwarren.mqtt_retained_limit = 4\n")
	hasAll(t, f.Ctl(1, "delete_retained_messages", "#"), "Deleted 0 retained messages")
	d := f.connect(t, f.tcp, packet.Login{Version: packet.V5, ClientID: "office", Clean: true})
	for _, topic := range []string{"a/1/state", "a/1/state", "a/2/state", "a/2/name", "spBv1.0/x"} {
		d.publish(topic, true)
	}
	f.measures(t, `warren_mqtt_retained_messages{vhost="/"} 4`, `warren_mqtt_retained_bytes{vhost="/"} 8`, "warren_mqtt_retained_messages_limit 4")
	f.answers(t, "findings", "1 virtual host refuses new retained messages", "4 of 4 messages")
	f.answers(t, "overview", `"warren_unconsumed_queues":0`)
	if got := f.Ctl(1, "list_retained_messages", "--silent", "a/+/state"); got != "a/1/state\t2\tnever\na/2/state\t2\tnever\n" {
		t.Errorf("the list is %q", got)
	}
	for _, args := range [][]string{{}, {""}, {"-p", "none", "#"}} {
		if r := f.Tool("rabbitmqctl", 1, append([]string{"delete_retained_messages"}, args...)...); r.Code == 0 {
			t.Errorf("delete_retained_messages %q: %+v", args, r)
		}
	}
	hasAll(t, f.Ctl(1, "delete_retained_messages", "a/+/state"), "Deleted 2 retained messages")
	f.answers(t, "mqtt/retained/%2F", `[{"topic":"a/2/name","payload_bytes":2},{"topic":"spBv1.0/x","payload_bytes":2}]`)
	_, text := httpAPI(t, f.Cluster, 1, "DELETE", "mqtt/retained/%2F?filter=spBv1.0/%23", "")
	hasAll(t, text, `{"deleted":1}`)
	if got := f.Ctl(1, "list_retained_messages", "--silent"); got != "a/2/name\t2\tnever\n" {
		t.Errorf("what is left is %q", got)
	}
}

func TestDoctorFindsTroubleOfDevices(t *testing.T) {
	t.Parallel()
	f := startFleet(t, 1, "warren.mqtt_session_limit = 3\ncluster_queue_limit = 3\nmqtt.mailbox_soft_limit = 1\n")
	f.Ctl(1, "set_policy", "one", "qos1$", `{"max-length":1,"overflow":"reject-publish"}`)
	f.leaveSession(t, "meter")
	will := &packet.Packet{Type: packet.Publish, Topic: "orders/2", Payload: []byte("gone"), QoS: 1}
	d := f.connect(t, f.tcp, packet.Login{Version: packet.V5, ClientID: "office", Clean: true, Will: will})
	d.publish("orders/1", false)
	d.Close()
	f.answers(t, "findings", `"mqtt_session_limit"`, `"mqtt_messages_stuck"`)
	if _, text := httpAPI(t, f.Cluster, 1, "GET", "findings", ""); strings.Contains(text, `"queue_limit"`) || strings.Contains(text, "dead_letters") {
		t.Errorf("the queues of MQTT are taken for others: %s", text)
	}

	// The client stops reading when it has read ahead as far as it does.
	f.connect(t, f.tcp, packet.Login{Version: packet.V5, ClientID: "slow", Clean: true}).subscribe("flood", 0)
	d = f.connect(t, f.tcp, packet.Login{Version: packet.V5, ClientID: "office", Clean: true})
	comesToHave(t, func() string {
		for range 2000 {
			if err := d.Send(&packet.Packet{Type: packet.Publish, Topic: "flood", Payload: make([]byte, 2000)}); err != nil {
				t.Fatal(err)
			}
		}
		_, text := httpAPI(t, f.Cluster, 1, "GET", "findings", "")
		return text
	}, "are losing messages with QoS 0")
	metrics := fetch(t, http.DefaultClient, f.MetricsAddress(1)+"/metrics")
	for _, name := range []string{
		"\nwarren_mqtt_messages_dropped_total ", `maxlen_total{dead_letter_strategy="disabled",queue_type="rabbit_mqtt_qos0_queue"} `,
	} {
		if !strings.Contains(metrics, name) || strings.Contains(metrics, name+"0\n") {
			t.Errorf("%s does not count the lost messages", name)
		}
	}
}
