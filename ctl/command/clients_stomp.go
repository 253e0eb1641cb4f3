package command

import (
	"context"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/format"
	"warren/dataplane/info"
)

// stompVersion takes the protocol of a STOMP connection apart.
func stompVersion(c info.Connection) (name, version string, ok bool) {
	for _, name := range []string{info.ProtocolSTOMP, info.ProtocolWebSTOMP} {
		if version, ok := strings.CutPrefix(c.Protocol, name+" "); ok {
			return name, version, true
		}
	}
	return "", "", false
}

func detail(c info.Connection, name string) info.Value {
	for _, d := range c.Details {
		if d.Name == name {
			return d.Value
		}
	}
	return info.Value{}
}

func stompColumns() []column[info.Connection] {
	type x = info.Connection
	own := []column[x]{
		fixed("conn_name", func(x x) any { return x.Name() }),
		fixed("connection", func(x x) any { return pidValue(x.PID) }),
		fixed("connection_state", func(x x) any { return format.Atom(x.State) }),
		fixed("session_id", func(x x) any { return detail(x, "session_id").Text }),
		fixed("channel", func(x x) any { x.PID.Serial = 1; return pidValue(x.PID) }),
		fixed("version", func(x x) any { _, version, _ := stompVersion(x); return version }),
		fixed("implicit_connect", func(x x) any { return detail(x, "implicit_connect").Bool }),
		fixed("auth_login", func(x x) any { return x.User }),
		fixed("auth_mechanism", func(x x) any { return format.Atom(detail(x, "auth_mechanism").Text) }),
		fixed("peer_addr", func(x x) any { return x.PeerHost }),
	}
	shared := []string{
		"host", "port", "peer_host", "peer_port", "protocol", "channels", "channel_max", "frame_max", "client_properties", "ssl",
		"ssl_protocol", "ssl_key_exchange", "ssl_cipher", "ssl_hash",
	}
	return append(own, slices.DeleteFunc(connectionColumns(), func(c column[x]) bool { return !slices.Contains(shared, c.name) })...)
}

func listSTOMPCommand() command {
	return command{
		name: "list_stomp_connections", tools: readOnly(), group: groupMonitoring,
		summary: "Shows the STOMP connections of the cluster, those over WebSocket included",
		usage:   "[--no-table-headers] [--verbose] [<column> ...] [--timeout <timeout>]", flags: []flag{{"verbose", 'V', flagBool}},
		details: []string{"<column>", columnNames(stompColumns())},
		most:    anyNumber, running: true, check: checkColumns(stompColumns()),
		banner: line(func(*call) string { return "Listing STOMP connections ..." }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			shown := []string{"session_id", "conn_name"}
			if c.set["verbose"] {
				c.args, shown = nil, headers(stompColumns())
			}
			return streamed(c, stompColumns(), shown, func(row func(info.Connection) error) error {
				found := false
				err := admin.ListConnections.Each(ctx, node, admin.None{}, func(conn info.Connection) error {
					if _, _, ok := stompVersion(conn); !ok {
						return nil
					}
					found = true
					return row(conn)
				})
				if err != nil || found {
					return err
				}
				// A version without forecasts passes on the connections of upgraded nodes as those of AMQP 0-9-1.
				if _, err := admin.Forecast.Ask(ctx, node, admin.Plan{}); admin.CodeOf(err) == admin.CodeUnsupported {
					return errorf(exitUnavailable, "node %s runs a version without STOMP: ask a node that is upgraded", c.node)
				}
				return nil
			})
		}),
	}
}
