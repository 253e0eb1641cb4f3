package server

import (
	"context"
	"errors"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/backup/analysis"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/configured"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// currentImage returns a snapshot of the metadata that includes every change acknowledged before the call.
func (a backupAdmin) currentImage(ctx context.Context) (now *state.Image, _ error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	a.n.View(func(s *state.State) { now = s.Image() })
	return now, nil
}

// backupObjects exports the cluster's definitions for a backup. An object is one definition, such as a user or a binding.
func (a backupAdmin) backupObjects(ctx context.Context, _ admin.None) ([]admin.BackupObject, error) {
	now, err := a.currentImage(ctx)
	if err != nil {
		return nil, err
	}
	return catalog.Export(now.State())
}

// backupDefine checks the definitions of a backup against the cluster and, unless it is a dry run, restores them atomically.
func (a backupAdmin) backupDefine(ctx context.Context, d admin.BackupDefinitions) (out admin.BackupDefineResult, _ error) {
	sessions, err := a.n.Sessions()
	if err != nil {
		return out, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	cluster := analysis.Cluster{Quotas: a.cfg.Config.Quotas, Figures: a.n.Masters.Figures, Effects: a.n.Masters.Effects, Options: check.Options{
		Node: sessions.DeclareNode(), MapNodes: d.MapNodes, MaxQueues: a.cfg.Config.Replication.MaxQueues(),
		Memory: max(a.n.Alarms.MemoryLimit(), definitions.MinImportMemory),
	}}
	for attempt := 1; ; attempt++ {
		now, err := a.currentImage(ctx)
		if err != nil {
			return out, err
		}
		var commands []state.Command
		if out, commands, err = cluster.Analyse(ctx, now, d); err != nil || d.DryRun {
			a.measureDisks(ctx, out.Disks)
			return out, accessRefusal(err)
		}
		err = a.proposeAtomically(ctx, commands)
		var refused *state.Error
		switch {
		case err == nil:
			out.Report.Imported = true
			return out, nil
		case !errors.As(err, &refused):
			return out, admin.Errorf(admin.CodeUnavailable, "%v", err)
		case attempt == importAttempts: // earlier refusals are retried, since the metadata may have changed after the check
			return out, accessRefusal(fmt.Errorf("no definition was restored: %w", err))
		}
	}
}

// measureDisks fills in the free disk space of each node in disks that answers, so that the tool can compare that space with the bytes that
// a restore would add to the node. Room counts only the space above the node's disk_free_limit.
func (a backupAdmin) measureDisks(ctx context.Context, disks map[string]admin.BackupDisk) {
	for name, node := range standbyAdmin(a).nodesUp() {
		disk, gets := disks[name]
		if !gets {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, peerTimeout)
		s, err := admin.Status.Ask(asking, node, admin.None{})
		cancel()
		disk.Known, disk.Room = err == nil && s.DiskUnmeasured == "", int64(s.DiskUsable()-min(s.DiskUsable(), s.DiskFreeLimit))
		disks[name] = disk
	}
}

// backupDefaults lists the default objects that the cluster created at its first start, and that nobody has changed since. A restore may
// replace such objects, whereas it keeps other existing ones. The list is empty unless the configuration makes a new cluster import its
// default user and virtual host (ImportsFirstData).
func (a backupAdmin) backupDefaults(ctx context.Context, _ admin.None) ([]admin.BackupObject, error) {
	if !a.cfg.Config.ImportsFirstData() {
		return nil, nil
	}
	now, err := a.currentImage(ctx)
	if err != nil {
		return nil, err
	}
	return a.untouchedDefaults(now)
}

func (a backupAdmin) untouchedDefaults(now *state.Image) ([]admin.BackupObject, error) {
	return analysis.UntouchedDefaults(now, a.cfg.Config.DefaultVHost, check.Options{
		Defaults: configured.Defaults(a.cfg.Config), Hash: configured.Hasher(a.cfg.Config),
	})
}

// backupPutUser creates or replaces one user from the object that a backup has for that user.
func (a backupAdmin) backupPutUser(ctx context.Context, o admin.BackupObject) error {
	put, ok := catalog.UserOf(o)
	if !ok {
		return admin.Errorf(admin.CodeBadRequest, "%s is no user that this version can read", catalog.Describe(o))
	}
	return a.propose(ctx, put)
}

// backupDeletedRights lists the rights that deleted virtual hosts had at their deletion.
func (a backupAdmin) backupDeletedRights(ctx context.Context, _ admin.None) ([]admin.BackupObject, error) {
	now, err := a.currentImage(ctx)
	if err != nil {
		return nil, err
	}
	return catalog.RightsAtDeletion(now.State())
}

// backupOverridden compares a backup with the definitions that a node loads at its start. Only that node can read them.
func (a backupAdmin) backupOverridden(ctx context.Context, r admin.BackupOverriddenRequest) ([]string, error) {
	if r.Node != a.cfg.Node {
		return admin.BackupOverridden.All(ctx, a.peer(r.Node), r)
	}
	cfg := a.cfg.Config
	if !cfg.LoadsDefinitions() || cfg.Witness {
		return nil, nil
	}
	saved, err := catalog.Unpack(r.Packed)
	if err != nil {
		return nil, admin.Errorf(admin.CodeBadRequest, "%v", err)
	}
	all, err := configured.Load(ctx, cfg)
	if err != nil {
		return nil, admin.Errorf(admin.CodeRefused, "%v", err)
	}
	nodes, err := config.ParseNodeMap(cfg.DefinitionsNodes)
	if err != nil {
		return nil, admin.Errorf(admin.CodeRefused, "%v", err)
	}
	image, err := a.currentImage(ctx)
	if err != nil {
		return nil, err
	}
	now := image.State()
	return catalog.Overridden(saved, now, catalog.LoadedFile{
		All: all, NextStart: configured.NewFile(all, cfg, a.cfg.Node).Pending(now).Definitions, MapNodes: nodes, Hash: configured.Hasher(cfg),
	})
}
