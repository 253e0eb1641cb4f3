package command

import (
	"context"
	"fmt"

	"warren/ctl/admin"
)

// Commands about streams.

func streamCommands() []command {
	add := streamCommand("add_replica", "Replication", "Gives a node a copy of a stream", "Adding a replica for stream %[1]s on node %[2]s...",
		"[--vhost <vhost>] <stream> <node>", changeReplica(admin.AddMember, "Cannot add replicas to %s queues"))
	remove := streamCommand("delete_replica", "Replication", "Takes a node's copy of a stream away", "Removing a replica of queue %[1]s on node %[2]s...",
		"[--vhost <vhost>] <stream> <node>", changeReplica(admin.DeleteMember, "Cannot delete replicas from a %s queue"))
	restart := streamCommand("restart_stream", "Replication", "Moves the leader of a stream to the preferred node, and prints the leader",
		"Restarting stream %[1]s...", "[--vhost <vhost>] <stream> [--preferred-leader-node <node>]", restartStream)
	restart.flags, restart.least, restart.most = []flag{{"preferred-leader-node", 0, flagText}}, 1, 1
	status := streamCommand("stream_status", groupMonitoring, "Shows the copies of a stream, and how far each is",
		"Status of stream %[1]s on node %[3]s ...", "[--vhost <vhost>] [--tracking] <stream>", streamStatus)
	status.flags, status.least, status.most = []flag{{"tracking", 0, flagBool}}, 1, 1
	status.tools = append(status.tools, toolDiagnostics)
	const why = "retention comes from arguments and policies; set max-age with set_policy"
	retention := unsupportedCommand("set_stream_retention_policy", "Policies", "Not supported: "+why, "", 0, anyNumber, nil, why, toolStreams)
	return []command{add, withForceFlag(remove), restart, status, retention}
}

// streamCommand builds a command about one stream, in the same way as those about a quorum queue. banner is a format whose arguments are the
// stream, the node argument and the node that is asked.
func streamCommand(name, group, summary, banner, usage string, run func(context.Context, *call, Client) error) command {
	cmd := quorumQueueCommand(name, group, summary, banner, usage, run)
	cmd.tools, cmd.guides, cmd.details = []string{toolStreams, toolQueues}, []string{"streams"}, []string{"<stream>", "stream name"}
	return cmd
}

// changeReplica returns the run function that adds or removes a replica. otherType is the error's format if the queue is not a stream.
func changeReplica(action admin.Action[admin.MemberRequest], otherType string) func(context.Context, *call, Client) error {
	return func(ctx context.Context, c *call, node Client) error {
		return memberError(action.Do(ctx, node, admin.MemberRequest{VHost: c.vhost, Name: c.args[0], Type: "stream", Node: c.args[1], Force: c.set["force"]}), otherType)
	}
}

// restartStream implements restart_stream. It restarts nothing, because failed copies recover automatically. It only moves the leader to
// the preferred node, if one is given, and prints the leader.
func restartStream(ctx context.Context, c *call, node Client) error {
	members, err := queueMembers(ctx, c, node, "stream", "Cannot restart a %s queue")
	if err != nil {
		return err
	}
	leader := ""
	for _, m := range members {
		if m.Role == "leader" {
			leader = m.Node
		}
	}
	switch preferred := c.text["preferred-leader-node"]; {
	case leader == "":
		return errorf(exitUnavailable, "stream '%s' is down; 'rabbitmqctl why' says what it waits for", c.args[0])
	case preferred == "" || preferred == leader:
		print(c.env.Stderr, "Nothing was restarted: the stream is running.\n")
	default:
		if err := admin.TransferQueue.Do(ctx, node, admin.QueueOnNode{VHost: c.vhost, Name: c.args[0], Node: preferred}); err != nil {
			return err
		}
		leader = preferred
	}
	return c.message(leader)
}

func streamStatus(ctx context.Context, c *call, node Client) error {
	members, err := queueMembers(ctx, c, node, "stream", "Cannot get stream status of a %s queue")
	if err != nil {
		return err
	}
	if c.set["tracking"] {
		return c.message(fmt.Sprintf("Stream %s tracks no offsets: only clients of the stream protocol store them", c.args[0]))
	}
	var rows [][]admin.Field
	for _, m := range members {
		rows = append(rows, m.StreamFields())
	}
	return c.printBordered(rows)
}
