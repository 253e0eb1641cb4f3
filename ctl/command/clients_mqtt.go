package command

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// mqttVersion splits the protocol of an MQTT connection into name and version. As in RabbitMQ, the version of MQTT 3.1 is {3,1,0}.
func mqttVersion(c info.Connection) (name string, version format.Version, ok bool) {
	for _, name := range []string{info.ProtocolMQTT, info.ProtocolWebMQTT} {
		text, ok := strings.CutPrefix(c.Protocol, name+" ")
		if !ok {
			continue
		}
		if text == "3-1" {
			text = "3-1-0"
		}
		for part := range strings.SplitSeq(text, "-") {
			n, _ := strconv.Atoi(part) // the node always writes numbers
			version = append(version, n)
		}
		return name, version, true
	}
	return "", nil, false
}

func mqttColumns() []column[info.Connection] {
	type x = info.Connection
	shared := []string{
		"pid", "protocol", "host", "port", "peer_host", "peer_port", "ssl", "ssl_protocol", "ssl_key_exchange", "ssl_cipher",
		"ssl_hash", "vhost", "user", "recv_cnt", "recv_oct", "send_cnt", "send_oct", "send_pend",
	}
	all := slices.DeleteFunc(connectionColumns(), func(c column[x]) bool { return !slices.Contains(shared, c.name) })
	all = append(all,
		knownColumn("conn_name", func(x x) any { return x.Name() }),
		knownColumn("connection_state", func(x x) any { return format.Atom(x.State) }),
		knownColumn("retainer_pid", func(x) any { return nil })) // no single process keeps the retained messages
	for _, name := range []string{
		"client_id", "user_property", "ssl_login_name", "clean_sess", "will_msg", "exchange", "prefetch",
		"messages_unconfirmed", "messages_unacknowledged", "session_expiry", "subscriptions", "messages_dropped",
	} {
		all = append(all, knownColumn(name, func(x x) any {
			if v := x.Details.Get(name); v.Kind != "" {
				return fieldValue(v)
			}
			return nil
		}))
	}
	return all
}

func listMQTTCommand() command {
	return protocolListing{
		name: "list_mqtt_connections", protocol: info.ProtocolMQTT, title: info.ProtocolMQTT,
		summary: "Shows the MQTT connections of the cluster, but for those over WebSocket",
		plugins: []string{info.PluginMQTT}, columns: mqttColumns, standard: []string{"client_id", "conn_name"},
	}.command()
}

func listWebMQTTCommand() command {
	return protocolListing{
		name: "list_web_mqtt_connections", protocol: info.ProtocolMQTT, title: info.ProtocolWebMQTT,
		summary: "Shows the MQTT connections of the cluster that come over WebSocket",
		plugins: []string{info.PluginWebMQTT}, columns: mqttColumns, standard: []string{"client_id", "conn_name"},
	}.command()
}

func decommissionMQTTCommand() command {
	const why = "MQTT has no membership of its own, so forget_cluster_node is enough"
	return command{
		name: "decommission_mqtt_node", tools: []string{toolCtl}, group: groupOperations, summary: "Has no effect: " + why,
		usage: "<node>", details: []string{"<node>", "name of the node"}, least: 1, most: 1,
		run: func(_ context.Context, c *call) error {
			c.warn("decommission_mqtt_node has no effect: " + why)
			return nil
		},
	}
}
