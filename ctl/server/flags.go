package server

import (
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// rabbitMQFlags lists RabbitMQ's feature flags, which scripts look for. They are always shown as enabled.
func rabbitMQFlags() []admin.FeatureFlag {
	flag := func(name, text string) admin.FeatureFlag {
		return admin.FeatureFlag{Name: name, State: "enabled", Stability: "stable", Description: text}
	}
	return []admin.FeatureFlag{
		flag("classic_mirrored_queue_version", "Support setting version for classic mirrored queues"),
		flag("classic_queue_type_delivery_support", "Classic queues deliver across versions"),
		flag("detailed_queues_endpoint", "The HTTP API has queues/detailed"),
		flag("direct_exchange_routing_v2", "Direct exchanges route by an index"),
		flag("feature_flags_v2", "Feature flags are enabled for the whole cluster"),
		flag("listener_records_in_ets", "Each node knows its own listeners"),
		flag("message_containers", "Messages are kept apart from their protocol"),
		flag("message_containers_deaths_v2", "Cycles of dead letters are detected"),
		flag("restart_streams", "The leader of a stream can be moved"),
		flag("stream_filtering", "Consumers of streams can filter"),
		flag("stream_single_active_consumer", "Accepted for scripts; it belongs to the stream protocol"),
		flag("stream_sac_coordinator_unblock_group", "Accepted for scripts; it belongs to the stream protocol"),
		flag("stream_update_config_command", "Policies change the retention of streams"),
		flag("quorum_queue_non_voters", "New members of quorum queues vote once they are synchronised"),
		flag("tracking_records_in_ets", "Each node counts its own connections and channels"),
		flag("drop_unroutable_metric", "Count unroutable publishes to be dropped in stats"),
		flag("empty_basic_get_metric", "Count AMQP `basic.get` on empty queues in stats"),
		flag("implicit_default_bindings", "Default bindings are now implicit, instead of being stored in the database"),
		flag("maintenance_mode_status", "Maintenance mode status"),
		flag("quorum_queue", "Support queues of type `quorum`"),
		flag("stream_queue", "Support queues of type `stream`"),
		flag("user_limits", "Configure connection and channel limits for a user"),
		flag("virtual_host_metadata", "Virtual host metadata (description, tags, etc)"),
	}
}

// ownFlag is what operators are told about one of Warren's flags.
type ownFlag struct {
	since string // the version that introduced the flag
	text  string
}

// ownFlags returns the descriptions of Warren's own feature flags, by name. `make docs` writes them into the manual.
func ownFlags() map[string]ownFlag {
	return map[string]ownFlag{
		state.FeatureAdoption: {
			"0.1.0", "Virtual hosts can be taken over from another cluster; exchanges of type x-recent-history",
		},
		state.FeatureIdentity: {
			"0.1.0", "Nodes and tools prove who they are; connections of older versions are refused",
		},
		state.FeatureImport:       {"0.1.0", "Definitions are imported as a whole or not at all"},
		state.FeatureIncarnations: {"0.1.0", "A node can take the name of a forgotten one, whatever its clock shows"},
		state.FeatureLifecycle:    {"0.1.0", "Maintenance mode and removal of nodes"},
		state.FeatureMoves: {
			"0.1.0", "rebalance gives nodes that were added copies of queues with ha-mode exactly",
		},
		state.FeatureOperators:  {"0.1.0", "Limits, topic permissions, global parameters, promotion by hand"},
		state.FeatureParameters: {"0.1.0", "Runtime parameters of virtual hosts: shovels and federation"},
		state.FeatureProtection: {"0.1.0", "Queues and virtual hosts can be protected from deletion"},
		state.FeatureQuorum:     {"0.1.0", "Declarations of quorum queues become mirrored queues"},
		state.FeatureStorage: {
			"0.1.0", "Messages are stored in a format that no message body can imitate; older versions cannot read it",
		},
		state.FeatureTransient: {
			"0.1.0", "A transient queue without a mirror that may be promoted is deleted with its master",
		},
		state.FeatureBackup: {"0.2.0", "Backups can be restored"},
		state.FeatureBatches: {
			"0.2.0", "The copies of many queues change in one step; silent and slow mirrors are left out",
		},
		state.FeatureBridges: {
			"0.2.0", "Queues at federation upstreams have RabbitMQ's names; shovels from exchanges have durable queues",
		},
		state.FeatureEncryptedLinks: {"0.2.0", "Links between hosts must be encrypted"},
		state.FeaturePatterns: {
			"0.2.0", "Permissions and policies may have patterns that older versions misread, such as [[:digit:]]",
		},
		state.FeatureQueueTypes: {
			"0.2.0", "Quorum queues confirm by majority; default queue types hold; policies apply by queue type",
		},
		state.FeatureReplay: {
			"0.2.0", "The replay of an x-recent-history exchange to a new binding survives a failure",
		},
		state.FeatureTracing: {"0.2.0", "Virtual hosts have the exchange amq.rabbitmq.trace, and trace_on works"},
		state.FeatureUnwritten: {
			"0.2.0", "A new queue runs again when its nodes fail before they have stored it, even if one loses its disk",
		},
		state.FeatureZones: {"0.2.0", "Nodes have zones, over which copies and voters are spread"},
		state.FeatureRelease3: {
			"0.3.0", "Everything that version 0.3 stores or sends and older versions cannot read",
		},
		state.FeatureRelease4: {
			"0.4.0", "Everything that version 0.4 stores or sends and older versions cannot read",
		},
		state.FeatureRelease5: {
			"0.5.0", "Compared copies after an outage, detours, x-modulus-hash, and all else that version 0.5 stores or sends",
		},
		state.FeatureRelease6: {
			"0.6.0", "Shared files for old messages, waits for stalled disks and complete copies, and all else that version 0.6 stores or sends",
		},
		state.FeatureRelease7: {
			"0.7.0", "Everything that version 0.7 stores or sends and older versions cannot read",
		},
		state.FeatureRelease8: {
			"0.8.0", "Backlogs that return after a promotion, confirms on two disks, and all else that version 0.8 stores or sends",
		},
		state.FeatureRelease9: {
			"0.9.0", "Everything that version 0.9 stores or sends and older versions cannot read",
		},
	}
}

// featureFlags lists RabbitMQ's and Warren's feature flags with their states, sorted by name.
func (a clusterAdmin) featureFlags() []admin.FeatureFlag {
	flags := rabbitMQFlags()
	own := ownFlags()
	a.n.View(func(s *state.State) {
		for _, name := range state.SupportedFeatures() {
			f := admin.FeatureFlag{Name: name, State: "disabled", Stability: "stable", Description: own[name].text}
			if s.FeatureEnabled(name) {
				f.State = "enabled"
			}
			flags = append(flags, f)
		}
	})
	slices.SortFunc(flags, func(a, b admin.FeatureFlag) int { return strings.Compare(a.Name, b.Name) })
	return flags
}
