package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/configured"
	"warren/ctl/definitions/reconcile"
	"warren/ctl/monitor/redact"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/queues/queueadmin"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file answers "warren apply". Package reconcile plans the run, this file judges every phase before the first begins, and
// apply_phases.go carries the phases out.

// applyAdmin makes the cluster match files of definitions.
type applyAdmin struct{ *adapter }

func (a applyAdmin) handlers() []admin.Handler {
	return []admin.Handler{admin.HandleChangingQuery(admin.ApplyTopology, a.applyTopology)}
}

// applyRun is a plan with all that is needed to judge it and to carry it out.
type applyRun struct {
	*adapter
	*reconcile.Plan
	request admin.ApplyRequest
	options reconcile.Options
	// importEffects are the effects of the first phase, and removalEffects those of each step of the third. An alteration records its own.
	importEffects  []info.Effect
	removalEffects [][]info.Effect
}

func (a applyAdmin) applyTopology(ctx context.Context, request admin.ApplyRequest) (admin.ApplyReport, error) {
	file, options, err := a.readRequest(ctx, request)
	if err != nil {
		return admin.ApplyReport{}, err
	}
	run := &applyRun{adapter: a.adapter, request: request, options: options}
	for attempt := 1; ; attempt++ {
		if err := run.prepareAndRecount(ctx, file); err != nil {
			return admin.ApplyReport{}, unavailable("nothing was changed", err)
		}
		if request.File.DryRun || run.Report.Outcome == admin.ApplyRefused {
			return hideSecrets(run.Report), nil
		}
		err := a.proposeAtomically(ctx, run.Import)
		_, isRefusal := errors.AsType[*state.Error](err)
		if isRefusal && attempt < importAttempts { // the metadata have changed since the plan was made
			continue
		}
		if isRefusal {
			return admin.ApplyReport{}, unavailable("nothing was changed", err)
		}
		if err == nil {
			err = run.finish(ctx)
		}
		if err != nil {
			return admin.ApplyReport{}, unavailable("the file may be applied only in part, and applying it again finishes the run", err)
		}
		return hideSecrets(run.Report), nil
	}
}

// unavailable returns the error of a run that could not go on. outcome says in which state the run has left the cluster.
func unavailable(outcome string, cause error) error {
	return admin.Errorf(admin.CodeUnavailable, "%s: %s", outcome, redact.Text(cause.Error()))
}

// readRequest parses the request's file, and returns the options for its plan.
func (a applyAdmin) readRequest(ctx context.Context, r admin.ApplyRequest) (file *reconcile.File, _ reconcile.Options, _ error) {
	sessions, err := a.n.Sessions()
	if err != nil {
		return nil, reconcile.Options{}, refusal(err)
	}
	memory := max(a.n.Alarms.MemoryLimit(), definitions.MinImportMemory)
	text, err := r.File.Text()
	if err == nil {
		err = errors.Join(reconcile.CheckOwner(r.Owner), definitions.CheckSize(text, memory))
	}
	if err == nil {
		file, err = reconcile.Read(text, r.File.VHost)
	}
	if err != nil {
		return nil, reconcile.Options{}, admin.Errorf(admin.CodeBadRequest, "%v", err)
	}
	return file, reconcile.Options{Owner: r.Owner, Prune: r.Prune, Check: check.Options{
		Node: sessions.DeclareNode(), Hash: configured.Hasher(a.cfg.Config), Defaults: configured.Defaults(a.cfg.Config),
		KeepProtected: rights.FromContext(ctx) != nil, MapNodes: r.File.MapNodes, VHost: r.File.VHost, Memory: memory, Interrupted: ctx.Err,
		RefuseLoops: true,
	}}, nil
}

// prepareAndRecount calls prepare, and repeats that for a moment while the run is refused for messages that could not be counted. A master
// that is starting or moving has no figures, and neither has a queue that another run has just deleted.
func (r *applyRun) prepareAndRecount(ctx context.Context, file *reconcile.File) error {
	isUncounted := func(e info.Effect) bool { return e.Messages() == info.UnknownMessages }
	deadline := time.Now().Add(countTimeout)
	for pause := 50 * time.Millisecond; ; pause *= 2 {
		err := r.prepare(ctx, file)
		if err != nil || !slices.ContainsFunc(r.request.Accept.Unaccepted(r.Report.Effects), isUncounted) {
			return err
		}
		if time.Until(deadline) < pause || !retry.Sleep(ctx, pause) {
			return nil
		}
	}
}

// prepare makes and judges a plan from the present metadata, and sets the report's outcome to that of a dry run. A dry run catches up with
// the metadata too, because a node that is cut off must not report that nothing differs.
func (r *applyRun) prepare(ctx context.Context, file *reconcile.File) (err error) {
	if err := r.n.CatchUp(ctx); err != nil {
		return err
	}
	var before *state.State
	r.n.View(func(s *state.State) { before = s.Clone() })
	if r.Plan, err = reconcile.Make(file, before, r.options); err != nil {
		return err
	}
	r.importEffects, r.removalEffects = nil, nil
	if r.Report.Differs() && !r.IsRefused() {
		err = r.judgePhases(ctx, before)
	}
	if refused, ok := errors.AsType[*state.Error](err); ok { // such as a policy whose pattern takes too long for a name
		r.AddLines(admin.ImportLine{Outcome: admin.ImportRefused, Subject: "the file", Reason: refused.Error()})
	} else if err != nil {
		return err
	}
	r.Report.Accept = info.AcceptanceOf(r.request.Accept.Unaccepted(r.Report.Effects)).String()
	switch {
	case r.IsRefused() || r.Report.Accept != "":
		r.Report.Outcome = admin.ApplyRefused
	case r.Report.Differs():
		r.Report.Outcome = admin.ApplyDrift
	default:
		r.Report.Outcome = admin.ApplyUnchanged
	}
	return nil
}

// judgePhases adds the effects of each phase to the report. Each phase is compared with the state that its predecessor leaves, because a
// limit that holds only between two phases drops messages too.
func (r *applyRun) judgePhases(ctx context.Context, s *state.State) error {
	// advance moves s on to the next state, and returns the effects of that step.
	advance := func(after *state.State) []info.Effect {
		effects := r.judge(ctx, s, after)
		r.Report.Effects, s = append(r.Report.Effects, effects...), after
		return effects
	}
	first, err := state.NewImport(r.Import)
	if err != nil {
		return err
	}
	after, err := state.Try(s, ctx.Err, first)
	if err != nil {
		return err
	}
	r.importEffects = advance(after)
	advance(r.tryAlterations(ctx, s))
	r.refuseDeletionsWhileMigrating(s)
	for _, step := range r.Removals {
		if after, err = state.Try(s, ctx.Err, step...); err != nil {
			return err
		}
		r.removalEffects = append(r.removalEffects, advance(after))
	}
	return ctx.Err()
}

// tryAlterations returns the state after the second phase, and adds a refusal for each queue that cannot be altered at present.
func (r *applyRun) tryAlterations(ctx context.Context, before *state.State) (after *state.State) {
	after = before.Clone()
	var refusals []admin.ImportLine
	for _, a := range r.Alterations {
		q, _ := after.QueueByID(a.Queue.ID) // the first phase deletes no queue
		command, err := r.n.Masters.DraftAlteration(after, q, r.alterationOf(a))
		if command != nil {
			err = after.TryInPlace(ctx.Err, command)
		}
		if err != nil {
			refusals = append(refusals, queueRefusal(q.Vhost, q.Name, "it cannot be altered: "+err.Error()))
		}
	}
	r.AddLines(refusals...)
	return after
}

func (r *applyRun) alterationOf(a reconcile.Alteration) queueadmin.Alteration {
	return queueadmin.Alteration{Change: a.Change, Types: r.options.Check.Node.Types, Accept: r.request.Accept}
}

// refuseDeletionsWhileMigrating refuses to prune the queues of a virtual host that is being adopted, because the old cluster may have
// messages and consumers of those queues that this cluster cannot count.
func (r *applyRun) refuseDeletionsWhileMigrating(s *state.State) {
	var refusals []admin.ImportLine
	for _, command := range slices.Concat(r.Removals...) {
		deletion, ok := command.(*state.DeleteQueue)
		if !ok {
			continue
		}
		if away, moving := protected.MessageLocation(s, deletion.Vhost); away || moving {
			refusals = append(refusals, queueRefusal(deletion.Vhost, deletion.Name,
				"it cannot be pruned while its virtual host is being migrated; see 'warren adopt status'"))
		}
	}
	r.AddLines(refusals...)
}

func queueRefusal(vhost, name, reason string) admin.ImportLine {
	return admin.ImportLine{Outcome: admin.ImportRefused, Subject: fmt.Sprintf("queue '%s' in vhost '%s'", name, vhost), Reason: reason}
}

// hideSecrets removes the passwords and tokens from the values and reasons of a report, which usually ends up in the log of a CI job.
func hideSecrets(r admin.ApplyReport) admin.ApplyReport {
	hideSecretValues(r.Changes)
	for i, l := range r.Lines {
		r.Lines[i].Reason = redact.Text(l.Reason)
	}
	return r
}

// hideSecretValues removes the passwords and tokens from the fields of changes, in place.
func hideSecretValues(changes []admin.ApplyChange) {
	hide := func(name, value string) string {
		if value != "" && redact.IsSecret(name) {
			return `"` + redact.Hidden + `"`
		}
		return redact.JSON(value)
	}
	for _, change := range changes {
		for i, f := range change.Fields {
			change.Fields[i].Before, change.Fields[i].After = hide(f.Name, f.Before), hide(f.Name, f.After)
		}
	}
}
