package command

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/admin/locate"
	"warren/dataplane/base/files/textfile"
)

// peersGrace is how long "rabbitmqctl wait" lets a new, empty node wait for its configured peers before the command succeeds without them.
// If all nodes are started together, the command should return only when they serve clients.
const peersGrace = 10 * time.Second

func waitCommand() command {
	return command{
		name: "wait", tools: []string{toolCtl, toolDiagnostics}, group: "Nodes",
		summary: "Waits until the process named in a pid file has started its node, or that node is empty and only awaits its listed peers",
		usage:   "[<pidfile>] [--pid|-P <pid>] [--timeout <timeout>]",
		details: []string{"<pidfile>", "PID file path", "--pid <pid>", "the process ID, instead of a file"},
		flags:   []flag{{"pid", 'P', flagInteger}},
		most:    1,
		check: func(c *call) error {
			_, pid := c.text["pid"]
			switch {
			case len(c.args) == 0 && !pid:
				return badArguments(`"No pid or pidfile specified"`)
			case len(c.args) > 0 && pid:
				return badArguments(`"Cannot specify both pid and pidfile"`)
			}
			return nil
		},
		run: waitForStart,
	}
}

// waitForStart implements "rabbitmqctl wait": it takes the process ID from --pid or waits for the pid file, and then waits for the node.
func waitForStart(ctx context.Context, c *call) error {
	pid := 0
	if len(c.args) == 1 {
		if err := c.step(fmt.Sprintf("Waiting for pid file '%s' to appear", c.args[0])); err != nil {
			return err
		}
		err := waitFor(ctx, func() (bool, error) {
			content, err := textfile.Read(c.args[0])
			if err != nil {
				return false, nil
			}
			first, _, _ := strings.Cut(string(content), "\n")
			pid, err = strconv.Atoi(strings.TrimSpace(first))
			return err == nil && pid > 0, nil
		})
		if err != nil {
			return err
		}
		if err := c.step(fmt.Sprintf("pid is %d", pid)); err != nil {
			return err
		}
	} else {
		n, err := strconv.Atoi(c.text["pid"])
		if err != nil {
			return badArguments("Invalid options for this command:\n--pid : %s", c.text["pid"])
		}
		pid = n
	}
	if err := c.step(fmt.Sprintf("Waiting for erlang distribution on node '%s' while OS process '%d' is running", c.node, pid)); err != nil {
		return err
	}
	return c.awaitRunningWhile(ctx, pid)
}

// awaitRunningWhile waits until the node is running, and fails if the process pid exits first. A node is Forming while it has started empty
// with a list of peers and is not up yet.
func (c *call) awaitRunningWhile(ctx context.Context, pid int) error {
	process, err := locate.ProcessOf(pid)
	if err != nil {
		return errorf(exitUnavailable, "process_not_running")
	}
	var reached time.Time
	var last admin.NodeStatus
	err = waitFor(ctx, func() (bool, error) {
		if !process.Alive() {
			return false, errorf(exitUnavailable, "process_not_running")
		}
		node, err := c.env.Dial(ctx, c.target())
		if err != nil {
			return false, nil
		}
		defer node.Close()
		if reached.IsZero() {
			reached = time.Now()
			if err := c.step(fmt.Sprintf("Waiting for applications 'rabbit_and_plugins' to start on node '%s'", c.node)); err != nil {
				return false, err
			}
		}
		status, err := admin.Status.Ask(ctx, node, admin.None{})
		if err != nil {
			return false, nil
		}
		last = status
		if status.Forming && time.Since(reached) > min(peersGrace, c.timeout/2) {
			return c.succeedIfAwaitingPeers(ctx, node)
		}
		if !status.Running {
			return false, nil
		}
		return true, c.step(fmt.Sprintf("Applications 'rabbit_and_plugins' are running on node '%s'", c.node))
	})
	return c.withWaitReason(err, last)
}

// succeedIfAwaitingPeers lets "wait" succeed on an empty node that is only waiting for its configured peers. Installers such as kolla-ansible
// start the next host only after "wait" has returned.
func (c *call) succeedIfAwaitingPeers(ctx context.Context, node Client) (bool, error) {
	absent, err := admin.AbsentPeers.Ask(ctx, node, admin.None{})
	if err != nil || len(absent) == 0 {
		return false, nil
	}
	return true, c.step(fmt.Sprintf("Node '%s' has started empty, and serves no clients yet. It forms its cluster as soon as "+
		"these peers run: %s", c.node, strings.Join(absent, ", ")))
}

// awaitCluster waits until a node has formed its cluster or ctx ends, and returns its latest status. This is needed because a command may
// follow a "wait" that succeeded without the peers. Health checks and the commands of rabbitmq-upgrade do not wait.
func (c *call) awaitCluster(ctx context.Context, node Client, status admin.NodeStatus) admin.NodeStatus {
	if !status.Forming || c.tool.name == toolDiagnostics || c.tool.name == toolUpgrade || strings.Contains(c.command.name, "check") {
		return status
	}
	c.warn(strings.TrimSuffix("the command waits until node "+status.Name+" is in its cluster: "+status.Waiting, ": "))
	_ = waitFor(ctx, func() (bool, error) { // on error, the caller judges the last status
		now, err := admin.Status.Ask(ctx, node, admin.None{})
		if err == nil {
			status = now
		}
		return !status.Forming, err
	})
	return status
}

// withWaitReason appends to the error of a wait the reason why the node was still waiting.
func (c *call) withWaitReason(err error, last admin.NodeStatus) error {
	if err == nil || last.Waiting == "" {
		return err
	}
	exit := c.describe(err)
	return &exitError{exit.status, exit.text + "\nThe node was waiting because: " + last.Waiting}
}

// step prints a progress message. With the JSON formatter it prints nothing, because the output is one document at the end.
func (c *call) step(text string) error {
	if c.format == format.FormatJSON {
		return nil
	}
	return c.message(text)
}
