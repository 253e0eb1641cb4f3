package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"warren/ctl/command/internal/volume"
	"warren/ctl/server/launch"
	"warren/dataplane/broker/config"
	"warren/metadata/base/retry"
)

// This file is "warren server --temporary": a private node for the tests of an application, which leaves nothing behind.

// temporaryNode is what distinguishes a temporary node from another.
type temporaryNode struct {
	dir     string   // the data directory, which was made for the node
	json    bool     // --formatter json
	ignored []string // the hostVariables that are set
}

// hostVariables returns the variables that describe a host's own node. A temporary node that followed them would read that node's
// configuration, or compete for its name, ports and files.
func hostVariables() []string {
	return strings.Fields(`RABBITMQ_CONFIG_FILE RABBITMQ_CONFIG_FILES RABBITMQ_ADVANCED_CONFIG_FILE RABBITMQ_CONF_ENV_FILE
		RABBITMQ_ENABLED_PLUGINS_FILE RABBITMQ_NODENAME RABBITMQ_NODE_IP_ADDRESS NODE_IP_ADDRESS RABBITMQ_NODE_PORT RABBITMQ_DIST_PORT
		RABBITMQ_LOGS RABBITMQ_LOG_BASE LOGS_DIRECTORY RABBITMQ_PID_FILE RABBITMQ_ERLANG_COOKIE ` + volume.HomeVariable)
}

// runTemporary makes a directory, runs a node in it, and deletes it.
func runTemporary(cc *cli.Context, env Env, run launch.Run) (err error) {
	if env.Signals != nil { // a second signal must not end the process before the directory is deleted
		_, release := env.Signals()
		defer release()
	}
	t := &temporaryNode{json: cc.String("formatter") == "json"}
	env = t.isolate(env)
	if err := refuseDataDir(cc, env); err != nil {
		return err
	}
	if t.dir, err = os.MkdirTemp(env.Getenv("TMPDIR"), "warren-temporary-"); err != nil {
		return fmt.Errorf("make the temporary node's directory: %w; TMPDIR names another place", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(t.dir)) }()
	if err := errors.Join(cc.Set("data", t.dir), t.setDefaultName(cc)); err != nil {
		return err
	}
	abandoned := false
	err = runStoppableServer(cc, env, func(ctx context.Context, s launch.Config) (err error) {
		abandoned, err = runUntilDone(ctx, s, run)
		return err
	})
	if abandoned {
		t.replaceProcessWithRemoval()
	}
	return err
}

// isolate returns an Env without the host's files and hostVariables.
func (t *temporaryNode) isolate(env Env) Env {
	getenv := env.Getenv
	if env.processGetenv != nil {
		getenv = env.processGetenv
	}
	hidden := hostVariables()
	t.ignored = filter(hidden, func(name string) bool { return strings.HasPrefix(name, "RABBITMQ_") && getenv(name) != "" })
	return Env{Stdout: env.Stdout, Stderr: env.Stderr, Hostname: env.Hostname, temporary: t, Getenv: func(name string) string {
		if slices.Contains(hidden, name) {
			return ""
		}
		return getenv(name)
	}}
}

// refuseDataDir fails if a data directory is named, since the user may then expect that the data stay.
func refuseDataDir(cc *cli.Context, env Env) error {
	const refusal = "--temporary makes a data directory of its own, and deletes it; "
	if cc.IsSet("data") {
		return &cliUsageError{refusal + "leave out --data"}
	}
	for _, name := range []string{"RABBITMQ_MNESIA_BASE", "RABBITMQ_MNESIA_DIR"} {
		if env.Getenv(name) != "" {
			return &cliUsageError{refusal + "unset " + name}
		}
	}
	return nil
}

// setDefaultName names the node after its directory, whose name is unique, unless --node names it.
func (t *temporaryNode) setDefaultName(cc *cli.Context) error {
	if cc.String("node") != "" {
		return nil
	}
	return cc.Set("node", strings.TrimPrefix(filepath.Base(t.dir), "warren-")+"@localhost")
}

// checkTemporaryConfig refuses a configuration with which the node would join a cluster, or would have no URI to print.
func checkTemporaryConfig(c *config.Config) error {
	switch {
	case len(c.Peers) > 0 || c.JoinOnly:
		return configError(errors.New("--temporary runs a node alone, but the configuration names peers; remove the keys of cluster_formation"))
	case c.Witness || len(c.Listeners)+len(c.SSLListeners) == 0:
		return configError(errors.New("--temporary prints an AMQP URI, but the node would have no AMQP listener; " +
			"remove listeners.tcp = none and warren.witness"))
	}
	return nil
}

// prepare adapts the settings of a node whose log and cookie are set up.
func (t *temporaryNode) prepare(s *launch.Config) {
	s.CookieKnown = false // no cluster can know the node, so there is no call to wait for
	for _, name := range t.ignored {
		s.Log.Info("environment variable has no effect", "variable", name, "reason", "a temporary node takes such settings only from its options")
	}
}

// firstLine returns what the node prints once it serves.
func (t *temporaryNode) firstLine(s launch.Config, ready launch.Ready) string {
	addresses, seen := map[string]string{}, map[string]int{}
	for _, l := range ready.Listeners {
		name := l.Protocol
		seen[l.Protocol]++
		if n := seen[l.Protocol]; n > 1 {
			name += "." + strconv.Itoa(n)
		}
		addresses[name] = net.JoinHostPort(dialledHost(strings.Trim(l.Interface, "[]")), strconv.Itoa(int(l.Port)))
	}
	uri := url.URL{Scheme: "amqp", Host: addresses["amqp"], Path: "/" + s.Config.DefaultVHost, RawPath: "/" + url.PathEscape(s.Config.DefaultVHost)}
	if uri.Host == "" {
		uri.Scheme, uri.Host = "amqps", addresses["amqp/ssl"]
	}
	if ready.HasDefaultUser { // otherwise the definitions have brought their own users, whose passwords are not known
		uri.User = url.UserPassword(s.Config.DefaultUser, string(s.Config.DefaultPassword))
	}
	if !t.json {
		return uri.String() + "\n"
	}
	line, _ := json.Marshal(map[string]any{ // strings and numbers cannot fail
		"uri": uri.String(), "node": s.Node, "addresses": addresses, "cookie_file": s.CookieFile, "data_dir": s.DataDir, "pid": os.Getpid(),
	})
	return string(line) + "\n"
}

// temporaryStopLimit is how long a temporary node may take for an orderly stop. Its data are deleted anyway, so nothing is worth a longer wait.
const temporaryStopLimit = 100 * time.Millisecond

// runUntilDone runs the node, and returns at most temporaryStopLimit after ctx has ended. abandoned says that the node is still running.
func runUntilDone(ctx context.Context, s launch.Config, run launch.Run) (abandoned bool, _ error) {
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, s) }()
	select {
	case err := <-ended:
		return false, err
	case <-ctx.Done():
	}
	select {
	case err := <-ended:
		return false, err
	case <-time.After(temporaryStopLimit):
		return true, nil
	}
}

// replaceProcessWithRemoval turns this process into one that deletes the directory. That ends an abandoned node first, which could otherwise
// create files while they are deleted. It returns only if the system has no rm.
func (t *temporaryNode) replaceProcessWithRemoval() {
	if rm, err := exec.LookPath("/bin/rm"); err == nil {
		_ = syscall.Exec(rm, []string{"rm", "-rf", "--", t.dir}, nil) // after a failure, the caller deletes the directory
	}
}

// parentCheck is how often --end-with-parent looks whether the parent has ended.
const parentCheck = 100 * time.Millisecond

// untilParentEnds returns a context that also ends when the parent process does. The system then gives this process another parent. A
// signal at the parent's death (Pdeathsig) would not do, because Linux also sends it when only the thread ends that started the process.
func untilParentEnds(ctx context.Context) (context.Context, context.CancelFunc) {
	parent := os.Getppid()
	ctx, cancel := context.WithCancel(ctx)
	if isAdoptedBy(parent) {
		cancel()
	}
	go func() {
		defer cancel()
		for ctx.Err() == nil && os.Getppid() == parent {
			retry.Sleep(ctx, parentCheck)
		}
	}()
	return ctx, cancel
}

// isAdoptedBy reports whether parent only took this process over, because the process that started it has ended already. The id of
// parent cannot tell, since a container's process 1 may be the test itself. But a process is in the session of the one that started it,
// unless it leads a session of its own.
func isAdoptedBy(parent int) bool {
	own, ownErr := unix.Getsid(0)
	parents, parentErr := unix.Getsid(parent)
	return ownErr == nil && parentErr == nil && own != os.Getpid() && own != parents
}
