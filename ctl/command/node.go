package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/locate"
	"warren/dataplane/base/files/textfile"
)

// Commands that wait for a node or stop one.

// pollInterval is how often a waiting command asks again.
const pollInterval = 200 * time.Millisecond

// waitFor polls done until it returns true or an error. If ctx ends first, it returns ctx's error.
func waitFor(ctx context.Context, done func() (bool, error)) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		ok, err := done()
		if ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

func pingCommand() command {
	return command{
		name: "ping", tools: []string{toolCtl, toolDiagnostics}, group: "Observability",
		summary: "Checks that the node responds and that the cookie matches",
		usage:   "[--timeout <timeout>]",
		guides:  []string{"monitoring"},
		limit:   time.Minute,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Will ping %s. This only checks if the OS process is running and registered with epmd. Timeout: %d ms.",
				c.node, c.timeout.Milliseconds())}
		},
		run: func(ctx context.Context, c *call) error {
			node, err := c.client(ctx)
			if err == nil {
				_, err = admin.Status.Ask(ctx, node, admin.None{})
			}
			if admin.CodeOf(err) == admin.CodeUnavailable { // the node answers that it hangs
				return err
			} else if err != nil {
				return errorf(exitUnavailable, "Failed to connect and authenticate to %s in %d ms", c.node, c.timeout.Milliseconds())
			}
			return c.message("Ping succeeded")
		},
	}
}

func awaitStartupCommand() command {
	return command{
		name: "await_startup", tools: []string{toolCtl}, group: "Nodes",
		summary: "Waits until the node has started and is not paused; it may be in maintenance",
		run: func(ctx context.Context, c *call) error {
			node, err := c.awaitNode(ctx)
			if err != nil {
				return err
			}
			var last admin.NodeStatus
			err = waitFor(ctx, func() (bool, error) {
				status, err := admin.Status.Ask(ctx, node, admin.None{})
				if err == nil {
					last = status
				}
				return status.Running, err
			})
			if err == nil {
				c.warnOutOfService(last)
			}
			if last.State == stoppedState && (errors.Is(err, context.DeadlineExceeded) || admin.CodeOf(err) == admin.CodeTimeout) {
				return errorf(exitUnavailable, "rabbit_is_not_running")
			}
			return c.withWaitReason(err, last)
		},
	}
}

// awaitNode connects to the node, and retries for Env.StartupGrace, because the node may have been started only a moment ago.
func (c *call) awaitNode(ctx context.Context) (node Client, last error) {
	grace, cancel := context.WithTimeout(ctx, c.env.StartupGrace)
	defer cancel()
	err := waitFor(grace, func() (bool, error) {
		var err error
		if node, err = c.client(ctx); err == nil {
			return true, nil
		}
		last = err
		if _, ok := errors.AsType[*unreachableError](err); !ok {
			return false, err
		}
		return false, nil
	})
	if err == nil {
		return node, nil
	}
	return nil, last
}

func awaitOnlineNodesCommand() command {
	return command{
		name: "await_online_nodes", tools: []string{toolCtl}, group: "Cluster",
		summary: "Waits until a number of cluster members are running",
		usage:   "<count> [--timeout <timeout>]",
		details: []string{"<count>", "the number of running members to wait for"},
		least:   1,
		most:    1,
		check: func(c *call) error {
			if n, err := strconv.Atoi(c.args[0]); err != nil || n < 1 {
				return &usageError{status: exitDataErr, text: "Bad argument: Argument must be a positive integer"}
			}
			return nil
		},
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Will wait for at least %s nodes to join the cluster of %s. Timeout: %d seconds.",
				c.args[0], c.node, int64(c.timeout.Seconds()))}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			want, err := strconv.Atoi(c.args[0])
			if err != nil {
				return fmt.Errorf("count: %w", err)
			}
			err = waitFor(ctx, func() (bool, error) {
				status, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
				return len(members(status, running)) >= want, err
			})
			if errors.Is(err, context.DeadlineExceeded) || admin.CodeOf(err) == admin.CodeTimeout {
				return errorf(exitSoftware, "Error: timed out while waiting. Not enough nodes joined %s's cluster.", c.node)
			}
			return err
		}),
	}
}

func stopCommand() command {
	return command{
		name: "stop", tools: []string{toolCtl}, group: "Nodes",
		summary: "Stops a node cleanly; with a pid file, waits until its process has ended",
		usage:   "[--idempotent] [<pidfile>]",
		details: []string{
			"<pidfile>", "file that contains the process ID",
			"--idempotent", "succeed if the node is already stopped",
		},
		flags: []flag{{"idempotent", 0, flagBool}},
		most:  1,
		banner: func(c *call) []string {
			if len(c.args) == 1 {
				return []string{fmt.Sprintf("Stopping and halting node %s (will monitor pid file %s) ...", c.node, c.args[0])}
			}
			return []string{fmt.Sprintf("Stopping and halting node %s ...", c.node)}
		},
		run: stopNode,
	}
}

// stopNode asks the node to stop. It then waits until the process in the given pid file has exited or, without a pid file, until the node
// stops answering.
func stopNode(ctx context.Context, c *call) error {
	var process locate.Process
	if len(c.args) == 1 {
		p, err := readPIDFile(c.args[0])
		if err != nil {
			return err
		}
		process = p
	}
	node, err := c.client(ctx)
	var unreachable *unreachableError
	if errors.As(err, &unreachable) && c.set["idempotent"] {
		return c.message(fmt.Sprintf("Node %s is no longer running", c.node))
	}
	if err != nil {
		return err
	}
	if err := askToStop(ctx, node); err != nil {
		return err
	}
	if process.PID == 0 {
		return waitFor(ctx, func() (bool, error) {
			_, err := admin.Status.Ask(ctx, node, admin.None{})
			answers := err == nil || admin.CodeOf(err) == admin.CodeUnavailable // a node that hangs refuses the request
			return !answers && ctx.Err() == nil, nil
		})
	}
	if err := waitFor(ctx, func() (bool, error) { return !process.Alive(), nil }); err != nil {
		return err
	}
	return c.message(fmt.Sprintf("process %d (take from pid file %s) is no longer running", process.PID, c.args[0]))
}

// askToStop asks the node to stop, for commands that then wait for its exit. An idle node can exit before it has answered.
func askToStop(ctx context.Context, node admin.Node) error {
	return askToChangeState(ctx, node, admin.Stop)
}

// askToChangeState requests a change that closes the connection, possibly before the answer arrives, so it ignores EOF. The caller must
// then wait for the new state.
func askToChangeState(ctx context.Context, node admin.Node, change admin.Action[admin.None]) error {
	if err := change.Do(ctx, node, admin.None{}); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// readPIDFile returns the process whose ID is on the first line of a file.
func readPIDFile(file string) (locate.Process, error) {
	content, err := textfile.Read(file)
	if err != nil {
		return locate.Process{}, errorf(exitDataErr, "could not read the pid file: %v", err)
	}
	first, _, _ := strings.Cut(string(textfile.Decode(content)), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(first))
	if err != nil || pid <= 0 {
		return locate.Process{}, errorf(exitDataErr, "the pid file %s does not begin with a process ID", file)
	}
	p, err := locate.ProcessOf(pid)
	if err != nil {
		return locate.Process{PID: pid}, nil // the process has already exited; contacting the node will show that
	}
	return p, nil
}
