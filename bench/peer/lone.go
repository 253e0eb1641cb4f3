package peer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
)

// Lone is a single node whose start is measured. Unlike a Cluster, it does not wait for its node to serve.
type Lone struct {
	Name, URI string
	// Launch starts the node's process, and returns at once.
	Launch func(context.Context) error
	// Stop ends the process in order, if it runs, and waits for its end. Wipe then deletes the node's data.
	Stop, Wipe func(context.Context) error
}

// LoneWarren prepares a node of Warren in dir, on the default ports plus portOffset.
func LoneWarren(binary, dir string, portOffset int) (Lone, error) {
	conf, data := filepath.Join(dir, "warren.conf"), filepath.Join(dir, "data")
	address := "127.0.0.1:" + strconv.Itoa(5672+portOffset)
	settings := fmt.Sprintf("listeners.tcp.1 = %s\nwarren.internode.listen = 127.0.0.1:%d\n"+
		"management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = %d\nprometheus.tcp.ip = 127.0.0.1\nprometheus.tcp.port = %d\nlog.dir = %s\n",
		address, 25672+portOffset, 15672+portOffset, 15692+portOffset, dir)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(conf, []byte(settings), 0o600), portsAreFree(5672+portOffset, 5672+portOffset)); err != nil {
		return Lone{}, fmt.Errorf("prepare warren: %w", err)
	}
	var running *exec.Cmd
	return Lone{
		Name: "warren", URI: "amqp://guest:guest@" + address,
		Launch: func(context.Context) error {
			node := exec.Command(binary, "server", "--node", "bench@localhost", "--data", data, "--config", conf)
			if err := node.Start(); err != nil {
				return fmt.Errorf("start warren: %w", err)
			}
			running = node
			return nil
		},
		Stop: func(context.Context) error {
			if running == nil {
				return nil
			}
			node := running
			running = nil
			if err := errors.Join(node.Process.Signal(syscall.SIGTERM), node.Wait()); err != nil {
				return fmt.Errorf("stop warren, whose log is in %s: %w", dir, err)
			}
			return nil
		},
		Wipe: func(context.Context) error { return os.RemoveAll(data) },
	}, nil
}

// LoneRabbitMQ prepares a node of RabbitMQ, which the peer script starts.
func LoneRabbitMQ(release Release, script, dir string, basePort int) (Lone, error) {
	env, basePort := release.scriptEnv(dir, basePort)
	if err := portsAreFree(basePort+1, basePort+epmdOffset); err != nil {
		return Lone{}, fmt.Errorf("prepare %s: %w; choose other ports with --peer-base-port", release.Name, err)
	}
	run := func(args ...string) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := ctl{argv: []string{script}, env: env}.run(ctx, args...)
			return err
		}
	}
	return Lone{
		Name: release.Name, URI: "amqp://guest:guest@127.0.0.1:" + strconv.Itoa(basePort+1),
		Launch: run("start-node", "1", "--no-wait"), Stop: run("stop"), Wipe: run("wipe"),
	}, nil
}
