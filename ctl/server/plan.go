package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/queues/harm"
	"warren/metadata/base/bounds"
	"warren/metadata/state"
)

// This file is the shell around harm.Effects. It tries an operator's change on a copy of the metadata, has the effects worked out, refuses
// or makes the change as the request's admin.Review says, and writes the losses to the log and the history.

const (
	// countTimeout keeps a master that does not answer from holding up a change. Its queues count as holding any number of messages.
	countTimeout = 3 * time.Second
	// mostLossEvents is how many events of the history the losses of one change get. The log has all of them.
	mostLossEvents = 20
	// replayMargin is how long before a change the replay of its dropped messages starts, since a master's time may differ a little from this node's.
	replayMargin = time.Second
)

// carryOut calls do, which has the effect of cmd on the metadata, unless the request is a dry run or has not accepted the losses.
func (a *adapter) carryOut(ctx context.Context, cmd state.Command, do func() error) error {
	effects, proceed, err := a.review(ctx, cmd)
	if !proceed {
		return err
	}
	began := a.n.Now()
	err = do()
	a.report(ctx, began, describeChange(cmd), effects, err)
	return err
}

// review returns the effects of committing the commands atomically, and decides whether to proceed. A plan that fails stops only a dry run
// or a guarded request. Any other request proceeds, and so gets either its proper refusal or a warning that nothing was checked.
func (a *adapter) review(ctx context.Context, cmds ...state.Command) (effects []info.Effect, proceed bool, err error) {
	review, _ := admin.ReviewOf(ctx)
	if review.DryRun || slices.ContainsFunc(cmds, func(cmd state.Command) bool { return needsPlan(ctx, cmd) }) {
		var before, after *state.State
		switch before, after, err = a.try(ctx, cmds...); {
		case err == nil:
			effects = a.judge(ctx, before, after)
		case review.DryRun || review.Guarded:
			return nil, false, err
		default:
			effects = []info.Effect{{Kind: info.EffectNote, Detail: "the effects of the change could not be checked: " + err.Error()}}
		}
	}
	proceed, err = review.Admit(effects)
	return effects, proceed, err
}

// needsPlan reports whether a command that is really executed can have an effect that somebody is to learn of. New objects harm nothing, and
// rights matter only if the sender may lose its own. A deletion writes its messages to the log and the history by itself.
func needsPlan(ctx context.Context, cmd state.Command) bool {
	_, reviewed := admin.ReviewOf(ctx)
	switch c := cmd.(type) {
	case *state.SetPolicy, *state.ClearPolicy, *state.SetParameter, *state.ClearParameter, *state.UndeleteQueue, *state.UndeleteVhost:
		return true
	case *state.DeleteQueue, *state.DeleteExchange, *state.DeleteVhost, *state.Unbind:
		return reviewed
	case *state.PutUser:
		return isSender(ctx, c.User.Name)
	case *state.DeleteUser:
		return isSender(ctx, c.Name)
	case *state.SetUserTags:
		return isSender(ctx, c.Name)
	case *state.SetUserPassword:
		return isSender(ctx, c.Name)
	case *state.ClearPermission:
		return isSender(ctx, c.User)
	}
	return false
}

// isSender reports whether the request comes from the named user of this cluster.
func isSender(ctx context.Context, user string) bool {
	by := rights.FromContext(ctx)
	return by != nil && by.IsInternal() && by.User().Name == user
}

// try returns a copy of the metadata, and the metadata as they would be after the commands were committed atomically.
func (a *adapter) try(ctx context.Context, cmds ...state.Command) (before, after *state.State, err error) {
	if review, _ := admin.ReviewOf(ctx); review.DryRun {
		// An earlier change may have gone through another node. A node without a majority still answers from what it knows.
		waiting, cancel := withShareOfTime(ctx, countTimeout)
		defer cancel()
		_ = a.n.CatchUp(waiting)
	}
	if len(cmds) > 1 {
		all, err := state.NewImport(cmds)
		if err != nil {
			return nil, nil, err
		}
		cmds = []state.Command{all}
	}
	a.n.View(func(s *state.State) { before = s.Clone() })
	ctx, cancel := withShareOfTime(ctx, admin.MaxTimeout) // a slow pattern must leave time for the change itself
	defer cancel()
	after, err = state.Try(before, ctx.Err, cmds...)
	return before, after, err
}

// withShareOfTime returns a context that ends after limit, or after half of the request's remaining time.
func withShareOfTime(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if deadline, limited := ctx.Deadline(); limited {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// judge returns the effects of the change from before to after for the sender of the request.
func (a *adapter) judge(ctx context.Context, before, after *state.State) []info.Effect {
	wait := countTimeout
	if a.n.HoldsClients() { // load_definitions runs while the masters may still be starting, and must not wait for them
		wait = 0
	}
	counting, cancel := withShareOfTime(ctx, wait)
	defer cancel()
	effects := a.withAvailableUndo(a.n.Masters.Effects(counting, before, after), a.n.Now())
	if by := rights.FromContext(ctx); by != nil && by.IsInternal() {
		effects = harm.WithLockouts(effects, by.User().Name)
	}
	if review, _ := admin.ReviewOf(ctx); !review.DryRun { // the sender has named those users itself
		effects = slices.DeleteFunc(effects, func(e info.Effect) bool { return e.Kind == info.EffectRights })
	}
	return effects
}

// withAvailableUndo takes the ways to undo out of the effects that this node's configuration or the cluster's feature flags rule out. It gives
// each remaining replay its start. began must not be later than the change.
func (a *adapter) withAvailableUndo(effects []info.Effect, began time.Time) []info.Effect {
	var keepsRemoved bool
	a.n.View(func(s *state.State) {
		keepsRemoved = s.FeatureEnabled(state.FeatureRelease9) && a.cfg.Config.KeepRemovedBytes > 0
	})
	for i, e := range effects {
		replays := e.Undo == info.UndoReplay || e.Undo == info.UndoReplayExpired
		if a.n.DeletionRetention() == 0 || (replays && !keepsRemoved) {
			effects[i].Undo = ""
		} else if replays {
			effects[i].Since = began.Add(-replayMargin).UTC().Format(time.RFC3339)
		}
	}
	return effects
}

// report records the effects of a change that has ended with err, and hands them to the request's review if it has succeeded. A change that
// has got no answer may still be made, so its losses are recorded too.
func (a *adapter) report(ctx context.Context, began time.Time, change string, effects []info.Effect, err error) {
	if err == nil {
		review, _ := admin.ReviewOf(ctx)
		review.Effects = append(review.Effects, effects...)
		a.recordLossesAt(ctx, began, change, effects)
	} else if admin.CodeOf(refusal(err)) == admin.CodeUnavailable {
		a.recordLossesAt(ctx, began, change+" (not confirmed, so the change may not have been made)", effects)
	}
}

// recordLosses writes the losses of a change that has been made to the log and the history, with the change and its sender. The log also
// gets the policies that do not apply as their author may expect.
func (a *adapter) recordLosses(ctx context.Context, change string, effects []info.Effect) {
	a.recordLossesAt(ctx, a.n.Now(), change, effects)
}

// recordLossesAt is recordLosses with the time of the events. If that precedes the deletion of a virtual host, the users of a later virtual
// host of the same name do not see them.
func (a *adapter) recordLossesAt(ctx context.Context, at time.Time, change string, effects []info.Effect) {
	by, events := senderOf(ctx), 0
	for _, e := range effects {
		switch {
		case e.Kind == info.EffectTie:
			a.cfg.Log.Warn("two policies of equal priority match the same queue; the first by name applies", "vhost", e.VHost,
				"policy", e.Objects[0].Name, "reason", e.Detail)
		case e.Kind == info.EffectPassedOver:
			a.cfg.Log.Warn("policy does not apply to all queues that it matches", "vhost", e.VHost, "policy", e.Objects[0].Name, "reason", e.Detail)
		case e.Kind.IsLoss() && !a.isRecordedDeletion(e):
			a.cfg.Log.Warn("change causes a loss", "node", a.cfg.Node, "vhost", e.VHost, "kind", string(e.Kind), "reason", e.String(),
				"change", change, "by", by)
			events++
			if events <= mostLossEvents {
				a.addChangeEvent(at, e.VHost, onlyQueueOf(e), fmt.Sprintf("%s. Changed by %s: %s", e, by, change))
			}
		}
	}
}

// isRecordedDeletion reports whether an effect is about queues that are gone, whose deletion has recorded their exact number of messages.
func (a *adapter) isRecordedDeletion(e info.Effect) bool {
	if e.Kind != info.EffectDeletes || e.Messages() == 0 || (e.ObjectType != "queue" && e.ObjectType != "stream") || state.IsBuffer(e.Objects[0].Name) {
		return false
	}
	_, err := a.queue(e.VHost, e.Objects[0].Name)
	return err != nil
}

// onlyQueueOf returns the name of the queue that an effect is about, or the empty string if there are several or none.
func onlyQueueOf(e info.Effect) string {
	if len(e.Objects) == 1 && (e.ObjectType == "queue" || e.ObjectType == "stream") {
		return e.Objects[0].Name
	}
	return ""
}

// recordAlteration writes an alteration that has been made to the log and the history, with the settings that have changed, and its losses.
func (a *adapter) recordAlteration(ctx context.Context, vhost string, plan info.AlterationPlan) {
	if !plan.Changes {
		return
	}
	var changes []string
	for _, s := range plan.Settings {
		if s.Before != s.After {
			changes = append(changes, fmt.Sprintf("%s from %s to %s", s.Name, cmp.Or(s.Before, "none"), cmp.Or(s.After, "none")))
		}
	}
	what := strings.Join(changes, ", ")
	switch {
	case what == "" && plan.FormerDeclarations == 0:
		what = "its former declarations have ended"
	case what == "":
		what = "arguments that change no effective setting"
	}
	a.cfg.Log.Info("queue altered", "node", a.cfg.Node, "vhost", vhost, "queue", plan.Queue, "change", what, "by", senderOf(ctx))
	a.addChangeEvent(a.n.Now(), vhost, plan.Queue, fmt.Sprintf("queue '%s' was altered by %s: %s", plan.Queue, senderOf(ctx), what))
	a.recordLosses(ctx, fmt.Sprintf("alter queue '%s': %s", plan.Queue, what), plan.Effects)
}

// addChangeEvent adds an event about an operator's change to the history. queue is empty unless the event is about one queue.
func (a *adapter) addChangeEvent(at time.Time, vhost, queue, text string) {
	a.addEvent(history.Event{Time: at.UnixMilli(), Kind: history.Change, VHost: vhost, Queue: queue, Node: a.cfg.Node, Text: text})
}

// senderOf names the user or the tool that has sent a request.
func senderOf(ctx context.Context) string {
	if rights.FromContext(ctx) == nil && admin.Actor(ctx) == "" {
		return "the node's configuration"
	}
	return removalActor(ctx).String()
}

// describeChange says what a command changes. It leaves out the value of a parameter, which may contain a password.
func describeChange(cmd state.Command) string {
	kind := map[bool]string{false: "policy", true: "operator policy"}
	switch c := cmd.(type) {
	case *state.SetPolicy:
		var keys []string
		for _, e := range c.Policy.Definition {
			keys = append(keys, e.Key+" "+e.Value)
		}
		return bounds.Clip(fmt.Sprintf("set %s '%s' for '%s' with priority %d to %s",
			kind[c.Operator], c.Policy.Name, c.Policy.Pattern, c.Policy.Priority, strings.Join(keys, ", ")), bounds.Name)
	case *state.ClearPolicy:
		return fmt.Sprintf("clear %s '%s'", kind[c.Operator], c.Name)
	case *state.SetParameter:
		return fmt.Sprintf("set %s '%s'", c.Component, c.Name)
	case *state.ClearParameter:
		return fmt.Sprintf("clear %s '%s'", c.Component, c.Name)
	case *state.DeleteQueue:
		return fmt.Sprintf("delete queue '%s'", c.Name)
	case *state.DeleteExchange:
		return fmt.Sprintf("delete exchange '%s'", c.Name)
	case *state.DeleteVhost:
		return fmt.Sprintf("delete vhost '%s'", c.Name)
	case *state.Unbind:
		return fmt.Sprintf("unbind %s '%s' from exchange '%s'", c.Binding.Kind, c.Binding.Destination, c.Binding.Source)
	case *state.UndeleteQueue:
		return fmt.Sprintf("undelete queue '%s'", c.Name)
	case *state.UndeleteVhost:
		return "undelete the vhost"
	}
	return "change users or permissions"
}
