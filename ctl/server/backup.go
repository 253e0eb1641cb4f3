package server

import (
	"context"
	"encoding/json"
	"errors"

	"warren/ctl/admin"
	"warren/ctl/backup/analysis"
	"warren/ctl/monitor/why"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// backupAdmin serves "warren backup", which drives a backup or a restore from outside the cluster. The tool surveys which messages a copy
// of each queue holds, marks the positions at which the backup ends, and reads the messages in blocks. Requests about a copy name its node,
// and any node forwards them there.
type backupAdmin struct{ *adapter }

func (a backupAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleQuery(admin.BackupCluster, a.backupCluster),
		admin.HandleList(admin.BackupQueues, a.backupQueues),
		admin.HandleQuery(admin.BackupExpired, func(ctx context.Context, _ admin.None) (ids []uint64, _ error) {
			if err := a.n.CatchUp(ctx); err != nil {
				return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
			}
			a.n.View(func(s *state.State) { ids = s.ExpiredQueues() })
			return ids, nil
		}),
		admin.HandleList(admin.BackupFates, a.backupFates),
		admin.HandleList(admin.BackupObjects, a.backupObjects),
		admin.HandleList(admin.BackupDefaults, a.backupDefaults),
		admin.HandleList(admin.BackupDeletedRights, a.backupDeletedRights),
		admin.HandleList(admin.BackupOverridden, a.backupOverridden),
		admin.HandleAction(admin.BackupPutUser, a.backupPutUser),
		admin.HandleChangingQuery(admin.BackupDefine, a.backupDefine),
		admin.HandleList(admin.BackupSurvey, forwarded(a, admin.BackupSurvey.All, copyaccess.Backups.Survey)),
		admin.HandleList(admin.BackupMark, forwarded(a, admin.BackupMark.All, copyaccess.Backups.Mark)),
		admin.HandleQuery(admin.BackupRead, forwarded(a, admin.BackupRead.Ask, copyaccess.Backups.Read)),
		admin.HandleList(admin.BackupReadMany, forwarded(a, admin.BackupReadMany.All, copyaccess.Backups.ReadMany)),
		admin.HandleList(admin.BackupDigests, forwarded(a, admin.BackupDigests.All, copyaccess.Backups.Digests)),
		admin.HandleQuery(admin.BackupRestore, forwarded(a, admin.BackupRestore.Ask, a.restoreStep)),
		admin.HandleQuery(admin.BackupEnd, forwarded(a, admin.BackupEnd.Ask, func(b copyaccess.Backups, _ context.Context, at snapshot.Address) (admin.None, error) {
			b.Sessions.End(at.Session)
			return admin.None{}, nil
		})),
	}
}

// forwarded makes the handler of a backup request that names a node. It calls answer if the request is for this node, and forward
// otherwise.
func forwarded[A interface{ Addressee() string }, R any](
	a backupAdmin, forward func(context.Context, admin.Node, A) (R, error), answer func(copyaccess.Backups, context.Context, A) (R, error),
) func(context.Context, A) (R, error) {
	return func(ctx context.Context, request A) (r R, err error) {
		if node := request.Addressee(); node != a.cfg.Node {
			return forward(ctx, a.peer(node), request)
		}
		backups, err := a.n.Backups()
		if err == nil {
			r, err = answer(backups, ctx, request)
		}
		if refused := (*admin.Error)(nil); err != nil && !errors.As(err, &refused) {
			err = admin.Errorf(admin.CodeUnavailable, "%v", err)
		}
		return r, err
	}
}

// restoreStep carries out one step of restoring a queue's messages, and logs when the restore begins or has to begin anew.
func (a backupAdmin) restoreStep(b copyaccess.Backups, ctx context.Context, r snapshot.RestoreRequest) (snapshot.Progress, error) {
	var q *state.Queue
	a.n.View(func(s *state.State) { q, _ = s.QueueByID(r.Queue) })
	p, err := b.Restore(ctx, r)
	if errors.Is(err, backingqueue.ErrTooLarge) {
		return p, admin.Errorf(admin.CodeRefused, "a message is too large for the disk of %s", a.cfg.Node)
	}
	if q != nil && r.Step == snapshot.StepRewind && err == nil && p.Waiting == "" {
		a.cfg.Log.Warn("restore of a backup begins anew: the queue has lost messages of it", "node", a.cfg.Node,
			"queue", q.Name, "vhost", q.Vhost)
	}
	if q != nil && (r.Step == snapshot.StepBegin || r.Step == snapshot.StepAppend || r.Step == snapshot.StepReplace) && p.Begun && err == nil {
		a.cfg.Log.Info("restore of a backup begun", "node", a.cfg.Node, "queue", q.Name, "vhost", q.Vhost, "mode", string(r.Step))
	}
	return p, err
}

// backupCluster describes the cluster and its capabilities for the backup tool.
func (a backupAdmin) backupCluster(ctx context.Context, _ admin.None) (c admin.BackupClusterInfo, err error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return c, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	var unused *state.Image // the metadata of a cluster that is not in use yet, whose defaults the tool is told
	a.n.View(func(s *state.State) {
		if a.cfg.Config.ImportsFirstData() && analysis.IsUnused(s) {
			unused = s.Image()
		}
		c = admin.BackupClusterInfo{
			ID: s.ClusterID(), Name: s.ClusterName(), Node: a.cfg.Node, Addresses: map[string]string{},
			KeepsSurplus: true, CanHold: s.FeatureEnabled(state.FeatureRelease9),
			DefaultType: a.cfg.Config.QueueTypes.Default, Predecessors: analysis.Predecessors(s), Seal: s.Seal(),
			Version: a.cfg.Version, LoadsDefinitions: a.cfg.Config.LoadsDefinitions(), StaticShovels: len(a.cfg.Config.Shovels),
		}
		if s.FeatureEnabled(state.FeatureRelease9) {
			c.KeepDeleted = new(a.n.DeletionRetention())
		}
		for _, n := range s.Nodes() {
			c.Addresses[n.Name] = n.Addresses.Internode
		}
		for _, v := range s.Vhosts() {
			c.VHosts, c.Adopting = append(c.VHosts, v.Name), c.Adopting || s.Adoption(v.Name) != nil
			if away, _ := protected.MessageLocation(s, v.Name); away {
				c.Away = append(c.Away, v.Name)
			}
		}
		for _, g := range s.Globals() {
			if r, ok := parameter.ParseRestore(g.Name, g.Value); ok {
				c.Unfinished = append(c.Unfinished, r.Backup)
			}
		}
	})
	c.Time, c.Calendar = a.n.Time(), a.n.Calendar()
	if unused != nil {
		c.Defaults, err = a.untouchedDefaults(unused)
	}
	return c, err
}

// backupQueues describes all queues for the backup tool, from up-to-date metadata.
func (a backupAdmin) backupQueues(ctx context.Context, _ admin.None) ([]admin.BackupQueue, error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	var queues []*state.Queue
	var parameters []*state.Parameter
	var nodes []*state.Node
	a.n.View(func(s *state.State) { queues, parameters, nodes = s.Queues(), s.AllParameters(), s.Nodes() })
	sources := map[uint64]*contents.Sources{}
	var reports map[string]admin.NodeReport // gathered only if a queue has messages in quarantine
	for _, q := range queues {
		s := contents.SourcesOf(q, nodes)
		if s.Quarantined > 0 {
			if reports == nil {
				reports = a.prober.Gather(ctx, a.prober.Members(), admin.ReportQuarantine)
			}
			s = s.WithKeepers(why.QuarantineKeepers(q, nodes, reports))
		}
		if s.ExpectMessages() || len(s.Unsearched) > 0 {
			sources[q.ID] = new(s)
		}
	}
	all := analysis.Queues(queues, parameters)
	for i := range all {
		all[i].Sources = sources[all[i].ID]
	}
	return all, nil
}

// backupFates tells the backup tool what has become of queues of earlier backups, from up-to-date metadata.
func (a backupAdmin) backupFates(ctx context.Context, r admin.BackupFatesRequest) (fates []admin.QueueFate, _ error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	a.n.View(func(s *state.State) { fates = analysis.Fates(s, r.Queues) })
	return fates, nil
}

// lastBackup returns when the last complete backup was finished, in Unix seconds, or 0 if there was none.
func lastBackup(s *state.State) int64 {
	var last admin.LastBackup
	for _, g := range s.Globals() {
		if g.Name == admin.LastBackupParameter && json.Unmarshal([]byte(g.Value), &last) == nil {
			return last.Time
		}
	}
	return 0
}
