package analysis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/harm"
	"warren/dataplane/broker/queues/routing"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// A restored policy also applies to the queues that the cluster has already, whose messages are in no backup. This file tries the backup's
// policies on a copy of the metadata, and holds back those that would do harm: drop or endanger such messages.

// checkRestore calls check.Restore, but holds back the policies that would drop or endanger messages, and reports what the other policies
// change in the cluster.
func (c Cluster) checkRestore(ctx context.Context, objects []catalog.Object, now *state.Image) (check.Result, error) {
	var withheld []admin.ImportLine
	t := policyTrial{before: now.State()}
	for { // repeat, because holding back one policy may make another apply
		r := check.Restore(catalog.AsRestorables(objects), now, c.Quotas, c.Options)
		t.begin(objects)
		if len(t.policies) == 0 && len(withheld) == 0 || t.isEmpty() {
			return r, nil
		}
		if err := c.tryPolicies(ctx, &t, r); err != nil {
			return r, err
		}
		if len(t.harms) == 0 {
			changes := t.changes()
			named := min(len(changes), admin.MaxImportLines)
			r.Report.Lines = slices.Concat(withheld, r.Report.Lines, changes[:named])
			r.Report.OmittedLines += len(changes) - named
			r.Report.Refused += len(withheld)
			for _, line := range withheld {
				r.Refused = append(r.Refused, line.Subject)
			}
			return r, nil
		}
		var kept []catalog.Object
		for i, object := range objects {
			if t.harms[i] == "" {
				kept = append(kept, object)
				continue
			}
			withheld = append(withheld, admin.ImportLine{
				Outcome: admin.ImportRefused, Subject: catalog.Describe(object), Reason: t.harms[i],
				Remedy: "consume or move those messages, and restore again with --if-not-empty skip; " +
					"or set the policy yourself",
			})
		}
		objects = kept
	}
}

// policyTrial compares the metadata before and after a restore's objects are created.
type policyTrial struct {
	before, after *state.State
	// intended is the metadata with all policies of the backup, including those held back.
	intended *state.State
	// policies maps the kind, virtual host and name of each new policy to its index among the objects.
	policies map[[3]string]int
	// harms maps a policy's index to the reason why it is held back.
	harms map[int]string
}

// begin starts a trial of these objects: it indexes their policies, and forgets the harms of the last trial.
func (t *policyTrial) begin(objects []catalog.Object) {
	t.policies, t.harms = map[[3]string]int{}, map[int]string{}
	for i, o := range objects {
		if catalog.IsPolicy(o) {
			t.policies[[3]string{o.Kind, o.VHost, o.Name}] = i
		}
	}
}

// isEmpty reports whether the cluster has neither a queue nor a policy that could be displaced.
func (t *policyTrial) isEmpty() bool {
	hasPolicy := func(v *state.Vhost) bool { return len(t.before.Policies(v.Name, false)) > 0 }
	return len(t.before.Queues()) == 0 && !slices.ContainsFunc(t.before.Vhosts(), hasPolicy)
}

// tryPolicies finds the harms of the new policies: the losses among their effects, and the risks for messages that arrive or fail later.
// An idle queue, which has neither messages nor consumers, may lose its copies and routes.
func (c Cluster) tryPolicies(ctx context.Context, t *policyTrial, r check.Result) (err error) {
	if t.after, err = stateAfter(ctx, t.before, r); err != nil {
		return err
	}
	if t.intended == nil { // the first trial still has all policies
		t.intended = t.after
	}
	var changed []*state.Queue
	diff := state.Compare(t.before, t.after)
	for _, d := range diff.Queues {
		if d.Before != nil && !slices.Equal(d.Before.Effective, d.After.Effective) {
			changed = append(changed, d.Before)
		}
	}
	waiting, err := c.waitingMessages(ctx, t.before)
	if err != nil {
		return err
	}
	for _, d := range diff.Exchanges {
		if d.Before == nil || waiting[d.After.Vhost] == "" {
			continue
		}
		had, named := routing.AlternateOf(d.Before)
		has, _ := routing.AlternateOf(d.After)
		if i, isNew := t.policies[[3]string{catalog.Policy, d.After.Vhost, d.After.Policy}]; isNew && named && has != had {
			t.harms[i] = fmt.Sprintf("it would change the alternate exchange of exchange %q, %s", d.After.Name, mayReachClause(waiting[d.After.Vhost]))
		}
	}
	idle := map[[2]string]bool{}
	_, err = c.Figures(ctx, changed, func(was *state.Queue, f info.Figures) error {
		q, _ := t.after.QueueByID(was.ID)
		inUse := harm.MayHoldMessages(was, f) || f.Consumers > 0
		idle[[2]string{q.Vhost, q.Name}] = !inUse && waiting[q.Vhost] == ""
		if how := laterRisk(was, q, !f.Known); how != "" && inUse {
			t.recordHarm(was, q, fmt.Sprintf("%s of queue %q, which is in the cluster already", how, q.Name))
		} else if how := laterRisk(was, q, true); how != "" && waiting[q.Vhost] != "" {
			t.recordHarm(was, q, fmt.Sprintf("%s of queue %q, %s", how, q.Name, mayReachClause(waiting[q.Vhost])))
		}
		return nil
	})
	for _, e := range c.Effects(ctx, t.before, t.after) {
		e.Objects = slices.DeleteFunc(e.Objects, func(o info.AffectedObject) bool {
			return e.ObjectType != "exchange" && idle[[2]string{e.VHost, o.Name}]
		})
		removes := e.Kind.IsLoss() || e.Kind == info.EffectDeadLetters // a restore must not move the cluster's messages unasked
		for p, i := range t.policies {
			if removes && len(e.Objects) > 0 && harm.IsCausedBy(e, p[1], p[2], p[0] == catalog.OperatorPolicy) {
				t.harms[i] = e.Predicted()
			}
		}
	}
	if len(t.harms) == 0 && t.intended != t.after { // the two differ once a policy is held back
		t.findFallbackHarms()
	}
	return err
}

// laterRisk names a change of a queue's settings that removes no message at once, and so is no loss for an operator who asks for it. A restore
// must not make such a change unasked. With arriving, any number of further messages may reach the queue.
func laterRisk(was, q *state.Queue, arriving bool) string {
	keys := harm.StricterLimits(was, q)
	if !arriving { // the effects have the present messages beyond these limits, and a new time to live applies only to later messages
		keys = slices.DeleteFunc(keys, func(key string) bool { return strings.HasPrefix(key, "max-length") || key == "message-ttl" })
	}
	switch {
	case len(keys) > 0:
		return fmt.Sprintf("its %s may drop messages", keys[0])
	case harm.ChangesDeadLetters(declare.SettingsFromRecord(was).DeadLetters, declare.SettingsFromRecord(q).DeadLetters):
		return "it would change the dead-lettering"
	case !q.Type.ByMajority() && was.Mirrored() && !keepsMirrors(was.Effective.HA(), q.Effective.HA()):
		return "it would weaken the mirroring"
	}
	return ""
}

// keepsMirrors reports whether a mirrored queue stays mirrored, and keeps its nodes if the new policy lists nodes.
func keepsMirrors(had, has policy.HA) bool {
	leftOut := func(node string) bool { return !slices.Contains(has.Nodes, node) }
	return has.Mode != "" && (has.Mode != "nodes" || (had.Mode == "nodes" && !slices.ContainsFunc(had.Nodes, leftOut)))
}

// findFallbackHarms blames the policies that apply to a queue only because a milder one is held back.
func (t *policyTrial) findFallbackHarms() {
	for _, q := range t.after.Queues() {
		meant, exists := t.intended.Queue(q.Vhost, q.Name)
		if !exists {
			continue
		}
		if keys := harm.StricterLimits(meant, q); len(keys) > 0 {
			t.recordHarm(meant, q, fmt.Sprintf("its %s may drop messages of queue %q, in place of a policy that is held back", keys[0], q.Name))
		}
	}
}

// recordHarm records a harm for each new policy or operator policy that applies to q and did not apply to was.
func (t *policyTrial) recordHarm(was, q *state.Queue, how string) {
	for kind, names := range map[string][2]string{
		catalog.Policy: {was.Policy, q.Policy}, catalog.OperatorPolicy: {was.OperatorPolicy, q.OperatorPolicy},
	} {
		if i, isNew := t.policies[[3]string{kind, q.Vhost, names[1]}]; isNew && names[0] != names[1] {
			t.harms[i] = how
		}
	}
}

// changes has a line for each queue of the cluster that gets another policy, and for each exchange that loses its own.
func (t *policyTrial) changes() (lines []admin.ImportLine) {
	add := func(kind, name, vhost, policies string, was, now policy.Definition) {
		lines = append(lines, admin.ImportLine{
			Outcome: admin.ImportChanged, Subject: fmt.Sprintf("%s %q in vhost %q", kind, name, vhost),
			Reason: fmt.Sprintf("it is in the cluster already, and gets %s: %s", policies, difference(was, now)),
			Remedy: "clear_policy or clear_operator_policy takes that back",
		})
	}
	for _, was := range t.before.Queues() {
		q, exists := t.after.QueueByID(was.ID)
		if !exists {
			continue
		}
		got := slices.Concat(
			describePolicyChange(catalog.Policy, was.Policy, q.Policy),
			describePolicyChange(catalog.OperatorPolicy, was.OperatorPolicy, q.OperatorPolicy))
		if len(got) > 0 {
			add("queue", q.Name, q.Vhost, strings.Join(got, " and "), was.Effective, q.Effective)
		}
	}
	for _, v := range t.before.Vhosts() {
		for _, was := range t.before.Exchanges(v.Name) {
			if x, exists := t.after.Exchange(v.Name, was.Name); exists && was.Policy != "" && x.Policy != was.Policy {
				add("exchange", x.Name, v.Name, describePolicyChange(catalog.Policy, was.Policy, x.Policy)[0], was.Effective,
					x.Effective)
			}
		}
	}
	return lines
}

// describePolicyChange describes the change from the policy named was to the one named now. It returns nil if they are the same.
func describePolicyChange(kind, was, now string) []string {
	switch was {
	case now:
		return nil
	case "":
		return []string{fmt.Sprintf("%s %q", kind, now)}
	}
	return []string{fmt.Sprintf("%s %q in place of %q", kind, now, was)}
}

// difference lists the keys that change.
func difference(was, now policy.Definition) string {
	changes := map[string]string{}
	for _, e := range was {
		changes[e.Key] = e.Key + " is removed"
	}
	for _, e := range now {
		changes[e.Key] = e.Key + " becomes " + e.Value
		if value, _ := was.Raw(e.Key); value == e.Value {
			delete(changes, e.Key)
		}
	}
	if len(changes) == 0 {
		return "no key changes"
	}
	return strings.Join(slices.Sorted(maps.Values(changes)), ", ")
}
