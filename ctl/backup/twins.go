package backup

import (
	"context"
	"slices"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/metadata/state"
)

// Shovels and upstreams that the cluster has already, for instance from load_definitions. Their definitions say neither
// which queues they had, nor how far they had come in a stream. So the restore holds them, and sets them again.

const twinCure = "remove it with rabbitmqctl clear_parameter, and restore again with --if-not-empty skip"

// findTwins needs the sites and positions of the cluster's shovels, which are lacking in what compares with JSON.
func (r *restoration) findTwins(ctx context.Context) (err error) {
	present := r.present
	if r.out.Backup.Catalog == nil && slices.ContainsFunc(present, catalog.Transfers) {
		if present, err = exportCatalog(ctx, r.cluster); err != nil {
			return err
		}
	}
	r.twins = catalog.Twins(r.wanted, present)
	return nil
}

// continueTwin has a twin set again when the restore is whole, with the backup's site and, if wanted, its position.
func (r *restoration) continueTwin(t catalog.Twin, positioned bool) error {
	o, err := t.Continued(positioned)
	r.late = append(catalog.Without(r.late, []catalog.Object{o}), o)
	return err
}

// tellOfRivals warns those who restore a copy beside a cluster that still runs.
func (r *restoration) tellOfRivals() {
	if !r.rehearsal && r.out.Backup.Cluster != r.cluster.info.ID && slices.ContainsFunc(r.late, catalog.ReachesOut) {
		r.tell("the restored shovels and federation links use the same queues at other brokers as those of cluster %q; "+
			"if that still runs, each cluster gets only a part of the messages", r.out.Backup.ClusterName)
	}
}

// planSites gives the twins their queues back. A shovel or link empties and deletes the queue that is named after its
// cluster's present name, and would leave any other behind.
func (r *restoration) planSites() error {
	own := r.cluster.info
	renames := slices.ContainsFunc(r.early, func(o catalog.Object) bool {
		return o.Kind == catalog.Global && o.Name == state.ClusterNameParameter
	})
	for _, t := range r.twins {
		subject := catalog.Describe(t.Object)
		buffer, named := t.LocalBuffer(r.wanted)
		switch {
		case buffer != "" && !t.ReadsAsSaved():
			r.lose("%s is in the cluster already with another source, so nothing empties its queue %q; %s",
				subject, buffer, twinCure)
			continue
		case named && !own.Sites && !renames && t.Saved.Site != own.Name:
			r.lose("%s is in the cluster already, and cannot take over its queue %q; run rabbitmqctl enable_feature_flag "+
				"%s, and restore again with --if-not-empty skip", subject, buffer, state.FeatureRelease3)
			continue
		case named && !t.Orphans():
			r.tell("%s is in the cluster already, and takes over its queue %q", subject, buffer)
		case !t.Orphans() || r.out.Backup.Cluster == own.ID:
			continue
		case (renames || t.There.Site != own.Name) && !r.owes(t.Object), !own.Sites && !renames:
			r.lose("%s is in the cluster already, and does not use its queues at other brokers, which are named after %q; %s",
				subject, t.Saved.Site, twinCure)
			continue
		default:
			r.tell("%s is in the cluster already, and takes over its queues at other brokers, which are named after %q; "+
				"what it has moved so far may come again", subject, t.Saved.Site)
		}
		if err := r.continueTwin(t, false); err != nil {
			return err
		}
	}
	return nil
}

// planPositions gives the twins their positions back. Any that is not taken over is named.
func (r *restoration) planPositions() error {
	for _, t := range r.twins {
		if r.takesPosition(t) {
			if err := r.continueTwin(t, true); err != nil {
				return err
			}
		}
	}
	for _, o := range r.late {
		if stream, unknown := catalog.UnknownOffset(o, r.wanted); unknown {
			r.note("the backup does not know how far %s had come in %q. If that is a stream, the shovel copies it again, "+
				"so that it skips nothing, and messages come twice", catalog.Describe(o), stream)
		}
	}
	return nil
}

func (r *restoration) takesPosition(t catalog.Twin) bool {
	if r.owes(t.Object) {
		return true
	}
	vhost, name, local, ok := t.Stream()
	if !ok {
		return false
	}
	own, subject := r.cluster.info, catalog.Describe(t.Object)
	streams := filter(r.active(), func(q *destination) bool {
		return q.Name == archive.Name{VHost: vhost, Name: name} && isStream(q.source.Type) && q.occupied == 0 && !q.earlier.Begun
	})
	carriesOn := r.out.Backup.Cluster == own.ID || slices.Contains(own.Predecessors, r.out.Backup.Cluster) ||
		t.There.Site == t.Saved.Site && (t.There.Site != own.Name || r.out.Resumed)
	if *t.Saved.Position == state.UnknownPosition(name) {
		return len(streams) > 0 && local || !local && !carriesOn
	}
	carriesOn = carriesOn || t.There.Position != nil && t.There.Position.Next == t.Saved.Position.Next
	switch {
	case len(streams) > 0 && local && t.Saved.Value == t.There.Value:
		r.tell("%s is in the cluster already; it waits while its stream is filled, and comes back at offset %d",
			subject, t.Saved.Position.Next)
		return true
	case len(streams) > 0 && (local || !carriesOn):
		r.refuse(streams[0], "%s is in the cluster already, and would not go on at offset %d; %s",
			subject, t.Saved.Position.Next, twinCure)
	case !local && !carriesOn:
		r.lose("%s is in the cluster already, and does not go on at offset %d of its stream; %s",
			subject, t.Saved.Position.Next, twinCure)
	}
	return false
}
