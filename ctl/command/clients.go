package command

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// Commands about clients: connections, channels, consumers.

const groupOperations = "Operations"

func clientCommands() []command {
	return []command{
		listChannelsCommand(), listConnectionsCommand(), listConsumersCommand(), closeAllConnectionsCommand(),
		closeAllUserConnectionsCommand(), closeConnectionCommand(), listAMQP10Command(), listSTOMPCommand(),
		listMQTTCommand(), listWebMQTTCommand(), decommissionMQTTCommand(), listRetainedCommand(), deleteRetainedCommand(),
	}
}

// printStreamedRows prints a list whose rows arrive one by one. standard names the default columns. The rows of nodes that time out are omitted, and
// a warning on standard error names those nodes.
func printStreamedRows[R any](c *call, columns []column[R], standard []string, list func(row func(R) error) error) error {
	chosen, err := chooseColumns(columns, c.args, standard)
	if err != nil {
		return err
	}
	rows := c.rows(headers(chosen), false)
	err = list(func(r R) error { return rows.Row(values(chosen, r)) })
	late := admin.CodeOf(err) == admin.CodeTimeout
	if err != nil && !late {
		return err
	}
	if late {
		text := err.Error()
		if refused, ok := errors.AsType[*admin.Error](err); ok {
			text = refused.Text
		}
		print(c.env.Stderr, "Warning: "+text+"\n")
	}
	return rows.Close()
}

// tlsWord and tlsText build a column's value from a connection's TLS details, as an Erlang atom or as a string. The value is nil without
// TLS.
func tlsWord(field func(*info.TLS) string) func(info.Connection) any {
	return func(x info.Connection) any {
		if x.TLS == nil {
			return nil
		}
		return format.Atom(field(x.TLS))
	}
}

func tlsText(field func(*info.TLS) string) func(info.Connection) any {
	return func(x info.Connection) any {
		if x.TLS == nil || field(x.TLS) == "" {
			return nil
		}
		return field(x.TLS)
	}
}

func connectionColumns() []column[info.Connection] {
	type x = info.Connection
	return []column[x]{
		knownColumn("pid", func(x x) any { return pidValue(x.PID) }),
		knownColumn("name", func(x x) any { return x.Name() }),
		knownColumn("port", func(x x) any { return x.Port }),
		knownColumn("host", func(x x) any { return x.Host }),
		knownColumn("peer_port", func(x x) any { return x.PeerPort }),
		knownColumn("peer_host", func(x x) any { return x.PeerHost }),
		knownColumn("ssl", func(x x) any { return x.TLS != nil }),
		knownColumn("ssl_protocol", tlsWord(func(t *info.TLS) string { return t.Protocol })),
		knownColumn("ssl_key_exchange", tlsWord(func(t *info.TLS) string { return t.KeyExchange })),
		knownColumn("ssl_cipher", tlsWord(func(t *info.TLS) string { return t.Cipher })),
		knownColumn("ssl_hash", tlsWord(func(t *info.TLS) string { return t.Hash })),
		knownColumn("peer_cert_subject", tlsText(func(t *info.TLS) string { return t.PeerSubject })),
		knownColumn("peer_cert_issuer", tlsText(func(t *info.TLS) string { return t.PeerIssuer })),
		knownColumn("peer_cert_validity", tlsText(func(t *info.TLS) string { return t.PeerValidity })),
		knownColumn("state", func(x x) any { return format.Atom(x.State) }),
		knownColumn("channels", func(x x) any { return x.Channels }),
		knownColumn("protocol", func(x x) any {
			if name, version, ok := stompVersion(x); ok {
				return format.Tuple{format.Atom(name), version}
			}
			if name, version, ok := mqttVersion(x); ok {
				return format.Tuple{format.Atom(name), version}
			}
			if x.Protocol == info.ProtocolAMQP10 {
				return format.Version{1, 0}
			}
			if x.Protocol != "" {
				return x.Protocol
			}
			return format.Version{0, 9, 1}
		}),
		knownColumn("auth_mechanism", func(x x) any { return x.Mechanism }),
		knownColumn("user", func(x x) any { return x.User }),
		knownColumn("vhost", func(x x) any { return x.VHost }),
		knownColumn("timeout", func(x x) any { return x.Heartbeat }),
		knownColumn("frame_max", func(x x) any { return x.FrameMax }),
		knownColumn("channel_max", func(x x) any { return x.ChannelMax }),
		knownColumn("client_properties", func(x x) any { return argumentTable(x.Properties) }),
		knownColumn("container_id", func(x x) any { return x.Details.Get("container_id").Text }),
		knownColumn("connected_at", func(x x) any { return x.ConnectedAt }),
		knownColumn("recv_oct", func(x x) any { return x.Received }),
		knownColumn("recv_cnt", func(x x) any { return x.Reads }),
		knownColumn("send_oct", func(x x) any { return x.Sent }),
		knownColumn("send_cnt", func(x x) any { return x.Writes }),
		knownColumn("send_pend", func(x x) any { return x.Pending }),
	}
}

func listConnectionsCommand() command {
	return command{
		name: "list_connections", tools: readOnlyTools(), group: groupMonitoring, summary: "Shows the connections of the cluster, a row each",
		usage:   "[--no-table-headers] [<column> ...] [--timeout <timeout>]",
		details: []string{"<column>", columnNames(connectionColumns())}, guides: []string{"connections"},
		most: anyNumber, running: true, check: checkColumns(connectionColumns()),
		banner: line(func(*call) string { return "Listing connections ..." }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			return printStreamedRows(c, connectionColumns(), []string{"user", "peer_host", "peer_port", "state"},
				func(row func(info.Connection) error) error {
					return admin.ListConnections.Each(ctx, node, admin.None{}, row)
				})
		}),
	}
}

func channelColumns() []column[info.Channel] {
	type x = info.Channel
	return []column[x]{
		knownColumn("pid", func(x x) any { return pidValue(x.PID) }),
		knownColumn("connection", func(x x) any { return pidValue(x.Connection.PID) }),
		knownColumn("name", func(x x) any { return fmt.Sprintf("%s (%d)", x.Connection.Name(), x.Number) }),
		knownColumn("number", func(x x) any { return x.Number }),
		knownColumn("user", func(x x) any { return x.Connection.User }),
		knownColumn("vhost", func(x x) any { return x.Connection.VHost }),
		knownColumn("transactional", func(x x) any { return x.Transactional }),
		knownColumn("confirm", func(x x) any { return x.Confirm }),
		knownColumn("consumer_count", func(x x) any { return x.Consumers }),
		knownColumn("messages_unacknowledged", func(x x) any { return x.Unacknowledged }),
		knownColumn("messages_uncommitted", func(x x) any { return x.Uncommitted }),
		knownColumn("acks_uncommitted", func(x x) any { return x.AcksOpen }),
		knownColumn("messages_unconfirmed", func(x x) any { return x.Unconfirmed }),
		knownColumn("prefetch_count", func(x x) any { return x.Prefetch }),
		knownColumn("global_prefetch_count", func(x x) any { return x.GlobalPrefetch }),
	}
}

func listChannelsCommand() command {
	return command{
		name: "list_channels", tools: readOnlyTools(), group: groupMonitoring, summary: "Shows the AMQP channels of the cluster, a row each",
		usage:   "[--no-table-headers] [<column> ...]",
		details: []string{"<column>", columnNames(channelColumns())}, guides: []string{"channels"},
		most: anyNumber, running: true, check: checkColumns(channelColumns()),
		banner: line(func(*call) string { return "Listing channels ..." }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			return printStreamedRows(c, channelColumns(), []string{"pid", "user", "consumer_count", "messages_unacknowledged"},
				func(row func(info.Channel) error) error { return admin.ListChannels.Each(ctx, node, admin.None{}, row) })
		}),
	}
}

func consumerColumns() []column[info.Consumer] {
	type x = info.Consumer
	held := func(name string, of func(*info.UnackedStats) any) column[x] {
		return knownColumn(name, func(x x) any {
			if x.Held == nil {
				return nil
			}
			return of(x.Held)
		})
	}
	return []column[x]{
		knownColumn("queue_name", func(x x) any { return x.Queue }),
		knownColumn("channel_pid", func(x x) any { return pidValue(x.Channel) }),
		knownColumn("consumer_tag", func(x x) any { return x.Tag }),
		knownColumn("ack_required", func(x x) any { return x.Ack }),
		knownColumn("prefetch_count", func(x x) any { return x.Prefetch }),
		knownColumn("active", func(x x) any { return x.Activity != "waiting" }),
		knownColumn("activity_status", func(x x) any { return format.Atom(x.Activity) }),
		knownColumn("connection_name", func(x x) any { return x.Client }),
		knownColumn("user", func(x x) any { return x.User }),
		held("messages_unacknowledged", func(h *info.UnackedStats) any { return h.Messages }),
		held("oldest_unacknowledged_age", func(h *info.UnackedStats) any { return h.Age }),
		held("oldest_unacknowledged_age_at_least", func(h *info.UnackedStats) any { return h.AgeAtLeast }),
		held("ack_rate", func(h *info.UnackedStats) any { return h.AckRate }),
		knownColumn("arguments", func(x x) any { return argumentTable(x.Arguments) }),
	}
}

func listConsumersCommand() command {
	return command{
		name: "list_consumers", tools: readOnlyTools(), group: groupMonitoring, summary: "Shows the consumers of a virtual host and their queues",
		usage:   "[--vhost <vhost>] [--no-table-headers] [<column> ...] [--timeout <timeout>]",
		details: []string{"<column>", columnNames(consumerColumns())}, guides: []string{"consumers"},
		most: anyNumber, running: true, check: checkColumns(consumerColumns()),
		banner: line(func(c *call) string { return fmt.Sprintf("Listing consumers in vhost %s ...", c.vhost) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			standard := []string{"queue_name", "channel_pid", "consumer_tag", "ack_required", "prefetch_count", "active", "arguments"}
			return printStreamedRows(c, consumerColumns(), standard,
				func(row func(info.Consumer) error) error {
					return admin.ListConsumers.Each(ctx, node, admin.ObjectName{VHost: c.vhost}, row)
				})
		}),
	}
}

var errPID = errors.New("not of the form <node@host.creation.id.serial>")

// parsePID parses a connection's identifier, which the lists show in the form of an Erlang pid.
func parsePID(text string) (p info.PID, err error) {
	if !strings.HasPrefix(text, "<") || !strings.HasSuffix(text, ">") {
		return p, errPID
	}
	inner := strings.Trim(text, "<>")
	parts := strings.Split(inner, ".")
	if len(parts) < 4 || !strings.Contains(inner, "@") {
		return p, errPID
	}
	at := len(parts) - 3
	p.Node = strings.Join(parts[:at], ".")
	for i, to := range []*uint64{&p.Creation, &p.ID, &p.Serial} {
		if *to, err = strconv.ParseUint(parts[at+i], 10, 64); err != nil {
			return p, errPID
		}
	}
	return p, nil
}

func closeConnectionCommand() command {
	return command{
		name: "close_connection", tools: []string{toolCtl}, group: groupOperations,
		summary: "Closes one client connection, named by its pid",
		usage:   "<connection pid> <explanation>",
		details: []string{
			"<connection pid>", "connection identifier (see list_connections pid)",
			"<explanation>", "reason for connection closure, sent to the client",
		},
		guides: []string{"connections"}, least: 2, most: 2, running: true,
		banner: line(func(c *call) string { return fmt.Sprintf("Closing connection %s, reason: %s...", c.args[0], c.args[1]) }),
		run: change(func(ctx context.Context, c *call, node Client) error {
			pid, err := parsePID(c.args[0])
			if err != nil {
				return errorf(exitUnavailable, "Error:\n{:invalid_pid_syntax, %q}", c.args[0])
			}
			_, err = admin.CloseConnections.Ask(ctx, node, admin.CloseQuery{PID: pid, Reason: c.args[1]})
			return err
		}),
	}
}

func closeAllUserConnectionsCommand() command {
	return command{
		name: "close_all_user_connections", tools: []string{toolCtl}, group: groupOperations,
		summary: "Closes every client connection of a user",
		usage:   "<username> <explanation>",
		details: []string{"<username>", "name of the user", "<explanation>", "reason for connection closure, sent to the clients"},
		guides:  []string{"connections"}, least: 2, most: 2, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("Closing connections of user %s, reason: %s...", c.args[0], c.args[1])
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			if c.args[0] == "" {
				return nil // no user has an empty name, and the node would read it as "all users"
			}
			_, err := admin.CloseConnections.Ask(ctx, node, admin.CloseQuery{User: c.args[0], Reason: c.args[1]})
			return err
		}),
	}
}

func closeAllConnectionsCommand() command {
	return command{
		name: "close_all_connections", tools: []string{toolCtl}, group: groupOperations,
		summary: "Closes the client connections of a virtual host, or of a whole node",
		usage:   "[--vhost <vhost> --limit <limit>] [-n <node> --global] [--per-connection-delay <delay>] <explanation>",
		details: []string{
			"<explanation>", "reason for connection closure, sent to the clients",
			"--global", "connections to any virtual host",
			"--limit <limit>", "maximum number of connections to close",
			"--per-connection-delay <milliseconds>", "delay after each connection, in milliseconds",
		},
		guides: []string{"connections"},
		flags:  []flag{{"global", 0, flagBool}, {"limit", 0, flagInteger}, {"per-connection-delay", 0, flagInteger}},
		least:  1, most: 1, running: true,
		banner: line(func(c *call) string {
			if c.set["global"] {
				return fmt.Sprintf("Closing all connections to node %s (across all vhosts), reason: %s...", c.node, c.args[0])
			}
			return fmt.Sprintf("Closing all connections in vhost %s, reason: %s...", c.vhost, c.args[0])
		}),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			limit, _ := strconv.ParseUint(c.text["limit"], 10, 64)
			delay, _ := strconv.ParseInt(c.text["per-connection-delay"], 10, 32)
			q := admin.CloseQuery{
				VHost: c.vhost, ByHost: true, Limit: limit, Delay: time.Duration(max(delay, 0)) * time.Millisecond, Reason: c.args[0],
			}
			if c.set["global"] { // "global" means all vhosts of this node, as in RabbitMQ
				q.VHost, q.ByHost, q.Here = "", false, true
			}
			closed, err := admin.CloseConnections.Ask(ctx, node, q)
			if err != nil {
				return err
			}
			return c.value(fmt.Sprintf("Closed %d connections", closed))
		}),
	}
}
