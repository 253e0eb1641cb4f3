package localcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"warren/ctl/admin/locate"
)

// Runner starts and stops nodes. Its fields are set by the caller before the first call.
type Runner struct {
	*Cluster
	Binary string // the executable, run as "BINARY server …"
	// Ready returns nil if a started node serves and sees at least the given number of running nodes, itself included. It is polled until
	// StartLimit has passed.
	Ready      func(ctx context.Context, n Node, running int) error
	Progress   func(format string, args ...any) // prints one line of progress
	StartLimit time.Duration
	StopLimit  time.Duration // timeout after which a stopping node gets SIGKILL
}

// Timeouts, and the interval at which nodes are polled.
const (
	DefaultStartLimit = 60 * time.Second
	DefaultStopLimit  = 60 * time.Second
	killLimit         = 10 * time.Second
	pollInterval      = 50 * time.Millisecond
)

// Start starts the nodes that are not running, and returns when all nodes are up. If a new process does not come up, Start stops the
// processes that it started, and the error names the node's log.
func (r *Runner) Start(ctx context.Context) error {
	nodes := r.Nodes()
	var missing, there []Node
	for _, n := range nodes {
		if _, ok := n.Process(); ok {
			there = append(there, n)
			continue
		}
		if err := n.checkPorts(r.Binary); err != nil {
			return err
		}
		missing = append(missing, n)
	}
	if len(missing) == 0 {
		return fmt.Errorf("all %d nodes in %s are already running", len(nodes), r.dir)
	}
	started, err := r.start(ctx, missing, len(nodes))
	if err == nil {
		return r.awaitAll(ctx, there)
	}
	left := make([]Node, len(started))
	for i, c := range started {
		left[i] = c.node
	}
	return errors.Join(err, r.stop(context.WithoutCancel(ctx), left))
}

// awaitAll waits until nodes that were already running are up. They may have been waiting for the nodes that have just started.
func (r *Runner) awaitAll(ctx context.Context, nodes []Node) error {
	ctx, cancel := context.WithTimeout(ctx, r.StartLimit)
	defer cancel()
	for _, n := range nodes {
		if err := r.waitUp(ctx, &child{node: n}, len(r.Nodes())); err != nil {
			return err
		}
	}
	return nil
}

// StartNode starts one stopped node and returns when it is up. If the node is still waiting for its peers at the timeout, as after a
// failure of all nodes, StartNode returns an error but leaves the process running, because the peers may be started next.
func (r *Runner) StartNode(ctx context.Context, n Node) error {
	started, err := r.start(ctx, []Node{n}, 1)
	if _, alive := n.Process(); err != nil && alive && len(started) > 0 {
		return fmt.Errorf("%w; the process keeps waiting", err)
	}
	return err
}

// start starts nodes and waits until each is up and sees the given number of running nodes. It returns the processes that it started, even
// after an error.
func (r *Runner) start(ctx context.Context, nodes []Node, running int) (started []*child, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.StartLimit)
	defer cancel()
	for _, n := range nodes {
		c, err := r.spawn(n, r.Binary)
		if err != nil {
			return started, err
		}
		started = append(started, c)
		r.Progress("%s started, process %d", n.Name, c.process.PID)
	}
	for _, c := range started {
		if err := r.waitUp(ctx, c, running); err != nil {
			return started, err
		}
		r.Progress("%s is up", c.node.Name)
	}
	return started, nil
}

// waitUp polls Ready until the node is up, its process exits or ctx ends.
func (r *Runner) waitUp(ctx context.Context, c *child, running int) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	tell := time.After(r.StartLimit / 10)
	var last error
	for {
		err := r.Ready(ctx, c.node, running)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // keep the node's last real error, not the timeout's
			last = err
		}
		select {
		case <-tell:
			r.Progress("%s is not up yet: %v; waiting for %v at most", c.node.Name, last, r.StartLimit)
		case <-c.ended:
			return fmt.Errorf("%s exited during startup: %s (log: %s)", c.node.Name, c.node.lastLogErrors(), c.node.LogFile())
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return fmt.Errorf("start %s: %w", c.node.Name, ctx.Err())
			}
			return fmt.Errorf("%s is not up after %v: %w (log: %s)", c.node.Name, r.StartLimit, last, c.node.LogFile())
		case <-tick.C:
		}
	}
}

// Stop stops all running nodes gracefully (SIGTERM), and returns when all have exited. Stopping a stopped cluster is no error.
func (r *Runner) Stop(ctx context.Context) error { return r.stop(ctx, r.Nodes()) }

// StopNode stops one node gracefully.
func (r *Runner) StopNode(ctx context.Context, n Node) error { return r.stop(ctx, []Node{n}) }

// stop sends SIGTERM to all the nodes and waits for them. It kills those that still run after StopLimit.
func (r *Runner) stop(ctx context.Context, nodes []Node) error {
	processes := map[string]locate.Process{}
	for _, n := range nodes {
		p, ok := n.Process()
		if !ok {
			continue
		}
		if err := p.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return fmt.Errorf("stop %s: %w", n.Name, err)
		}
		// A process that is suspended (SIGSTOP) handles SIGTERM only after SIGCONT.
		if err := p.Signal(syscall.SIGCONT); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return fmt.Errorf("stop %s: %w", n.Name, err)
		}
		processes[n.Name] = p
	}
	limit, cancel := context.WithTimeout(ctx, r.StopLimit)
	defer cancel()
	for _, n := range nodes {
		p, ok := processes[n.Name]
		if !ok {
			continue
		}
		if err := waitForExit(limit, p); err != nil {
			if ctx.Err() != nil {
				return fmt.Errorf("stop %s: %w", n.Name, ctx.Err())
			}
			r.Progress("%s did not stop within %v, killing it (log: %s)", n.Name, r.StopLimit, n.LogFile())
			if err := r.Kill(ctx, n); err != nil && p.Alive() {
				return err
			}
		}
		if err := os.Remove(n.PIDFile()); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("stop %s: %w", n.Name, err)
		}
		r.Progress("%s stopped", n.Name)
	}
	return nil
}

// Kill kills one node (SIGKILL) and returns when it has exited. It fails if the node is not running.
func (r *Runner) Kill(ctx context.Context, n Node) error {
	p, ok := n.Process()
	if !ok {
		return fmt.Errorf("kill %s: it is not running", n.Name)
	}
	if err := p.Signal(syscall.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill %s: %w", n.Name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, killLimit)
	defer cancel()
	if err := waitForExit(ctx, p); err != nil {
		return fmt.Errorf("kill %s: process %d is still there: %w", n.Name, p.PID, err)
	}
	return nil
}

func waitForExit(ctx context.Context, p locate.Process) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for p.Alive() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return nil
}

// WaitAllEnded returns when ctx ends or no node runs any more.
func (r *Runner) WaitAllEnded(ctx context.Context) {
	tick := time.NewTicker(4 * pollInterval)
	defer tick.Stop()
	for {
		alive := false
		for _, n := range r.Nodes() {
			_, ok := n.Process()
			alive = alive || ok
		}
		if !alive {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
