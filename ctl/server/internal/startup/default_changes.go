package startup

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/deadletter"
	"warren/metadata/parameter"
	"warren/metadata/placement"
	"warren/metadata/state"
)

// This file is the part of check-config that names the defaults of 0.8.0 that differ from those of 0.7.0, other than the rules of access.
// It follows the changelog's section "Check before you upgrade".

// mostNamed is the number of affected objects that a warning names.
const mostNamed = 3

// warnOfChangedDefaults logs each changed default that affects the configuration, the definitions of load_definitions or the stored
// metadata, which may be nil. The changes that affect nearly every node are only notes. A cluster that has finished its upgrade gets none.
func warnOfChangedDefaults(log *slog.Logger, cfg *config.Config, definitions []admin.Definition, stored *state.State) {
	if stored != nil && stored.FeatureEnabled(state.FeatureRelease8) {
		return
	}
	changes := slices.Concat(changesOfProtocols(cfg), changesOfDefinitions(definitions), changesOfStaticShovels(cfg))
	if stored != nil {
		changes = slices.Concat(missingFlags(stored), changes, changesOfQueues(stored), changesOfBridges(stored))
	}
	for _, c := range changes {
		log.Warn(upgradePrefix+c.effect, "remedy", c.remedy)
	}
	for _, c := range changesOfEveryNode(cfg) {
		log.Info(upgradePrefix+c.effect, "remedy", c.remedy)
	}
}

// changeOf returns a change whose effect ends with the first of the affected objects, or nothing if no object is affected.
func changeOf(objects []string, effect, remedy string) []change {
	if len(objects) == 0 {
		return nil
	}
	effect += ": " + strings.Join(objects[:min(len(objects), mostNamed)], ", ")
	if len(objects) > mostNamed {
		effect += fmt.Sprintf(" and %d more", len(objects)-mostNamed)
	}
	return []change{{effect, remedy}}
}

func inVhost(name, vhost string) string { return fmt.Sprintf("'%s' in vhost '%s'", name, vhost) }

// missingFlags finds the disabled feature flags of the previous release, without which this release serves no clients.
func missingFlags(s *state.State) []change {
	return changeOf(slices.DeleteFunc(state.FloorFeatures(), s.FeatureEnabled),
		"this release needs feature flags that are disabled",
		"run rabbitmqctl enable_feature_flag all while the cluster runs "+state.FloorRelease+", or upgrade with all nodes stopped")
}

func changesOfEveryNode(cfg *config.Config) (all []change) {
	if cfg.KeepDeleted == config.Default().KeepDeleted {
		all = append(all, change{
			"deleted queues and virtual hosts are kept for 24 hours while the disk has room",
			"to destroy them at once, set warren.keep_deleted = 0",
		})
	}
	if m := cfg.Management; (m.TCP.Port != 0 || m.SSL.Port != 0) && len(m.Origins) == 0 {
		all = append(all, change{
			"the HTTP API refuses changes from web pages of other origins",
			"to trust a site, set management.cors.allow_origins.1 = https://SITE",
		})
	}
	return all
}

func changesOfProtocols(cfg *config.Config) (all []change) {
	ports := cfg.Ports(cfg.Plugins)
	// The two lifetimes differ only by default, because one key sets both.
	if slices.ContainsFunc(ports, func(p config.Port) bool { return p.MQTT }) && cfg.MQTT.SessionExpiry != cfg.MQTT.MaxSessionExpiry {
		all = append(all, change{
			"a persistent MQTT session lasts as long as a client of MQTT 5 asks, and 30 days for older clients",
			"to keep one day, set mqtt.max_session_expiry_interval_seconds = 86400",
		})
	}
	if slices.ContainsFunc(ports, func(p config.Port) bool { return !p.MQTT }) {
		all = append(all, change{"a STOMP SEND to a missing /amq/queue/NAME gets an ERROR", "declare such queues first"})
	}
	return all
}

// changesOfDefinitions finds the queues and exchanges without the key durable, which used to be transient.
func changesOfDefinitions(definitions []admin.Definition) []change {
	var objects []string
	for _, d := range definitions {
		if d.Section != admin.SectionQueues && d.Section != admin.SectionExchanges {
			continue
		}
		var entry struct {
			Name, Vhost string
			Durable     *bool
		}
		if json.Unmarshal([]byte(d.JSON), &entry) == nil && entry.Durable == nil { // the import reports an unreadable entry
			objects = append(objects, inVhost(entry.Name, entry.Vhost))
		}
	}
	return changeOf(objects, "queues and exchanges of load_definitions without the key durable are created durable",
		`add "durable": false where your applications declare them as transient`)
}

func changesOfQueues(s *state.State) []change {
	var manual, pairs, singleActive, protected, cycles []string
	dataNodes := len(slices.DeleteFunc(s.Nodes(), func(n *state.Node) bool { return n.Witness }))
	for _, q := range s.Queues() {
		name, ha := inVhost(q.Name, q.Vhost), q.Effective.HA()
		if ha.Mode != "" && !q.Type.ByMajority() && ha.SyncMode != "automatic" {
			manual = append(manual, name)
		}
		if q.ConfirmsOnTwoDisks() && ha.Mode == placement.ModeExactly && ha.Count > 1 && ha.Count < dataNodes {
			pairs = append(pairs, name)
		}
		if q.DeclaredType() == state.Quorum && declare.SingleActive(q) {
			singleActive = append(singleActive, name)
		}
		if q.Protected {
			protected = append(protected, name)
		}
	}
	for _, v := range s.Vhosts() {
		for _, queue := range slices.Concat(deadletter.MultiplyingCycles(func(read func(*state.State)) { read(s) }, v.Name)...) {
			cycles = append(cycles, inVhost(queue, v.Name))
		}
	}
	return slices.Concat(
		changeOf(manual, "a mirror that was once synchronised is filled again, also under ha-sync-mode: manual",
			"to limit the copying, run rabbitmqctl set_sync_throughput"),
		changeOf(pairs, "a busy queue without a mirror that is up gets a temporary copy on another node",
			"leave room on every node, or use ha-mode: nodes"),
		changeOf(singleActive, "a consumer with a higher x-priority replaces the single active consumer of a quorum queue",
			"to prevent that, give all consumers the same priority"),
		changeOf(protected, "a protected queue also refuses purges", "run rabbitmqctl unprotect_queue before a purge"),
		changeOf(cycles, "among queues that dead-letter into each other, a dead letter skips those that have had the message",
			"if you rely on the duplicates, give the queues another dead letter exchange"),
	)
}

const unroutableEffect = "a shovel keeps the messages that its destination cannot route"

// keepsUnroutable reports whether a shovel keeps the unroutable messages that it used to drop. Those for a queue have always waited for it.
func keepsUnroutable(s parameter.Shovel) bool {
	return s.AckMode == "on-confirm" && !s.Destination.IsQueue() && !s.DropUnroutable
}

func changesOfStaticShovels(cfg *config.Config) []change {
	var keeping []string
	for _, s := range cfg.Shovels {
		if keepsUnroutable(s.Shovel) {
			keeping = append(keeping, "'"+s.Name+"'")
		}
	}
	return changeOf(keeping, unroutableEffect, "to drop them, add {unroutable, drop} to the static shovel's destination")
}

// changesOfBridges finds the affected shovels and federation upstreams. Their existing queues stay as they are, so most of these changes
// show only when one is cleared and set again.
func changesOfBridges(s *state.State) []change {
	var keeping, expiring, remote []string // remote: those that declare a queue of their own at another broker
	isRemote := func(u parameter.URI) bool { return !u.IsLocal }
	for _, p := range s.AllParameters() {
		name := inVhost(p.Name, p.Vhost)
		switch p.Component { // an unreadable parameter reports its error when it runs
		case parameter.ComponentUpstream:
			if u, err := parameter.ParseUpstream(p.Name, p.Value, ""); err == nil && slices.ContainsFunc(u.URIs, isRemote) {
				remote = append(remote, name)
			}
		case parameter.ComponentShovel:
			shovel, err := parameter.ParseShovel(p.Value)
			if err != nil {
				continue
			}
			if keepsUnroutable(shovel) {
				keeping = append(keeping, name)
			}
			from := shovel.Source
			if from.Exchange != nil && from.QueueArgs["x-expires"] == nil {
				expiring = append(expiring, name)
			}
			if from.Exchange != nil && slices.ContainsFunc(from.URIs, isRemote) {
				remote = append(remote, name)
			}
		}
	}
	all := slices.Concat(
		changeOf(keeping, unroutableEffect, `to drop them, add "dest-unroutable": "drop" through the first upgraded node`),
		changeOf(expiring, "a new queue of a shovel from an exchange expires after 30 days",
			`to keep one week, add "src-queue-args": {"x-expires": 604800000}`),
		changeOf(remote, "a new queue of a shovel or link at another Warren is mirrored on all its nodes",
			"for fewer copies, set a policy there with an ha-mode for ^(shovel|federation): "),
	)
	if len(remote) > 0 && s.OwnSite() != s.ClusterName() {
		all = append(all, change{
			"new shovels and upstreams add the cluster's id to the names of their queues at other brokers",
			"to keep plain names, run rabbitmqctl set_cluster_name first",
		})
	}
	return all
}
