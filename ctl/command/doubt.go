package command

import (
	"context"
	"slices"
	"strings"

	"warren/ctl/admin"
)

// This file decides which commands a paused or stopped node may still answer, and warns when an answer may mislead: the node's view of the
// cluster is outdated, or the node is out of service.

// isReadOnlyCommand reports whether a command that needs a running node changes nothing. A paused node still answers such a command.
func (c *call) isReadOnlyCommand() bool {
	cmd := c.command
	if cmd.name == "salvage" {
		return len(c.args) == 0 // without arguments, salvage only lists
	}
	return strings.HasPrefix(cmd.name, "list_") || slices.Contains([]string{
		"report", "ring", "why", "peek", "quorum_status", "stream_status", "shovel_status", "federation_status", "metadata_store_status",
		"export_definitions", "authenticate_user", "await_safe_stop", "await_online_quorum_plus_one", "await_online_synchronized_mirror",
		"check_if_node_is_mirror_sync_critical", "check_if_node_is_quorum_critical", "check_if_any_deprecated_features_are_used",
		"check_if_cluster_has_classic_queue_mirroring_policy", "check_if_new_quorum_queue_replicas_have_finished_initial_sync",
	}, cmd.name)
}

// errAppStopped returns RabbitMQ's error for a command that a node cannot run after stop_app.

func errAppStopped() error {
	return &usageError{status: exitUsage, state: true, text: "this command requires the 'rabbit' app to be running on the " +
		"target node. Start it with 'rabbitmqctl start_app'."}
}

// requireApp fails if the node was stopped with stop_app, after which it measures nothing and has no contact with its peers. It is for
// commands that a paused or starting node still answers.
func requireApp(ctx context.Context, node Client) error {
	s, err := admin.Status.Ask(ctx, node, admin.None{})
	if err == nil && s.State == stoppedState {
		return errAppStopped()
	}
	return err
}

// warn prints a warning to standard error.
func (c *call) warn(text string) { print(c.env.Stderr, "Warning: "+text+"\n") }

// warnIfViewUncertain warns if the node's view of the cluster may be incomplete or outdated.
func (c *call) warnIfViewUncertain(k admin.ClusterVisibility) {
	if doubt := k.Warning(); doubt != "" {
		c.warn(doubt + " 'warren doctor' says what to do.")
	}
}

// warnOutOfService warns that an operator has drained the node or suspended its listeners. It is for checks that pass on such a node, as
// RabbitMQ's do.
func (c *call) warnOutOfService(s admin.NodeStatus) {
	switch {
	case s.Maintenance:
		c.warn("the node is in maintenance; 'rabbitmq-upgrade revive' puts it back into service")
	case s.Suspended:
		c.warn("the node accepts no client connections until 'rabbitmqctl resume_listeners'")
	}
}
