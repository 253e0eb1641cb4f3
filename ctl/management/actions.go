package management

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/broker/auth/rights"
)

// actionWait is how long a request waits for an operation that it has started. A longer operation continues after the response, and its
// errors are logged.
const actionWait = 2 * time.Second

// begin runs f in the background, and returns its error if it fails within actionWait. what names the operation in the log.
func (r *request) begin(what string, f func(context.Context) error) error {
	return r.beginAndWait(what, actionWait, f)
}

// beginAndWait is begin with another wait than actionWait.
func (r *request) beginAndWait(what string, wait time.Duration, f func(context.Context) error) error {
	failed := make(chan error, 1)
	r.api.inBackground(func(ctx context.Context) {
		err := f(admin.WithActor(ctx, admin.Actor(r.Context())))
		failed <- err
		if err != nil && ctx.Err() == nil {
			r.api.log.Warn(what+" failed", "error", err)
		}
	})
	select {
	case err := <-failed:
		return err
	case <-time.After(wait):
		return nil
	case <-r.Context().Done():
		return r.Context().Err()
	}
}

// actOnQueue handles POST queues/{vhost}/{name}/actions: pause, resume, sync, cancel_sync, transfer or promote. A synchronisation continues
// after the response.
func (r *request) actOnQueue() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("action")
	}
	if err != nil {
		return nil, err
	}
	action, err := b.text("action")
	if err != nil {
		return nil, err
	}
	node, err := b.text("node")
	if err != nil {
		return nil, err
	}
	if err := r.needQueue(); err != nil {
		return nil, err
	}
	name := admin.ObjectName{VHost: r.path["vhost"], Name: r.path["name"]}
	switch action {
	case "sync":
		return done, r.begin(fmt.Sprintf("synchronisation of queue '%s' in vhost '%s'", name.Name, name.VHost), func(ctx context.Context) error {
			return ignoreCode(admin.SyncQueue.Do(ctx, r.node(), name), admin.CodeNotMirrored)
		})
	case "pause":
		return done, admin.PauseQueue.Do(r.Context(), r.node(), name)
	case "resume":
		return done, admin.ResumeQueue.Do(r.Context(), r.node(), name)
	case "cancel_sync":
		return done, ignoreCode(admin.CancelSyncQueue.Do(r.Context(), r.node(), name), admin.CodeNotSyncing)
	case "transfer":
		if node == "" {
			return nil, badRequest("transfer needs a node to move the master to")
		}
		return done, admin.TransferQueue.Do(r.Context(), r.node(), admin.QueueOnNode{VHost: name.VHost, Name: name.Name, Node: node})
	case "promote":
		return r.promote(b, admin.QueueOnNode{VHost: name.VHost, Name: name.Name, Node: node})
	}
	return nil, badRequest("action must be pause, resume, sync, cancel_sync, transfer or promote, not %q", action)
}

// ignoreCode ignores an error with the given code, which means that there was nothing to do.
func ignoreCode(err error, code admin.Code) error {
	if admin.CodeOf(err) == code {
		return nil
	}
	return err
}

// promote makes a copy of a queue that is down its new master. If that may lose messages, the request must set accept_loss.
func (r *request) promote(b body, at admin.QueueOnNode) (any, error) {
	accepted, err := b.flag("accept_loss")
	if err != nil {
		return nil, err
	}
	plan, err := admin.PlanPromotion.Ask(r.Context(), r.node(), at)
	if err != nil {
		return nil, err
	}
	// Unless the copy is known to be complete (Vouched), the promotion may lose messages.
	if !plan.Vouched && !accepted {
		held := fmt.Sprintf("holds %d messages", plan.Messages)
		if plan.Messages < 0 {
			held = "holds an unknown number of messages"
		}
		if plan.LastMaster == plan.Node {
			plan.LastMaster = "its last master"
		}
		return nil, badRequest("the copy on %s %s, but may lack some that %s had; to promote it anyway, set accept_loss to true",
			plan.Node, held, plan.LastMaster)
	}
	return done, admin.PromoteQueue.Do(r.Context(), r.node(), plan)
}

// ring is the response about a queue's ring, with the reasons for its state.
type ring struct {
	admin.RingInfo
	Why []why.Reason `json:"why"`
}

// getRing handles GET queues/{vhost}/{name}/ring.
func (r *request) getRing() (any, error) {
	queue := admin.ObjectName{VHost: r.path["vhost"], Name: r.path["name"]}
	found, err := admin.Ring.Ask(r.Context(), r.node(), queue)
	if err != nil {
		return nil, err
	}
	// Never null, because an empty list shows that the queue was examined.
	found.Findings = append([]admin.QueueFinding{}, found.Findings...)
	if !r.principal.Has(rights.Monitoring) { // the sentences name other users' connections
		found.Declarations = nil
	}
	if found.Keys != nil && r.checkQueuePermission("read", queue.Name) != nil {
		found.Keys.HideKeys()
	}
	return ring{found, why.Explain(queue, found)}, nil
}

// drain puts a node into maintenance, and revive takes it out. Both continue after the response; GET nodes/{node} shows their progress.
func (r *request) drain() (any, error)  { return r.maintain("drain", admin.Drain) }
func (r *request) revive() (any, error) { return r.maintain("revive", admin.Revive) }

// maintain starts action on the node that the path names, which must be running. what names the action in errors and in the log.
func (r *request) maintain(what string, action admin.Action[admin.None]) (any, error) {
	if _, err := r.body(); err != nil {
		return nil, err
	}
	n, _, err := r.findNode()
	if err != nil {
		return nil, err
	}
	if !n.Running() {
		return nil, badRequest("%s %s: the node is %s", what, n.Name, n.Status)
	}
	run := func(ctx context.Context) error { return action.Do(ctx, r.api.peer(n.Name), admin.None{}) }
	if r.wantsReport() {
		return r.beginAndReportMoves(what+" "+n.Name, run)
	}
	err = r.begin(what+" "+n.Name, run)
	if errors.Is(err, context.DeadlineExceeded) {
		err = nil
	}
	return done, err
}
