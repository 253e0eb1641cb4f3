package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
)

// This file has the commands list_queues, delete_queue and purge_queue.

func listQueuesCommand() command {
	return command{
		name: "list_queues", tools: []string{toolCtl, toolDiagnostics}, group: "Queues",
		summary: "Shows the queues of a virtual host with the columns asked for",
		usage:   "[--vhost <vhost>] [--online] [--offline] [--local] [--no-table-headers] [<column>, ...] [--timeout <timeout>]",
		details: []string{
			"<column>", columnNames(queueColumns()),
			"--online", "only queues whose master runs",
			"--offline", "only queues that are down",
			"--local", "only queues whose master is on this node",
		},
		guides:  []string{"queues"},
		flags:   []flag{{"online", 0, flagBool}, {"offline", 0, flagBool}, {"local", 0, flagBool}},
		most:    anyNumber,
		running: true,
		limit:   time.Minute,
		check:   checkColumns(queueColumns()),
		banner: func(c *call) []string {
			return []string{
				fmt.Sprintf("Timeout: %s seconds ...", format.Text(c.timeout.Seconds())),
				fmt.Sprintf("Listing queues for vhost %s ...", c.vhost),
			}
		},
		run: withClient(listQueues),
	}
}

// unresponsiveQueuesText returns RabbitMQ's line for a listing from which some queues are missing. As in RabbitMQ, the exit status is still 0.
func unresponsiveQueuesText(timeout time.Duration) string {
	return fmt.Sprintf("{:badrpc, {:timeout, %s, \"Some queue(s) are unresponsive, use list_unresponsive_queues command.\"}}",
		format.Text(timeout.Seconds()))
}

func listQueues(ctx context.Context, c *call, node Client) error {
	chosen, err := chooseColumns(queueColumns(), c.args, []string{"name", "messages"})
	if err != nil {
		return err
	}
	q := admin.QueueQuery{VHost: c.vhost, Online: c.set["online"], Offline: c.set["offline"], Local: c.set["local"]}
	if q.Local || q.Online && q.Offline { // as in RabbitMQ: --local overrides both flags, and both together list all queues
		q.Online, q.Offline = false, false
	}
	for _, col := range chosen {
		q.Figures = q.Figures || col.figure || col.name == "state" // only the master knows whether the state is "syncing"
	}
	rows := c.rows(headers(chosen), false) // false: rows are printed as they arrive
	err = admin.ListQueues.Each(ctx, node, q, func(q info.Queue) error {
		row := make([]any, len(chosen))
		for i, col := range chosen {
			if !col.figure || q.Known { // a figure stays empty if the master has not answered
				row[i] = col.value(q)
			}
		}
		return rows.Row(row)
	})
	late := admin.CodeOf(err) == admin.CodeTimeout || errors.Is(err, context.DeadlineExceeded)
	if err != nil && !late {
		return err
	}
	if err := rows.Close(); err != nil {
		return err
	}
	if late {
		text := unresponsiveQueuesText(c.timeout)
		if c.format.Machine() {
			print(c.env.Stderr, text+"\n")
		} else {
			print(c.env.Stdout, text+"\n")
		}
	}
	return nil
}

// queueColumns returns the columns of RabbitMQ's list_queues, including the newer names for the columns about mirrors. An optionalColumn
// needs an answer from the queue's master, and a knownColumn does not. Values that Warren does not measure are nil, which prints as
// nothing.
func queueColumns() []column[info.Queue] {
	type q = info.Queue
	absent := func(q) any { return nil }
	slaves := func(q q) any { return mirrorList(q, q.Mirrors) }
	synchronised := func(q q) any { return mirrorList(q, q.InSync) }
	return []column[q]{
		knownColumn("name", func(q q) any { return q.Name }),
		knownColumn("durable", func(q q) any { return q.Durable }),
		knownColumn("auto_delete", func(q q) any { return q.AutoDelete }),
		knownColumn("exclusive", func(q q) any { return q.Exclusive }),
		knownColumn("arguments", func(q q) any { return argumentTable(q.Arguments) }),
		knownColumn("policy", func(q q) any { return q.Policy }),
		knownColumn("operator_policy", func(q q) any { return q.OperatorPolicy }),
		knownColumn("effective_policy_definition", func(q q) any { return definitionValue(q.EffectivePolicy) }),
		knownColumn("pid", func(q q) any { return pidValue(q.PID) }),
		knownColumn("owner_pid", func(q q) any { return pidValue(q.OwnerPID) }),
		knownColumn("slave_pids", slaves),
		knownColumn("synchronised_slave_pids", synchronised),
		knownColumn("mirror_pids", slaves),
		knownColumn("synchronised_mirror_pids", synchronised),
		knownColumn("state", queueState),
		knownColumn("type", func(q q) any { return format.Atom(q.TypeName()) }),
		knownColumn("leader", unlessClassic(func(q q) any { return format.Atom(q.Node) })),
		knownColumn("members", unlessClassic(func(q q) any { return atomList(q.Replicas) })),
		knownColumn("online", unlessClassic(func(q q) any { return atomList(q.Online()) })),
		// Not in RabbitMQ: the copies that a publisher confirm depends on.
		knownColumn("synchronised_copies", func(q q) any { return q.SynchronisedCopies }),
		knownColumn("min_copies", func(q q) any { return q.MinCopies }),
		knownColumn("confirms", func(q q) any { return q.Confirms }),
		optionalColumn("messages_delayed", func(q q) any { return q.MessagesDelayed }),
		optionalColumn("groups", func(q q) any { return q.GroupCounts().Keys }),
		optionalColumn("groups_blocked", func(q q) any { return q.GroupCounts().BlockedKeys }),
		optionalColumn("messages_blocked", func(q q) any { return q.GroupCounts().Waiting() }),
		optionalColumn("messages_dlx", func(q q) any { return q.MessagesDLX }),
		optionalColumn("messages", func(q q) any { return q.Messages }),
		optionalColumn("messages_ready", func(q q) any { return q.MessagesReady }),
		optionalColumn("messages_unacknowledged", func(q q) any { return q.MessagesUnacknowledged }),
		optionalColumn("messages_persistent", func(q q) any { return q.MessagesPersistent }),
		optionalColumn("messages_ram", func(q q) any { return q.MessagesRAM }),
		optionalColumn("messages_ready_ram", absent),
		optionalColumn("messages_unacknowledged_ram", absent),
		optionalColumn("message_bytes", func(q q) any { return q.MessageBytes }),
		optionalColumn("message_bytes_ready", func(q q) any { return q.MessageBytesReady }),
		optionalColumn("message_bytes_unacknowledged", func(q q) any { return q.MessageBytesUnacknowledged }),
		optionalColumn("message_bytes_persistent", func(q q) any { return q.MessageBytesPersistent }),
		optionalColumn("message_bytes_footprint", func(q q) any { return q.Footprint }),
		optionalColumn("message_bytes_ram", func(q q) any { return q.MessageBytesRAM }),
		optionalColumn("memory", func(q q) any { return q.Memory }),
		optionalColumn("consumers", func(q q) any { return q.Consumers }),
		optionalColumn("consumer_capacity", func(q q) any { return q.ConsumerCapacity }),
		optionalColumn("consumer_utilisation", func(q q) any { return q.ConsumerCapacity }),
		optionalColumn("exclusive_consumer_pid", func(q q) any { return pidValue(q.ExclusiveConsumerPID) }),
		optionalColumn("exclusive_consumer_tag", func(q q) any { return q.ExclusiveConsumerTag }),
		optionalColumn("head_message_timestamp", func(q q) any {
			if q.HeadTimestamp == 0 {
				return nil
			}
			return q.HeadTimestamp
		}),
		knownColumn("paused", func(q q) any { return q.Paused }),
		optionalColumn("oldest_message_age", func(q q) any {
			if age, known := q.Age(); known {
				return age
			}
			return nil
		}),
		optionalColumn("oldest_message_age_at_least", func(q q) any { return q.OldestAgeAtLeast }),
		optionalColumn("disk_reads", absent),
		optionalColumn("disk_writes", absent),
		// Not in RabbitMQ: the messages lost through disk faults or the promotion of unsynchronised mirrors, and whether that count is
		// complete.
		optionalColumn("messages_lost", func(q q) any { return q.KnownLost() }),
		optionalColumn("messages_in_doubt", func(q q) any { return q.InDoubt }),
		optionalColumn("messages_lost_unknown", func(q q) any { return q.LostMore }),
		optionalColumn("messages_lost_positions", func(q q) any { return q.LostPositions }),
		optionalColumn("messages_discarded", func(q q) any { return discardsValue(q.Discarded) }),
		// Not in RabbitMQ: the progress of a synchronisation. The remaining amounts are estimates, and the time is in seconds.
		optionalColumn("sync_messages_to_go", whileSyncing(func(q q) any { return q.SyncToGo })),
		optionalColumn("sync_bytes", whileSyncing(func(q q) any { return q.SyncBytes })),
		optionalColumn("sync_bytes_to_go", whileSyncing(func(q q) any { return q.SyncBytesToGo })),
		optionalColumn("sync_messages_rate", whileSyncing(func(q q) any { return q.SyncRate })),
		optionalColumn("sync_time_to_go", whileSyncing(syncTimeToGo)),
		optionalColumn("sync_waits_for", func(q q) any { return q.SyncWaitsFor }),
	}
}

// mirrorList returns pids as a column's value, or nil if the queue is not mirrored or is down.
func mirrorList(q info.Queue, pids []info.PID) any {
	if !q.Mirrored || q.State == "down" {
		return nil
	}
	return pidList(pids)
}

// unlessClassic wraps a column that applies only to quorum queues and streams. The value is nil for a classic queue.
func unlessClassic(value func(info.Queue) any) func(info.Queue) any {
	return func(q info.Queue) any {
		if len(q.Replicas) == 0 {
			return nil
		}
		return value(q)
	}
}

func atomList(names []string) format.List {
	list := format.List{}
	for _, name := range names {
		list = append(list, format.Atom(name))
	}
	return list
}

// whileSyncing wraps a column whose value is nil unless the queue is being synchronised.
func whileSyncing(value func(info.Queue) any) func(info.Queue) any {
	return func(q info.Queue) any {
		if q.State != "syncing" {
			return nil
		}
		return value(q)
	}
}

// syncTimeToGo is nil while a synchronisation has no rate from which to estimate the time, as when it awaits its turn.
func syncTimeToGo(q info.Queue) any {
	if q.SyncRate == 0 {
		return nil
	}
	return q.SyncTimeToGo
}

func queueState(q info.Queue) any {
	if q.State == "syncing" {
		return format.Tuple{format.Atom("syncing"), q.SyncMessages}
	}
	return format.Atom(q.State)
}

func deleteQueueCommand() command {
	return command{
		name: "delete_queue", reviewed: true, tools: []string{toolCtl}, group: "Queues",
		summary: "Deletes a queue",
		usage:   "<queue_name> [--if-empty|-e] [--if-unused|-u] [--timeout <timeout>]",
		details: []string{
			"<queue_name>", "name of the queue",
			"--if-empty", "refuse while it has messages",
			"--if-unused", "refuse while it has consumers",
			"--for-good", forGoodHelp,
		},
		guides:  []string{"queues"},
		flags:   []flag{{"if-empty", 'e', flagBool}, {"if-unused", 'u', flagBool}, {"for-good", 0, flagBool}},
		least:   1,
		most:    1,
		running: true,
		banner: func(c *call) []string {
			var conditions []string
			if c.set["if-empty"] {
				conditions = append(conditions, "if queue is empty ")
			}
			if c.set["if-unused"] {
				conditions = append(conditions, "if queue is unused ")
			}
			return []string{fmt.Sprintf("Deleting queue '%s' on vhost '%s' %s...", c.args[0], c.vhost, strings.Join(conditions, "and "))}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			before := time.Now()
			n, err := admin.DeleteQueue.Ask(ctx, node, admin.QueueDeletion{
				VHost: c.vhost, Name: c.args[0], IfEmpty: c.set["if-empty"], IfUnused: c.set["if-unused"], ForGood: c.set["for-good"],
				TellUncounted: true,
			})
			switch admin.CodeOf(err) {
			case "":
				c.warnOfEarlierDeletions(ctx, node, c.vhost, c.args[0])
				if n > 0 {
					c.sayIfQueueIsKept(ctx, node, before)
				}
				if n == admin.UnknownCount {
					return c.message("Queue was successfully deleted with an unknown number of messages: it was down")
				}
				return c.message(fmt.Sprintf("Queue was successfully deleted with %d ready messages", n))
			case admin.CodeNotFound, admin.CodeNoSuchVHost:
				return errorf(exitUsage, "Queue not found")
			case admin.CodeNotEmpty:
				return errorf(exitUsage, "Queue is not empty")
			case admin.CodeInUse:
				return errorf(exitUsage, "Queue is in use")
			}
			return err
		}),
	}
}

// sayIfQueueIsKept says that the deletion of a queue has freed no disk space, if the queue is kept. The deletion began at the given time.
func (c *call) sayIfQueueIsKept(ctx context.Context, node Client, began time.Time) {
	if c.set["for-good"] || !c.showsRemarks() {
		return
	}
	// The deletion has succeeded, so a failure here only costs the remark. The newest deletion comes first.
	all, _ := admin.ListDeleted.All(ctx, node, admin.DeletedSelector{VHost: c.vhost})
	i := slices.IndexFunc(all, func(d info.DeletedObject) bool { return d.Kind == info.DeletedQueue && d.Name == c.args[0] })
	if i >= 0 && all[i].DeletedAt.After(began.Add(-selection.ClockTolerance)) {
		c.remark("No disk space is freed while the queue is kept for 'rabbitmqctl undelete'. " +
			"--for-good frees it, and so does 'rabbitmqctl forget_deleted'.")
	}
}

func purgeQueueCommand() command {
	return command{
		name: "purge_queue", tools: []string{toolCtl}, group: "Queues",
		summary: "Deletes all ready messages of a queue",
		usage:   "<queue> [--timeout <timeout>]",
		details: []string{"<queue>", "name of the queue", "--for-good", removalForGoodHelp},
		flags:   []flag{{"for-good", 0, flagBool}},
		guides:  []string{"queues"},
		least:   1,
		most:    1,
		running: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Purging queue '%s' in vhost '%s' ...", c.args[0], c.vhost)}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			began := time.Now()
			n, err := admin.PurgeQueue.Ask(ctx, node, admin.ObjectName{VHost: c.vhost, Name: c.args[0]})
			switch admin.CodeOf(err) {
			case "":
				return c.finishPurge(ctx, node, n, began)
			case admin.CodeNotFound, admin.CodeNoSuchVHost:
				if queueExists(ctx, node, c.vhost, c.args[0]) { // the queue is down, which AMQP also reports as not found
					return errorf(exitUnavailable, "not_found: %s", admin.TextOf(err))
				}
				return errorf(exitUnavailable, "not_found")
			}
			return err
		}),
	}
}

// finishPurge says how many messages were purged and how to undo that, or erases them. RabbitMQ prints no count, so it goes
// to standard error.
func (c *call) finishPurge(ctx context.Context, node Client, purged uint64, began time.Time) error {
	text, queue := fmt.Sprintf("Messages purged: %d", purged), c.args[0]
	if !c.set["for-good"] && c.showsRemarks() {
		removal := admin.RecentRemoval{VHost: c.vhost, Queue: queue, Cause: backingqueue.Purged, Age: time.Since(began), Messages: purged}
		if hint := c.undoHint(ctx, node, removal); hint != "" {
			text = fmt.Sprintf("%d purged. %s", purged, hint)
		}
	}
	if purged > 0 {
		c.remark(text)
	}
	if c.set["for-good"] {
		if err := c.forgetPurged(ctx, node, queue); err != nil {
			return err
		}
	}
	return c.done()
}

// queueExists reports whether the node lists a queue, whatever its state.
func queueExists(ctx context.Context, node Client, vhost, name string) bool {
	queues, _ := admin.ListQueues.All(ctx, node, admin.QueueQuery{VHost: vhost, Name: name}) // an error counts as "no"
	return slices.ContainsFunc(queues, func(q info.Queue) bool { return q.Name == name })
}
