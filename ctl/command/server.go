package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/freeport"
	"warren/ctl/server/launch"
	"warren/dataplane/base/watchdog"
	"warren/dataplane/broker/config"
)

// serverCommand is "warren server".
func serverCommand(env Env, run launch.Run) *cli.Command {
	return &cli.Command{
		Name:  "server",
		Usage: "run a node in the foreground",
		Flags: append(nodeFlags(),
			&cli.BoolFlag{Name: "temporary", Usage: "run a private node for tests, on free ports and a temporary directory, and print its AMQP URI once it serves"},
			&cli.StringFlag{Name: "formatter", Usage: "with --temporary, `json` prints all addresses, the node's name and its cookie's file"},
			&cli.BoolFlag{Name: "end-with-parent", Usage: "also stop when the parent process ends"},
			&cli.BoolFlag{Name: "detached", Usage: "run the node in the background, with a log file"},
		),
		Action: func(cc *cli.Context) error {
			if err := checkServerOptions(cc); err != nil {
				return err
			}
			if cc.Bool("end-with-parent") {
				ctx, cancel := untilParentEnds(cc.Context)
				defer cancel()
				cc.Context = ctx
			}
			switch {
			case cc.Bool("temporary"):
				return runTemporary(cc, env, run)
			case cc.Bool("detached"):
				return runDetached(cc, env)
			}
			return runStoppableServer(cc, env, run)
		},
	}
}

// preparationTimeout is how long a node that was told to stop may go on reading its configuration, and opening its log and its cookie.
const preparationTimeout = 5 * time.Second

// runStoppableServer is runServer, which it gives up if the node is told to stop while its preparation hangs, as on a pipe that nobody
// writes or on a dead network file system. After the preparation, run bounds the time for a stop.
func runStoppableServer(cc *cli.Context, env Env, run launch.Run) error {
	var prepared atomic.Bool
	whyStuck := func(waited time.Duration) error {
		if prepared.Load() || waited < preparationTimeout {
			return nil
		}
		return errors.New("the node was told to stop before it could read its configuration, or open its log or its cookie")
	}
	return watchdog.Await(cc.Context, whyStuck, func() error {
		return runServer(cc, env, func(ctx context.Context, s launch.Config) error {
			prepared.Store(true)
			if ctx.Err() != nil {
				return nil
			}
			return run(ctx, s)
		})
	})
}

// checkServerOptions refuses arguments, and options that do not go together.
func checkServerOptions(cc *cli.Context) error {
	switch {
	case cc.Args().Present():
		return &cliUsageError{fmt.Sprintf("server takes no arguments, found %q", cc.Args().First())}
	case cc.IsSet("formatter") && cc.String("formatter") != "json":
		return &cliUsageError{fmt.Sprintf("--formatter %q is unknown; use json, or leave the option out", cc.String("formatter"))}
	case cc.IsSet("formatter") && !cc.Bool("temporary"):
		return &cliUsageError{"--formatter applies to the line that --temporary prints; for the log, use --log-format"}
	case cc.Bool("detached") && (cc.Bool("temporary") || cc.Bool("end-with-parent")):
		return &cliUsageError{"--detached cannot be combined with --temporary or --end-with-parent"}
	}
	return nil
}

// nodeFlags returns the flags that give a node's name, data directory, configuration, cookie and logging.
func nodeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "node", Usage: "the node's `NAME`, name@host (or RABBITMQ_NODENAME; default rabbit@<this host>)"},
		&cli.StringFlag{Name: "data", Usage: "data `DIR`ectory (or RABBITMQ_MNESIA_BASE/NAME; default /var/lib/warren/NAME for root, otherwise ~/.local/share/warren/NAME)"},
		&cli.StringFlag{Name: "config", Usage: "configuration `FILE`, rabbitmq.conf syntax (or RABBITMQ_CONFIG_FILE; default the files in /etc/rabbitmq and /etc/warren)"},
		&cli.StringFlag{Name: "cookie-file", Usage: "`FILE` with the cluster's cookie (default .cookie in the data directory)"},
		&cli.StringFlag{Name: "log-format", Usage: "`FORMAT`: text or json (default from the configuration)"},
		&cli.StringFlag{Name: "log-level", Usage: "`LEVEL`: debug, info, warning, error or none (default from the configuration)"},
	}
}

// runServer prepares the node's settings, log, cookie, registry entry and pid file, runs the node, and cleans up after it has stopped.
func runServer(cc *cli.Context, env Env, run launch.Run) error {
	s, warnings, err := serverSettings(cc, env)
	if err != nil {
		return err
	}
	if env.temporary != nil {
		err = checkTemporaryConfig(s.Config)
	} else {
		err = checkDataDir(&s, cc.String("data"), env)
	}
	if err != nil {
		return err
	}
	signal.Ignore(syscall.SIGPIPE) // the node must survive the exit of its log's reader
	signal.Ignore(syscall.SIGHUP)  // as RabbitMQ does: a closed terminal, or a script that rotates logs, must not end the node
	if err := openLog(&s, cc.String("log-format"), env); err != nil {
		return err
	}
	s.Log.Info("node is starting", "node", s.Node, "version", versionText(), "pid", os.Getpid(), "data", s.DataDir,
		"config", cmp.Or(strings.Join(s.ConfigFiles, ", "), "none"))
	logMessageOfTheDay(s.Log, s.Config.MessageOfTheDay)
	logWarnings(s, warnings, env)
	var ports freeport.Reservations
	defer ports.Release()
	if err := choosePorts(&s, &ports); err != nil {
		return errors.Join(err, s.CloseLog())
	}
	logSafeDefaults(s.Log, s.Config)
	logDataNotes(s)
	warnOfOverriddenBase(s, cc.String("data"), env)
	if named, _ := defaultNode(env); cc.String("node") == "" && named != s.Node {
		s.Log.Warn("the container has a new host name, so the node keeps the name that its data have; "+
			"a full name in RABBITMQ_NODENAME would start another node", "node", s.Node)
	}
	if err := loadOrCreateCookie(&s, env); err != nil {
		return err
	}
	if !slices.ContainsFunc(s.ConfigFiles, isPipe) {
		s.NextStart = func() (launch.Config, error) { return nextStart(cc, env) }
	}
	unregister, err := register(&s, env)
	if err != nil {
		return err
	}
	if env.temporary != nil {
		env.temporary.prepare(&s)
	} else {
		recordVolumes(s, env)
	}
	s.Ready = announcer(s, env)
	removePIDFile, err := writePIDFile(pidFile(env), env.Getenv)
	if err != nil {
		s.Log.Warn("process id not written; rabbitmqctl wait will not find it", "node", s.Node, "error", err)
	}
	if err = run(cc.Context, s); err != nil {
		s.Log.Error("node has stopped", "node", s.Node, "error", err)
	} else {
		s.Log.Info("node has stopped", "node", s.Node)
	}
	return errors.Join(err, removePIDFile(), unregister(), s.CloseLog())
}

// announcer implements launch.Config.Ready: it tells the program that has started the node, once, that the node serves.
func announcer(s launch.Config, env Env) func(launch.Ready) {
	var once sync.Once
	return func(ready launch.Ready) {
		once.Do(func() {
			// Fixtures such as pifpaf wait for these words of RabbitMQ, which prints them whatever its log's settings are.
			completed := fmt.Sprintf("Starting broker... completed with %d plugins.", len(s.Config.Plugins))
			switch {
			case env.temporary != nil:
				if _, err := io.WriteString(env.Stdout, env.temporary.firstLine(s, ready)); err != nil {
					s.Log.Warn("could not print the node's addresses", "node", s.Node, "error", err)
				}
			case env.asRabbitMQServer:
				print(env.Stdout, completed+"\n")
			default:
				s.Log.Info(completed, "node", s.Node)
			}
		})
	}
}

// isPipe reports whether a file is a pipe or a socket, which can be read only once.
func isPipe(file string) bool {
	about, err := os.Stat(file)
	return err == nil && about.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0
}

// serverSettings reads flags, environment and configuration. It leaves the log to its caller.
func serverSettings(cc *cli.Context, env Env) (s launch.Config, warnings []config.Warning, err error) {
	s = launch.Config{Version: Version}
	typed := cmp.Or(cc.String("node"), env.Getenv("RABBITMQ_NODENAME"), locate.DefaultName)
	if s.Node, err = locate.NodeName(typed, env.Hostname); err != nil {
		return s, nil, &exitError{exitUsage, "Error: " + err.Error()}
	}
	if cc.String("node") == "" && cc.String("data") == "" {
		s.Node = inheritedNodeName(s.Node, env)
	}
	if s.DataDir, err = dataDir(cc.String("data"), s.Node, env); err != nil {
		return s, nil, err
	}
	s.CookieFile = cc.String("cookie-file")
	if s.CookieFile == "" {
		s.CookieFile = filepath.Join(s.DataDir, locate.CookieName)
	}
	if s.CookieFile, err = filepath.Abs(s.CookieFile); err != nil {
		return s, nil, fmt.Errorf("cookie file: %w", err)
	}
	if warnings, err = readConfig(&s, cc.String("config"), env); err != nil {
		return s, nil, err
	}
	warnings = append(warnings, keepMembersPort(&s)...)
	level := s.Config.LogLevel
	if text := cc.String("log-level"); text != "" {
		if level, err = config.ParseLogLevel(text); err != nil {
			return s, nil, &exitError{exitUsage, "Error: --log-level: " + err.Error()}
		}
	}
	s.LogLevel = &slog.LevelVar{}
	s.LogLevel.Set(level)
	return s, warnings, nil
}

// logWarnings logs the settings in the configuration and the environment that are accepted, but may not do what was intended.
func logWarnings(s launch.Config, warnings []config.Warning, env Env) {
	for _, w := range warnings {
		s.Log.Warn(w.Text, "file", w.File, "line", w.Line)
	}
	file := rabbitEnvFile(env.Getenv, env.Etc)
	for _, first := range skippedCommands(file) {
		s.Log.Warn(fmt.Sprintf("a command that begins with %q has no effect, because no shell runs the file; write NAME=VALUE", first),
			"file", file)
	}
	warnIfNotInPeerList(s)
	warnOfVariables(s.Log, env)
	for _, text := range env.bitnami.UnsupportedWarnings(s.Config.Internode.TLS.On()) {
		s.Log.Warn(text)
	}
}

// offlineSettings is serverSettings for a command that starts no node. It logs to standard error only, because the node could not write to
// a log file that root has created. Lines of the level shown and above are logged even if the node's own level is higher.
func offlineSettings(cc *cli.Context, env Env, shown slog.Level) (launch.Config, error) {
	s, warnings, err := serverSettings(cc, env)
	if err != nil {
		return s, err
	}
	json, err := consoleIsJSON(cc.String("log-format"), false)
	if err != nil {
		return s, err
	}
	s.Log = slog.New(newHandler(env.Stderr, json, min(s.LogLevel.Level(), shown)))
	logWarnings(s, warnings, env)
	return s, nil
}

// warnIfNotInPeerList warns if the list of peers lacks the node itself. Most often the list names it with a different host.
func warnIfNotInPeerList(s launch.Config) {
	var listed []string
	for _, p := range s.Config.Peers {
		listed = append(listed, p.Node)
	}
	if len(listed) > 0 && !s.Config.JoinOnly && !slices.Contains(listed, s.Node) {
		s.Log.Warn("this node is not in its own list of peers (cluster_formation); if one of them is meant, --node must give the same name",
			"node", s.Node, "listed", listed)
	}
}
