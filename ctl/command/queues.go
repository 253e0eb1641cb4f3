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

// queueColumns returns the columns of RabbitMQ's list_queues, including the newer names for the columns about mirrors. A "figure" column
// needs an answer from the queue's master, and a "fixed" one does not. Values that Warren does not measure are nil, which prints as
// nothing.
func queueColumns() []column[info.Queue] {
	type q = info.Queue
	absent := func(q) any { return nil }
	slaves := func(q q) any { return mirrorList(q, q.Mirrors) }
	synchronised := func(q q) any { return mirrorList(q, q.InSync) }
	return []column[q]{
		fixed("name", func(q q) any { return q.Name }),
		fixed("durable", func(q q) any { return q.Durable }),
		fixed("auto_delete", func(q q) any { return q.AutoDelete }),
		fixed("exclusive", func(q q) any { return q.Exclusive }),
		fixed("arguments", func(q q) any { return argumentTable(q.Arguments) }),
		fixed("policy", func(q q) any { return q.Policy }),
		fixed("operator_policy", func(q q) any { return q.OperatorPolicy }),
		fixed("effective_policy_definition", func(q q) any { return definitionValue(q.EffectivePolicy) }),
		fixed("pid", func(q q) any { return pidValue(q.PID) }),
		fixed("owner_pid", func(q q) any { return pidValue(q.OwnerPID) }),
		fixed("slave_pids", slaves),
		fixed("synchronised_slave_pids", synchronised),
		fixed("mirror_pids", slaves),
		fixed("synchronised_mirror_pids", synchronised),
		fixed("state", queueState),
		fixed("type", func(q q) any { return format.Atom(q.TypeName()) }),
		fixed("leader", unlessClassic(func(q q) any { return format.Atom(q.Node) })),
		fixed("members", unlessClassic(func(q q) any { return atomList(q.Replicas) })),
		fixed("online", unlessClassic(func(q q) any { return atomList(q.Online()) })),
		// Not in RabbitMQ: the copies that a publisher confirm depends on.
		fixed("synchronised_copies", func(q q) any { return q.SynchronisedCopies }),
		fixed("min_copies", func(q q) any { return q.MinCopies }),
		fixed("confirms", func(q q) any { return q.Confirms }),
		figure("messages_delayed", func(q q) any { return q.MessagesDelayed }),
		figure("messages_dlx", func(q q) any { return q.MessagesDLX }),
		figure("messages", func(q q) any { return q.Messages }),
		figure("messages_ready", func(q q) any { return q.MessagesReady }),
		figure("messages_unacknowledged", func(q q) any { return q.MessagesUnacknowledged }),
		figure("messages_persistent", func(q q) any { return q.MessagesPersistent }),
		figure("messages_ram", func(q q) any { return q.MessagesRAM }),
		figure("messages_ready_ram", absent),
		figure("messages_unacknowledged_ram", absent),
		figure("message_bytes", func(q q) any { return q.MessageBytes }),
		figure("message_bytes_ready", func(q q) any { return q.MessageBytesReady }),
		figure("message_bytes_unacknowledged", func(q q) any { return q.MessageBytesUnacknowledged }),
		figure("message_bytes_persistent", func(q q) any { return q.MessageBytesPersistent }),
		figure("message_bytes_footprint", func(q q) any { return q.Footprint }),
		figure("message_bytes_ram", func(q q) any { return q.MessageBytesRAM }),
		figure("memory", func(q q) any { return q.Memory }),
		figure("consumers", func(q q) any { return q.Consumers }),
		figure("consumer_capacity", func(q q) any { return q.ConsumerCapacity }),
		figure("consumer_utilisation", func(q q) any { return q.ConsumerCapacity }),
		figure("exclusive_consumer_pid", func(q q) any { return pidValue(q.ExclusiveConsumerPID) }),
		figure("exclusive_consumer_tag", func(q q) any { return q.ExclusiveConsumerTag }),
		figure("head_message_timestamp", func(q q) any {
			if q.HeadTimestamp == 0 {
				return nil
			}
			return q.HeadTimestamp
		}),
		fixed("paused", func(q q) any { return q.Paused }),
		figure("oldest_message_age", func(q q) any {
			if age, known := q.Age(); known {
				return age
			}
			return nil
		}),
		figure("oldest_message_age_at_least", func(q q) any { return q.OldestAgeAtLeast }),
		figure("disk_reads", absent),
		figure("disk_writes", absent),
		// Not in RabbitMQ: the messages lost through disk faults or the promotion of unsynchronised mirrors, and whether that count is
		// complete.
		figure("messages_lost", func(q q) any { return q.KnownLost() }),
		figure("messages_in_doubt", func(q q) any { return q.InDoubt }),
		figure("messages_lost_unknown", func(q q) any { return q.LostMore }),
		figure("messages_lost_positions", func(q q) any { return q.LostPositions }),
		figure("messages_discarded", func(q q) any { return discardsValue(q.Discarded) }),
		// Not in RabbitMQ: the progress of a synchronisation. The remaining amounts are estimates, and the time is in seconds.
		figure("sync_messages_to_go", whileSyncing(func(q q) any { return q.SyncToGo })),
		figure("sync_bytes", whileSyncing(func(q q) any { return q.SyncBytes })),
		figure("sync_bytes_to_go", whileSyncing(func(q q) any { return q.SyncBytesToGo })),
		figure("sync_messages_rate", whileSyncing(func(q q) any { return q.SyncRate })),
		figure("sync_time_to_go", whileSyncing(syncTimeToGo)),
		figure("sync_waits_for", func(q q) any { return q.SyncWaitsFor }),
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
		name: "delete_queue", tools: []string{toolCtl}, group: "Queues",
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
			n, err := admin.DeleteQueue.Ask(ctx, node, admin.QueueDeletion{
				VHost: c.vhost, Name: c.args[0], IfEmpty: c.set["if-empty"], IfUnused: c.set["if-unused"], ForGood: c.set["for-good"],
				TellUncounted: true,
			})
			switch admin.CodeOf(err) {
			case "":
				c.warnOfEarlierDeletions(ctx, node, c.vhost, c.args[0])
				if n == admin.Uncounted {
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

func purgeQueueCommand() command {
	return command{
		name: "purge_queue", tools: []string{toolCtl}, group: "Queues",
		summary: "Deletes all ready messages of a queue",
		usage:   "<queue> [--timeout <timeout>]",
		details: []string{"<queue>", "name of the queue; a purge cannot be undone, but 'warren messages move' to another queue can"},
		guides:  []string{"queues"},
		least:   1,
		most:    1,
		running: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Purging queue '%s' in vhost '%s' ...", c.args[0], c.vhost)}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			n, err := admin.PurgeQueue.Ask(ctx, node, admin.Named{VHost: c.vhost, Name: c.args[0]})
			switch admin.CodeOf(err) {
			case "":
				if n > 0 { // RabbitMQ prints no count, so standard output has none
					c.remark(fmt.Sprintf("Messages purged: %d", n))
				}
				return c.done()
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

// queueExists reports whether the node lists a queue, whatever its state.
func queueExists(ctx context.Context, node Client, vhost, name string) bool {
	queues, _ := admin.ListQueues.All(ctx, node, admin.QueueQuery{VHost: vhost, Name: name}) // an error counts as "no"
	return slices.ContainsFunc(queues, func(q info.Queue) bool { return q.Name == name })
}
