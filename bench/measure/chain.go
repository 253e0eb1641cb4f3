package measure

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"warren/bench/measure/chain"
	"warren/bench/proc"
)

// Bare is the Kind in the results of Chain, which measures no real queue.
const Bare Kind = "chain"

// Chain measures a chain of minimal replicating processes (package chain), as a baseline for the brokers. It uses the message size, window
// and rate of p, as Throughput does for a queue. command starts a node: "--next ADDR --file PATH" is added, and the node writes its address
// to its standard output. The logs are in a new directory within dir, which is removed afterwards.
func Chain(ctx context.Context, command []string, dir string, nodes int, p Params) (_ *Result, err error) {
	ctx, cancel := context.WithCancel(ctx)
	c := &chainNodes{command: command}
	defer func() {
		cancel()
		err = errors.Join(err, c.stop())
	}()
	if err := c.start(ctx, dir, nodes); err != nil {
		return nil, err
	}
	r := &Result{Measurement: "throughput", Peer: "bare", Queue: Bare, Start: time.Now(), Params: p}
	if p.Window == 1 || p.Rate > 0 {
		r.Measurement = "latency"
	}
	proc.Settle(dir)
	load, err := chain.Begin(c.first, p.Size, p.Window, p.Rate)
	if err != nil {
		return nil, err
	}
	defer load.Close()
	if err := pause(ctx, p.Warmup); err != nil {
		return nil, err
	}
	watch, err := proc.Watch(c.pids())
	if err != nil {
		return nil, err
	}
	before, _, err := load.Cut()
	began, client, endDisk := time.Now(), proc.Self(), r.countDisk(dir, nodes)
	err = errors.Join(err, pause(ctx, p.Duration))
	after, latencies, cutErr := load.Cut()
	endDisk(after - before)
	r.Seconds, client = time.Since(began).Seconds(), proc.Self()-client
	usage, watchErr := watch.Stop()
	if err := errors.Join(err, cutErr, watchErr); err != nil {
		return nil, err
	}
	if after == before {
		return nil, fmt.Errorf("the chain acknowledged nothing in %.3f s", r.Seconds)
	}
	r.ConfirmedPerSec = float64(after-before) / r.Seconds
	r.Confirm = latency(latencies)
	r.use(usage, client, after-before)
	return r, nil
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// chainNodes are the processes of a chain.
type chainNodes struct {
	command []string
	dir     string
	first   string // address of the first node
	started []*exec.Cmd
}

// start starts n nodes, the last one first, because each needs the address of the next.
func (c *chainNodes) start(ctx context.Context, parent string, n int) (err error) {
	if err = os.MkdirAll(parent, 0o755); err == nil {
		c.dir, err = os.MkdirTemp(parent, "chain-")
	}
	if err != nil {
		return fmt.Errorf("make the directory of the chain's logs: %w", err)
	}
	for i := n; i > 0; i-- {
		args := append(c.command[1:len(c.command):len(c.command)], "--next", c.first, "--file", filepath.Join(c.dir, strconv.Itoa(i)+".log"))
		cmd := exec.CommandContext(ctx, c.command[0], args...)
		cmd.Stderr = os.Stderr
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return fmt.Errorf("start node %d of the chain: %w", i, err)
		}
		c.started = append(c.started, cmd)
		line, err := bufio.NewReader(out).ReadString('\n')
		if err != nil {
			return fmt.Errorf("read the address of node %d of the chain: %w", i, err)
		}
		c.first = strings.TrimSpace(line)
	}
	return nil
}

func (c *chainNodes) pids() (pids []int) {
	for _, cmd := range c.started {
		pids = append(pids, cmd.Process.Pid)
	}
	return pids
}

// stop waits for the nodes, which the context has killed, and removes their logs.
func (c *chainNodes) stop() error {
	for _, cmd := range c.started {
		_ = cmd.Wait() // killed
	}
	if err := os.RemoveAll(c.dir); err != nil {
		return fmt.Errorf("remove the chain's logs: %w", err)
	}
	return nil
}
