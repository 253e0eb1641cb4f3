package backup

import (
	"slices"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/metadata/state"
)

// A twin is a shovel or upstream of the backup that the cluster has already, for instance from load_definitions. The cluster's twin lacks
// two things that the backup's had: its site (the cluster name that is part of the names of its queues) and its position in a source
// stream. So the restore stops the twin, and sets it again with the backup's site and position.

// twinCure is the advice for a twin that cannot continue the work of the backup's.
const twinCure = "remove it with rabbitmqctl clear_parameter, and restore again with --if-not-empty skip"

// twinPlanner plans how the cluster's own shovels and upstreams continue the work of their duplicates in the backup.
type twinPlanner struct {
	*attempt
	run     *run
	queues  *queueSet
	objects *objectSet
	twins   []catalog.TransferPair
}

// continueTwin schedules a twin to be set again when the restore is complete, with the backup's site and, if positioned, the backup's
// position.
func (k *twinPlanner) continueTwin(t catalog.TransferPair, positioned bool) error {
	o, err := t.WithSavedProgress(positioned)
	k.objects.late = append(catalog.Without(k.objects.late, []catalog.Object{o}), o)
	return err
}

// hasOwnSite reports whether the site of the cluster's twin is this cluster's name, and not one from an earlier restore.
func (k *twinPlanner) hasOwnSite(t catalog.TransferPair) bool {
	own := k.cluster.info
	// Current is the cluster's version of the twin, and Saved the backup's.
	return t.Current.Site == own.Name || t.Current.Site == state.TaggedSite(own.Name, own.ID)
}

// planSites gives each twin the site that it had in the backup, so that it reads its old queues again. Where that is
// impossible, it reports the loss: the twin would use queues named after the present cluster, and leave the old ones
// behind.
func (k *twinPlanner) planSites() error {
	own := k.cluster.info
	// renames says that the restore sets the cluster's name. The early objects are created before the queues are filled, and the late ones
	// afterwards.
	renames := slices.ContainsFunc(k.objects.early, func(o catalog.Object) bool {
		return o.Kind == catalog.Global && o.Name == state.ClusterNameParameter
	})
	for _, t := range k.twins {
		subject := catalog.Describe(t.Object)
		// buffer is the queue through which the backup's shovel read a local exchange, and named says that its name contains the site.
		// OrphansRemoteQueues means that the cluster's twin does not use the queues that the backup's had at other brokers.
		buffer, named := t.LocalBuffer(k.objects.wanted)
		switch {
		case buffer != "" && !t.ReadsAsSaved():
			k.reportLoss("%s is in the cluster already with another source, so nothing empties its queue %q; %s",
				subject, buffer, twinCure)
			continue
		case named && !t.OrphansRemoteQueues():
			k.tellOperator("%s is in the cluster already, and takes over its queue %q", subject, buffer)
		case !t.OrphansRemoteQueues() || k.out.Backup.Cluster == own.ID:
			continue
		// mustStillCreate: an earlier attempt has held the twin and not set it again.
		case (renames || !k.hasOwnSite(t)) && !k.run.mustStillCreate(t.Object):
			k.reportLoss("%s is in the cluster already, and does not use its queues at other brokers, "+
				"which are named after %q; %s", subject, t.Saved.Site, twinCure)
			continue
		default:
			k.tellOperator("%s is in the cluster already, and takes over its queues at other brokers, which are named after "+
				"%q; what it has moved so far may come again", subject, t.Saved.Site)
		}
		if err := k.continueTwin(t, false); err != nil {
			return err
		}
	}
	return nil
}

// planPositions gives the twins their stream positions from the backup, and reports each position that cannot be restored.
func (k *twinPlanner) planPositions() error {
	for _, t := range k.twins {
		if k.takesPosition(t) {
			if err := k.continueTwin(t, true); err != nil {
				return err
			}
		}
	}
	for _, o := range k.objects.late {
		if stream, unknown := catalog.UnknownOffset(o, k.objects.wanted); unknown {
			k.note("the backup does not know how far %s had come in %q. If that is a stream, the shovel copies it "+
				"again, so that it skips nothing, and messages come twice", catalog.Describe(o), stream)
		}
	}
	return nil
}

// takesPosition reports whether a twin is to be set again with its stream position from the backup. If the twin needs that
// position and cannot take it, takesPosition refuses the stream or reports a loss.
func (k *twinPlanner) takesPosition(t catalog.TransferPair) bool {
	if k.run.mustStillCreate(t.Object) { // an earlier attempt has held the twin and not set it again
		return true
	}
	vhost, name, local, ok := t.Stream()
	if !ok {
		return false
	}
	subject := catalog.Describe(t.Object)
	// streams has the twin's source stream if this attempt fills it from the beginning: the stream has no messages of its own, and no
	// earlier attempt has begun in it.
	streams := filter(k.queues.active(), func(q *destination) bool {
		return q.Name == archive.Name{VHost: vhost, Name: name} && isStream(q.source.Type) && q.ownMessages == 0 && !q.earlier.Begun
	})
	// carriesOn is true if the twin already continues the work of the backup's shovel, so that its own position is at least as good.
	hasSavedSite := t.Current.Site == t.Saved.Site && (!k.hasOwnSite(t) || k.out.Resumed)
	carriesOn := k.isRelated() || hasSavedSite
	if *t.Saved.Position == state.UnknownPosition(name) { // the backup does not know how far the shovel had come
		return len(streams) > 0 && local || !local && !carriesOn
	}
	carriesOn = carriesOn || t.Current.Position != nil && t.Current.Position.Next == t.Saved.Position.Next
	switch {
	case len(streams) > 0 && local && t.Saved.Value == t.Current.Value:
		k.tellOperator("%s is in the cluster already; it waits while its stream is filled, and comes back at offset %d",
			subject, t.Saved.Position.Next)
		return true
	case len(streams) > 0 && (local || !carriesOn):
		k.refuseQueue(streams[0], "%s is in the cluster already, and would not go on at offset %d; %s",
			subject, t.Saved.Position.Next, twinCure)
	case !local && !carriesOn:
		k.reportLoss("%s is in the cluster already, and does not go on at offset %d of its stream; %s",
			subject, t.Saved.Position.Next, twinCure)
	}
	return false
}
