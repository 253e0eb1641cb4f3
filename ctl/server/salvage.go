package server

import (
	"context"
	"errors"

	"warren/ctl/admin"
	"warren/dataplane/broker/queues/messageadmin/quarantine"
	"warren/dataplane/mirror"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// listSalvage lists the sets of messages that this node has quarantined, which means that it keeps them on disk outside their queues. A
// node does so when a copy of a queue has to give messages up, for example after the queue has continued from a shorter copy. "rabbitmqctl
// salvage" lists the sets and publishes them again. A set is Owed if the node returns it to its queue automatically.
func (a replicaAdmin) listSalvage(context.Context, admin.None) (out []admin.QuarantineSet, _ error) {
	sets, err := a.n.Salvage.Sets()
	for _, s := range sets {
		set := admin.QuarantineSet{
			Name: s.Name, VHost: s.VHost, Queue: s.Label.Name, ID: uint64(s.Queue), Time: s.When.Unix(), Reason: s.Why,
			Messages: s.Messages, Bytes: s.Bytes, Published: s.Published, Path: s.Path, Owed: a.n.Salvage.IsAutoGivenBack(&s),
		}
		set.OfDeletedQueue = s.Why == mirror.WhyDeleted
		if set.OfDeletedQueue {
			a.n.View(func(st *state.State) { set.AccountedFor = st.IsAccountedFor(set.ID) })
		}
		if set.AccountedFor {
			set.Reason += "; its messages had been consumed, or are kept elsewhere"
		}
		if !s.HasNote {
			set.Reason = "not recorded; the queue may still have these messages"
		}
		out = append(out, set)
	}
	return out, manualActionError(err)
}

// salvage publishes the messages of one quarantined set again.
func (a replicaAdmin) salvage(ctx context.Context, s admin.SalvageRequest) (admin.SalvageResult, error) {
	done, err := a.n.Salvage.Publish(ctx, quarantine.Request{
		Set: s.Set, VHost: s.VHost, Queue: s.Queue, Exchange: s.Exchange, RoutingKey: s.RoutingKey, Restart: s.Restart, Keep: s.Keep,
		AllowOverflow: s.AllowOverflow,
	})
	out := admin.SalvageResult{Published: done.Published, Before: done.Before, Kept: done.Kept, Damage: done.Damage, Target: done.Target}
	switch {
	case errors.Is(err, backingqueue.ErrNotFound):
		return out, admin.Errorf(admin.CodeNotFound, "nothing is quarantined as '%s' on this node", s.Set)
	case errors.Is(err, backingqueue.ErrOpen):
		return out, admin.Errorf(admin.CodeInUse, "'%s' is being published by another command", s.Set)
	}
	return out, manualActionError(err)
}
