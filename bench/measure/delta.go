package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/bench/load"
)

// deltaNode is the index of the node that is killed and restarted to measure a delta synchronisation, in which a returning mirror gets only
// what it has missed.
const deltaNode = 1

// measureReturn kills a mirror's node, lets the load go on for a moment, and starts the node again. It measures the time from that start until
// the mirror is listed as synchronised. cut is called just before the start.
func measureReturn(ctx context.Context, g *load.Group, t Target, p Params, name string, node int, cut func()) (*Sync, error) {
	if _, err := t.Cluster.Kill(ctx, node); err != nil {
		return nil, err
	}
	if err := g.Run(ctx, p.tail()); err != nil {
		return nil, errors.Join(err, t.Cluster.StartNode(ctx, node))
	}
	want := len(t.Cluster.Nodes()) - 1
	q, err := t.Cluster.Queue(ctx, name)
	if err == nil && len(q.Synced) >= want {
		err = fmt.Errorf("queue %q, after the node of a mirror was killed: %w", name, ErrNothingToSync)
	}
	if err != nil {
		return nil, errors.Join(err, t.Cluster.StartNode(ctx, node))
	}
	cut()
	began := time.Now()
	if err := t.Cluster.StartNode(ctx, node); err != nil {
		return nil, err
	}
	ended, err := awaitListed(ctx, t, name, want)
	if err != nil {
		return nil, err
	}
	if err := g.Run(ctx, p.tail()); err != nil {
		return nil, err
	}
	s := &Sync{Depth: p.Depth, Mirrors: 1, Seconds: ended.Sub(began).Seconds()}
	s.Listed, s.PerSec = s.Seconds, float64(p.Depth)/s.Seconds
	s.MBPerSec = s.PerSec * float64(p.Size) / 1e6
	s.BeganAt, s.EndedAt = began.Sub(g.Origin).Seconds(), ended.Sub(g.Origin).Seconds()
	return s, nil
}

// Rolling measures a rolling restart under a paced load whose clients reconnect to other nodes. It stops and starts each node in turn, and
// waits until its copy is synchronised before the next. It fails with load.ErrLost or load.ErrClaim, or if a copy does not come back.
func Rolling(ctx context.Context, t Target, p Params) (_ *Result, err error) {
	if t.Kind == Plain {
		return nil, fmt.Errorf("a rolling restart needs a replicated queue")
	}
	queues, err := prepare(ctx, t, "rolling", 1)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cleanUp(t, queues)) }()
	r := &Result{Measurement: "rolling", Peer: t.Cluster.Name(), Version: t.Cluster.Version(), Queue: t.Kind, Start: time.Now(), Params: p}
	nodes := len(t.Cluster.Nodes())
	err = interrupted(ctx, t, queues, p, r, &Failover{Failure: "rolling"}, func(*load.Group) error {
		for i := range nodes {
			if _, err := t.Cluster.StopNode(ctx, i); err != nil {
				return errors.Join(err, t.Cluster.StartNode(ctx, i))
			}
			if err := t.Cluster.StartNode(ctx, i); err != nil {
				return err
			}
			if _, err := awaitListed(ctx, t, queues[0].name, nodes-1); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}
