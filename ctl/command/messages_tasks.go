package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/why"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
)

// This file implements the subcommands move, delete, tasks and cancel of "warren messages". A task is a move, deletion or replay that
// runs on a node. The command starts the task and then polls it, so the task goes on if the command loses its connection.

const (
	taskPoll = 250 * time.Millisecond
	// taskCallTimeout is how long a request about a task waits before the node counts as lost.
	taskCallTimeout = 30 * time.Second
	cancelTimeout   = 5 * time.Second
	// signalGrace is how long a cancellation may go on after a second signal. timeout(1) sends two at once.
	signalGrace = time.Second
)

func (c *messagesCall) move(ctx context.Context) error {
	if c.cc.Bool("back") == c.cc.IsSet("to") {
		return &cliUsageError{"messages move needs either --to QUEUE or --back"}
	}
	return c.runTask(ctx, &selection.Destination{To: c.cc.String("to")})
}

// delete implements "warren messages delete". It requires a condition, because a script's list of ids may turn out empty, and would then
// select every message.
func (c *messagesCall) delete(ctx context.Context) error {
	if !c.hasCondition() {
		return &cliUsageError{"messages delete needs a condition, such as --id ID; rabbitmqctl purge_queue deletes all messages"}
	}
	return c.runTask(ctx, nil)
}

// runTask starts a task that moves or replays the selected messages to dest, or deletes them if dest is nil, and polls it until it ends.
// An interrupt cancels the task, and the command still waits for its final counts.
func (c *messagesCall) runTask(ctx context.Context, dest *selection.Destination) error {
	o := selection.TaskRequest{VHost: c.vhost, Queue: c.queue, Select: c.conditions, Destination: dest, Rate: c.cc.Int("rate"), DryRun: !c.cc.Bool("yes")}
	if c.cc.IsSet("rate") && o.Rate < 1 {
		return &cliUsageError{"--rate must be 1 or more messages a second"}
	}
	// EmptyCondition names a condition with an empty value, which probably comes from a script's unset variable.
	if name := dashed(o.Select.EmptyCondition()); name != "" {
		return &cliUsageError{fmt.Sprintf("--%s is empty, which would select every message that has none; if you mean those, write --without %[1]s", name)}
	}
	o.DeclareTarget = c.declaresTarget
	o.AllowOverflow = c.cc.Bool("allow-overflow")
	o.Removed, o.Again, o.ForGood, o.Login = c.removals, c.cc.Bool("again"), c.cc.Bool("for-good"), c.login()
	progress, began := c.progress(), time.Now()
	defer progress.end()
	lasting, release := c.surviveFirstSignal(ctx)
	defer release()
	asking, cancel := context.WithTimeout(lasting, taskCallTimeout)
	defer cancel()
	t, err := admin.StartTask(asking, c.cluster, o)
	if err != nil && lasting.Err() != nil {
		return c.unconfirmedCancelError("")
	} else if errors.As(err, new(*lostNodeError)) && !o.DryRun {
		return c.lostTaskError(err, "The task may have begun.")
	} else if err != nil {
		return err
	}
	for note := ""; t.State == selection.Running; {
		if t.Note != note && t.Note != "" && !c.set["quiet"] {
			progress.end()
			print(c.env.Stderr, "Waiting: "+format.Escape(t.Note)+"\n")
		}
		note = t.Note
		progress.draw(taskBar(&t, c.conditions.Limit, began))
		if err := c.follow(lasting, &t, ctx.Err() != nil); err != nil && lasting.Err() != nil {
			return c.unconfirmedCancelError(t.ID)
		} else if err != nil {
			return c.lostTaskError(err, fmt.Sprintf("The task on %s was last at %s.", t.Node, t.Summary()))
		}
	}
	progress.end()
	c.moreAsText, c.caveats = t.MoreAsText, t.Caveats
	err = c.sayOutcome(ctx, &t)
	if dest == nil && !o.DryRun && !o.ForGood && t.Done > 0 {
		removal := admin.RecentRemoval{
			VHost: c.vhost, Queue: c.queue, Cause: backingqueue.Deleted, Age: time.Since(began), Messages: uint64(t.Done),
		}
		if hint := c.undoHint(lasting, c.cluster, removal); hint != "" {
			c.remark(hint)
		}
	}
	return err
}

// surviveFirstSignal returns a context that survives the first signal, which ends ctx, so that the task can still be cancelled. It ends soon
// after a second signal.
func (c *messagesCall) surviveFirstSignal(ctx context.Context) (context.Context, func()) {
	lasting, end := context.WithCancel(context.WithoutCancel(ctx))
	if c.env.Signals == nil {
		return lasting, end
	}
	signals, release := c.env.Signals()
	go func() {
		defer end()
		for range 2 {
			select {
			case <-signals:
			case <-lasting.Done():
				return
			}
		}
		select {
		case <-time.After(signalGrace):
		case <-lasting.Done():
		}
	}()
	return lasting, func() { end(); release() }
}

// unconfirmedCancelError returns the error that says how to cancel a task whose cancellation was not confirmed. id is empty if it is not known yet.
func (c *messagesCall) unconfirmedCancelError(id string) error {
	line := "warren messages cancel -p " + why.Quote(c.vhost)
	if id != "" {
		line += " --task " + why.Quote(id)
	}
	return errorf(exitTempFail, "the node has not confirmed the cancellation, so the task may go on. Cancel it with:\n  %s",
		format.Escape(line+" "+why.Quote(c.queue)))
}

// taskBar returns the task's progress bar, measured against the end of the queue or against --limit, whichever the task is closer to.
func taskBar(t *selection.Task, limit int, began time.Time) string {
	// The last condition is used/limit >= Examined/Total, without divisions.
	if used := t.Done + t.Skipped + t.Uncertain; limit > 0 && limit < t.Total && used*t.Total >= t.Examined*limit {
		return messageProgressBar(used, limit, began)
	}
	return messageProgressBar(t.Examined, t.Total, began)
}

// lostTaskError returns the error that advises the user when the task's node has stopped answering. known is a sentence on the task's last known
// state.
func (c *messagesCall) lostTaskError(err error, known string) error {
	advice := "Look at 'warren messages tasks' before you run the command again."
	if c.conditions.Limit > 0 {
		advice += " Lower --limit by what that shows as done, since it counts anew."
	}
	return errorf(exitTempFail, "%s\n%s It goes on if its node still runs, and loses no message either way.\n%s", admin.TextOf(err), known, advice)
}

// follow updates t from its node. If the command was interrupted, it also cancels the task.
func (c *messagesCall) follow(ctx context.Context, t *selection.Task, interrupted bool) error {
	request, wait := admin.MessageTasks, taskPoll
	if interrupted {
		request, wait = admin.CancelMessageTasks, cancelTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, taskCallTimeout)
	defer cancel()
	// The node waits up to wait before it answers, which paces the polling. Local restricts the query to that node's own tasks.
	now, err := request.All(ctx, c.cluster, admin.TaskQuery{VHost: c.vhost, Queue: c.queue, ID: t.ID, Wait: wait, Local: true})
	if len(now) == 0 {
		return cmp.Or(err, fmt.Errorf("it does not know the task %s any more", t.ID))
	}
	*t = now[0]
	return nil
}

// sayOutcome prints the final counts of a task with advice, and returns the error that sets the exit status.
func (c *messagesCall) sayOutcome(ctx context.Context, t *selection.Task) (err error) {
	if c.format == format.FormatJSON {
		err = writeJSON(c.env.Stdout, t)
	} else {
		text := t.Summary() + ".\n"
		for _, cause := range t.Causes {
			text += fmt.Sprintf("  %d: %s\n", cause.Messages, format.Escape(cause.Text))
		}
		if t.DryRun {
			text += "Nothing was changed. Add --yes to do it.\n"
		}
		_, err = fmt.Fprint(c.env.Stdout, text)
		if slices.ContainsFunc(t.Causes, func(c selection.Cause) bool { return c.Text == selection.HeldByConsumer }) {
			print(c.env.Stderr, c.heldAdvice(ctx))
		}
		if slices.ContainsFunc(t.Causes, func(c selection.Cause) bool { return c.Text == selection.ReplayedBefore }) {
			print(c.env.Stderr, "--again includes the messages that were replayed before.\n")
		}
		if t.OverflowRefused { // some messages failed that --allow-overflow would have moved
			print(c.env.Stderr, "Make room, or accept the loss of messages with --allow-overflow.\n")
		}
	}
	switch {
	case t.State == selection.Cancelled:
		return errorf(exitTempFail, "the task was cancelled; the other messages are where they were")
	case t.State == selection.Aborted:
		return errorf(exitUnavailable, "the task was aborted: %s", format.Escape(t.Note))
	case t.Failed > 0:
		return &exitError{status: exitUnavailable}
	case t.Skipped > 0 && len(c.conditions.IDs) > 0 && t.Caveats.IsComplete():
		return &exitError{status: exitDataErr}
	}
	return err
}

// heldAdvice says how to reach messages that consumers hold unacknowledged. Pausing the queue frees only the messages that consumers
// requeue.
func (c *messagesCall) heldAdvice(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, cancelTimeout)
	defer cancel()
	// an error only makes the advice less specific
	queues, _ := admin.DescribeQueues.All(ctx, c.cluster, []admin.QueueName{{VHost: c.vhost, Name: c.queue}})
	if len(queues) == 0 || !queues[0].Paused {
		return "To get at a message that is requeued again and again, stop the deliveries meanwhile with 'rabbitmqctl pause_queue'.\n"
	}
	return "The queue is paused, but a consumer still holds the message. Find it and close its connection, then run the command again:\n" +
		"  rabbitmqctl list_consumers -p " + format.Escape(why.Quote(c.vhost)) + " queue_name connection_name channel_pid messages_unacknowledged\n" +
		"  rabbitmqctl list_channels pid connection messages_unacknowledged\n" +
		"  rabbitmqctl close_connection 'CONNECTION' 'holds a message'\n"
}

func (c *messagesCall) tasks(ctx context.Context) error {
	all, err := admin.MessageTasks.All(ctx, c.cluster, admin.TaskQuery{VHost: c.vhost, Queue: c.queue})
	if err != nil {
		return err
	}
	return c.sayTasks(all, "The running nodes have moved, deleted or replayed none of its messages in the last hour.\n")
}

func (c *messagesCall) cancel(ctx context.Context) error {
	q := admin.TaskQuery{VHost: c.vhost, Queue: c.queue, ID: c.cc.String("task"), Wait: cancelTimeout}
	all, err := admin.CancelMessageTasks.All(ctx, c.cluster, q)
	if err != nil {
		return err
	}
	if q.ID != "" && len(all) == 0 {
		return errorf(exitDataErr, "the queue has no task %q; see 'warren messages tasks'", q.ID)
	}
	return c.sayTasks(all, "No move, deletion or replay is running.\n")
}

func (c *messagesCall) sayTasks(all []selection.Task, none string) error {
	if c.format == format.FormatJSON {
		return writeJSON(c.env.Stdout, append([]selection.Task{}, all...))
	}
	if len(all) == 0 {
		print(c.env.Stderr, none)
		return nil
	}
	table := newAlignedTable(c.env.Stdout)
	table.row("task", "began", "state", "to", "messages", "by", "note")
	for _, t := range all {
		if t.Verb == "move" && t.To == "" {
			t.To = "(back)"
		}
		table.row(t.ID, time.UnixMilli(t.Began).Format(time.TimeOnly), t.State, t.To, t.Summary(), t.By, t.Note)
	}
	return table.Flush()
}
