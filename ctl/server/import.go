package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/configured"
	"warren/ctl/definitions/export"
	"warren/ctl/definitions/reconcile"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/cluster/proposer"
	"warren/metadata/state"
)

// importAttempts is how often an import is checked and tried when concurrent changes of the metadata make it fail.
const importAttempts = 10

// definitionAdmin imports and exports definitions.
type definitionAdmin struct{ *adapter }

func (a definitionAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleRows(admin.ExportDefinitions, a.exportDefinitions),
		admin.HandleAction(admin.ImportDefinitions, a.importDefinitions),
		admin.HandleChangingQuery(admin.ApplyDefinitions, a.applyDefinitions),
	}
}

// applyDefinitions checks a whole file of definitions, and imports it atomically.
func (a definitionAdmin) applyDefinitions(ctx context.Context, f admin.DefinitionsFile) (admin.ImportReport, error) {
	text, err := f.Text()
	if err != nil {
		return admin.ImportReport{}, err
	}
	memory := max(a.n.Alarms.MemoryLimit(), definitions.MinImportMemory)
	if err := definitions.CheckSize(text, memory); err != nil {
		return admin.ImportReport{}, admin.Errorf(admin.CodeBadRequest, "%v", err)
	}
	all, err := definitions.Parse(text)
	if err != nil {
		return admin.ImportReport{}, admin.Errorf(admin.CodeBadJSON, "%v", err)
	}
	r, err := a.applyAndAwaitNodes(ctx, all, f.DryRun, check.Options{
		MapNodes: f.MapNodes, SkipRefused: f.SkipUnsupported, VHost: f.VHost, Memory: memory, Interrupted: ctx.Err, RefuseLoops: true,
	})
	if err == nil && f.DryRun && f.WithChanges {
		var now *state.State
		a.n.View(func(s *state.State) { now = s.Clone() })
		r.Report.Changes, r.Report.OmittedChanges = reconcile.DescribeImport(now, r.Commands)
		hideSecretValues(r.Report.Changes)
	}
	return r.Report, accessRefusal(err)
}

// applyAndAwaitNodes calls apply for an operator. It catches up with the metadata before, and waits for the other nodes afterwards. That is
// needed even for definitions that match the metadata and so produce no command: this node's view may be outdated, or an earlier attempt
// may not have reached every node yet.
func (a definitionAdmin) applyAndAwaitNodes(ctx context.Context, all []admin.Definition, dryRun bool, o check.Options) (check.Result, error) {
	if dryRun {
		return a.apply(ctx, all, true, o)
	}
	if err := a.n.CatchUp(ctx); err != nil {
		return check.Result{}, fmt.Errorf("nothing was imported: %w", err)
	}
	r, err := a.apply(ctx, all, false, o)
	if err != nil || !r.Report.Imported {
		return r, err
	}
	if err = a.n.AwaitRoutes(ctx); err == nil && slices.ContainsFunc(all, configured.SetsRights) {
		err = a.n.AwaitRevocations(ctx)
	}
	return r, err
}

// apply checks definitions and, unless some are refused, commits them atomically together with the commands in more. Refusals are in the
// result. An error means that the cluster could not make the change.
func (a definitionAdmin) apply(ctx context.Context, all []admin.Definition, dryRun bool, o check.Options, more ...state.Command) (check.Result, error) {
	sessions, err := a.n.Sessions()
	if err != nil {
		return check.Result{}, err
	}
	o.Node, o.Hash, o.Defaults = sessions.DeclareNode(), configured.Hasher(a.cfg.Config), configured.Defaults(a.cfg.Config)
	o.KeepProtected = rights.FromContext(ctx) != nil // a user of the HTTP API may not change protected users
	for attempt := 1; ; attempt++ {
		var now *state.State
		a.n.View(func(s *state.State) { now = s.Clone() })
		r := check.File(all, now, o)
		err := ctx.Err()
		if err == nil && o.Interrupted != nil {
			err = o.Interrupted()
		}
		if err != nil {
			return r, fmt.Errorf("nothing was imported: %w", err)
		}
		// NoRoom means that the file needs more memory than the node allows, so nothing of it is imported.
		if r.NoRoom || (r.Report.Refused > 0 && !o.SkipRefused) {
			return r, nil
		}
		effects, proceed, err := a.reviewImport(ctx, r.Commands, dryRun, o)
		r.Report.Effects = effects
		if proceed {
			err = a.proposeAtomically(ctx, append(r.Commands, more...))
			a.report(ctx, a.n.Now(), "import definitions", effects, err)
		} else if err == nil || admin.CodeOf(err) == admin.CodeUnaccepted {
			return r, err
		}
		var refused *state.Error
		switch {
		case err == nil:
			r.Report.Imported = true
			return r, a.grantCreator(ctx, now, r.Commands)
		case errors.As(err, &refused) && refused.Code != state.CodePattern && attempt < importAttempts:
			continue // the metadata have changed since the check
		case errors.As(err, new(*proposer.LaggingError)):
			return r, err
		case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
			return r, fmt.Errorf("the import may still be carried out, as a whole; repeating it does no harm: %w", err)
		}
		return r, fmt.Errorf("nothing was imported: %w", err)
	}
}

// reviewImport is review for the commands of an import. An adoption gets no plan, since it brings the old cluster's own definitions.
func (a definitionAdmin) reviewImport(ctx context.Context, cmds []state.Command, dryRun bool, o check.Options) ([]info.Effect, bool, error) {
	if len(cmds) == 0 || o.Adopted {
		return nil, !dryRun, nil
	}
	if dryRun {
		ctx = admin.WithReview(ctx, &admin.Review{DryRun: true})
	}
	effects, proceed, err := a.review(ctx, cmds...)
	// The lines of the import's report name the policies that are passed over, also for the queues that the import declares.
	return slices.DeleteFunc(effects, func(e info.Effect) bool { return e.Kind == info.EffectPassedOver }), proceed, err
}

// importDefinitions imports objects as if each were declared on its own. The first refusal is returned as the error.
func (a definitionAdmin) importDefinitions(ctx context.Context, all []admin.Definition) error {
	r, err := a.applyAndAwaitNodes(ctx, all, false, check.Options{SingleObjects: true})
	if err == nil {
		err = r.Fault
	}
	return accessRefusal(err)
}

// grantCreator gives a user of the HTTP API all permissions in the virtual hosts that the executed commands have created, unless the user
// already has permissions there. before lists the virtual hosts that existed earlier.
func (a definitionAdmin) grantCreator(ctx context.Context, before *state.State, executed []state.Command) error {
	by := rights.FromContext(ctx)
	// A user whose permissions are not in the metadata (not IsInternal) is not the cluster's user of the same name, and gets no grant.
	if by == nil || !by.IsInternal() {
		return nil
	}
	var grants []state.Command
	a.n.View(func(s *state.State) {
		for _, cmd := range executed {
			v, ok := cmd.(*state.PutVhost)
			if !ok {
				continue
			}
			if _, existed := before.Vhost(v.Name); existed {
				continue
			}
			all := state.Permission{User: by.User().Name, Vhost: v.Name, Configure: ".*", Write: ".*", Read: ".*"}
			if _, granted := s.Permission(all.User, all.Vhost); !granted {
				grants = append(grants, &state.SetPermission{Permission: all})
			}
		}
	})
	err := a.proposeAtomically(ctx, grants)
	for _, grant := range grants {
		a.audit("user "+by.User().Name, string(admin.SetPermissions), []any{"vhost", grant.(*state.SetPermission).Permission.Vhost}, err)
	}
	if err != nil {
		return fmt.Errorf("the virtual hosts were created, but user '%s' has no permissions in them: %w", by.User().Name, err)
	}
	return nil
}

func (a definitionAdmin) exportDefinitions(_ context.Context, _ admin.None, row func(admin.Definition) error) error {
	return export.Definitions(a.n.View, row)
}
