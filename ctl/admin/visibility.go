package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// GetClusterVisibility says how current this node's knowledge of the cluster is.
const GetClusterVisibility Query[None, ClusterVisibility] = "freshness"

// StatusUnreachable is the status of a node that the metadata count as up, but that does not answer the node that reports the status.
const StatusUnreachable = "unreachable"

// StateUnknown is the state of a queue whose master is unreachable, and of every queue that was running when the reporting node lost its
// majority. A shovel or federation link has this state when no node reports on it.
const StateUnknown = "unknown"

// ClusterVisibility says how far a node's statements about its cluster can be trusted. The zero value means that they are current and complete.
type ClusterVisibility struct {
	// Stale is true if the node is out of touch with a majority, so that others may have changed the metadata, or nobody can.
	Stale bool `msgpack:"stale"`
	// Age is how long the node has been Stale. It is negative if the node has not been in touch since it started.
	Age time.Duration `msgpack:"age"`
	// Cause says why the node is Stale although it can reach a majority. It is empty if the node cannot reach one.
	Cause string `msgpack:"cause"`
	// Unreachable are the nodes with StatusUnreachable.
	Unreachable []UnreachableNode `msgpack:"unreachable"`
	// Voters are the voting members of the metadata's Raft group, according to this node's log.
	Voters []string `msgpack:"voters,omitempty"`
}

// UnreachableNode says how long a node has not answered, counted at most from the start of the reporting node.
type UnreachableNode struct {
	Node string        `msgpack:"node"`
	For  time.Duration `msgpack:"for"`
}

// UnreachableNodes names the nodes of Unreachable.
func (k ClusterVisibility) UnreachableNodes() []string {
	nodes := []string{}
	for _, silence := range k.Unreachable {
		nodes = append(nodes, silence.Node)
	}
	return nodes
}

// Warning returns sentences for the operator about what the node does not know, or "" if its knowledge is current and complete.
func (k ClusterVisibility) Warning() string {
	var sentences []string
	switch {
	case k.Stale && k.Cause != "":
		sentences = append(sentences, "This node is paused, so what it knows of the cluster may be out of date: "+k.Cause+".")
	case k.Stale && k.Age < 0:
		sentences = append(sentences, "This node has not reached a majority of its cluster since it started, "+
			"so what it knows is from before its start.")
	case k.Stale:
		sentences = append(sentences, fmt.Sprintf("This node has no majority, so what it knows of the cluster is %s old.", FormatDuration(k.Age)))
	}
	var silent []string
	for _, s := range k.Unreachable {
		silent = append(silent, fmt.Sprintf("%s for %s", s.Node, FormatDuration(s.For)))
	}
	if len(silent) > 0 {
		sentences = append(sentences, "There is no answer from "+strings.Join(silent, " and from ")+
			", so the queues, clients and alarms there are unknown.")
	}
	return strings.Join(sentences, " ")
}

// FormatDuration formats a duration for people, in a single unit.
func FormatDuration(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", max(d/time.Second, 1))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

// IsUnreachable says whether a node is among Unreachable.
func (k ClusterVisibility) IsUnreachable(node string) bool {
	return slices.ContainsFunc(k.Unreachable, func(s UnreachableNode) bool { return s.Node == node })
}
