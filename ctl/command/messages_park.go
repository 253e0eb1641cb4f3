package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/retry"
)

const (
	// parkWait is how long "messages park" waits for consumers to give the selected messages back, and parkPoll how often it looks.
	parkWait = 30 * time.Second
	parkPoll = 200 * time.Millisecond
	// parkSuffix is added to a queue's name to name the queue for its parked messages.
	parkSuffix = ".parked"
)

// park implements "warren messages park". It moves the selected messages to the queue QUEUE.parked. A message on which consumers crash is
// redelivered at once, so some consumer holds it most of the time, and a held message cannot be moved. park therefore pauses the queue's
// deliveries until the message has been requeued and moved.
func (c *messagesCall) park(ctx context.Context) (err error) {
	if !c.hasCondition() {
		return &cliUsageError{"messages park needs a condition, such as --id ID; rabbitmqctl why names a message that keeps coming back"}
	}
	target := c.queue + parkSuffix
	selected, _, err := c.countHeld(ctx)
	switch {
	case err != nil:
		return err
	case selected == 0:
		return errorf(exitDataErr, "no message matches")
	case !c.cc.Bool("yes"):
		return c.message(format.Escape(fmt.Sprintf("%d would be moved to queue '%s'. Add --yes to do it.", selected, target)))
	}
	resume, err := c.pauseDeliveries(ctx)
	defer func() { err = cmp.Or(resume(), err) }()
	if err != nil {
		return err
	}
	for end := time.Now().Add(parkWait); time.Now().Before(end); { // the move reports the messages that are still held afterwards
		_, held, err := c.countHeld(ctx)
		if err != nil {
			return err
		}
		if held == 0 {
			break
		}
		if !retry.Sleep(ctx, parkPoll) {
			return ctx.Err()
		}
	}
	c.declaresTarget = true
	if c.format != format.FormatJSON {
		print(c.env.Stdout, format.Escape(fmt.Sprintf("Moving to queue '%s' ...", target))+"\n")
	}
	return c.runTask(ctx, &selection.Destination{To: target})
}

// countHeld counts the selected messages, and those of them that consumers hold.
func (c *messagesCall) countHeld(ctx context.Context) (selected, held int, err error) {
	err = c.search(ctx, selection.Search{Detail: selection.Contents, Truncate: 1}, func(found *selection.StepResult) error {
		for _, hit := range found.Hits {
			selected++
			if hit.State == selection.Held {
				held++
			}
		}
		return nil
	})
	return selected, held, err
}

// pauseDeliveries pauses the queue, unless it is paused already. resume undoes that, also after ctx has ended. The caller must call resume
// even after an error, because a request that got no answer may have been carried out.
func (c *messagesCall) pauseDeliveries(ctx context.Context) (resume func() error, _ error) {
	queues, err := admin.ListQueues.All(ctx, c.cluster, admin.QueueQuery{VHost: c.vhost, Name: c.queue})
	if err != nil || slices.ContainsFunc(queues, func(q info.Queue) bool { return q.Paused }) {
		return func() error { return nil }, err
	}
	queue := admin.ObjectName{VHost: c.vhost, Name: c.queue}
	resume = func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), taskCallTimeout)
		defer cancel()
		if err := admin.ResumeQueue.Do(ctx, c.cluster, queue); err != nil {
			return errorf(exitTempFail, "the queue may still be paused (%v). Resume it with:\n  %s", err,
				format.Escape("rabbitmqctl resume_queue -p "+why.Quote(c.vhost)+" "+why.Quote(c.queue)))
		}
		return nil
	}
	return resume, admin.PauseQueue.Do(ctx, c.cluster, queue)
}
