package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/cluster/removals"
	"warren/metadata/state"
)

// deletedAdmin answers the requests about deleted queues and virtual hosts that are still kept. A deletion leaves a tombstone in the
// metadata, and can be undone until warren.keep_deleted has passed. A tombstone holds the deleted queues, and has Definitions if it can
// bring back a whole virtual host. To forget a deletion is to destroy what is kept.
type deletedAdmin struct{ *adapter }

func (a deletedAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleList(admin.ListDeleted, a.list),
		admin.HandleList(admin.AwaitKeptBuffers, a.awaitKeptBuffers),
		admin.HandleList(admin.ListKeptOnlyOn, a.keptOnlyOn),
		admin.HandleChangingQuery(admin.Undelete, a.undelete),
		admin.HandleChangingList(admin.ForgetDeleted, a.forget),
		admin.HandleQuery(admin.DeletionRetention, func(context.Context, admin.None) (time.Duration, error) { return a.n.DeletionRetention(), nil }),
	}
}

// deletion is a deleted queue in its tombstone, or with a nil queue the tombstone's virtual host.
type deletion struct {
	tombstone *state.Tombstone
	queue     *state.DeletedQueue
}

// visibleTombstones returns the tombstones that the sender of a request may see, the newest first.
func (a deletedAdmin) visibleTombstones(ctx context.Context) (all []*state.Tombstone) {
	a.n.View(func(s *state.State) { all = s.Tombstones() })
	slices.Reverse(all)
	user := rights.FromContext(ctx)
	if user == nil || user.Has(rights.Administrator) {
		return all
	}
	return slices.DeleteFunc(all, func(t *state.Tombstone) bool { return t.OfDeletedVhost() || !user.MayEnter(t.Vhost) })
}

func (a deletedAdmin) list(ctx context.Context, c admin.DeletedSelector) (rows []info.DeletedObject, _ error) {
	for _, t := range a.visibleTombstones(ctx) {
		if c.VHost != "" && c.VHost != t.Vhost {
			continue
		}
		if t.Definitions != nil {
			rows = append(rows, a.describeDeletion(deletion{tombstone: t}))
		}
		if t.Definitions != nil && c.VHost == "" {
			continue
		}
		for _, d := range t.Queues {
			// The internal queues of exchanges and of MQTT are not listed if they can return only with their virtual host.
			if !state.IsHoldingQueue(d.Queue.Name) || t.Definitions == nil {
				rows = append(rows, a.describeDeletion(deletion{t, d}))
			}
		}
	}
	return rows, nil
}

func (a deletedAdmin) keptOnlyOn(ctx context.Context, nodes []string) (rows []info.DeletedObject, _ error) {
	if err := a.n.CatchUp(ctx); err != nil { // a deletion may have gone through another node
		return nil, refusal(err)
	}
	for _, t := range a.visibleTombstones(ctx) {
		for _, d := range t.KeptOnlyOn(nodes) {
			rows = append(rows, a.describeDeletion(deletion{t, d}))
		}
	}
	return rows, nil
}

func (a deletedAdmin) describeDeletion(d deletion) info.DeletedObject {
	t, queues := d.tombstone, d.tombstone.Queues
	row := info.DeletedObject{
		ID: t.ID, Kind: info.DeletedVHost, VHost: t.Vhost, Name: t.Vhost, OfDeletedVHost: t.OfDeletedVhost(), DeletedBy: t.Deletion.User,
		Cause: cmp.Or(string(t.Deletion.Cause), info.CauseRequested),
	}
	a.n.View(func(s *state.State) {
		row.DeletedAt, row.KeptUntil = s.Calendar().Real(t.Deletion.At).Time().UTC(), s.Calendar().Real(t.Deletion.Until).Time().UTC()
	})
	if t.Deletion.IsUndated() { // it has just happened
		row.DeletedAt, row.DeletedBy = a.n.Now().UTC(), removals.Broker.Name
		row.KeptUntil = row.DeletedAt.Add(a.n.DeletionRetention())
	}
	if d.queue != nil {
		row.Kind, row.Name, queues = info.DeletedQueue, d.queue.Queue.Name, []*state.DeletedQueue{d.queue}
	}
	row.Queues = len(queues)
	row.Messages = returnable(t, queues)
	for _, q := range queues {
		if copies := len(q.Queue.LastSynchronised); row.Copies == nil || copies < *row.Copies {
			row.Copies = &copies
		}
	}
	return row
}

// counted reports whether the tombstone's counts are those of the queues. A virtual host's messages are counted only together.
func counted(t *state.Tombstone, queues []*state.DeletedQueue) bool {
	return t.Deletion.Counted && len(queues) == len(t.Queues)
}

// returnable returns how many messages can return with some queues of a tombstone, or nil if that is not known.
func returnable(t *state.Tombstone, queues []*state.DeletedQueue) *uint64 {
	hasCopy := func(d *state.DeletedQueue) bool { return len(d.Queue.Members) > 0 }
	lacksCompleteCopy := func(d *state.DeletedQueue) bool { return len(d.Queue.LastSynchronised) == 0 }
	switch {
	case !slices.ContainsFunc(queues, hasCopy):
		return new(uint64(0))
	case !counted(t, queues), t.Deletion.Messages > 0 && slices.ContainsFunc(queues, lacksCompleteCopy):
		return nil
	}
	return &t.Deletion.Messages
}

// chosen returns the deletions that a request names, the newest first, or an error if there are none.
func (a deletedAdmin) chosen(ctx context.Context, c admin.DeletedSelector) (found []deletion, _ error) {
	if err := a.n.CatchUp(ctx); err != nil { // the deletion may have gone through another node
		return nil, refusal(err)
	}
	for _, t := range a.visibleTombstones(ctx) {
		if t.Vhost != c.VHost || (c.ID != 0 && c.ID != t.ID) {
			continue
		}
		if c.Queue == "" && t.Definitions != nil {
			found = append(found, deletion{tombstone: t})
		}
		for _, d := range t.Queues {
			if d.Queue.Name == c.Queue {
				found = append(found, deletion{t, d})
			}
		}
	}
	if len(found) > 0 {
		return found, nil
	}
	what := fmt.Sprintf("queue '%s' in vhost '%s'", c.Queue, c.VHost)
	if c.Queue == "" {
		what = fmt.Sprintf("vhost '%s'", c.VHost)
	}
	if c.ID != 0 {
		what += fmt.Sprintf(" with the id %d", c.ID)
	}
	if a.n.DeletionRetention() == 0 {
		return nil, admin.Errorf(admin.CodeNotFound, "no deleted %s is kept, because warren.keep_deleted is 0", what)
	}
	return nil, admin.Errorf(admin.CodeNotFound, "no deleted %s is kept; 'rabbitmqctl list_deleted' shows what can be undeleted", what)
}

func (a deletedAdmin) undelete(ctx context.Context, c admin.DeletedSelector) (info.Undeletion, error) {
	if a.n.Sealed() {
		return info.Undeletion{}, admin.Errorf(admin.CodeRefused, "the cluster is sealed for a switch of sites; undelete afterwards")
	}
	review, _ := admin.ReviewOf(ctx)
	review.Guarded, ctx = true, admin.WithReview(ctx, review)
	var found []deletion
	var out info.Undeletion
	var absent time.Duration
	err := a.n.Masters.RepeatWhileOutdated(ctx, func() (err error) {
		if found, err = a.chosen(ctx, c); err != nil {
			return err
		}
		absent = a.n.Now().Sub(a.describeDeletion(found[0]).DeletedAt)
		out, err = a.undeleteOne(ctx, found[0])
		return err
	})
	if errors.Is(err, state.ErrExists) {
		return out, admin.Errorf(admin.CodeRefused, "vhost '%s' exists again. Delete the new one and then undelete with --id %d, or undelete "+
			"the old queues into it one by one; 'rabbitmqctl list_deleted --vhost' lists them", c.VHost, found[0].tombstone.ID)
	}
	if err != nil || review.DryRun {
		return out, refusal(err)
	}
	a.recordUndeletion(ctx, c, out)
	if len(found) > 1 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("this was the newest of %d deletions of that name; "+
			"'rabbitmqctl list_deleted' shows the others, and --id chooses one", len(found)))
	}
	out.AbsentSeconds = max(absent, 0).Seconds()
	found[0].noteMissing(&out)
	return out, nil
}

// recordUndeletion writes an undeletion to the log and the history.
func (a deletedAdmin) recordUndeletion(ctx context.Context, c admin.DeletedSelector, u info.Undeletion) {
	messages, what, queue := "an unknown number of messages", fmt.Sprintf("virtual host '%s'", c.VHost), ""
	if u.Messages != nil {
		messages = history.CountMessages(int(*u.Messages))
	}
	if c.Queue != "" {
		what, queue = fmt.Sprintf("queue '%s'", c.Queue), u.Name
	}
	text := fmt.Sprintf("%s was undeleted with %s by %s", what, messages, senderOf(ctx))
	if u.Renamed {
		text += fmt.Sprintf(", as '%s'", u.Name)
	}
	a.cfg.Log.Info("deletion undone", "node", a.cfg.Node, "vhost", c.VHost, "queue", queue, "change", text, "by", senderOf(ctx))
	a.addChangeEvent(a.n.Now(), c.VHost, queue, text)
}

// noteMissing adds to the outcome of an undeletion how many of the deleted messages have not returned.
func (d deletion) noteMissing(out *info.Undeletion) {
	t := d.tombstone
	queueIsUncounted := d.queue != nil && !counted(t, []*state.DeletedQueue{d.queue})
	if queueIsUncounted || !t.Deletion.Counted {
		return
	}
	out.Transient = &t.Deletion.Transient
	if out.Messages != nil {
		out.Missing = new(t.Deletion.Messages - min(*out.Messages, t.Deletion.Messages))
	}
}

func (a deletedAdmin) undeleteOne(ctx context.Context, d deletion) (out info.Undeletion, err error) {
	if d.queue == nil {
		err = a.carryOut(ctx, &state.UndeleteVhost{Tombstone: d.tombstone.ID}, func() (err error) {
			out, err = a.n.Masters.UndeleteVhost(ctx, d.tombstone)
			return err
		})
		return out, err
	}
	plan, err := a.n.Masters.PlanUndeletion(ctx, d.tombstone, d.queue)
	if err != nil {
		return info.Undeletion{}, err
	}
	if user := rights.FromContext(ctx); user != nil {
		sessions, err := a.n.Sessions()
		if err != nil {
			return info.Undeletion{}, err
		}
		if err := sessions.MayUndelete(user, d.queue, plan.After); err != nil {
			return info.Undeletion{}, admin.Errorf(admin.CodeDenied, "%v", err)
		}
	}
	err = a.carryOut(ctx, plan.Command, func() (err error) {
		out, err = a.n.Masters.UndeleteQueue(ctx, plan)
		return err
	})
	return out, err
}

func (a deletedAdmin) forget(ctx context.Context, c admin.DeletedSelector) (rows []info.DeletedObject, _ error) {
	found, err := a.chosen(ctx, c)
	if err != nil {
		return nil, err
	}
	cmd := &state.ForgetDeleted{Permanent: true}
	for _, d := range found {
		rows = append(rows, a.describeDeletion(d))
		if d.queue == nil {
			cmd.Tombstones = append(cmd.Tombstones, d.tombstone.ID)
		} else {
			cmd.Queues = append(cmd.Queues, d.queue.Queue.ID)
		}
	}
	if err := a.propose(ctx, cmd); err != nil {
		return nil, err
	}
	for _, row := range rows {
		if row.OfDeletedVHost { // the users of a new virtual host of that name would see the record
			continue
		}
		removal := removals.Removal{Kind: removals.Destroyed, VHost: c.VHost, Queue: c.Queue, By: removalActor(ctx)}
		removal.Incomplete = row.Messages == nil
		if row.Messages != nil {
			removal.Messages = *row.Messages
		}
		a.n.Removals.Record(removal)
	}
	if found[0].queue == nil {
		return rows, a.forgetRemovedOfVHost(ctx, c.VHost, found[0].tombstone.Deletion.At)
	}
	return rows, nil
}
