package command

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// syncLimit is the longest time that sync_queue waits. As in RabbitMQ, --timeout does not shorten it.
const syncLimit = 30 * 24 * time.Hour

func syncQueueCommand() command {
	return command{
		name: "sync_queue", tools: []string{toolCtl}, group: "Replication",
		summary: "Synchronises the mirrors of a queue",
		usage:   "[--vhost <vhost>] <queue>",
		details: []string{"<queue>", "name of the queue", "--wait", "has no effect: the command always waits, and shows its progress on a terminal"},
		flags:   []flag{{"wait", 0, flagBool}},
		guides:  []string{"ha"},
		least:   1,
		most:    1,
		running: true,
		limit:   syncLimit,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Synchronising queue '%s' in vhost '%s' ...", c.args[0], c.vhost)}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), syncLimit)
			defer cancel()
			done := c.showSyncProgress(ctx)
			err := admin.SyncQueue.Do(ctx, node, admin.ObjectName{VHost: c.vhost, Name: c.args[0]})
			done()
			if err == nil {
				c.warnIfSyncCancelled(ctx, node)
			}
			return reportSyncResult(c, err)
		}),
	}
}

// warnIfSyncCancelled warns of mirrors that are still not synchronised after sync_queue, which means that the synchronisation was
// cancelled. Temporary stand-ins do not count, since they get only new messages. The command succeeds all the same, as RabbitMQ's does.
func (c *call) warnIfSyncCancelled(ctx context.Context, node Client) {
	queues, err := admin.ListQueues.All(ctx, node, admin.QueueQuery{VHost: c.vhost, Name: c.args[0]})
	if err != nil {
		c.warn("cannot check whether the synchronisation was finished or cancelled: " + err.Error())
	}
	var behind []string
	for _, q := range queues {
		for _, mirror := range q.Mirrors {
			if q.Name == c.args[0] && !slices.Contains(q.InSync, mirror) && !slices.Contains(q.StandIns, mirror.Node) {
				behind = append(behind, mirror.Node)
			}
		}
	}
	if len(behind) > 0 {
		c.warn("the synchronisation was cancelled, so the queue is not synchronised on " + strings.Join(behind, ", ") +
			". Run sync_queue again to finish it.")
	}
}

// syncEvery is how often the progress of a synchronisation is asked for.
const syncEvery = 250 * time.Millisecond

// showSyncProgress draws a progress bar for the queue's synchronisation until done is called, if the output is a terminal. It polls on a connection
// of its own, and ignores errors.
func (c *call) showSyncProgress(ctx context.Context) (done func()) {
	bar := c.progress()
	if bar.w == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer bar.end()
		node, err := c.env.Dial(ctx, c.target())
		if err != nil {
			return
		}
		defer node.Close()
		tick := time.NewTicker(syncEvery)
		defer tick.Stop()
		for err == nil {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			err = admin.ListQueues.Each(ctx, node, admin.QueueQuery{VHost: c.vhost, Name: c.args[0], Figures: true}, func(q info.Queue) error {
				if q.Name == c.args[0] && q.State == "syncing" {
					bar.draw(syncBar(q))
				}
				return nil
			})
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// syncBar returns the progress line of a synchronising queue, from the figures that its master reports.
func syncBar(q info.Queue) string {
	if q.SyncMessages == 0 && q.SyncWaitsFor != "" {
		return "waiting for " + q.SyncWaitsFor
	}
	left := time.Duration(q.SyncTimeToGo * float64(time.Second))
	return bar("messages", q.SyncMessages, q.SyncMessages+q.SyncToGo, q.SyncRate, left)
}

func cancelSyncQueueCommand() command {
	return command{
		name: "cancel_sync_queue", tools: []string{toolCtl}, group: "Replication",
		summary: "Cancels a synchronisation; mirrors keep what was copied",
		usage:   "[--vhost <vhost>] <queue>",
		details: []string{"<queue>", "Queue name"},
		guides:  []string{"ha"},
		least:   1,
		most:    1,
		running: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Stopping synchronising queue '%s' in vhost '%s' ...", c.args[0], c.vhost)}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			return reportSyncResult(c, admin.CancelSyncQueue.Do(ctx, node, admin.ObjectName{VHost: c.vhost, Name: c.args[0]}))
		}),
	}
}

// setSyncThroughputCommand returns the command that limits the network and disk bandwidth of synchronisations, including running ones.
func setSyncThroughputCommand() command {
	return command{
		name: "set_sync_throughput", tools: []string{toolCtl}, group: "Replication",
		summary: "Limits how fast each node synchronises mirrors; applies at once, on all nodes, until it is changed",
		usage:   "<throughput> | none",
		details: []string{"<throughput>", "bytes per second for all synchronisations of a node together, or with a unit: 20MB", "none", "no limit"},
		guides:  []string{"ha"}, least: 1, most: 1, running: true,
		check: func(c *call) error { _, err := throughput(c); return err },
		banner: line(func(c *call) string {
			return fmt.Sprintf("Setting the throughput of synchronisations to %s ...", c.args[0])
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			n, err := throughput(c)
			if err != nil {
				return err
			}
			return admin.SetGlobalParameter.Do(ctx, node, info.Parameter{Name: admin.SyncThroughput, Value: info.JSON(strconv.FormatUint(n, 10))})
		}),
	}
}

// throughput parses the argument as bytes per second. "none" gives 0.
func throughput(c *call) (uint64, error) {
	if len(c.args) != 1 || c.args[0] == "none" {
		return 0, nil // a wrong number of arguments is found elsewhere
	}
	return parseByteSize(c.args[0])
}

// reportSyncResult turns the result of sync_queue or cancel_sync_queue into the output that RabbitMQ gives.
func reportSyncResult(c *call, err error) error {
	switch code := admin.CodeOf(err); code {
	case "":
		return c.done()
	case admin.CodeNotFound, admin.CodeNoSuchVHost:
		return errorf(exitUnavailable, "not_found")
	case admin.CodeNotMirrored:
		return errorf(exitUnavailable, "%s", code)
	case admin.CodeNotSyncing:
		return c.value(string(code))
	}
	return err
}
