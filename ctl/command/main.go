package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/rabbitmqadmin"
	"warren/ctl/monitor/redact"
	"warren/ctl/server/launch"
	"warren/dataplane/door/amqp"
)

// SystemEnv returns the Env of the real process: its standard streams, variables, signals and network.
func SystemEnv() Env {
	// The packaged service gets /etc/default/warren from its service manager. The tools read it here, because they need the node's name
	// too. Variables that are still unset come from Bitnami's names, in Warren's container image, and last from rabbitmq-env.conf.
	image := withBitnami(Env{Getenv: withEnvFile(os.Getenv, serviceEnvFile("/etc"))})
	getenv := withEnvFile(image.Getenv, rabbitEnvFile(image.Getenv, "/etc"))
	d := Dialer{Registry: locate.UserRegistry(os.Getenv), LoggedOut: locate.LoggedOutRegistry(), Cookie: os.Getenv(cookieVariable)}
	d.LastCookie = func(node string) ([]byte, string) {
		return volumeCookie(node, Env{Getenv: getenv, bitnami: image.bitnami})
	}
	d.DataDir = func(node string) (string, error) { return dataDir("", node, Env{Getenv: getenv}) }
	return Env{
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: getenv, Hostname: locate.ShortHostname,
		Dial: d.Dial, CookieFile: d.CookieFile, LocalNodes: d.Registry.List, Etc: "/etc", StartupGrace: 10 * time.Second,
		Signals: takeSignals, bitnami: image.bitnami, bitnamiFault: image.bitnamiFault, processGetenv: os.Getenv,
	}
}

func takeSignals() (<-chan os.Signal, func()) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)
	return signals, func() { signal.Stop(signals) }
}

// Main runs a command line and returns the exit status. If argv[0] is the name of a tool, such as rabbitmqctl, the program acts as that
// tool, and otherwise as warren. server runs a node; if it is nil, the commands that need one are left out. ctx ends when the program is
// asked to stop (SIGTERM, SIGINT).
func Main(ctx context.Context, argv []string, env Env, server launch.Run) int {
	name := filepath.Base(argv[0])
	if slices.Contains(allTools(), name) {
		return runTool(ctx, newTool(name, name), argv[1:], env)
	}
	if name == toolAdmin {
		return runAdmin(argv[1:], env)
	}
	if name == rabbitMQServer {
		name, argv, env.asRabbitMQServer = "warren", serverArguments(argv[1:]), true
	}
	app := newApp(name, env, server)
	status := exitOK
	for _, sub := range app.Commands { // a tool parses its own command line
		if tool, ok := toolNames()[sub.Name]; ok {
			sub.SkipFlagParsing, sub.HideHelp = true, true
			sub.Action = func(cc *cli.Context) error {
				status = runTool(cc.Context, newTool(tool, name+" "+sub.Name), cc.Args().Slice(), env)
				return nil
			}
		}
	}
	err := app.RunContext(ctx, flagsFirst(app, argv))
	if err == nil {
		return status
	}
	return report(err, env.Stderr)
}

func runAdmin(args []string, env Env) int {
	stdin := env.Stdin
	if stdin == nil {
		stdin = strings.NewReader("")
	}
	node, _ := defaultNode(env) // without a name, any node of this host will do
	return rabbitmqadmin.Run(args, stdin, env.Stdout, env.Stderr, amqp.DefaultProduct().Version, nodeCookieFile(env, Target{Node: node}))
}

// report prints err to w and returns the exit status.
func report(err error, w io.Writer) int {
	if exit, ok := errors.AsType[*exitError](err); ok {
		if exit.text != "" {
			print(w, exit.text+"\n")
		}
		return exit.status
	}
	if usage, ok := errors.AsType[*cliUsageError](err); ok {
		print(w, "Error: "+usage.Error()+"\n")
		return exitUsage
	}
	print(w, "Error: "+redact.Text(err.Error())+"\n") // redacted, because a node's standard error is its log
	return exitSoftware
}

// cliUsageError reports an invalid command line of warren itself, as opposed to one of RabbitMQ's tools.
type cliUsageError struct{ text string }

// Error implements error.
func (e *cliUsageError) Error() string { return e.text }

func newApp(name string, env Env, server launch.Run) *cli.App {
	commands := []*cli.Command{}
	if server != nil {
		commands = append(commands, serverCommand(env, server), checkConfigCommand(env, server), recoverCommand(env, server))
	}
	commands = append(
		commands,
		clusterCommand(env),
		backupCommand(env, server),
		messagesCommand(env),
		standbyCommand(env),
		completionCommand(env),
		clientCommand(env),
		applyCommand(env),
		&cli.Command{Name: "ctl", Usage: "rabbitmqctl: operate a node or cluster"},
		&cli.Command{Name: "queues", Usage: "rabbitmq-queues"},
		&cli.Command{Name: "streams", Usage: "rabbitmq-streams"},
		&cli.Command{Name: "diagnostics", Usage: "rabbitmq-diagnostics"},
		&cli.Command{Name: "upgrade", Usage: "rabbitmq-upgrade"},
		&cli.Command{Name: "plugins", Usage: "rabbitmq-plugins"},
		&cli.Command{Name: "admin", Usage: "rabbitmqadmin: manage a node over HTTP", SkipFlagParsing: true, HideHelp: true, Action: func(cc *cli.Context) error {
			if status := runAdmin(cc.Args().Slice(), env); status != 0 {
				return &exitError{status: status}
			}
			return nil
		}},
		ctlShortcut(name, env, "adopt", "take over from a running RabbitMQ cluster"),
		ctlShortcut(name, env, "doctor", "list what is wrong or risky in the cluster, with causes and fixes"),
		ctlShortcut(name, env, "status", "show the state of a node"),
		ctlShortcut(name, env, "why", "explain a queue: its copies, its backlog, and what is wrong with it"),
		&cli.Command{Name: "version", Usage: "print the version", Action: func(*cli.Context) error {
			print(env.Stdout, versionText()+"\n")
			return nil
		}},
		fillSecretCommand(env),
		manCommand(env),
	)
	app := &cli.App{
		Name: name, Usage: "a message broker with mirrored queues", Version: Version, Commands: commands,
		Writer: env.Stdout, ErrWriter: env.Stderr,
		ExitErrHandler: func(*cli.Context, error) {}, // the default handler would exit the process
		Action:         refuseUnknown,
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return &cliUsageError{fmt.Sprintf("%v; see %s --help", err, name)}
		},
	}
	prepareCommands(app.Commands)
	return app
}

// ctlShortcut offers a command of rabbitmqctl as a subcommand of warren. script is the name by which warren was called.
func ctlShortcut(script string, env Env, name, usage string) *cli.Command {
	return &cli.Command{Name: name, Usage: usage, SkipFlagParsing: true, HideHelp: true, Action: func(cc *cli.Context) error {
		if status := runTool(cc.Context, newTool(toolCtl, script+" ctl"), append([]string{name}, cc.Args().Slice()...), env); status != 0 {
			return &exitError{status: status}
		}
		return nil
	}}
}

// prepareCommands makes wrong flags and unknown subcommands errors with an exit status, instead of the library's own answers.
func prepareCommands(commands []*cli.Command) {
	for _, cmd := range commands {
		cmd.OnUsageError = func(cc *cli.Context, err error, _ bool) error {
			return &cliUsageError{fmt.Sprintf("%v; see %s --help", err, cc.Command.HelpName)}
		}
		if cmd.Action == nil && len(cmd.Subcommands) > 0 {
			cmd.Action = refuseUnknown
		}
		prepareCommands(cmd.Subcommands)
	}
}

// refuseUnknown is the action of a command that has only subcommands.
func refuseUnknown(cc *cli.Context) error {
	known := cc.App.Commands
	if cc.Command != nil && len(cc.Command.Subcommands) > 0 {
		known = cc.Command.Subcommands
	}
	names := make([]string, 0, len(known))
	for _, cmd := range known {
		if cmd.Name != "help" {
			names = append(names, cmd.Name)
		}
	}
	if !cc.Args().Present() {
		return &cliUsageError{"a command is missing; use one of " + strings.Join(names, ", ")}
	}
	// A tool with only the commands' names serves to find the name that is nearest to a mistyped one.
	t := &tool{}
	for _, n := range names {
		t.commands = append(t.commands, command{name: n})
	}
	typed := cc.Args().First()
	atTop := slices.Contains(names, "ctl") // only warren itself has the subcommand ctl
	if sub := subcommandOffering(typed); sub != "" && atTop {
		return &cliUsageError{fmt.Sprintf("%q is a command of %s; run \"%[2]s %[1]s\" or \"%[3]s %[4]s %[1]s\"", typed, toolNames()[sub], cc.App.Name, sub)}
	}
	if near := t.nearest(typed); near != "" {
		return &cliUsageError{fmt.Sprintf("unknown command %q; did you mean %q?", typed, near)}
	}
	return &cliUsageError{fmt.Sprintf("unknown command %q; use one of %s", typed, strings.Join(names, ", "))}
}

// subcommandOffering returns the subcommand of warren, such as "ctl", for the first tool that has the given command, or "" if no tool has it.
func subcommandOffering(command string) string {
	for _, tool := range allTools() {
		if newTool(tool, tool).find(command) == nil {
			continue
		}
		for sub, name := range toolNames() {
			if name == tool {
				return sub
			}
		}
	}
	return ""
}

// flagsFirst puts the flags of a command before its arguments, where the library looks for them.
func flagsFirst(app *cli.App, argv []string) []string {
	commands, at := app.Commands, 1
	var found *cli.Command
	for at < len(argv) {
		i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.Name == argv[at] })
		if i < 0 {
			break
		}
		found, commands = commands[i], commands[i].Subcommands
		at++
	}
	if found == nil || found.SkipFlagParsing {
		return argv
	}
	boolean := map[string]bool{"help": true, "h": true}
	for _, f := range found.Flags {
		if _, ok := f.(*cli.BoolFlag); ok {
			for _, name := range f.Names() {
				boolean[name] = true
			}
		}
	}
	var flags, arguments []string
	for i := at; i < len(argv); i++ {
		arg := argv[i]
		if arg == "--" {
			arguments = append(arguments, argv[i+1:]...)
			break
		}
		if len(arg) < 2 || arg[0] != '-' {
			arguments = append(arguments, arg)
			continue
		}
		flags = append(flags, arg)
		name := strings.TrimLeft(arg, "-")
		if !strings.Contains(name, "=") && !boolean[name] && i+1 < len(argv) {
			i++
			flags = append(flags, argv[i])
		}
	}
	result := append(slices.Clone(argv[:at]), flags...)
	if len(arguments) > 0 && len(found.Subcommands) == 0 {
		result = append(result, "--")
	}
	return append(result, arguments...)
}
