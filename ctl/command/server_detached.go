package command

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin/locate"
	"warren/metadata/base/retry"
)

// rabbitMQServer is the name under which the binary acts as RabbitMQ's command that starts a node.
const rabbitMQServer = "rabbitmq-server"

// serverArguments converts the arguments of rabbitmq-server to the command line of warren.
func serverArguments(args []string) []string {
	if len(args) > 0 && args[0] == "start" { // RabbitMQ's init scripts pass this word
		args = args[1:]
	}
	return append([]string{"warren", "server"}, args...)
}

// detachedPoll is how often --detached looks whether the node has opened its data directory.
const detachedPoll = 20 * time.Millisecond

// runDetached starts the node as a process in a session of its own. It returns when tools can reach the node, since the next line of a
// script usually runs one.
func runDetached(cc *cli.Context, env Env) error {
	s, _, err := serverSettings(cc, env) // so that the user sees a fault of the configuration
	if err != nil {
		return err
	}
	if err := checkDataDir(&s, cc.String("data"), env); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("start the node in the background: %w", err)
	}
	node := exec.Command(self, "server")
	node.Args[0] = "warren"
	for _, f := range nodeFlags() {
		if name := f.Names()[0]; cc.IsSet(name) {
			node.Args = append(node.Args, "--"+name+"="+cc.String(name))
		}
	}
	node.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	// The node has no console, so it needs a log file.
	if logs := env.Getenv("RABBITMQ_LOGS"); logs == "" || logs == "-" {
		node.Env = append(os.Environ(), "RABBITMQ_LOGS="+cmp.Or(s.Config.Log.File, s.Node+".log"))
	}
	if err := node.Start(); err != nil {
		return fmt.Errorf("start the node in the background: %w", err)
	}
	ctx, ended := context.WithCancelCause(cc.Context)
	defer ended(nil)
	go func() {
		_ = node.Wait() // ProcessState has the result
		ended(fmt.Errorf("the node has ended (%v); its log says why, and so does a start without -detached", node.ProcessState))
	}()
	for began := time.Now(); time.Since(began) < env.StartupGrace; retry.Sleep(ctx, detachedPoll) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if e, ok := locate.StoredEntry(s.DataDir, s.Node); ok && e.Process.PID == node.Process.Pid {
			break
		}
	}
	return nil
}
