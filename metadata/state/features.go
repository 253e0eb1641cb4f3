package state

import (
	"slices"

	"warren/metadata/policy"
)

// Feature flags (upgrades.md). Each comment says what the flag enables. A command that an older version does not know belongs to a flag,
// and is proposed only once that flag is enabled. A flag can be enabled only if every node of the cluster supports it.
const (
	// FeatureOperators: limits, topic permissions, global parameters, changes of users and vhosts, promotion by an operator.
	FeatureOperators = "warren_operators"
	// FeatureLifecycle: draining and forgetting nodes.
	FeatureLifecycle = "warren_lifecycle"
	// FeatureQuorum: queues declared as quorum queues, which are mirrored by themselves.
	FeatureQuorum = "warren_quorum_as_mirrored"
	// FeatureQueueTypes: a queue's record has its type, quorum queues confirm by majority, and policies apply by type.
	FeatureQueueTypes = "warren_queue_types"
	// FeatureIdentity: both ends of a connection between nodes, or between a tool and a node, authenticate each other. The handshake of
	// older versions, which a man in the middle can relay, is refused.
	FeatureIdentity = "warren_identity"
	// FeatureEncryptedLinks: a node that is configured to encrypt its links refuses a link in clear text.
	FeatureEncryptedLinks = "warren_encrypted_links"
	// FeatureMoves: mirrors that give their place to another node.
	FeatureMoves = "warren_move_mirrors"
	// FeatureStorage: new files of messages have a format that older versions cannot read.
	FeatureStorage = "warren_storage_2"
	// FeatureParameters: runtime parameters of virtual hosts, such as shovels.
	FeatureParameters = "warren_parameters"
	// FeatureProtection: queues and vhosts that nobody may delete.
	FeatureProtection = "warren_protection"
	// FeatureImport: definitions that are imported as a whole or not at all; policies for one type of queues; exchanges
	// of types that older versions do not have.
	FeatureImport = "warren_import"
	// FeatureAdoption: virtual hosts that are taken over from another cluster; exchanges of type x-recent-history.
	FeatureAdoption = "warren_adoption"
	// FeatureReplay: the metadata record a new binding from an x-recent-history exchange until the exchange's history has been replayed to
	// it.
	FeatureReplay = "warren_replay_history"
	// FeatureTransient: a transient queue is deleted when it has no master any more, whatever mirrors are left.
	FeatureTransient = "warren_transient"
	// FeatureBatches: changes of many queues' copies in one command; silent and slow mirrors are left out.
	FeatureBatches = "warren_batches"
	// FeatureZones: nodes have zones, over which copies and voters are spread.
	FeatureZones = "warren_zones"
	// FeatureBridges: queues at federation upstreams have RabbitMQ's names, shovels from an exchange have durable queues, and the record of
	// an adoption has more fields.
	FeatureBridges = "warren_bridges"
	// FeatureIncarnations: the highest incarnation of the nodes that were forgotten is remembered.
	FeatureIncarnations = "warren_incarnations"
	// FeatureUnwritten: the record of a queue that is down says which of its copies were never written.
	FeatureUnwritten = "warren_unwritten"
	// FeaturePatterns: patterns of permissions and policies have the meaning that they have in PCRE.
	FeaturePatterns = "warren_pcre_patterns"
	// FeatureRelease3: everything that version 0.3 adds to disk and wire. From this version on, a release has one flag.
	FeatureRelease3 = "warren_0_3"
	// FeatureRelease4: everything that version 0.4 adds to disk and wire.
	FeatureRelease4 = "warren_0_4"
	// FeatureRelease5: everything that version 0.5 adds to disk and wire.
	FeatureRelease5 = "warren_0_5"
	// FeatureRelease6: everything that version 0.6 adds to disk and wire.
	FeatureRelease6 = "warren_0_6"
	// FeatureRelease7: everything that version 0.7 adds to disk and wire.
	FeatureRelease7 = "warren_0_7"
	// FeatureRelease8: everything that version 0.8 adds to disk and wire.
	FeatureRelease8 = "warren_0_8"
	// FeatureRelease9: everything that version 0.9 adds to disk and wire.
	FeatureRelease9 = "warren_0_9"
)

// SupportedFeatures are the flags that this version knows, sorted. A node names them in NodeUp.
func SupportedFeatures() []string {
	return []string{
		FeatureRelease3,
		FeatureRelease4,
		FeatureRelease5,
		FeatureRelease6,
		FeatureRelease7,
		FeatureRelease8,
		FeatureRelease9,
		FeatureAdoption,
		FeatureBackup,
		FeatureBatches,
		FeatureBridges,
		FeatureEncryptedLinks,
		FeatureIdentity,
		FeatureImport,
		FeatureIncarnations,
		FeatureLifecycle,
		FeatureMoves,
		FeatureOperators,
		FeatureParameters,
		FeaturePatterns,
		FeatureProtection,
		FeatureQueueTypes,
		FeatureQuorum,
		FeatureReplay,
		FeatureStorage,
		FeatureTracing,
		FeatureTransient,
		FeatureUnwritten,
		FeatureZones,
	}
}

// FeatureEnabled says whether a flag is enabled.
func (s *State) FeatureEnabled(name string) bool { return slices.Contains(s.features, name) }

// Features are the enabled flags, sorted.
func (s *State) Features() []string { return slices.Clone(s.features) }

// NodeLackingFeature returns a node that does not support a feature flag; ok is false if all nodes support it.
func (s *State) NodeLackingFeature(feature string) (node string, ok bool) {
	for _, n := range tableAll(&s.nodes) {
		if !slices.Contains(n.Versions.Features, feature) {
			return n.Name, true
		}
	}
	return "", false
}

// FeatureOf returns the feature flag that must be enabled before the command may be proposed, or "" if there is none. It covers the
// commands from release 0.8 on. The flags of the earlier commands are enabled in every cluster that proposes any.
func FeatureOf(cmd Command) string {
	switch c := cmd.(type) {
	case *ForgetRemoved, *DatePurge, *DescribeDeletion, *ReportFollowing, *ReleaseHolder, *StartParameter:
		return FeatureRelease9
	case *SetParameter:
		if c.Held {
			return FeatureRelease9
		}
	case *AddStandIn, *ReadmitCopy, *NotePurge, *GiveBack, *AlterQueue, *ForgetDeleted, *DropKeptCopies, *UndeleteQueue, *UndeleteVhost:
		return FeatureRelease8
	case *SetPolicy:
		for _, key := range []string{policy.KeepRemoved, policy.GroupBy} {
			if _, has := c.Policy.Definition.Raw(key); has {
				return FeatureRelease9
			}
		}
		if _, has := c.Policy.Definition.Raw(policy.ConfirmWhen); has {
			return FeatureRelease8
		}
	case *Import:
		parts, _ := c.decode() // Preparation.Complete refuses an import that cannot be decoded
		needed := ""
		for _, part := range parts {
			needed = max(needed, FeatureOf(part)) // the flag of a later release has a greater name
		}
		return needed
	}
	return ""
}

// enableFeature enables the flags if every node supports all of them.
func (s *State) enableFeature(index uint64, c *EnableFeature) Result {
	for _, name := range c.Names {
		if node, missing := s.NodeLackingFeature(name); missing {
			return Result{Err: &Error{Code: CodeFeature, Kind: KindFeature, Name: name, Detail: "not supported by node " + node}}
		}
	}
	return s.enableAndConvert(index, c.Names, c.Vhosts)
}
