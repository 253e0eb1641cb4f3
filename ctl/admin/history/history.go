// Package history keeps the log of what has happened to nodes, queues and policies, so that an operator can look it up later.
//
// Most events are derived from the changes of the metadata (EventsFromChanges), so every node has the same ones, and a restarted node derives those in its
// Raft log again. Events that only one node knows, such as its alarms, are added by that node (Log.Add) and copied by the others
// (Log.EventsAfter). Incidents groups the events that have one cause.
package history

import (
	"cmp"
	"slices"
	"strings"
)

// Event is one thing that happened. Index is the Raft index of the command that caused it, or 0 if it does not come from the metadata.
type Event struct {
	Index uint64 `msgpack:"index"`
	Time  int64  `msgpack:"time"` // Unix milliseconds
	Kind  Kind   `msgpack:"kind"`
	VHost string `msgpack:"vhost"`
	Queue string `msgpack:"queue"`
	Node  string `msgpack:"node"`
	Text  string `msgpack:"text"`

	// Events stored by the first releases lack the following fields.
	Reason  Reason `msgpack:"reason,omitempty"`
	From    string `msgpack:"from,omitempty"`    // the node that had the queue's master before
	Subject string `msgpack:"subject,omitempty"` // tells conditions of one kind apart, such as the resource of an alarm
	Queues  int    `msgpack:"queues,omitempty"`  // how many queues a summary stands for; Queue is then empty
	// Returned is set in an event of the kind Return. It counts the messages that have returned in the queue's life, and Subject is the
	// queue's ID.
	Returned uint64 `msgpack:"returned,omitempty"`
}

// Reason tells events of one kind apart.
type Reason string

// All reasons.
const (
	Died      Reason = "died"
	Silent    Reason = "silent"
	Stopped   Reason = "stopped"
	Removed   Reason = "removed"
	Joined    Reason = "joined"
	Restarted Reason = "restarted" // the node came back before the cluster had recorded it as down
	// ByPolicy means that a master has moved because its policy names other nodes.
	ByPolicy Reason = "policy"
	// ConditionBegan and ConditionEnded mark the start and the end of a condition: maintenance, an alarm, a pause, a failing shovel or link.
	ConditionBegan Reason = "begins"
	ConditionEnded Reason = "ends"
	// Partly and Withdrawn are two of the ways in which a loss ends; see returns.go.
	Partly    Reason = "partly"
	Withdrawn Reason = "withdrawn"
)

// identity returns the fields that are equal in all reports of one event, from any node and any version.
func (e Event) identity() Event {
	if e.Index > 0 {
		e.Time = 0
	}
	return Event{Index: e.Index, Time: e.Time, Kind: e.Kind, VHost: e.VHost, Queue: e.Queue, Node: e.Node, Text: e.Text}
}

// isLossOrDoubt says whether an event tells of messages that are lost or in doubt.
func (e Event) isLossOrDoubt() bool { return e.Kind == Loss || e.Kind == MessagesInDoubt }

// Kind says what an event is about.
type Kind string

// All kinds of events.
const (
	NodeUp             Kind = "node_up"
	NodeDown           Kind = "node_down"
	Maintenance        Kind = "maintenance" // a node entered or left maintenance
	Promotion          Kind = "promotion"
	Loss               Kind = "loss"
	MessagesInDoubt    Kind = "doubt"  // a copy has brought back messages that were possibly confirmed
	Return             Kind = "return" // missing messages may still return, or have returned
	QueueDown          Kind = "queue_down"
	QueueUp            Kind = "queue_up"
	MirrorJoined       Kind = "mirror_joined"
	MirrorSynchronised Kind = "mirror_synchronised"
	MirrorDropped      Kind = "mirror_dropped"
	PolicyChange       Kind = "policy"
	Alarm              Kind = "alarm"
	QueueDeleted       Kind = "queue_deleted" // a queue was deleted with its node
	Pause              Kind = "pause"         // a node has lost its majority, or has one again
	Bridge             Kind = "bridge"        // a shovel or a federation link fails, or runs again
	VHostDeleted       Kind = "vhost_deleted"
	Certificate        Kind = "certificate" // a certificate has expired, or an expired one was replaced
	Detour             Kind = "detour"      // a link between two nodes goes through a third, or is direct again
	Messages           Kind = "messages"    // messages were moved, deleted or purged, or deleted with their queue
	Heartbeats         Kind = "heartbeats"  // a client has missed heartbeats, and was closed
	Change             Kind = "change"      // an operator has altered or undeleted a queue, or has made a change that causes a loss
)

// Kinds are all kinds.
func Kinds() []Kind {
	return []Kind{
		NodeUp, NodeDown, Maintenance, Promotion, Loss, QueueDown, QueueUp, MirrorJoined, MirrorSynchronised, MirrorDropped, PolicyChange, Alarm,
		QueueDeleted, Pause, Bridge, VHostDeleted, Certificate, Detour, Messages, MessagesInDoubt, Heartbeats, Return, Change,
	}
}

// Query selects the newest Limit events from Since until before Until, in Unix milliseconds; an Until of 0 means no end. Kinds, if not
// empty, restricts their kinds. An event about a virtual host is selected only if that is in VHosts.
type Query struct {
	Since  int64    `msgpack:"since"`
	Until  int64    `msgpack:"until"`
	Kinds  []Kind   `msgpack:"kinds"`
	VHosts []string `msgpack:"vhosts"`
	Queue  string   `msgpack:"queue"` // if not empty, only this queue's events
	Limit  int      `msgpack:"limit"`
	// Everywhere selects the events of all virtual hosts, including deleted ones.
	Everywhere bool `msgpack:"everywhere,omitempty"`
}

func (q Query) selects(e Event) bool {
	return e.Time >= q.Since && (q.Until == 0 || e.Time < q.Until) && (len(q.Kinds) == 0 || slices.Contains(q.Kinds, e.Kind)) &&
		(e.VHost == "" || q.Everywhere || slices.Contains(q.VHosts, e.VHost)) && (q.Queue == "" || q.Queue == e.Queue)
}

// Merge combines the events that several nodes have read, without duplicates, newest first, and at most limit.
func Merge(limit int, all ...[]Event) []Event {
	seen := map[Event]int{}
	var out []Event
	for _, some := range all {
		for _, e := range some {
			if i, known := seen[e.identity()]; !known {
				seen[e.identity()] = len(out)
				out = append(out, e)
			} else if e.Reason != "" || e.From != "" || e.Queues > 0 { // prefer a copy with these fields, which another node's may lack
				out[i] = e
			}
		}
	}
	slices.SortStableFunc(out, newerFirst)
	return out[:min(len(out), limit)]
}

func newerFirst(a, b Event) int {
	return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(b.Index, a.Index), strings.Compare(a.Queue, b.Queue))
}
