package command

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/volume"
	"warren/ctl/server/launch"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/config"
)

// serverCommand is "warren server".
func serverCommand(env Env, run launch.Run) *cli.Command {
	return &cli.Command{
		Name:  "server",
		Usage: "run a node in the foreground",
		Flags: nodeFlags(),
		Action: func(cc *cli.Context) error {
			if cc.Args().Present() {
				return &exitError{exitUsage, fmt.Sprintf("Error: server takes no arguments, found %q", cc.Args().First())}
			}
			return runServer(cc, env, run)
		},
	}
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
	if err := checkDataDir(&s, cc.String("data"), env); err != nil {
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
	unregister, err := register(s, env)
	if err != nil {
		return err
	}
	recordVolumes(s, env)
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

// isPipe reports whether a file is a pipe or a socket, which can be read only once.
func isPipe(file string) bool {
	about, err := os.Stat(file)
	return err == nil && about.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0
}

// register records the node in this user's registry, so that tools can find it by name. A failure is only logged, unless a running node
// already has that name.
func register(s launch.Config, env Env) (unregister func() error, err error) {
	listen := s.Config.Internode.Listen
	if ip := net.ParseIP(listen.Host); listen.Host == "" || ip != nil && ip.IsUnspecified() {
		listen.Host = "127.0.0.1"
	}
	entry := locate.Entry{Node: s.Node, Address: listen.Address(), DataDir: s.DataDir, CookieFile: s.CookieFile, Process: locate.Self()}
	if t := s.Config.Internode.TLS; t.On() {
		entry.TLS, entry.ServerName = &locate.TLS{}, serverName(s, listen.Host)
		for _, f := range []struct {
			to   *string
			path string
		}{{&entry.TLS.CACertFile, t.CACertFile}, {&entry.TLS.CertFile, t.CertFile}, {&entry.TLS.KeyFile, t.KeyFile}} {
			if *f.to, err = filepath.Abs(f.path); err != nil {
				return nil, fmt.Errorf("inter-node TLS file %s: %w", f.path, err)
			}
		}
	}
	unregister, err = locate.UserRegistry(env.Getenv).Register(entry)
	var taken *locate.TakenError
	switch {
	case errors.As(err, &taken):
		return nil, err
	case errors.Is(err, syscall.EROFS) && env.Getenv(volume.HomeVariable) != "" && listen.Port == config.DefaultInternodePort && entry.TLS == nil:
		// A read-only container needs no registry: tools derive the address from the node's name, and read the cookie from the volume.
		return func() error { return nil }, nil
	case err != nil:
		s.Log.Warn("could not register the node; tools will not find it by name", "node", s.Node, "error", err)
		return func() error { return nil }, nil
	}
	return unregister, nil
}

// serverName returns the host name that tools must expect in the node's TLS certificate, which is the host under which other nodes know it.
// It returns "" if the certificate is valid for the dialled host.
func serverName(s launch.Config, dialled string) string {
	in := s.Config.Internode
	own, err := textfile.ReadKeyPair(in.TLS.CertFile, in.TLS.KeyFile)
	if err != nil || own.Leaf.VerifyHostname(dialled) == nil { // the node's start reports an unreadable certificate
		return ""
	}
	if host, _, err := net.SplitHostPort(in.Address); err == nil {
		return host
	}
	_, host, _ := strings.Cut(s.Node, "@")
	return host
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
