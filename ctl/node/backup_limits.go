package node

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions/check"
	"warren/dataplane/broker/declare"
	"warren/dataplane/info"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// A policy of a backup also applies to the queues that the cluster has already, and no backup has their messages.

// checkRestore is check.Restore, but refuses the policies that would drop messages which are in the cluster now.
func (a *adapter) checkRestore(ctx context.Context, objects []catalog.Object, now *state.Image, o check.Options) (check.Result, error) {
	var withheld []admin.ImportLine
	for { // without one policy, another may apply
		r := check.Restore(catalog.Named(objects), now, a.cfg.Config.Quotas, o)
		harms, err := a.harmfulPolicies(ctx, r, objects, now)
		if err != nil || len(harms) == 0 {
			r.Report.Lines, r.Report.Refused = append(withheld, r.Report.Lines...), r.Report.Refused+len(withheld)
			return r, err
		}
		var kept []catalog.Object
		for i, object := range objects {
			if harms[i] == "" {
				kept = append(kept, object)
				continue
			}
			withheld = append(withheld, admin.ImportLine{
				Outcome: admin.ImportRefused, Subject: catalog.Describe(object), Reason: harms[i],
				Cure: "consume or move those messages, and restore again with --if-not-empty skip",
			})
		}
		objects = kept
	}
}

// harmfulPolicies says, by their places among the objects, what the new policies would do to messages in the cluster.
func (a *adapter) harmfulPolicies(ctx context.Context, r check.Result, objects []catalog.Object, now *state.Image) (map[int]string, error) {
	policies := map[[3]string]int{}
	for i, o := range objects {
		if o.Kind == catalog.Policy || o.Kind == catalog.OperatorPolicy {
			policies[[3]string{o.Kind, o.VHost, o.Name}] = i
		}
	}
	existing := now.State()
	if len(policies) == 0 || len(existing.Queues()) == 0 {
		return nil, nil
	}
	queues, err := check.QueuesAfter(r, now, nil, "", ctx.Err)
	if err != nil {
		return nil, err
	}
	before := map[uint64]queue.Settings{}
	queues = slices.DeleteFunc(queues, func(q *state.Queue) bool {
		was, exists := existing.QueueByID(q.ID)
		if exists {
			before[q.ID] = settingsOf(was)
		}
		return !exists || before[q.ID] == settingsOf(q)
	})
	harms := map[int]string{}
	_, err = a.n.Masters.Figures(ctx, queues, func(q *state.Queue, figures info.Figures) error {
		harm := harmOf(before[q.ID], settingsOf(q), figures)
		for kind, name := range map[string]string{catalog.Policy: q.Policy, catalog.OperatorPolicy: q.OperatorPolicy} {
			if i, isNew := policies[[3]string{kind, q.Vhost, name}]; isNew && harm != "" {
				harms[i] = fmt.Sprintf("%s of queue %q, which is in the cluster already", harm, q.Name)
			}
		}
		return nil
	})
	return harms, err
}

func settingsOf(q *state.Queue) queue.Settings {
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	return declare.SettingsOf(q, args).Settings
}

// harmOf says how a change of settings would cost a queue messages; "" if it would not. A queue that does not answer
// may have any number, and what consumers hold may come back. A TTL holds only for what is published later.
func harmOf(before, after queue.Settings, f info.Figures) string {
	drops := after.Overflow == queue.DropHead
	exceeds := func(was, now queue.Limit, amount uint64) bool {
		return now.Set && now != was && (!f.Known || amount > uint64(now.Value))
	}
	holds := !f.Known || f.Messages > 0
	switch {
	case drops && exceeds(before.MaxLength, after.MaxLength, f.Messages):
		return "its max-length would drop messages"
	case drops && exceeds(before.MaxBytes, after.MaxBytes, f.MessageBytes),
		exceeds(before.Retention.MaxBytes, after.Retention.MaxBytes, f.MessageBytes+admin.StreamOverhead*f.Messages):
		return "its max-length-bytes would drop messages"
	case holds && drops && before.Overflow != queue.DropHead && (after.MaxLength.Set || after.MaxBytes.Set):
		return "its overflow, drop-head, would drop messages"
	case f.MessagesUnacknowledged > 0 && after.DeliveryLimit.Set && after.DeliveryLimit != before.DeliveryLimit:
		return "its delivery-limit may drop unacknowledged messages"
	case holds && after.Retention.MaxAge.Set && after.Retention.MaxAge != before.Retention.MaxAge:
		return "its max-age may drop messages"
	case holds && after.Expires.Set && after.Expires != before.Expires:
		return "its expires would delete the messages"
	}
	return ""
}
