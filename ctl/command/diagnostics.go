package command

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/health"
	"warren/dataplane/base/info"
)

// This file has the health checks of rabbitmq-diagnostics, which exit with status 0 or 69, and the commands that show the data behind them.

func diagnosticCommands() []command {
	return []command{
		// The two booleans of alarmsCommand say whether an alarm fails the command, and whether only the asked node counts.
		alarmsCommand("alarms", "Shows the memory and disk alarms that are in force", "any known", false, false),
		alarmsCommand("check_alarms", "Fails while an alarm is in force anywhere in the cluster",
			"any local", true, false),
		alarmsCommand("check_local_alarms", "Fails while an alarm is in force on this node",
			"any local", true, true),
		checkPortConnectivityCommand(), checkPortListenerCommand(), checkProtocolListenerCommand(),
		runningCommand("check_running", "Fails unless the broker runs on the node",
			"Checking if RabbitMQ is running on node %s ..."),
		checkVirtualHostsCommand(), checkInServiceCommand(), checkReadyCommand(), isBootingCommand(),
		runningCommand("is_running", "Says whether the node has started, and exits with 0 either way; check_running is the check",
			"Asking node %s for its status ..."),
		listenersCommand(), memoryBreakdownCommand(), serverVersionCommand(), erlangVersionCommand().onlineOnly().with(flag{"details", 0, flagBool}),
		nodeHealthCheckCommand(),
		metadataCheck("check_if_metadata_store_is_initialized", "Fails until the node has caught up with the metadata", false),
		metadataCheck("check_if_metadata_store_is_initialized_with_data",
			"Fails until the node has caught up with the metadata and has a virtual host", true),
	}
}

// diagnosticCommand builds a command of rabbitmq-diagnostics. banner is a format that takes the node's name.
func diagnosticCommand(name, summary, usage string, banner string, run func(context.Context, *call, Client) error) command {
	return command{
		name: name, tools: []string{toolDiagnostics}, group: groupMonitoring, summary: summary, usage: usage,
		guides: []string{"monitoring"},
		banner: line(func(c *call) string { return fmt.Sprintf(banner, c.node) }), run: withClient(run),
	}
}

const timeoutUsage = "[--timeout <timeout>]"

// failCheck returns the error of a failed check. Its text goes to standard error, unless --silent is given.
func (c *call) failCheck(text string) error { return c.failCheckWith(text, nil) }

// failCheckWith is failCheck with additional keys for the JSON output.
func (c *call) failCheckWith(text string, more fields) error {
	switch {
	case c.format == format.FormatJSON:
		return c.failure(exitUnavailable, strings.TrimPrefix(text, "Error:\n"), more)
	case c.set["silent"]:
		return &exitError{status: exitUnavailable}
	}
	return &exitError{exitUnavailable, text}
}

// result prints the outcome of a check that has passed.
func (c *call) result(text string) error { return c.passCheckWith(text, fields{}) }

// passCheckWith prints the outcome of a check that has passed, with additional keys for the JSON output.
func (c *call) passCheckWith(text string, more fields) error {
	if c.format == format.FormatJSON {
		more["result"] = "ok"
		return c.printJSON(more)
	}
	if c.set["silent"] {
		return nil
	}
	return c.message(text)
}

// alarmsCommand builds a command that reports resource alarms. With check it fails if there are any, and with local it considers only the
// asked node. which is a phrase for the banner.
func alarmsCommand(name, summary, which string, check, local bool) command {
	return diagnosticCommand(name, summary, timeoutUsage, "Asking node %s to report "+which+" resource alarms ...",
		func(ctx context.Context, c *call, node Client) error {
			if err := requireApp(ctx, node); err != nil {
				return err
			}
			of := ""
			if local {
				of = c.node
			}
			raised, knowledge, err := health.Alarms(ctx, node, of)
			if err != nil {
				return err
			}
			all, byPlace := alarmTexts(raised), fields{
				"local":  textList(alarmTexts(filter(raised, func(a info.Alarm) bool { return a.Node == c.node }))),
				"global": textList(alarmTexts(filter(raised, func(a info.Alarm) bool { return a.Node != c.node }))),
			}
			kind := "alarms, local or clusterwide"
			if local {
				kind = "local alarms"
			}
			// A node that is unsure of the cluster's state knows only its own alarms for certain.
			if doubt := knowledge.Warning(); doubt != "" && !local {
				if check && len(all) == 0 {
					return c.failCheck("Error:\nWhether the cluster has alarms is unknown. " + doubt)
				}
				c.warnIfViewUncertain(knowledge)
				kind = "local alarms"
			}
			switch {
			case !check && c.format == format.FormatJSON && len(all) > 0:
				byPlace["alarms"] = textList(all)
				return c.answer(fmt.Sprintf("Node %s reported alarms", c.node), byPlace)
			case !check && c.format == format.FormatJSON:
				return c.printJSON(map[string]any{"alarms": textList(all), "node": c.node, "result": "ok"})
			case len(all) == 0 && check:
				return c.result(fmt.Sprintf("Node %s reported no %s", c.node, kind))
			case len(all) == 0:
				return c.message(fmt.Sprintf("Node %s reported no %s", c.node, kind))
			case !check:
				return c.message(strings.Join(all, "\n"))
			case local:
				return c.failCheckWith(fmt.Sprintf("Error:\nNode %s reported the following local alarms:\n%s", c.node, strings.Join(all, "\n")), byPlace)
			}
			return c.failCheckWith(fmt.Sprintf("Error:\nNode %s reported the following alarms:\n%s", c.node, strings.Join(all, "\n")), byPlace)
		})
}

// runningCommand builds check_running or is_running. Only the former fails if the node does not run.
func runningCommand(name, summary, banner string) command {
	return diagnosticCommand(name, summary, timeoutUsage, banner, func(ctx context.Context, c *call, node Client) error {
		s, err := admin.Status.Ask(ctx, node, admin.None{})
		if err != nil {
			return err
		}
		c.warnOutOfService(s)
		text := fmt.Sprintf("RabbitMQ on node %s is fully booted and running", c.node)
		if !s.Running {
			text = fmt.Sprintf("RabbitMQ on node %s is not running or has not fully booted yet (check with is_booting)", c.node)
		}
		switch {
		case !s.Running && name == "check_running":
			return c.failCheck("Error:\n" + text)
		case name == "is_running" && c.format == format.FormatJSON:
			return c.printJSON(map[string]any{"message": text, "result": s.Running})
		}
		return c.message(text)
	})
}

func isBootingCommand() command {
	return diagnosticCommand("is_booting", "Says whether the node is starting, and exits with 0 either way", timeoutUsage,
		"Asking node %s for its boot status ...", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			booting := s.State == "starting"
			text := fmt.Sprintf("RabbitMQ on node %s is fully booted (check with is_running), stopped or has not started booting yet", c.node)
			if booting {
				text = fmt.Sprintf("RabbitMQ on node %s is booting", c.node)
			}
			if c.format == format.FormatJSON {
				return c.printJSON(map[string]any{"message": text, "result": booting})
			}
			return c.message(text)
		})
}

func ports(all []info.Listener) string {
	var numbers []int
	for _, l := range all {
		numbers = append(numbers, int(l.Port))
	}
	slices.Sort(numbers)
	words := make([]string, len(numbers))
	for i, n := range numbers {
		words[i] = strconv.Itoa(n)
	}
	return strings.Join(words, ", ")
}

func checkPortListenerCommand() command {
	cmd := diagnosticCommand("check_port_listener",
		"Fails unless the node listens on a port",
		"<port> [--timeout <timeout>]", "", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			if port, _ := strconv.ParseUint(c.args[0], 10, 32); health.ListensOn(s.Listeners, port) { // validated by cmd.check
				return c.passCheckWith(fmt.Sprintf("A listener for port %s is running on node %s.", c.args[0], c.node),
					fields{"node": c.node, "port": c.args[0]})
			}
			return c.failCheckWith(fmt.Sprintf("No listener for port %s is active on node %s. Found listeners that use the following ports: %s",
				c.args[0], c.node, ports(s.Listeners)), fields{
				"missing": c.args[0], "listeners": listenerDocuments(s.Listeners),
				"ports": listOf(s.Listeners, func(l info.Listener) int { return int(l.Port) }),
			})
		})
	cmd.least, cmd.most = 1, 1
	cmd.check = func(c *call) error {
		if n, err := strconv.ParseUint(c.args[0], 10, 32); err != nil || n == 0 {
			return &usageError{status: exitDataErr, text: "Bad argument: Argument must be a positive integer"}
		}
		return nil
	}
	cmd.banner = line(func(c *call) string {
		return fmt.Sprintf("Asking node %s if there's an active listener on port %s ...", c.node, c.args[0])
	})
	return cmd
}

func checkProtocolListenerCommand() command {
	cmd := diagnosticCommand("check_protocol_listener",
		"Fails unless the node listens for a protocol",
		"<protocol> [--timeout <timeout>]", "", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			listens, found := health.ListensFor(s.Listeners, c.args[0])
			if listens {
				return c.passCheckWith(fmt.Sprintf("A listener for protocol %s is running on node %s.", health.Protocol(c.args[0]), c.node),
					fields{"node": c.node, "protocol": health.Protocol(c.args[0])})
			}
			return c.failCheckWith(fmt.Sprintf("Error:\nNo listener for protocol %s is active on node %s. Found listeners for the following protocols: %s",
				c.args[0], c.node, strings.Join(found, ", ")),
				fields{"missing": health.Protocol(c.args[0]), "listeners": listenerDocuments(s.Listeners), "protocols": textList(found)})
		})
	cmd.least, cmd.most = 1, 1
	cmd.banner = line(func(c *call) string {
		return fmt.Sprintf("Asking node %s if there's an active listener for protocol %s ...", c.node, c.args[0])
	})
	return cmd
}

// connectTimeout bounds the attempt to connect to one listener.
const connectTimeout = 5 * time.Second

func checkPortConnectivityCommand() command {
	return diagnosticCommand("check_port_connectivity", "Fails unless every port that the node listens on accepts connections",
		timeoutUsage, "Testing TCP connections to all active listeners on node %s ...",
		func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			if s.State == stoppedState {
				return errAppStopped()
			}
			if !s.Running {
				return c.failCheck(fmt.Sprintf("Error:\nNode %s accepts no clients: it is %s", c.node, s.State))
			}
			// The kernel completes a TCP handshake even if the node has no file descriptor to accept it, so that case needs a check of its
			// own.
			short, err := admin.ShortOfDescriptors.All(ctx, node, admin.ObjectName{Name: s.Name})
			if err != nil {
				return err
			}
			if len(short) > 0 && !short[0].Silent {
				return c.failCheck(fmt.Sprintf("Error:\nNode %s accepts no connections: it has used up the file descriptors for clients", c.node))
			}
			var failed []string
			for _, l := range s.Listeners {
				if err := c.connect(ctx, l); err != nil {
					failed = append(failed, fmt.Sprintf("%d (%v)", l.Port, err))
				}
			}
			if len(failed) > 0 {
				return c.failCheck(fmt.Sprintf("Error:\nConnection to ports of the following listeners on node %s failed: %s",
					c.node, strings.Join(failed, ", ")))
			}
			return c.passCheckWith(fmt.Sprintf("Successfully connected to ports %s on node %s.", ports(s.Listeners), c.node),
				fields{"node": c.node, "listeners": listenerDocuments(s.Listeners)})
		})
}

// connect opens and closes a connection to a listener: at the listener's address, or at the node's host if it listens on all interfaces.
func (c *call) connect(ctx context.Context, l info.Listener) error {
	host := strings.Trim(l.Interface, "[]")
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = hostOfNode(c.node, c.env)
	}
	d := net.Dialer{Timeout: connectTimeout}
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(int(l.Port))))
	if err != nil {
		return err
	}
	return conn.Close()
}

func checkVirtualHostsCommand() command {
	return diagnosticCommand("check_virtual_hosts",
		"Fails unless the node runs and has room for the clients of every virtual host; passes on a drained node", timeoutUsage,
		"Checking if all vhosts are running on node %s ...", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			trouble, err := health.VHostProblem(ctx, node, s)
			if err != nil {
				return err
			}
			if trouble != "" {
				return c.failCheck(fmt.Sprintf("Error:\nThe vhosts on node %s are not running: %s", c.node, trouble))
			}
			c.warnOutOfService(s)
			return c.result(fmt.Sprintf("Node %s reported all vhosts as running", c.node))
		})
}

func checkInServiceCommand() command {
	return diagnosticCommand("check_in_service", "Fails unless a load balancer should send clients to the node, as is-in-service does",
		timeoutUsage, "Checking if node %s is in service ...", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.InService.Ask(ctx, node, admin.None{})
			switch {
			case err != nil:
				return err
			case !s.InService:
				return c.outOfService(s)
			case len(s.Refusals) > 0:
				return c.result(fmt.Sprintf("Node %s is in service: %s", c.node, health.SharedRefusalWarning(s)))
			}
			return c.result(fmt.Sprintf("Node %s is in service", c.node))
		})
}

func (c *call) outOfService(s admin.ServiceStatus) error {
	return c.failCheck(fmt.Sprintf("Error:\nNode %s does not serve clients: %s", c.node, s.Refusals[0].Text))
}

func listenersCommand() command {
	return diagnosticCommand("listeners", "Shows on which addresses, ports and for which protocols the node listens", timeoutUsage,
		"Asking node %s to report its protocol listeners ...", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			if c.format == format.FormatJSON {
				return c.printJSON(map[string]any{"listeners": listenerDocuments(s.Listeners), "node": c.node, "result": "ok"})
			}
			if c.format != format.FormatTable {
				return table(c, s.Listeners,
					knownColumn("node", func(l info.Listener) any { return format.Atom(l.Node) }),
					knownColumn("protocol", func(l info.Listener) any { return format.Atom(l.Protocol) }),
					knownColumn("interface", func(l info.Listener) any { return l.Interface }),
					knownColumn("port", func(l info.Listener) any { return l.Port }),
					knownColumn("purpose", func(l info.Listener) any { return l.Purpose }))
			}
			for _, l := range s.Listeners {
				print(c.env.Stdout, fmt.Sprintf("Interface: %s, port: %d, protocol: %s, purpose: %s\n", l.Interface, l.Port, l.Protocol, l.Purpose))
			}
			return nil
		})
}

func memoryBreakdownCommand() command {
	cmd := diagnosticCommand("memory_breakdown", "Shows what the node's memory is used for", "[--unit <unit>] [--timeout <timeout>]",
		"Reporting memory breakdown on node %s...", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			shares := slices.Clone(s.MemoryBreakdown)
			slices.SortFunc(shares, func(a, b admin.MemoryShare) int { return int(int64(b.Bytes) - int64(a.Bytes)) })
			percent := func(m admin.MemoryShare) string {
				return roundedText(100*float64(m.Bytes)/float64(max(s.MemoryTotal, 1)), 100)
			}
			if c.format == format.FormatJSON {
				number := func(bytes uint64) float64 {
					p, _ := strconv.ParseFloat(percent(admin.MemoryShare{Bytes: bytes}), 64)
					return p
				}
				document := make(format.Map, len(shares))
				for i, m := range shares {
					share := map[string]any{"bytes": m.Bytes, "percentage": number(m.Bytes)}
					if m.Name == "heap_in_use" && s.MemoryPlan != nil { // nested, because scripts add up the top-level entries
						share["pools"] = poolPairs(*s.MemoryPlan, number)
					}
					document[i] = format.Pair{Name: m.Name, Value: share}
				}
				return c.printJSON(document)
			}
			unit := "gb"
			if u, ok := c.text["unit"]; ok {
				unit = u
			}
			for _, m := range shares {
				print(c.env.Stdout, fmt.Sprintf("%s: %s (%s%%)\n", m.Name, inUnit(m.Bytes, unit), percent(m)))
			}
			if !c.set["quiet"] && !c.set["silent"] { // scripts treat each line as a share of the total
				print(c.env.Stdout, poolText(s.MemoryPlan, unit))
			}
			return nil
		})
	cmd.flags = []flag{{"unit", 0, flagText}}
	cmd.check = checkUnit
	return cmd
}

func checkUnit(c *call) error {
	if unit, ok := c.text["unit"]; ok && unitSize(unit) == 0 {
		return badArguments(`"unit '%s' is not supported. Please use one of: bytes, mb, gb"`, unit)
	}
	return nil
}

func serverVersionCommand() command {
	return diagnosticCommand("server_version", "Prints the release of RabbitMQ that the node announces", timeoutUsage,
		"Asking node %s for its RabbitMQ version...", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			release := cmp.Or(s.RabbitMQ, announcedRelease()) // a node reports no release after stop_app
			if c.format == format.FormatJSON {
				return c.printJSON(map[string]any{"result": "ok", "value": release})
			}
			return c.message(release)
		})
}

func erlangVersionCommand() command {
	return diagnosticCommand("erlang_version", "Shows the version of the Go runtime on the node", timeoutUsage,
		"Asking node %s for its runtime's version...", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			return c.value(runtimeText(s))
		})
}

func addressFamily(c *call) string {
	if strings.EqualFold(c.text["address-family"], "ipv6") {
		return "IPv6"
	}
	return "IPv4"
}

func nodeHealthCheckCommand() command {
	return command{
		name: "node_health_check", tools: readOnlyTools(), group: "Deprecated", usage: timeoutUsage,
		summary: "DEPRECATED. Says whether the node has started and is not paused; alarms do not count. See https://www.rabbitmq.com/monitoring.html",
		banner: func(c *call) []string {
			return []string{
				"This command is DEPRECATED and will be removed in a future version.",
				"It performs intrusive, opinionated health checks and requires a fully booted node.",
				"Use one of the options covered in https://www.rabbitmq.com/monitoring.html#health-checks instead.",
				fmt.Sprintf("Timeout: %s seconds ...", format.Text(c.timeout.Seconds())),
				fmt.Sprintf("Checking health of node %s ...", c.node),
			}
		},
		limit: 70 * time.Second,
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			if !s.Running {
				return errorf(exitSoftware, "health check failed. Message: the node is %s", s.State)
			}
			// Alarms only cause warnings. Liveness probes run this command, and a restart would only cut off the consumers that can end the
			// alarm.
			for _, alarm := range s.Alarms {
				c.warn(alarm)
			}
			c.warnOutOfService(s)
			return c.answer("Health check passed", nil)
		}),
	}
}
