package command

import (
	"context"
	"fmt"
)

// This file has the commands of RabbitMQ's tools for features that Warren lacks. They say so and exit with status 69, or with 0 if a
// script's purpose is served anyway. They never pretend to have done anything.

// unsupportedCommand returns a command that is recognised but always fails, with why as the error message. It belongs to rabbitmqctl unless tools are
// named.
func unsupportedCommand(name, group, summary, usage string, least, most int, banner func(*call) []string, why string, tools ...string) command {
	if tools == nil {
		tools = []string{toolCtl}
	}
	return command{
		name: name, tools: tools, group: group, summary: summary, usage: usage, least: least, most: most, banner: banner,
		run: func(context.Context, *call) error { return errorf(exitUnavailable, "%s", why) },
	}
}

// noOpCommand returns a command that Warren does not need. It does nothing, prints note, and exits with status 0.
func noOpCommand(name string, tools []string, group, summary, usage string, least, most int, banner func(*call) []string, note string) command {
	return command{
		name: name, tools: tools, group: group, summary: summary, usage: usage, least: least, most: most, banner: banner,
		run: func(_ context.Context, c *call) error {
			if note == "" {
				return c.done()
			}
			return c.answer(note, nil)
		},
	}
}

// noErlangReason is the reason for refusing commands that evaluate expressions.
const noErlangReason = "Warren is not written in Erlang and cannot evaluate expressions"

func absentCommands() []command {
	const encryption = "encrypted configuration values are not supported by Warren"
	cipher := []flag{{"cipher", 0, flagText}, {"hash", 0, flagText}, {"iterations", 0, flagInteger}}
	return []command{
		evalCommand(),
		unsupportedCommand("eval_file", "Operations", "Not supported: Warren does not run on Erlang", "<file path>", 1, 1, nil, noErlangReason),
		unsupportedCommand("exec", "Operations", "Not supported: Warren does not run on Elixir", "<expression> [--offline]", 1, 1, nil, noErlangReason).
			with(flag{"offline", 0, flagBool}),
		unsupportedCommand("encode", "Configuration and Environment", "Not supported: configuration values are not encrypted",
			"value passphrase [--cipher <cipher>] [--hash <hash>] [--iterations <iterations>]", 0, 2, nil, encryption).with(cipher...),
		unsupportedCommand("decode", "Configuration and Environment", "Not supported: configuration values are not encrypted",
			"value passphrase [--cipher <cipher>] [--hash <hash>] [--iterations <iterations>]", 0, 2, nil, encryption).with(cipher...),
		unsupportedCommand("list_hashes", groupMonitoring, "Not supported: configuration values are not encrypted", "", 0, 0,
			line(func(*call) string { return "Listing supported hash algorithms ..." }), encryption, readOnlyTools()...),
		unsupportedCommand("list_ciphers", groupMonitoring, "Not supported: configuration values are not encrypted", "", 0, 0,
			line(func(*call) string { return "Listing supported ciphers ..." }), encryption, readOnlyTools()...),
		unsupportedCommand("schema_info", groupMonitoring, "Not supported: Warren has no schema database", "[--no-table-headers] [<column> ...] [--timeout <timeout>]", 0, anyNumber,
			line(func(c *call) string { return fmt.Sprintf("Asking node %s to report its schema...", c.node) }),
			"there is no Mnesia and so no tables: the metadata is one replicated state machine. cluster_status shows who has it, "+
				"and list_queues, list_exchanges, … what is in it", readOnlyTools()...),
		unsupportedCommand("remote_shell", groupMonitoring, "Not supported: Warren does not run on Erlang", "", 0, 0,
			line(func(c *call) string { return fmt.Sprintf("Starting an interactive Erlang shell on node %s...", c.node) }),
			"Warren is not written in Erlang: a node has no shell", toolDiagnostics),
		unsupportedCommand("observer", groupMonitoring, "Not supported: Warren does not run on Erlang", "[--interval <seconds>]", 0, anyNumber,
			line(func(c *call) string { return fmt.Sprintf("Starting a CLI observer interface on node %s...", c.node) }),
			"Warren is not written in Erlang. See status, memory_breakdown and runtime_thread_stats, or the profiles at the address of "+
				"the setting warren.debug.listen", toolDiagnostics).with(flag{"interval", 0, flagInteger}),
		noOpCommand("hipe_compile", []string{toolCtl}, "Deprecated", "Does nothing; kept for old scripts", "<directory>", 1, 1, nil,
			"This command is a no-op: there is no Erlang"),
	}
}
