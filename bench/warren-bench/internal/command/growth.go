package command

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"warren/bench/measure"
	"warren/bench/peer"
	"warren/bench/report"
)

// peerTimeout ends another broker's curve once creating its objects has taken this long, because the next size would take ten times as
// long.
const peerTimeout = 4 * time.Second

// growth measures the named curves, or all, and prints their page. A curve measures a cluster as it gets more and more objects of one kind.
// If one curve fails, the others still run.
func (s *session) growth(ctx context.Context) (err error) {
	curves := slices.DeleteFunc(measure.Curves(), func(c measure.Curve) bool {
		return len(s.o.inputs) > 0 && !slices.Contains(s.o.inputs, c.Name)
	})
	if len(curves) < len(s.o.inputs) {
		return fmt.Errorf("%w: the curves are queues, connections, consumers, bindings, vhosts, priorities, messages and mebibytes", errUsage)
	}
	if slices.ContainsFunc(s.o.peers, func(name string) bool { return name != peer.Releases[0].Name }) {
		return fmt.Errorf("%w: growth measures mirrored queues; use --peer rabbitmq", errUsage)
	}
	if !slices.IsSorted(s.o.sizes) {
		return fmt.Errorf("%w: --sizes must ascend", errUsage)
	}
	var steps []measure.Step
	for _, c := range curves {
		if len(s.o.sizes) > 0 {
			c.Sizes = s.o.sizes
		}
		if !s.o.noWarren {
			some, failed := s.grow(ctx, c, &s.o.dir, s.startWarren, math.MaxInt64)
			steps, err = append(steps, some...), errors.Join(err, failed)
		}
		if release := peer.Releases[0]; slices.Contains(s.o.peers, release.Name) {
			start := func(ctx context.Context) (peer.Cluster, error) { return s.startRabbitMQ(ctx, release) }
			some, failed := s.grow(ctx, c, &s.o.peerDir, start, peerTimeout)
			steps, err = append(steps, some...), errors.Join(err, failed)
		}
	}
	return errors.Join(err, report.Growth(s.stdout, s.o.pictures, s.command, machine(), steps))
}

// grow measures a curve on a new cluster, so that memory from another curve does not count. dir points to the option from which start takes
// the cluster's directory, and grow redirects it to a temporary subdirectory.
func (s *session) grow(
	ctx context.Context, c measure.Curve, dir *string, start func(context.Context) (peer.Cluster, error), timeout time.Duration,
) (_ []measure.Step, err error) {
	parent := *dir
	*dir = fmt.Sprintf("%s/growth-%d", parent, os.Getpid())
	defer func() { *dir = parent }()
	cluster, err := start(ctx)
	if err != nil {
		return nil, err
	}
	s.progress.say("%s: %s", cluster.Name(), c.Name)
	steps, err := measure.Grow(ctx, measure.Target{Cluster: cluster, Kind: measure.Mirrored}, c, s.o.p, timeout)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopLimit)
	defer cancel()
	return steps, errors.Join(err, cluster.Shutdown(ctx), os.RemoveAll(*dir))
}
