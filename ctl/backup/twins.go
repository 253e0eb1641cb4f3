package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/metadata/state"
)

// Shovels and upstreams that the cluster has already, for instance from load_definitions. Their definitions say neither
// which queues they had at other brokers, nor how far they had come in a stream.

const twinCure = "remove it with rabbitmqctl clear_parameter, and restore again with --if-not-empty skip"

// planSites gives the twins in another cluster their queues back. A shovel or link empties and deletes the queue that is
// named after its cluster's present name, and would leave any other behind.
func (r *restoration) planSites() error {
	if r.out.Backup.Cluster == r.cluster.info.ID {
		return nil
	}
	renames := slices.ContainsFunc(r.early, func(o catalog.Object) bool {
		return o.Kind == catalog.Global && o.Name == state.ClusterNameParameter
	})
	for _, t := range r.twins {
		switch {
		case !t.Orphans():
		case renames || t.There.Site != r.cluster.info.Name:
			r.lose("%s is in the cluster already, and does not use its queues at other brokers, which are named after %q; %s",
				catalog.Describe(t.Object), t.Saved.Site, twinCure)
		default:
			o, err := t.WithSavedSite()
			if err != nil {
				return err
			}
			r.late = append(r.late, o)
			r.tell("%s is in the cluster already, and takes over its queues at other brokers, which are named after %q; "+
				"what it has moved so far may come again", catalog.Describe(o), t.Saved.Site)
		}
	}
	return nil
}

// planPositions removes a shovel while its stream is filled, and creates it with its position afterwards. That loses
// nothing, since such a shovel has no queue of its own. Any other position that is not taken over is named.
func (r *restoration) planPositions() {
	own := r.cluster.info
	for _, t := range r.twins {
		vhost, name, local, ok := t.Stream()
		if !ok {
			continue
		}
		streams := filter(r.active(), func(q *destination) bool {
			return q.Name == archive.Name{VHost: vhost, Name: name} && q.occupied == 0 && !q.earlier.Begun
		})
		subject := catalog.Describe(t.Object)
		carriesOn := r.out.Backup.Cluster == own.ID || slices.Contains(own.Predecessors, r.out.Backup.Cluster) ||
			t.There.Site == t.Saved.Site && (t.There.Site != own.Name || r.out.Resumed) ||
			t.There.Position != nil && t.There.Position.Next == t.Saved.Position.Next
		switch {
		case len(streams) > 0 && local && t.Saved.Value == t.There.Value:
			r.paused, r.late = append(r.paused, t.Object), append(r.late, t.Object)
			r.tell("%s is in the cluster already; it is removed while its stream is filled, and comes back at offset %d",
				subject, t.Saved.Position.Next)
		case len(streams) > 0 && (local || !carriesOn):
			r.refuse(streams[0], "%s is in the cluster already, and would not go on at offset %d; %s",
				subject, t.Saved.Position.Next, twinCure)
		case !local && !carriesOn:
			r.lose("%s is in the cluster already, and does not go on at offset %d of its stream; %s",
				subject, t.Saved.Position.Next, twinCure)
		}
	}
}

// pauseShovels comes before the first message. After an interruption, the repeat finds them missing and creates them.
func (r *restoration) pauseShovels(ctx context.Context) error {
	for _, o := range r.paused {
		err := r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) error {
			return admin.ClearParameter.Do(ctx, n, admin.ParameterName{VHost: o.VHost, Component: o.Detail, Name: o.Name})
		})
		if err != nil && admin.CodeOf(err) != admin.CodeNotFound {
			return fmt.Errorf("remove %s until its source is filled: %w", catalog.Describe(o), err)
		}
	}
	return nil
}
