package server

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/queueadmin"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// alterationsAtOnce is how many queues of a pattern are altered at the same time, so that their changes share the writes of the metadata.
const alterationsAtOnce = 64

// alterationAdmin answers alter_queue, which changes the arguments, the type or the durability of existing queues in place. The tool first
// asks for a plan of each queue, with its refusals and warnings, and requests the alteration only if no plan has a refusal.
type alterationAdmin struct{ *adapter }

func (a alterationAdmin) handlers() []admin.Handler {
	return []admin.Handler{admin.HandleRows(admin.PlanAlterations, a.plan), admin.HandleChangingRows(admin.AlterQueues, a.alter)}
}

// plan gives row the plan for each chosen queue. An altered queue still accepts declarations with its former arguments until --finish, so
// the plans for --finish name the connections that would be refused from then on.
func (a alterationAdmin) plan(ctx context.Context, r admin.AlterRequest, row func(info.AlterationPlan) error) error {
	alteration, err := a.alterationOf(r)
	if err == nil {
		err = refusal(a.n.CatchUp(ctx)) // a queue or a policy may have been changed through another node
	}
	if err != nil {
		return err
	}
	queues, err := a.chosenQueues(r)
	if err != nil {
		return err
	}
	var declarers why.FormerDeclarers
	if r.Finish {
		nodes := a.prober.Members()
		declarers = why.FormerDeclarersOf(a.prober.Gather(ctx, nodes, admin.ReportFormerDeclarers), nodes)
	}
	began := a.n.Now()
	for i, plan := range a.n.Masters.PlanAlterations(ctx, queues, alteration) {
		q := queues[i]
		if len(plan.Refusals) > 0 && r.Matching != "" && a.wasDeleted(q) { // a queue that a pattern found has been deleted since
			continue
		}
		if r.Finish && plan.Changes {
			plan.Warnings = append(plan.Warnings, declarers.FinishWarnings(q, r.HideClients)...)
		}
		plan.Effects = a.withAvailableUndo(plan.Effects, began)
		if err := row(plan); err != nil {
			return err
		}
	}
	return nil
}

// alter alters the chosen queues, several at a time, and gives row the plan of each one when it has been carried out. It
// checks each queue again, and stops at the first that is refused.
func (a alterationAdmin) alter(ctx context.Context, r admin.AlterRequest, row func(info.AlterationPlan) error) error {
	alteration, err := a.alterationOf(r)
	if err != nil {
		return err
	}
	queues, err := a.chosenQueues(r)
	if err != nil {
		return err
	}
	began := a.n.Now()
	var rows sync.Mutex
	group, stopped := errgroup.WithContext(ctx)
	group.SetLimit(alterationsAtOnce)
	for _, q := range queues {
		group.Go(func() error {
			if stopped.Err() != nil { // the alterations that are under way are completed, and no further one begins
				return nil
			}
			plan, err := a.n.Masters.Alter(ctx, q, alteration)
			// A change is also made if the master is too slow to apply it, which is an error.
			if now, gone := a.queue(q.Vhost, q.Name); len(plan.Refusals) == 0 && (err == nil || (gone == nil && now.Altered != q.Altered)) {
				a.recordAlteration(ctx, q.Vhost, plan)
			}
			if err == nil && len(plan.Refusals) > 0 {
				err = admin.Errorf(admin.CodeRefused, "queue '%s' was not altered: %s", q.Name, strings.Join(plan.Refusals, ". "))
			}
			if err != nil && r.Matching != "" && a.wasDeleted(q) { // the pattern matched a queue that has been deleted since
				return nil
			}
			if err != nil {
				return refusal(err)
			}
			rows.Lock()
			defer rows.Unlock()
			plan.Effects = a.withAvailableUndo(plan.Effects, began)
			return row(plan)
		})
	}
	return cmp.Or(group.Wait(), refusal(ctx.Err()))
}

func (a alterationAdmin) wasDeleted(q *state.Queue) bool {
	exists := false
	a.n.View(func(s *state.State) { _, exists = s.QueueByID(q.ID) })
	return !exists
}

func (a alterationAdmin) alterationOf(r admin.AlterRequest) (queueadmin.Alteration, error) {
	sessions, err := a.n.Sessions()
	if err != nil {
		return queueadmin.Alteration{}, refusal(err)
	}
	change := declare.Change{Set: field.TableOf(r.Set), Unset: r.Unset, Durable: r.Durable, Finish: r.Finish}
	return queueadmin.Alteration{Change: change, Accept: r.Accepted(), Types: sessions.DeclareNode().Types}, nil
}

// chosenQueues returns the named queue, or the queues that match the pattern and that an operator can alter.
func (a alterationAdmin) chosenQueues(r admin.AlterRequest) (queues []*state.Queue, _ error) {
	if r.Matching == "" {
		q, err := a.queue(r.VHost, r.Name)
		return []*state.Queue{q}, err
	}
	matches, err := queuePatterns("", r.Matching)
	if err != nil {
		return nil, err
	}
	a.n.View(func(s *state.State) {
		if _, exists := s.Vhost(r.VHost); !exists {
			err = noVhost(r.VHost)
		}
		queues = slices.Clone(s.VhostQueues(r.VHost))
	})
	return slices.DeleteFunc(queues, func(q *state.Queue) bool { return q.Exclusive || declare.BelongsToBroker(q.Name) || !matches(q) }), err
}
