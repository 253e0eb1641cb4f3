package node

import (
	"context"
	"errors"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/metadata/state"
)

// currentImage is the metadata with every change that was answered before.
func (a *adapter) currentImage(ctx context.Context) (now *state.Image, _ error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	a.n.View(func(s *state.State) { now = s.Image() })
	return now, nil
}

func (a *adapter) backupObjects(ctx context.Context, _ admin.None) ([]admin.BackupObject, error) {
	now, err := a.currentImage(ctx)
	if err != nil {
		return nil, err
	}
	return catalog.Export(now.State())
}

func (a *adapter) backupDefine(ctx context.Context, d admin.BackupDefinitions) (out admin.BackupDefined, _ error) {
	objects, err := catalog.Unpack(d.Packed)
	if err != nil {
		return out, admin.Errorf(admin.CodeBadRequest, "%v", err)
	}
	sessions, err := a.n.Sessions()
	if err != nil {
		return out, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	o := check.Options{
		Node: sessions.DeclareNode(), MapNodes: d.MapNodes, Memory: max(a.n.Alarms.MemoryLimit(), definitions.LeastMemory),
		MaxQueues: a.cfg.Config.Replication.MaxQueues(),
	}
	for attempt := 1; ; attempt++ {
		now, err := a.currentImage(ctx)
		if err != nil {
			return out, err
		}
		absent := objects
		if !d.DryRun {
			if absent, out.Kept, err = catalog.StillAbsent(objects, now.State(), d.MapNodes, d.OverDefaults); err != nil {
				return out, accessRefusal(err)
			}
		}
		r, err := a.checkRestore(ctx, absent, now, o)
		if err != nil {
			return out, accessRefusal(err)
		}
		if d.Survey {
			queues, err := check.QueuesAfter(r, now, d.VHosts, d.Queue, ctx.Err)
			if err != nil {
				return out, accessRefusal(err)
			}
			check.NoteShortQueues(&r, queues)
			out.Limited, out.Moving = limitedQueues(queues), movingQueues(queues)
		}
		if len(d.Senders) > 0 {
			after, err := check.StateAfter(r, now, ctx.Err)
			if err != nil {
				return out, accessRefusal(err)
			}
			out.Targets = newWays(after).targets(d.Senders)
		}
		if d.Origins != nil {
			origins, err := catalog.Unpack(d.Origins)
			if err != nil {
				return out, admin.Errorf(admin.CodeBadRequest, "%v", err)
			}
			if out.Reached, err = a.reached(ctx, origins, r, now); err != nil {
				return out, accessRefusal(err)
			}
		}
		out.Report, out.Refused = r.Report, r.Refused
		if d.DryRun {
			return out, nil
		}
		err = a.execute(ctx, r.Commands)
		var refused *state.Error
		switch {
		case err == nil:
			out.Report.Imported = true
			return out, nil
		case !errors.As(err, &refused):
			return out, admin.Errorf(admin.CodeUnavailable, "%v", err)
		case attempt == importAttempts: // before that, somebody may have changed what it was checked against
			return out, accessRefusal(fmt.Errorf("no definition was restored: %w", err))
		}
	}
}
