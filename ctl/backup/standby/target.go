package standby

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/metadata/state"
)

// checkTarget checks that the target, the cluster that is to take over, is empty. It must have nothing that would override the definitions
// of the cut (the standby's backup), or mix with its messages.
func (p *promotion) checkTarget(ctx context.Context) error {
	info := p.target.Info()
	if info.ID == p.Primary.ID {
		return refuse("%s belongs to the primary; name a node of an empty cluster at the second site", info.Node)
	}
	if info.LoadsDefinitions {
		return refuse("%s has load_definitions, whose file would win over the primary's definitions; start an empty cluster without it", info.Node)
	}
	objects, err := p.target.Objects(ctx)
	if err != nil {
		return err
	}
	// An object shows that the target is in use, unless it is one of the cluster's defaults, or a user, permission, virtual host or global
	// parameter.
	used := func(o catalog.Object) bool {
		if o.Kind == catalog.Exchange && o.Name == state.EventExchange { // the event exchange comes from the configuration
			return false
		}
		isDefault := slices.ContainsFunc(info.Defaults, func(d catalog.Object) bool { return d.Kind == o.Kind && d.Name == o.Name })
		return !isDefault && !slices.Contains([]string{catalog.User, catalog.Permission, catalog.VHost, catalog.Global}, o.Kind)
	}
	if i := slices.IndexFunc(objects, used); i >= 0 {
		return refuse("the cluster of %s is not empty: it has %s. Name a new cluster, or back this one up and empty it",
			info.Node, catalog.Describe(objects[i]))
	}
	if len(info.Unfinished) > 0 {
		return refuse("the cluster of %s is not empty: it has an unfinished restore. Name a new cluster, or empty this one", info.Node)
	}
	return checkSeal(p.target, p.ID)
}

// checkAlarms refuses a target that accepts no messages, because the clients of both sites would wait until its alarm has ended.
func (p *promotion) checkAlarms(ctx context.Context) error {
	alarms, err := p.alarms(ctx)
	if err != nil {
		return err
	}
	return p.requireForce(alarms, "Nothing was changed; make room there, and run the command again")
}

// alarms has a sentence for each alarm of the target.
func (p *promotion) alarms(ctx context.Context) (all []string, _ error) {
	var status admin.Cluster
	err := p.target.Ask(ctx, func(ctx context.Context, n admin.Node) (err error) {
		status, err = admin.ClusterStatus.Ask(ctx, n, admin.None{})
		return err
	})
	for _, a := range status.Alarms {
		all = append(all, "the new cluster takes no messages: "+a.Text)
	}
	return all, err
}

// clearUsers deletes the target's users that the cut has too, so that the restore gives them the cut's passwords and rights. It also
// deletes a guest with the default password if the cut has no such user.
func (p *promotion) clearUsers(ctx context.Context) error {
	b, _, err := p.dir.Load(p.Takeover.Cut.Backup)
	if err != nil {
		return err
	}
	wanted, err := catalog.Unpack(b.Catalog)
	if err != nil {
		return err
	}
	present, err := p.target.Objects(ctx)
	if err != nil {
		return err
	}
	for _, o := range present {
		same := func(w catalog.Object) bool { return w.Kind == o.Kind && w.Name == o.Name }
		if o.Kind != catalog.User || !slices.ContainsFunc(wanted, same) && !catalog.KeepsDefaultUser(wanted, []catalog.Object{o}) {
			continue
		}
		err := p.target.Ask(ctx, func(ctx context.Context, n admin.Node) error {
			return admin.DeleteUser.Do(ctx, n, admin.ObjectName{Name: o.Name})
		})
		if err != nil && admin.CodeOf(err) != admin.CodeNoSuchUser {
			return fmt.Errorf("remove %s: %w", catalog.Describe(o), err)
		}
	}
	return nil
}

// restoreOptions are the options for restoring a cut into the sealed target.
func (p *promotion) restoreOptions(cut *Cut) backup.RestoreOptions {
	o := p.o.Restore
	o.Dial, o.ID, o.MapNodes = p.target.Dial, cut.Backup, p.MapNodes
	o.OnObstacle, o.Sealed = p.warn, true
	o.StartShovels, o.RestoreRights = true, true // the target replaces the primary, and is to have all that the primary has
	return o
}

// dryRunRestore makes a dry run of the restore, to find out what the target would refuse while the primary still serves.
func (p *promotion) dryRunRestore(ctx context.Context, cut *Cut) error {
	o := p.restoreOptions(cut)
	o.DryRun, o.Report = true, nil
	o.SkipVerify = p.o.Force && !p.o.DryRun // the clients may be waiting, and damage would not stop a forced take-over
	r, err := backup.Restore(ctx, p.dir, o)
	if err != nil {
		return err
	}
	if len(r.NoRoom) > 0 { // the restore would never end, so --force cannot override this
		return refuse("%s\nNothing was changed; enlarge the disks, or lower the limit with rabbitmqctl set_disk_free_limit", lines(r.NoRoom))
	}
	if o.SkipVerify {
		return p.requireForce(r.Overflows, "")
	}
	faults := slices.Concat(notRestored(r), r.Overflows)
	if r.TooFewCopies {
		faults = append(faults, "the new cluster has too few nodes, so queues would refuse publishes: "+admin.RemedyTooFewCopies)
	}
	if err := checkFiles(p.dir, cut.Backup); err != nil {
		p.say("Warning: the take-over would lack messages: %v", err)
		faults = append(faults, err.Error())
	}
	return p.requireForce(faults, "Nothing was changed; --force switches without that")
}

// notRestored lists what the cut contains but the target does not get. It leaves out the messages that the cut never had (NotInBackup), and
// those that were restored and passed on but reached no queue (Unrouted).
func notRestored(r *backup.RestoreResult) []string {
	return slices.DeleteFunc(slices.Concat(r.Losses, r.Failures), func(text string) bool {
		return slices.Contains(r.NotInBackup, text) || slices.Contains(r.Unrouted, text)
	})
}

// reread returns a RestoreOptions.Reread that fetches a damaged block's messages from the sealed primary. Its first failure calls stop,
// which ends the restore, because every other queue would wait for the same failure.
func (p *promotion) reread(stop func(error)) func(context.Context, *archive.Queue, archive.Block) ([]byte, error) {
	return func(ctx context.Context, q *archive.Queue, b archive.Block) ([]byte, error) {
		p.warn(fmt.Sprintf("the data file %s is damaged or missing; reading its messages from the primary again", b.File))
		data, err := p.primary.Reread(ctx, q, b)
		if err != nil {
			stop(fmt.Errorf("the data file %s is damaged or missing, and the primary has not sent the messages of %s again: %w", b.File, q.Name, err))
		}
		return data, err
	}
}

// restoreCut restores the cut. The result is stored while the target still has the restore's record, so a repeat never begins anew.
func (p *promotion) restoreCut(ctx context.Context) error {
	t, begun := p.Takeover, len(p.target.Info().Unfinished) > 0
	if t.Restored && !begun {
		return nil
	}
	if err := sealAndWait(ctx, p.target, p.seal(state.SealFilling)); err != nil {
		return err
	}
	if !begun {
		if err := p.clearUsers(ctx); err != nil {
			return err
		}
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	o := p.restoreOptions(t.Cut)
	if !t.Forced {
		o.Reread = p.reread(stop)
		defer p.watchAlarms(ctx, &o.Meter, stop)()
	}
	o.Report = func(r *backup.RestoreResult) {
		if p.o.Restore.Report != nil {
			p.o.Restore.Report(r)
		}
		if len(r.Failures) > 0 || t.Restored {
			return
		}
		t.Restored, t.Losses, t.Drops = true, firstFew(notRestored(r)), firstFew(slices.Concat(r.Unrouted, r.Overflows))
		if err := p.save(); err != nil {
			stop(err)
		}
	}
	r, err := backup.Restore(ctx, p.dir, o)
	// If a forced take-over has both failures and losses, the restore is repeated with ForwardAnyway, which lets messages move on to other
	// queues although the restore is incomplete.
	if err == nil && p.o.Force && len(r.Failures) > 0 && len(notRestored(r)) > len(r.Failures) {
		o.ForwardAnyway = true // messages wait for a route that the target has refused
		r, err = backup.Restore(ctx, p.dir, o)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil && len(r.Failures) > 0:
		return refuse("%s", lines(r.Failures))
	}
	return err
}
