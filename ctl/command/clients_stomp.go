package command

import (
	"context"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// stompVersion splits the protocol of a STOMP connection into name and version.
func stompVersion(c info.Connection) (name, version string, ok bool) {
	for _, name := range []string{info.ProtocolSTOMP, info.ProtocolWebSTOMP} {
		if version, ok := strings.CutPrefix(c.Protocol, name+" "); ok {
			return name, version, true
		}
	}
	return "", "", false
}

func stompColumns() []column[info.Connection] {
	type x = info.Connection
	own := []column[x]{
		knownColumn("conn_name", func(x x) any { return x.Name() }),
		knownColumn("connection", func(x x) any { return pidValue(x.PID) }),
		knownColumn("connection_state", func(x x) any { return format.Atom(x.State) }),
		knownColumn("session_id", func(x x) any { return x.Details.Get("session_id").Text }),
		// A STOMP connection has one channel, whose PID is the connection's with the serial number 1.
		knownColumn("channel", func(x x) any { x.PID.Serial = 1; return pidValue(x.PID) }),
		knownColumn("version", func(x x) any { _, version, _ := stompVersion(x); return version }),
		knownColumn("implicit_connect", func(x x) any { return x.Details.Get("implicit_connect").Bool }),
		knownColumn("auth_login", func(x x) any { return x.User }),
		knownColumn("auth_mechanism", func(x x) any { return format.Atom(x.Details.Get("auth_mechanism").Text) }),
		knownColumn("peer_addr", func(x x) any { return x.PeerHost }),
	}
	shared := []string{
		"host", "port", "peer_host", "peer_port", "protocol", "channels", "channel_max", "frame_max", "client_properties", "ssl",
		"ssl_protocol", "ssl_key_exchange", "ssl_cipher", "ssl_hash",
	}
	return append(own, slices.DeleteFunc(connectionColumns(), func(c column[x]) bool { return !slices.Contains(shared, c.name) })...)
}

func listSTOMPCommand() command {
	return protocolListing{
		name: "list_stomp_connections", protocol: info.ProtocolSTOMP, title: info.ProtocolSTOMP,
		summary: "Shows the STOMP connections of the cluster, those over WebSocket included",
		plugins: []string{info.PluginSTOMP, info.PluginWebSTOMP}, columns: stompColumns, standard: []string{"session_id", "conn_name"},
	}.command()
}

// protocolListing describes a command that lists the connections of one protocol. It selects a connection whose protocol equals protocol or
// belongs to one of the RabbitMQ plugins in plugins. standard names the default columns.
type protocolListing struct {
	name, protocol, title, summary string
	plugins, standard              []string
	columns                        func() []column[info.Connection]
}

func (l protocolListing) command() command {
	return command{
		name: l.name, tools: readOnlyTools(), group: groupMonitoring, summary: l.summary,
		usage: "[--no-table-headers] [--verbose] [<column> ...] [--timeout <timeout>]", flags: []flag{{"verbose", 'V', flagBool}},
		details: []string{"<column>", columnNames(l.columns())},
		most:    anyNumber, running: true, check: checkColumns(l.columns()),
		banner: line(func(*call) string { return "Listing " + l.title + " connections ..." }),
		run:    withClient(l.run),
	}
}

func (l protocolListing) run(ctx context.Context, c *call, node Client) error {
	shown := l.standard
	if c.set["verbose"] {
		c.args, shown = nil, headers(l.columns())
	}
	return printStreamedRows(c, l.columns(), shown, func(row func(info.Connection) error) error {
		return admin.ListConnections.Each(ctx, node, admin.None{}, func(conn info.Connection) error {
			if conn.Protocol != l.protocol && !slices.Contains(l.plugins, info.PluginOf(conn.Protocol)) {
				return nil
			}
			return row(conn)
		})
	})
}
