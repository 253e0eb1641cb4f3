package metrics

import (
	"slices"

	"warren/dataplane/base/info"
)

// operationCounter defines a counter of message operations, such as publishes or deliveries. An info.Operation is one kind of operation, and the
// counter's value is the sum over the kinds in the field of.
type operationCounter struct {
	name, help string
	of         []info.Operation
}

// published and consumed are counted for the whole node, by protocol and by type of queue.
var (
	published = []operationCounter{
		{"received_total", "Messages published", []info.Operation{info.Published}},
		{"received_confirm_total", "Messages published by clients that wait for confirms", []info.Operation{info.ToConfirm}},
		{"routed_total", routedHelp, []info.Operation{info.Enqueued}},
		{"confirmed_total", "Messages confirmed", []info.Operation{info.Confirmed}},
		{"unroutable_dropped_total", "Unroutable messages", []info.Operation{info.Dropped}},
		{"unroutable_returned_total", "Unroutable messages, returned to their publishers", []info.Operation{info.Returned}},
	}
	consumed = []operationCounter{
		{"acknowledged_total", "Messages acknowledged", []info.Operation{info.Acked}},
		{"delivered_total", "Messages delivered", []info.Operation{info.Delivered, info.DeliveredNoAck, info.GetOK, info.GetNoAck}},
		{"delivered_consume_auto_ack_total", "Messages delivered to consumers that do not acknowledge", []info.Operation{info.DeliveredNoAck}},
		{"delivered_consume_manual_ack_total", "Messages delivered to consumers that acknowledge", []info.Operation{info.Delivered}},
		{"delivered_get_auto_ack_total", "Messages fetched without acknowledgement", []info.Operation{info.GetNoAck}},
		{"delivered_get_manual_ack_total", "Messages fetched with acknowledgement", []info.Operation{info.GetOK}},
		{"get_empty_total", "Attempts to get a message from an empty queue", []info.Operation{info.GetEmpty}},
		{"redelivered_total", "Messages delivered again", []info.Operation{info.Redelivered}},
	}
	// vhostCounters are counted by virtual host, as RabbitMQ's plugin counts them by channel.
	vhostCounters = []operationCounter{
		{"channel_messages_published_total", "Messages published", []info.Operation{info.Published}},
		{"channel_messages_confirmed_total", "Messages confirmed", []info.Operation{info.Confirmed}},
		{"channel_messages_unroutable_returned_total", "Unroutable messages, returned to their publishers", []info.Operation{info.Returned}},
		{"channel_messages_unroutable_dropped_total", "Unroutable messages", []info.Operation{info.Dropped}},
		{"channel_get_ack_total", "Messages fetched with acknowledgement", []info.Operation{info.GetOK}},
		{"channel_get_total", "Messages fetched without acknowledgement", []info.Operation{info.GetNoAck}},
		{"channel_get_empty_total", "Attempts to get a message from an empty queue", []info.Operation{info.GetEmpty}},
		{"channel_messages_delivered_total", "Messages delivered to consumers that do not acknowledge", []info.Operation{info.DeliveredNoAck}},
		{"channel_messages_delivered_ack_total", "Messages delivered to consumers that acknowledge", []info.Operation{info.Delivered}},
		{"channel_messages_redelivered_total", "Messages delivered again", []info.Operation{info.Redelivered}},
		{"channel_messages_acked_total", "Messages acknowledged", []info.Operation{info.Acked}},
	}
	// publishing is how many leading entries of vhostCounters belong to the family channel_exchange_metrics. The rest belong to
	// channel_queue_metrics.
	publishing = 4
)

// sendGlobal sends the counters that cover all of the node's clients, such as rabbitmq_global_*.
func (c *collector) sendGlobal(f figures) {
	c.sendProtocols(f)
	for i, protocol := range info.GlobalLabels() {
		// The first label is that of AMQP, and the others are those of MQTT.
		if i == 0 || f.servesMQTT() {
			c.sendGlobalOf(&f, protocol)
		}
	}
	if f.servesMQTT() {
		c.send("global_messages_dead_lettered_maxlen_total", deathsHelp, float64(f.MQTT.Dropped),
			label("dead_letter_strategy", "disabled", "queue_type", queueTypeLabel(info.TypeQoS0)))
	}
	c.sendAs("warren_dead_letters_abandoned_total", "Dead letters that were deleted with their queue before their targets had them",
		float64(f.AbandonedLetters), label())
	c.sendAs("warren_messages_expired_with_queue_total", "Messages that were deleted because their unused queue or MQTT session expired",
		float64(f.ExpiredWithQueues), label())
	c.sendAs("warren_protocol_defects_total", "Times that a queue or its ring saw something that its protocol excludes, which shows a bug",
		float64(f.Defects), label())
	c.sendAs("warren_second_disk_timeouts_total", "Times that a master gave up waiting for a mirror, and confirmed messages on one disk",
		float64(f.SecondDiskTimeouts), label())
	if k := f.Kept; k != nil {
		c.sendAs("warren_removed_messages", "Removed messages that this node keeps for a replay", float64(k.RemovedMessages), label())
		c.sendAs("warren_removed_message_bytes", "Size of the removed messages that this node keeps", float64(k.RemovedBytes), label())
		c.sendAs("warren_disk_space_kept_bytes", "Disk space of removed messages and deleted queues, which the node frees before its disk alarm",
			float64(k.DiskBytes), label())
	}
	// Deaths counts the messages that queues have dead-lettered or dropped, by cause. The labels are RabbitMQ's, because existing alerts
	// select the dead letters of classic queues by at_most_once.
	for _, d := range f.Deaths {
		name, help := "global_messages_dead_lettered_"+d.Cause+"_total", deathsHelp
		kind := "rabbit_classic_queue"
		if d.Quorum {
			kind = "rabbit_quorum_queue"
			c.send(name, help, float64(d.AtLeastOnce), label("dead_letter_strategy", "at_least_once", "queue_type", kind))
		}
		c.send(name, help, float64(d.DeadLettered), label("dead_letter_strategy", "at_most_once", "queue_type", kind))
		c.send(name, help, float64(d.Dropped), label("dead_letter_strategy", "disabled", "queue_type", kind))
	}
}

const deathsHelp = "Messages dropped or dead-lettered for this reason"

func queueTypeLabel(queueType string) string { return "rabbit_" + queueType + "_queue" }

// sendGlobalOf sends the global counters of one protocol. name is one of info.GlobalLabels.
func (c *collector) sendGlobalOf(f *figures, name string) {
	protocol := label("protocol", name)
	c.send("global_publishers", "Channels that publish", f.clients.publishing[name], protocol)
	c.send("global_consumers", "Consumers", f.clients.consumersOf[name], protocol)
	var all info.Messages
	for _, p := range f.Protocols {
		if info.GlobalLabel(p.Protocol) == name {
			all.Add(p.Messages)
		}
	}
	for _, d := range published {
		c.send("global_messages_"+d.name, d.help, float64(all.Count(d.of...)), protocol)
	}
	for _, t := range f.QueueTypes {
		if t.Protocol != name {
			continue
		}
		queues := label("protocol", name, "queue_type", queueTypeLabel(t.Type))
		for _, d := range consumed {
			c.send("global_messages_"+d.name, d.help, float64(t.Messages.Count(d.of...)), queues)
		}
	}
}

// sendProtocols sends Warren's own metrics for each protocol. The metrics with RabbitMQ's names count STOMP and AMQP 1.0 as amqp091.
func (c *collector) sendProtocols(f figures) {
	connections := f.clients.connections
	for _, p := range f.Protocols {
		protocol, count := label("protocol", p.Protocol), func(of ...info.Operation) float64 { return float64(p.Messages.Count(of...)) }
		c.sendAs("warren_protocol_connections", "Connections of clients of the protocol", connections[p.Protocol], protocol)
		c.sendAs("warren_protocol_messages_received_total", "Messages that clients of the protocol have published",
			count(info.Published), protocol)
		c.sendAs("warren_protocol_messages_delivered_total", "Messages delivered to clients of the protocol",
			count(info.Delivered, info.DeliveredNoAck, info.GetOK, info.GetNoAck), protocol)
	}
}

const routedHelp = "Messages that went to queues, once for each queue"

// traffic sends the message counters of the node's clients, for each virtual host or as a total.
func (c *collector) traffic(f *figures) {
	var metrics []metric[info.Traffic]
	add := func(family string, all ...operationCounter) {
		for _, d := range all {
			metrics = append(metrics, metric[info.Traffic]{family, d.name, d.help, func(t *info.Traffic) float64 { return float64(t.Messages.Count(d.of...)) }})
		}
	}
	add("channel_exchange_metrics", vhostCounters[:publishing]...)
	if !c.perObject { // otherwise they are sent by queue
		add("channel_queue_metrics", vhostCounters[publishing:]...)
		add("channel_queue_exchange_metrics", operationCounter{"queue_messages_published_total", routedHelp, []info.Operation{info.Enqueued}})
	}
	// The list has entries for exchanges too. Only those for whole virtual hosts are sent.
	vhosts := slices.DeleteFunc(slices.Clone(f.Traffic), func(t info.Traffic) bool { return t.OfExchange })
	sendCounters(c, c.prefix(), metrics, pointersTo(vhosts), info.Traffic{Messages: f.Total}, func(t *info.Traffic) labels { return label("vhost", t.VHost) })
}

// wantsQueueTraffic says whether sendQueueTraffic sends anything.
func (c *collector) wantsQueueTraffic() bool {
	return c.perObject && (c.wants("channel_queue_metrics") || c.wants("channel_queue_exchange_metrics"))
}

// sendQueueTraffic sends the message counters of each queue whose master is on this node. A stream's readers are counted on their own nodes.
func (c *collector) sendQueueTraffic(queues []*info.Queue, streams []info.QueueTraffic) {
	if !c.wantsQueueTraffic() {
		return
	}
	all := slices.DeleteFunc(slices.Clone(streams), func(s info.QueueTraffic) bool { return !c.wantsVHost(s.VHost) })
	// For a stream that is read on this node, the readers' counters replace the queue's own.
	read := map[[2]string]bool{}
	for _, s := range all {
		read[[2]string{s.VHost, s.Name}] = true
	}
	for _, q := range queues {
		if !read[[2]string{q.VHost, q.Name}] {
			all = append(all, info.QueueTraffic{VHost: q.VHost, Name: q.Name, Messages: q.MessageStats})
		}
	}
	var metrics []metric[info.QueueTraffic]
	for _, d := range vhostCounters[publishing:] {
		count := func(t *info.QueueTraffic) float64 { return float64(t.Messages.Count(d.of...)) }
		metrics = append(metrics, metric[info.QueueTraffic]{"channel_queue_metrics", d.name, d.help, count})
	}
	sendObjects(c, c.prefix(), metrics, pointersTo(all), func(t *info.QueueTraffic) labels { return label("queue", t.Name, "vhost", t.VHost) })
	stored := func(q *info.Queue) float64 { return float64(q.MessageStats.Count(info.Published)) }
	sendObjects(c, c.prefix(), []metric[info.Queue]{{"channel_queue_exchange_metrics", "queue_messages_published_total", routedHelp, stored}},
		queues, func(q *info.Queue) labels { return label("queue", q.Name, "queue_vhost", q.VHost, "vhost", q.VHost) })
}
