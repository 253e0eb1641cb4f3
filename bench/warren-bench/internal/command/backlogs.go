package command

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren/bench/measure"
)

// backlogs holds one filled queue for each target. `sync --fill-once` reuses it for all runs, because filling a queue takes long.
type backlogs []backlog

type backlog struct {
	*measure.Backlog
	target      measure.Target
	depth, size int
}

// run measures one synchronisation on the target's queue. It fills a new queue if the depth or message size has changed, and after a
// failure.
func (all *backlogs) run(ctx context.Context, t measure.Target, p measure.Params) (*measure.Result, error) {
	b := backlog{target: t, depth: p.Depth, size: p.Size}
	if i := slices.IndexFunc(*all, func(b backlog) bool { return b.target == t }); i >= 0 {
		last := (*all)[i]
		*all = slices.Delete(*all, i, i+1)
		if last.depth == b.depth && last.size == b.size {
			b = last
		} else if err := last.finish(ctx); err != nil {
			return nil, err
		}
	}
	var err error
	if b.Backlog == nil {
		if b.Backlog, err = measure.NewBacklog(ctx, t, p); err != nil {
			return nil, err
		}
	}
	r, err := b.Run(ctx, p)
	if err != nil {
		return nil, errors.Join(err, b.Close(ctx))
	}
	*all = append(*all, b)
	return r, nil
}

// finish verifies and deletes the queues.
func (all *backlogs) finish(ctx context.Context, progress *progress) (err error) {
	for _, b := range *all {
		progress.say("counting the messages of %s", b.target.Cluster.Name())
		err = errors.Join(err, b.finish(ctx))
	}
	return err
}

func (b backlog) finish(ctx context.Context) error {
	err := ctx.Err()
	if err == nil {
		_, err = b.Verify(ctx)
	}
	if err := errors.Join(err, b.Close(ctx)); err != nil {
		return fmt.Errorf("count the messages of %s after its synchronisations: %w", b.target.Cluster.Name(), err)
	}
	return nil
}
