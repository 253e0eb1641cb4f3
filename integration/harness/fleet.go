package harness

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"testing"

	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
	"warren/integration/cluster"
)

// Fleet is a cluster that serves MQTT, with the addresses of its first node.
type Fleet struct {
	*cluster.Cluster
	TCP, Web string
}

func StartFleet(t *testing.T, nodes int, lines string) (f Fleet) {
	t.Helper()
	f.Cluster = cluster.StartEachConfigured(t, nodes, func(node int) string {
		tcp, web := fmt.Sprint("127.0.0.1:", FreePort(t)), FreePort(t)
		if node == 1 {
			f.TCP, f.Web = tcp, fmt.Sprint("127.0.0.1:", web)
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

// Connect logs in at one of the fleet's addresses. A session that is not clean outlasts its connection.
func (f Fleet) Connect(t *testing.T, address string, login packet.Login) fleetDevice {
	t.Helper()
	nc, err := net.Dial("tcp", address)
	if err == nil && address == f.Web {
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
	ctx, cancel := context.WithTimeout(d.t.Context(), Hang)
	defer cancel()
	if _, err := d.Ask(ctx, p, want); err != nil {
		d.t.Fatal(err)
	}
}

func (d fleetDevice) Subscribe(filter string, qos byte) {
	d.t.Helper()
	d.ask(&packet.Packet{Type: packet.Subscribe, Filters: []packet.Filter{{Text: filter, QoS: qos}}}, packet.SubAck)
}

func (d fleetDevice) Publish(topic string, retain bool) {
	d.t.Helper()
	d.ask(&packet.Packet{Type: packet.Publish, Topic: topic, Payload: []byte("on"), QoS: 1, Retain: retain}, packet.PubAck)
}

// LeaveSession leaves a session with three subscriptions behind.
func (f Fleet) LeaveSession(t *testing.T, id string) {
	t.Helper()
	d := f.Connect(t, f.TCP, packet.Login{Version: packet.V311, ClientID: id})
	d.Subscribe("orders/+", 2)
	d.Subscribe("news/#", 0)
	d.Subscribe("$share/g/jobs", 1)
	d.Close()
	f.Answers(t, "mqtt/devices/%2F/"+url.PathEscape(id), `"state":"away"`)
}

func (f Fleet) Answers(t *testing.T, path string, wanted ...string) {
	t.Helper()
	ComesToHave(t, func() string {
		_, text := HTTPAPI(t, f.Cluster, 1, "GET", path, "")
		return text
	}, wanted...)
}

func (f Fleet) Measures(t *testing.T, wanted ...string) {
	t.Helper()
	ComesToHave(t, func() string { return Fetch(t, http.DefaultClient, f.MetricsAddress(1)+"/metrics") }, wanted...)
}
