package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/info"
)

// counting chooses the ports 101, 102 and so on.
func counting() func(string) (uint16, error) {
	last := uint16(100)
	return func(string) (uint16, error) {
		last++
		return last, nil
	}
}

// openListeners returns every listener that a node with all plugins opens.
func openListeners(c *Config) []Listener {
	all := slices.Concat(c.Listeners, c.SSLListeners,
		[]Listener{c.Internode.Listen, c.Management.TCP, c.Management.SSL, c.Prometheus.TCP, c.Prometheus.SSL})
	for _, p := range c.Ports(info.ProtocolPlugins()) {
		all = append(all, p.Listener)
	}
	return slices.DeleteFunc(all, func(l Listener) bool { return !l.On() })
}

func TestEveryListenerAcceptsPortZero(t *testing.T) {
	keys := strings.Fields(`listeners.tcp.1 listeners.tcp.2 listeners.ssl.1 warren.internode.listen management.tcp.port management.ssl.port
		prometheus.tcp.port prometheus.ssl.port mqtt.listeners.tcp.1 mqtt.listeners.ssl.1 stomp.listeners.tcp.1 stomp.listeners.ssl.1
		web_mqtt.tcp.port web_mqtt.ssl.port web_stomp.tcp.listener web_stomp.ssl.port`)
	c := mustParse(t, "ssl_options.certfile = c.pem\n"+strings.Join(keys, " = 0\n")+" = 0")
	chosen, err := c.WithFreePorts(counting())
	if err := errors.Join(err, c.SharedPorts(), chosen.SharedPorts()); err != nil {
		t.Fatal(err)
	}
	before, after := openListeners(c), openListeners(chosen)
	if len(before) != len(keys) || slices.ContainsFunc(before, func(l Listener) bool { return !l.AnyPort }) {
		t.Errorf("the original has %v", before)
	}
	if len(after) != len(keys) || slices.ContainsFunc(after, func(l Listener) bool { return l.AnyPort || l.Port <= 100 || l.Port > 200 }) {
		t.Errorf("the copy has %v", after)
	}
	none := errors.New("no port is free")
	if _, err := c.WithFreePorts(func(string) (uint16, error) { return 0, none }); !errors.Is(err, none) {
		t.Errorf("without free ports: %v", err)
	}
}

func TestPrivateNodeTakesFreePortsOnLoopback(t *testing.T) {
	c, _, err := Read(Sources{Private: true, Files: []File{{"f", []byte("management.tcp.port = 150")}}})
	if err != nil {
		t.Fatal(err)
	}
	if c, err = c.WithFreePorts(counting()); err != nil {
		t.Fatal(err)
	}
	all := openListeners(c)
	if len(all) != 8 || slices.ContainsFunc(all, func(l Listener) bool { return l.Host != "127.0.0.1" || l.Port <= 100 || l.Port > 150 }) {
		t.Errorf("the listeners are %v", all)
	}
	if c.Management.TCP.Port != 150 || c.SharedPorts() != nil {
		t.Errorf("the HTTP API is at %v; shared ports: %v", c.Management.TCP, c.SharedPorts())
	}
}

func TestPrivateNodeLeavesLoopbackOnlyForANamedHost(t *testing.T) {
	text := "listeners.tcp.1 = 0\nlisteners.tcp.2 = 5673\nlisteners.tcp.3 = 0.0.0.0:5674\nmqtt.listeners.tcp.default = 1884\nwarren.internode.listen = 7"
	c, _, err := Read(Sources{Private: true, Files: []File{{"f", []byte(text)}}})
	if err != nil {
		t.Fatal(err)
	}
	if c, err = c.WithFreePorts(counting()); err != nil {
		t.Fatal(err)
	}
	for _, l := range slices.Concat(openListeners(c), c.MQTT.Listeners) {
		if (l.Host == "127.0.0.1") == (l.Port == 5674) {
			t.Errorf("a listener is at %v", l)
		}
	}
}

func TestInternodePortFromVariables(t *testing.T) {
	const peers = "cluster_formation.classic_config.nodes.1 = a@one\ncluster_formation.classic_config.nodes.2 = a@two\n"
	for _, c := range []struct {
		node, text, dist, amqp string
		want                   string // the port and the spare port
		says                   string
	}{
		{dist: "7", amqp: "5673", want: "7 0"},
		{dist: "0", want: "0 0"},
		{dist: "many", says: "is not a port"},
		{dist: "7", text: "warren.internode.listen = 8", want: "8 0", says: "warren.internode.listen sets the port"},
		{dist: "7", text: "warren.internode.address = one:25672", want: "25672 0", says: "tells the other nodes"},
		{dist: "7", text: "warren.internode.address = gateway:9", want: "7 0"},
		{dist: "7", text: peers, want: "25672 0", says: "the peers look for this node at port 25672"},
		{dist: "25672", text: peers, want: "25672 0"},
		{dist: "7", text: peers + "warren.cluster_formation.address.1 = one:7", want: "7 0"},
		{amqp: "5673", want: "25672 25673"},
		{amqp: "5673", text: peers, want: "25672 0"},
		{amqp: "5673", node: "a@localhost", want: "25673 0"},
		{amqp: "50000", node: "a@localhost", want: "0 0"},
		{amqp: "50000", want: "25672 0"},
	} {
		variables := map[string]string{DistPortVariable: c.dist, "RABBITMQ_NODE_PORT": c.amqp}
		got, warnings, err := Read(Sources{
			Node: cmp.Or(c.node, "a@one"), Files: []File{{"f", []byte(c.text)}}, Getenv: func(name string) string { return variables[name] },
		})
		ports, said := "", ""
		if err != nil {
			said = err.Error()
		} else {
			ports = fmt.Sprint(got.Internode.Listen.Port, got.Internode.SparePort)
		}
		for _, w := range warnings {
			said += w.Text
		}
		if ports != c.want || !strings.Contains(said, c.says) || (said == "") != (c.says == "") {
			t.Errorf("%+v: got %q, and it says %q", c, ports, said)
		}
	}
}
