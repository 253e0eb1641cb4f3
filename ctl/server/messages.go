package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/server/internal/recorder"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/messageadmin"
	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// taskListTimeout limits the wait for another node's list of tasks.
const taskListTimeout = 3 * time.Second

// messageAdmin searches, moves, deletes and imports messages, for "warren messages" and the HTTP API. The node's Triage service does the
// work. A task is one move or deletion that runs in the background on a node. To park messages is to move them to a queue of their own, for
// example because consumers keep crashing on them.
type messageAdmin struct {
	*adapter
	recorder *recorder.Recorder
}

func (a messageAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleRows(admin.SearchMessages, a.search),
		admin.HandleChangingQuery(admin.StartMessageTask, a.start),
		admin.HandleRows(admin.SearchRemoved, a.search),
		admin.HandleChangingQuery(admin.StartReplay, a.start),
		admin.HandleChangingQuery(admin.ForgetRemoved, a.forget),
		admin.HandleQuery(admin.DescribeKept, func(ctx context.Context, r admin.RecentRemoval) (selection.Kept, error) {
			kept, err := a.n.Triage.Kept(ctx, r.VHost, r.Queue, r.Cause, r.Age, r.Messages)
			return kept, triageRefusal(err)
		}),
		// the HTTP route writes the audit log
		admin.HandleQuery(admin.MoveMessages, func(ctx context.Context, o selection.TaskRequest) (selection.Task, error) {
			t, err := a.n.Triage.Do(ctx, o, a.operator(ctx, o), admin.MaxMoveDuration)
			return t, triageRefusal(err)
		}),
		admin.HandleList(admin.MessageTasks, func(ctx context.Context, q admin.TaskQuery) ([]selection.Task, error) {
			return a.tasks(ctx, admin.MessageTasks, q)
		}),
		admin.HandleChangingList(admin.CancelMessageTasks, func(ctx context.Context, q admin.TaskQuery) ([]selection.Task, error) {
			return a.tasks(ctx, admin.CancelMessageTasks, q)
		}),
		admin.HandleChangingQuery(admin.ImportMessages, func(ctx context.Context, r selection.Import) (selection.ImportResult, error) {
			out, err := a.n.Triage.Import(ctx, r)
			return out, triageRefusal(err)
		}),
	}
}

// triageRefusal converts an error of the node's Triage, the service that searches, moves and deletes messages, into an error of the admin
// protocol.
func triageRefusal(err error) error {
	switch exception, refused := errors.AsType[*door.Error](err); {
	case refused && exception.Code == door.AccessRefused:
		return admin.Errorf(admin.CodeDenied, "%s", exception.Text)
	case errors.Is(err, messageadmin.ErrUnavailable):
		return admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	return refusal(err)
}

// search runs one step of a search in a queue. A body that is too large for one row follows in further rows.
func (a messageAdmin) search(ctx context.Context, s selection.Search, row func(admin.SearchResultPart) error) error {
	if s.Removed != nil && s.From.Began == 0 {
		if err := a.catchUpForRemoved(ctx); err != nil {
			return err
		}
	}
	found, err := a.n.Triage.Search(ctx, s)
	if err != nil {
		return triageRefusal(err)
	}
	var rest []byte // only the last message of a step can be larger than a row
	if n := len(found.Hits); n > 0 && s.Detail == selection.Contents {
		last := found.Hits[n-1].Content
		cut := min(len(last.Body), admin.BodyChunkBytes)
		last.Body, rest = last.Body[:cut], last.Body[cut:]
	}
	err = row(admin.SearchResultPart{Found: found})
	for piece := range slices.Chunk(rest, admin.BodyChunkBytes) {
		if err == nil {
			err = row(admin.SearchResultPart{More: piece})
		}
	}
	return err
}

// catchUpForRemoved precedes a command on removed messages. A node that is cut off from its cluster knows neither the newest orders to
// forget, nor whether its copies have missed removals.
func (a messageAdmin) catchUpForRemoved(ctx context.Context) error { return refusal(a.n.CatchUp(ctx)) }

func (a messageAdmin) forget(ctx context.Context, r selection.Forget) (selection.Forgotten, error) {
	if err := a.catchUpForRemoved(ctx); err != nil {
		return selection.Forgotten{}, err
	}
	out, err := a.n.Triage.Forget(ctx, r, a.operator(ctx, selection.TaskRequest{VHost: r.VHost, Queue: r.Queue, Login: r.Login}))
	return out, triageRefusal(err)
}

// forgetRemovedOfVHost completes the destruction of a virtual host; see messageadmin.Service.ForgetVHost.
func (a *adapter) forgetRemovedOfVHost(ctx context.Context, vhost string, until clock.Even) error {
	if err := a.n.Triage.ForgetVHost(ctx, vhost, until); err != nil {
		return admin.Errorf(admin.CodeUnavailable,
			"vhost '%s' is destroyed, but removed messages of its earlier queues may still be kept (%v); "+
				"'warren messages count --removed any --by queue' lists them, and 'warren messages forget' erases them", vhost, err)
	}
	return nil
}

// operator names who has ordered a task, and lets the task write to the cluster's history.
func (a messageAdmin) operator(ctx context.Context, o selection.TaskRequest) messageadmin.Operator {
	name := admin.Actor(ctx)
	if o.Login != "" {
		name = fmt.Sprintf("%.64s's %s", o.Login, name)
	}
	by := removalActor(ctx)
	by.Description = name
	deleted := func(r removals.Removal) {
		r.By = by
		a.n.Removals.Record(r)
	}
	return messageadmin.Operator{Name: name, Deleted: deleted, Record: func(text string) {
		a.recorder.Add(history.Event{Time: a.n.Now().UnixMilli(), Kind: history.Messages, VHost: o.VHost, Queue: o.Queue, Node: a.cfg.Node, Text: text})
	}}
}

// start begins a task in the background, and returns its status when it has ended, or else after a second.
func (a messageAdmin) start(ctx context.Context, o selection.TaskRequest) (selection.Task, error) {
	if o.Removed != nil {
		if err := a.catchUpForRemoved(ctx); err != nil {
			return selection.Task{}, err
		}
	}
	if o.DeclareTarget && o.Destination != nil && rights.FromContext(ctx) == nil {
		if err := a.prepareTarget(ctx, o.VHost, o.Queue, o.Destination.To); err != nil {
			return selection.Task{}, err
		}
	}
	t, err := a.n.Triage.Start(ctx, o, a.operator(ctx, o), time.Second)
	return t, triageRefusal(err)
}

// prepareTarget declares the queue for the parked messages of source, with as many copies as source, unless that queue exists. It refuses a
// target that expires, because no consumer keeps the target alive.
func (a messageAdmin) prepareTarget(ctx context.Context, vhost, source, target string) error {
	from, err := a.queue(vhost, source)
	if err != nil {
		return err
	}
	if _, missing := a.queue(vhost, target); missing != nil {
		if err := a.declareQueue(ctx, vhost, door.QueueDeclare{Name: target, Durable: true, Arguments: declare.ReplicationArguments(from)}); err != nil {
			return refusal(err)
		}
	}
	to, err := a.queue(vhost, target)
	if err == nil && declare.SettingsFromRecord(to).Expires.Set {
		return admin.Errorf(admin.CodeRefused, "queue '%s' would expire with the parked messages; set a policy of a higher priority "+
			"without the key expires for this name, and try again", target)
	}
	return err
}

func (a messageAdmin) declareQueue(ctx context.Context, vhost string, d door.QueueDeclare) error {
	sessions, err := a.n.Sessions()
	if err != nil {
		return err
	}
	cmd, err := sessions.QueueCommand(vhost, d, state.Owner{})
	if err == nil {
		_, err = a.n.Propose(ctx, cmd)
	}
	return err
}

// tasks lists or cancels the tasks that move, delete or replay messages, on all nodes that are up. A cancellation fails if a node that may
// have the task does not answer.
func (a messageAdmin) tasks(
	ctx context.Context, request admin.List[admin.TaskQuery, selection.Task], q admin.TaskQuery,
) (all []selection.Task, silence error) {
	cancels := request == admin.CancelMessageTasks
	if user := rights.FromContext(ctx); user != nil && !user.Has(rights.Administrator) {
		q.OnlyPresentQueue = true // the other nodes do not learn who asks
	}
	all = a.n.Triage.Tasks(ctx, messageadmin.Query{
		VHost: q.VHost, Queue: q.Queue, ID: q.ID, Cancel: cancels, Wait: q.Wait, OnlyPresentQueue: q.OnlyPresentQueue,
	})
	// The other nodes are not asked if only this node's tasks are wanted, or if the task with the given ID is here.
	if q.Local || q.ID != "" && len(all) > 0 {
		return all, nil
	}
	_, missing := a.queue(q.VHost, q.Queue)
	ctx, cancel := context.WithTimeout(ctx, q.Wait+taskListTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	var nodes []*state.Node
	a.n.View(func(s *state.State) { nodes = s.Nodes() })
	q.Local = true
	for _, n := range nodes {
		if n.Name == a.cfg.Node || !n.Status.Up() {
			continue
		}
		asking.Go(func() {
			some, err := request.All(ctx, a.peer(n.Name), q)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, some...)
			if err != nil {
				silence = admin.Errorf(admin.CodeUnavailable, "%s does not answer, so its tasks may go on; try again", n.Name)
			}
		})
	}
	asking.Wait()
	slices.SortStableFunc(all, func(a, b selection.Task) int { return cmp.Compare(a.Began, b.Began) })
	if missing != nil && q.ID == "" && len(all) == 0 {
		return nil, missing
	}
	// A silent node does not matter if the task with the given ID was found, or if the request only lists a queue's tasks.
	if q.ID != "" && len(all) > 0 || q.ID == "" && !cancels {
		return all, nil
	}
	return all, silence
}
