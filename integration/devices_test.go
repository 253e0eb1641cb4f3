package integration

import (
	"net/http"
	"strings"
	"testing"

	"warren/dataplane/door/mqtt/packet"
	"warren/integration/harness"
)

func TestDevicesAreSeen(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, 2, "")
	f.LeaveSession(t, "meter/7")
	tab := f.Connect(t, f.Web, packet.Login{Version: packet.V5, ClientID: "tab", Clean: true})
	tab.Subscribe("orders/#", 0)
	f.Connect(t, f.TCP, packet.Login{Version: packet.V311, ClientID: "office", Clean: true}).Publish("orders/7", false)

	f.Measures(t, `rabbitmq_global_messages_received_total{protocol="mqtt311"} 1`+"\n",
		`rabbitmq_global_messages_delivered_total{protocol="mqtt50",queue_type="rabbit_mqtt_qos0_queue"} 1`+"\n",
		`rabbitmq_global_messages_received_total{protocol="amqp091"} 0`, `rabbitmq_global_publishers{protocol="mqtt311"} 1`,
		`rabbitmq_global_messages_delivered_total{protocol="amqp091",queue_type="rabbit_classic_queue"} 0`,
		`rabbitmq_global_publishers{protocol="amqp091"} 0`, "warren_mqtt_session_queues_limit 200000")
	f.Answers(t, "mqtt/devices?columns=client_id,state",
		`[{"client_id":"meter/7","state":"away"},{"client_id":"office","state":"connected"},{"client_id":"tab","state":"connected"}]`)
	f.Answers(t, "mqtt/devices/%2F/meter%2F7", `"messages_ready":1`, `"connection":null`,
		`[{"filter":"$share/g/jobs","qos":1},{"filter":"news/#","qos":0},{"filter":"orders/+","qos":2}]`)
	f.Answers(t, "mqtt/devices/%2F/tab", `[{"filter":"orders/#","qos":0}]`, `"messages_dropped":0`, `"queues":[]`)
	f.Answers(t, "overview", `"warren_unconsumed_queues":0`)

	columns := []string{"--silent", "client_id", "protocol", "clean_sess", "messages_dropped"}
	for command, want := range map[string]string{
		"list_mqtt_connections": "office\t{'MQTT', {3,1,1}}\ttrue\t0\n", "list_web_mqtt_connections": "tab\t{'Web MQTT', {5,0}}\ttrue\t0\n",
	} {
		if got := f.Ctl(2, append([]string{command}, columns...)...); got != want {
			t.Errorf("%s prints %q, want %q", command, got, want)
		}
	}
	harness.HasAll(t, f.Ctl(2, "list_web_mqtt_connections", "--verbose"), "orders/#", "amq.topic", "guest")
	harness.HasAll(t, f.Ctl(2, "list_web_mqtt_connections", "--verbose", "--formatter", "json"), `"client_id":"tab"`, "orders/#")
}

func TestRetainedMessagesAreListedAndDeleted(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, 1, "mqtt.sparkplug = true\nwarren.mqtt_retained_limit = 4\n")
	harness.HasAll(t, f.Ctl(1, "delete_retained_messages", "#"), "Deleted 0 retained messages")
	d := f.Connect(t, f.TCP, packet.Login{Version: packet.V5, ClientID: "office", Clean: true})
	for _, topic := range []string{"a/1/state", "a/1/state", "a/2/state", "a/2/name", "spBv1.0/x"} {
		d.Publish(topic, true)
	}
	f.Measures(t, `warren_mqtt_retained_messages{vhost="/"} 4`, `warren_mqtt_retained_bytes{vhost="/"} 8`, "warren_mqtt_retained_messages_limit 4")
	f.Answers(t, "findings", "1 virtual host refuses new retained messages", "4 of 4 messages")
	f.Answers(t, "overview", `"warren_unconsumed_queues":0`)
	if got := f.Ctl(1, "list_retained_messages", "--silent", "a/+/state"); got != "a/1/state\t2\tnever\na/2/state\t2\tnever\n" {
		t.Errorf("the list is %q", got)
	}
	for _, args := range [][]string{{}, {""}, {"-p", "none", "#"}} {
		if r := f.Tool("rabbitmqctl", 1, append([]string{"delete_retained_messages"}, args...)...); r.Code == 0 {
			t.Errorf("delete_retained_messages %q: %+v", args, r)
		}
	}
	harness.HasAll(t, f.Ctl(1, "delete_retained_messages", "a/+/state"), "Deleted 2 retained messages")
	f.Answers(t, "mqtt/retained/%2F", `[{"topic":"a/2/name","payload_bytes":2},{"topic":"spBv1.0/x","payload_bytes":2}]`)
	_, text := harness.HTTPAPI(t, f.Cluster, 1, "DELETE", "mqtt/retained/%2F?filter=spBv1.0/%23", "")
	harness.HasAll(t, text, `{"deleted":1}`)
	if got := f.Ctl(1, "list_retained_messages", "--silent"); got != "a/2/name\t2\tnever\n" {
		t.Errorf("what is left is %q", got)
	}
}

func TestDoctorFindsTroubleOfDevices(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, 1, "warren.mqtt_session_limit = 3\ncluster_queue_limit = 3\nmqtt.mailbox_soft_limit = 1\n")
	f.Ctl(1, "set_policy", "one", "qos1$", `{"max-length":1,"overflow":"reject-publish"}`)
	f.LeaveSession(t, "meter")
	will := &packet.Packet{Type: packet.Publish, Topic: "orders/2", Payload: []byte("gone"), QoS: 1}
	d := f.Connect(t, f.TCP, packet.Login{Version: packet.V5, ClientID: "office", Clean: true, Will: will})
	d.Publish("orders/1", false)
	d.Close()
	f.Answers(t, "findings", `"mqtt_session_limit"`, `"mqtt_messages_stuck"`)
	if _, text := harness.HTTPAPI(t, f.Cluster, 1, "GET", "findings", ""); strings.Contains(text, `"queue_limit"`) || strings.Contains(text, "dead_letters") {
		t.Errorf("the queues of MQTT are taken for others: %s", text)
	}

	// The client stops reading when it has read ahead as far as it does.
	f.Connect(t, f.TCP, packet.Login{Version: packet.V5, ClientID: "slow", Clean: true}).Subscribe("flood", 0)
	d = f.Connect(t, f.TCP, packet.Login{Version: packet.V5, ClientID: "office", Clean: true})
	harness.ComesToHave(t, func() string {
		for range 2000 {
			if err := d.Send(&packet.Packet{Type: packet.Publish, Topic: "flood", Payload: make([]byte, 2000)}); err != nil {
				t.Fatal(err)
			}
		}
		_, text := harness.HTTPAPI(t, f.Cluster, 1, "GET", "findings", "")
		return text
	}, "are losing messages with QoS 0")
	metrics := harness.Fetch(t, http.DefaultClient, f.MetricsAddress(1)+"/metrics")
	for _, name := range []string{
		"\nwarren_mqtt_messages_dropped_total ", `maxlen_total{dead_letter_strategy="disabled",queue_type="rabbit_mqtt_qos0_queue"} `,
	} {
		if !strings.Contains(metrics, name) || strings.Contains(metrics, name+"0\n") {
			t.Errorf("%s does not count the lost messages", name)
		}
	}
}
