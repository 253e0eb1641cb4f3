package doctor

import (
	"fmt"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// Warren keeps MQTT's state in internal queues. A table is such a queue that holds the last message for each key: one table has a virtual
// host's retained messages, and another its sessions with their wills and QoS 2 messages. A fan-out queue carries the messages for all of a
// node's subscribers with QoS 0.

// recentDrop is for how long after its last lost message a node's subscribers count as losing messages.
const recentDrop = time.Minute

// checkMQTT runs the doctor's checks of MQTT: the limits on sessions and retained messages, and messages that are stuck or dropped.
func (e *examination) checkMQTT() {
	e.checkQueueCeiling(queueCeiling{
		kind: "mqtt_session_limit", what: "queues of MQTT sessions", key: state.SessionLimit, count: e.SessionQueues,
		cure: "Delete the queues of devices that are gone for good", limit: func(s *admin.NodeStatus) int { return s.MQTT.SessionLimit },
	})
	e.retainedLimits()
	if e.isUnpaused() {
		e.checkStuckMQTT()
	}
	e.slowFanOuts()
	if !e.Limited { // a node's counter includes all virtual hosts
		e.slowSubscribers()
	}
}

// retainedLimits finds the tables of retained messages that are full, or nearly. The limits are those of the master's node.
func (e *examination) retainedLimits() {
	var full, near subjects
	for _, q := range e.Outlook.Queues {
		if q.Name != state.RetainedTable {
			continue
		}
		limits, figures := e.Reports[q.Master].Status.MQTT, e.Figures[q.ID]
		if !figures.Known || limits.RetainedLimit == 0 || limits.RetainedBytes == 0 { // the limits are unknown, or retaining is turned off
			continue
		}
		count, bytes := int64(figures.MessagesReady), int64(figures.MessageBytesReady)
		detail := fmt.Sprintf("%d of %d messages, %d of %d bytes", count, limits.RetainedLimit, bytes, limits.RetainedBytes)
		switch average := bytes / max(count, 1); {
		case count >= limits.RetainedLimit || bytes+average > limits.RetainedBytes:
			full.add(q.Vhost, q.Name, detail)
		case isNearLimit(count, limits.RetainedLimit) || isNearLimit(bytes, limits.RetainedBytes):
			near.add(q.Vhost, q.Name, detail)
		}
	}
	f := admin.Finding{
		Kind: "mqtt_retained_limit", Severity: admin.SeverityCritical,
		Cause:  "Retained messages are limited by warren.mqtt_retained_limit and warren.mqtt_retained_bytes.",
		Remedy: "Delete some with 'rabbitmqctl delete_retained_messages', or raise the limits on all nodes and restart them one by one.",
	}
	list := func(s admin.Subject) string { return e.ctl("list_retained_messages", "-p", s.VHost) }
	e.addAbout(full, "virtual host refuses new retained messages", "virtual hosts refuse new retained messages", f, list)
	f.Severity = admin.SeverityNote
	e.addAbout(near, "virtual host will soon refuse new retained messages", "virtual hosts will soon refuse new retained messages", f, list)
}

// checkStuckMQTT finds the MQTT wills and QoS 2 messages that an internal table has released for routing, but that a target queue does
// not accept.
func (e *examination) checkStuckMQTT() {
	var stuck subjects
	for _, q := range e.Outlook.Queues {
		if waiting := e.Figures[q.ID].StalledLetters; q.IsTable() && waiting > 0 {
			stuck.add(q.Vhost, q.Name, fmt.Sprintf("%d waiting", waiting))
		}
	}
	e.addAbout(stuck, "virtual host cannot pass wills or messages with QoS 2 on", "virtual hosts cannot pass wills or messages with QoS 2 on",
		admin.Finding{
			Kind: "mqtt_messages_stuck", Severity: admin.SeverityWarning,
			Cause:  "A queue that they go to is full, is down, or confirms nothing. They wait for as long as that queue is bound.",
			Remedy: "Make room in that queue, or bring it back.",
		}, func(s admin.Subject) string {
			return e.ctl("list_queues", "-p", s.VHost, "name", "state", "messages", "policy")
		})
}

// slowFanOuts finds the nodes whose shared queue for QoS 0 subscribers has overflowed, because the node cannot deliver to all of them fast
// enough.
func (e *examination) slowFanOuts() {
	var slow subjects
	for _, q := range e.Outlook.Queues {
		if f := e.Figures[q.ID]; strings.HasPrefix(q.Name, state.FanOutPrefix) && f.MessagesReady > 0 && f.Discarded.OverLength > 0 {
			slow.add(q.Vhost, q.Name, fmt.Sprintf("%d lost, %d waiting", f.Discarded.OverLength, f.MessagesReady))
		}
	}
	e.addAbout(slow, "queue for MQTT subscribers with QoS 0 has overflowed", "queues for MQTT subscribers with QoS 0 have overflowed",
		admin.Finding{
			Kind: "mqtt_messages_dropped", Severity: admin.SeverityWarning,
			Cause:  "Messages came faster than the node could hand them to its subscribers, and it is still behind.",
			Remedy: "Spread the subscribers over more nodes, or narrow their filters.",
		}, func(s admin.Subject) string { return e.ctl("list_queues", "-p", s.VHost, "name", "messages") })
}

// slowSubscribers finds the nodes that have recently dropped QoS 0 messages because single subscribers read too slowly.
func (e *examination) slowSubscribers() {
	for _, n := range e.Cluster.Nodes {
		s := e.Reports[n.Name].Status.MQTT
		if s.Dropped == 0 || s.SinceDropped >= recentDrop {
			continue
		}
		e.add(admin.Finding{
			Kind: "mqtt_messages_dropped", Severity: admin.SeverityWarning, Node: n.Name,
			Summary: "MQTT subscribers of " + n.Name + " are losing messages with QoS 0",
			Cause:   fmt.Sprintf("They read more slowly than their messages come, and have lost %d since the node started.", s.Dropped),
			Remedy:  "Narrow their filters, let them subscribe with QoS 1, or raise mqtt.mailbox_soft_limit if the messages come in bursts.",
			Command: e.ctl("list_mqtt_connections", "client_id", "vhost", "messages_dropped"),
		})
	}
}
