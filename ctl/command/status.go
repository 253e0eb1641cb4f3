package command

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// This file implements the command "status", which shows the state of one node as text or as JSON.

func statusCommand() command {
	return command{
		name: "status", tools: []string{toolCtl, toolDiagnostics}, group: "Observability",
		summary: "Shows a node's version, uptime, memory, alarms, files, totals and listeners",
		usage:   "[--unit <unit>] [--timeout <timeout>]",
		details: []string{
			"--unit <bytes | mb | gb>", "unit of the memory figures",
			"--formatter <json | erlang>", "alternative formatter (JSON, Erlang terms)",
		},
		guides: []string{"monitoring"},
		flags:  []flag{{"unit", 0, flagText}},
		check: func(c *call) error {
			if err := checkUnit(c); err != nil {
				return err
			}
			return checkStatusFormat(c)
		},
		banner: func(c *call) []string { return []string{fmt.Sprintf("Status of node %s ...", c.node)} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			s, err := admin.Status.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			c.warnIfViewUncertain(s.Knowledge)
			switch pluginsFile := enabledPluginsFile("", c.env); c.format {
			case format.FormatJSON:
				return c.printJSON(statusDocument(s, pluginsFile))
			case format.FormatErlang:
				return c.term(statusTerm(s, pluginsFile))
			}
			unit := "gb"
			if u, ok := c.text["unit"]; ok {
				unit = u
			}
			print(c.env.Stdout, c.statusText(s, unit))
			return nil
		}),
	}
}

// checkStatusFormat is checkDocumentFormat for the commands that also print Erlang's terms.
func checkStatusFormat(c *call) error {
	if c.format == format.FormatErlang {
		return nil
	}
	return checkDocumentFormat(c)
}

// checkDocumentFormat refuses the output formats that apply only to lists.
func checkDocumentFormat(c *call) error {
	if c.format == format.FormatCSV || c.format == format.FormatPretty || c.format == format.FormatErlang {
		return &exitError{exitSoftware, fmt.Sprintf("Error: the formatter %s is for lists; %s has table and json", c.format, c.command.name)}
	}
	return nil
}

// unitSize is the number of bytes in a unit, or 0.
func unitSize(unit string) float64 {
	switch unit {
	case "bytes":
		return 1
	case "mb":
		return 1e6
	case "gb":
		return 1e9
	}
	return 0
}

// inUnit formats a byte count as RabbitMQ does, with one to four decimals for mb and gb.
func inUnit(n uint64, unit string) string {
	if unit == "bytes" {
		return fmt.Sprintf("%d bytes", n)
	}
	return roundedText(float64(n)/unitSize(unit), 1e4) + " " + unit
}

// roundedText formats f rounded to a multiple of 1/scale.
func roundedText(f, scale float64) string {
	return format.Text(math.Round(f*scale) / scale)
}

// sections writes titles in bold and lines below them.
type sections struct {
	b    strings.Builder
	bold func(string) string
}

func (s *sections) title(text string) {
	if s.b.Len() > 0 {
		s.b.WriteByte('\n')
	}
	s.b.WriteString(s.bold(text) + "\n\n")
}

func (s *sections) line(f string, args ...any) { fmt.Fprintf(&s.b, f+"\n", args...) }

// lines writes all, or "(none)".
func (s *sections) lines(all []string) {
	if len(all) == 0 {
		s.line("(none)")
	}
	for _, l := range all {
		s.line("%s", l)
	}
}

func (s *sections) bullets(all []string) {
	if len(all) == 0 {
		s.line("(none)")
	}
	for _, l := range all {
		s.line(" * %s", l)
	}
}

func (c *call) statusText(n admin.NodeStatus, unit string) string {
	s := &sections{bold: c.tool.bold}
	s.title("Runtime")
	s.line("OS PID: %d", n.PID)
	s.line("OS: %s", n.OS)
	s.line("Uptime (seconds): %d", int64(n.Uptime.Seconds()))
	s.line("Is under maintenance?: %t", n.Maintenance)
	s.line("Warren version: %s", n.Version)
	if n.RabbitMQ != "" {
		s.line("RabbitMQ version: %s", n.RabbitMQ)
	}
	s.line("Node name: %s", n.Name)
	s.line("State: %s", n.State)
	s.line("Go version: %s", n.GoVersion)
	s.line("Goroutines: %d", n.Goroutines)
	s.title("Data directory")
	s.line("Node data directory: %s", n.DataDir)
	s.line("Raft data directory: %s", n.RaftDir)
	s.title("Config files")
	s.bullets(n.ConfigFiles)
	s.title("Log file(s)")
	s.bullets(n.LogFiles)
	s.title("Alarms")
	if n.State == stoppedState {
		s.line("Unknown: the application is stopped")
	} else {
		s.lines(n.Alarms)
	}
	statusResources(s, n, unit)
	s.title("Totals")
	s.line("Connection count: %d", n.Connections)
	s.line("Queue count: %d", n.Queues)
	s.line("Virtual host count: %d", n.VHosts)
	s.title("Listeners")
	for _, l := range n.Listeners {
		s.line("Interface: %s, port: %d, protocol: %s, purpose: %s", l.Interface, l.Port, l.Protocol, l.Purpose)
	}
	return s.b.String()
}

func statusResources(s *sections, n admin.NodeStatus, unit string) {
	s.title("Memory")
	s.line("Total memory used: %s", inUnit(n.MemoryTotal, unit))
	if n.MemoryLimit > 0 {
		s.line("Memory high watermark setting: %s, computed to: %s", n.MemoryLimitSetting, inUnit(n.MemoryLimit, unit))
	}
	if len(n.MemoryBreakdown) > 0 {
		s.line("")
	}
	for _, share := range n.MemoryBreakdown {
		percent := 0.0
		if n.MemoryTotal > 0 {
			percent = 100 * float64(share.Bytes) / float64(n.MemoryTotal)
		}
		s.line("%s: %s (%s %%)", share.Name, inUnit(share.Bytes, unit), roundedText(percent, 100))
	}
	s.title("File Descriptors")
	s.line("Total: %d, limit: %d", n.FilesUsed, n.FilesLimit)
	s.line("Sockets: %d, limit: %d", n.SocketsUsed, n.SocketsLimit)
	s.title("Free Disk Space")
	s.line("Low free disk space watermark: %s", inUnit(n.DiskFreeLimit, unit))
	if n.DiskUnmeasured != "" {
		s.line("Free disk space: unknown (%s)", n.DiskUnmeasured)
	} else {
		s.line("Free disk space: %s", inUnit(n.DiskFree, unit))
	}
	if k := n.Kept; k != nil && *k != (admin.Kept{}) {
		s.line("Kept to undo mistakes: %d removed messages of %s, and deleted queues of %s",
			k.RemovedMessages, inUnit(k.RemovedBytes, unit), inUnit(k.DeletedQueueBytes, unit))
		s.line("Disk space of those, freed when it is needed: %s", inUnit(k.DiskBytes, unit))
	}
}

// statusDocument returns the status for the JSON formatter. It has those of RabbitMQ's keys that apply to Warren, and Warren's own.
func statusDocument(n admin.NodeStatus, pluginsFile string) map[string]any {
	memory := map[string]any{"total": map[string]any{"rss": n.MemoryTotal}, "strategy": "rss"}
	for _, share := range n.MemoryBreakdown {
		memory[share.Name] = share.Bytes
	}
	kind, limit := watermarkSetting(n)
	return map[string]any{
		"active_plugins":                   textList(activePlugins(n)),
		"alarms":                           listOf(ownAlarms(n), alarmDocument),
		"crypto_lib_version":               n.GoVersion,
		"enabled_plugin_file":              pluginsFile,
		"erlang_version":                   runtimeText(n),
		"net_ticktime":                     tickTime(n),
		"processes":                        fields{"used": n.Goroutines, "limit": processLimit},
		"release_series_support_status":    true,
		"config_files":                     textList(n.ConfigFiles),
		"data_directory":                   n.DataDir,
		"disk_free":                        n.KnownDiskFree(),
		"disk_free_limit":                  n.DiskFreeLimit,
		"file_descriptors":                 fileDescriptors(n),
		"go_version":                       n.GoVersion,
		"goroutines":                       n.Goroutines,
		"is_under_maintenance":             n.Maintenance,
		"listeners":                        listenerDocuments(n.Listeners),
		"log_files":                        textList(n.LogFiles),
		"memory":                           memory,
		"node":                             n.Name,
		"os":                               n.OS,
		"pid":                              n.PID,
		"product_name":                     "Warren",
		"product_version":                  n.Version,
		"raft_data_directory":              n.RaftDir,
		"state":                            n.State,
		"totals":                           map[string]any{"connection_count": n.Connections, "queue_count": n.Queues, "virtual_host_count": n.VHosts},
		"uptime":                           int64(n.Uptime.Seconds()),
		"vm_memory_high_watermark_limit":   n.MemoryLimit,
		"vm_memory_high_watermark_setting": fields{kind: limit},
		"vm_memory_calculation_strategy":   "rss",
		"warren_kept":                      n.Kept,
		"warren_version":                   n.Version,
		"rabbitmq_version":                 n.RabbitMQ,
	}
}

// processLimit is a dummy value for RabbitMQ's limit of Erlang processes, as in the HTTP API. Monitoring scripts divide by it.
const processLimit = 1 << 20

func alarmDocument(a info.Alarm) fields {
	return fields{"type": "resource_limit", "resource": alarmResource(a), "node": a.Node, "text": a.Text}
}

// runtimeText returns the text shown in place of RabbitMQ's Erlang version.
func runtimeText(n admin.NodeStatus) string {
	return "There is no Erlang; the node's runtime is " + n.GoVersion
}

// tickTime returns the equivalent of RabbitMQ's net_ticktime: the seconds of silence, rounded up, after which a node is declared down.
func tickTime(n admin.NodeStatus) int64 { return int64(math.Ceil(n.UnreachableAfter.Seconds())) }

// activePlugins returns the RabbitMQ plugins that a node reports as active: those whose features are always built in, and those of its
// enabled protocols.
func activePlugins(n admin.NodeStatus) []string {
	if !n.Running {
		return nil
	}
	// The event exchange is off until it is enabled.
	return slices.Concat(filter(info.Plugins(), func(name string) bool { return name != eventPlugin }), n.Plugins)
}

func fileDescriptors(n admin.NodeStatus) map[string]any {
	return map[string]any{
		"sockets_limit": n.SocketsLimit, "sockets_used": n.SocketsUsed, "total_limit": n.FilesLimit, "total_used": n.FilesUsed,
	}
}

func listenerDocuments(all []info.Listener) format.List {
	list := make(format.List, len(all))
	for i, l := range all {
		list[i] = map[string]any{"interface": l.Interface, "node": l.Node, "port": l.Port, "protocol": l.Protocol, "purpose": l.Purpose}
	}
	return list
}
