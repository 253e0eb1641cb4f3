package command

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
)

// This file has the commands that locate, rotate and follow a node's log, and the one that streams its events.

func logCommands() []command {
	return []command{rotateLogsCommand(), logLocationCommand(), logTailCommand(), logTailStreamCommand(), eventStreamCommand()}
}

func logLocationCommand() command {
	cmd := diagnosticCommand("log_location", "Shows where the node writes its log", "[--all|-a] [--timeout <timeout>]",
		"Log file location(s) on node %s ...", func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			paths := s.LogFiles
			if len(paths) == 0 {
				paths = []string{"<stderr>"}
			}
			return c.answer(strings.Join(paths, "\n"), fields{"node_name": c.node, "paths": textList(paths)})
		})
	cmd.group, cmd.flags = groupConfiguration, []flag{{"all", 'a', flagBool}}
	return cmd
}

func rotateLogsCommand() command {
	return command{
		name: "rotate_logs", tools: []string{toolCtl}, group: "Nodes",
		summary: "Starts a new log file, and adds a timestamp to the name of the old one",
		banner:  line(func(c *call) string { return fmt.Sprintf("Rotating logs for node %s ...", c.node) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			if err := admin.RotateLogs.Do(ctx, node, admin.None{}); err != nil {
				return err
			}
			return c.done()
		}),
	}
}

func logTailCommand() command {
	const standard = "50"
	lines := func(c *call) string {
		if n, ok := c.text["number"]; ok {
			return n
		}
		return standard
	}
	cmd := diagnosticCommand("log_tail", "Prints the newest lines of the node's log", "[--number|-N <number>] [--timeout <timeout>]", "",
		func(ctx context.Context, c *call, node Client) error {
			n, err := strconv.Atoi(lines(c))
			if err != nil {
				return badArguments("Invalid options for this command:\n--number : %s", lines(c))
			}
			if c.format != format.FormatJSON {
				return admin.Log.Each(ctx, node, admin.LogQuery{Lines: n}, c.logLine)
			}
			all, err := admin.Log.All(ctx, node, admin.LogQuery{Lines: n})
			if err != nil {
				return err
			}
			return table(c, all, knownColumn("message", func(l admin.LogLine) any { return l.Text }))
		})
	cmd.guides = nil
	cmd.details = []string{"<number>", "number of lines to print. Defaults to 50. A node keeps the last 10000 in memory"}
	cmd.flags = []flag{{"number", 'N', flagInteger}}
	cmd.banner = line(func(c *call) string { return fmt.Sprintf("Last %s log lines on node %s ...", lines(c), c.node) })
	return cmd
}

func (c *call) logLine(l admin.LogLine) error {
	if l.Missed > 0 {
		print(c.env.Stderr, fmt.Sprintf("Warning: %d lines arrived too fast and were skipped\n", l.Missed))
	}
	_, err := io.WriteString(c.env.Stdout, l.Text+"\n") // an error ends the stream: the reader is gone
	return err
}

// durationFlag is how long a stream is watched.
var durationFlag = flag{"duration", 'd', flagInteger}

// duration returns the value of --duration, or 0 for no limit.
func (c *call) duration() (time.Duration, error) {
	text, ok := c.text["duration"]
	if !ok {
		return 0, nil
	}
	seconds, err := strconv.ParseInt(text, 10, 32)
	if err != nil || seconds < 0 {
		return 0, badArguments("Invalid options for this command:\n--duration : %s", text)
	}
	return max(time.Duration(seconds)*time.Second, time.Nanosecond), nil // --duration 0 must not mean no limit
}

// watch runs a streaming request for --duration. Without a duration it repeats the request whenever it ends, because each request has a
// time limit.
func (c *call) watch(ctx context.Context, ask func(ctx context.Context, d time.Duration, again bool) error) error {
	d, err := c.duration()
	if err != nil {
		return err
	}
	// The stream must outlast the command's own timeout. syncLimit, 30 days, serves as practically no limit.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), syncLimit)
	defer cancel()
	for again := false; ; again = true {
		err := ask(ctx, d, again)
		if d > 0 || err != nil && admin.CodeOf(err) != admin.CodeTimeout {
			return err
		}
	}
}

func logTailStreamCommand() command {
	cmd := diagnosticCommand("log_tail_stream", "Prints the node's log as it is written", "[--duration|-d <seconds>] [--timeout <timeout>]", "",
		func(ctx context.Context, c *call, node Client) error {
			return c.watch(ctx, func(ctx context.Context, d time.Duration, _ bool) error {
				return admin.Log.Each(ctx, node, admin.LogQuery{Follow: true, For: d}, c.logLine)
			})
		})
	cmd.guides, cmd.details = nil, []string{"<duration_in_seconds>", "seconds to run; default: until Ctrl-C"}
	cmd.flags, cmd.streams = []flag{durationFlag}, true
	cmd.check = func(c *call) error { _, err := c.duration(); return err }
	cmd.banner = line(func(c *call) string {
		if d, ok := c.text["duration"]; ok {
			return fmt.Sprintf("Streaming logs from node %s for %s seconds ...", c.node, d)
		}
		return fmt.Sprintf("Streaming logs from node %s ...", c.node)
	})
	return cmd
}

func eventStreamCommand() command {
	cmd := diagnosticCommand("consume_event_stream", "Prints what happens on the node as JSON, a line for each event",
		"[--duration|-d <seconds>] [--pattern <pattern>] [--timeout <timeout>]", "",
		func(ctx context.Context, c *call, node Client) error {
			return c.watch(ctx, func(ctx context.Context, d time.Duration, _ bool) error {
				return admin.Events.Each(ctx, node, admin.EventQuery{Pattern: c.text["pattern"], For: d}, c.event)
			})
		})
	cmd.guides, cmd.banner, cmd.streams = nil, nil, true
	cmd.details = []string{
		"<duration_in_seconds>", "seconds to run; default: until Ctrl-C",
		"<pattern>", "only events whose names match",
	}
	cmd.flags = []flag{durationFlag, {"pattern", 0, flagText}}
	cmd.check = func(c *call) error { _, err := c.duration(); return err }
	return cmd
}

// event prints one event as a JSON object on a line of its own: the name first, the time last, as RabbitMQ does.
func (c *call) event(e admin.Event) error {
	if e.Missed > 0 {
		print(c.env.Stderr, fmt.Sprintf("Warning: %d events arrived too fast and were skipped\n", e.Missed))
	}
	name, err := format.JSON(e.Name)
	if err != nil {
		return err
	}
	fields := strings.TrimSuffix(strings.TrimPrefix(string(e.Fields), "{"), "}")
	if fields != "" {
		fields += ","
	}
	text := fmt.Sprintf(`{"event":%s,%s"timestamp_in_ms":%d}`, name, fields, e.At)
	if !json.Valid([]byte(text)) {
		return fmt.Errorf("the node's event %q has fields that are not JSON", e.Name)
	}
	_, err = io.WriteString(c.env.Stdout, text+"\n")
	return err
}
