package state

import (
	"slices"
	"strconv"
	"strings"

	"warren/metadata/policy"
)

// QueueType is the type of a queue. The zero value is the classic queue, so records from before there were types keep their bytes.
type QueueType string

// The types of queues.
const (
	Classic QueueType = ""
	Quorum  QueueType = "quorum"
	Stream  QueueType = "stream"
)

// queueTraits describes how the metadata treat a type of queue. The arguments and properties that the type allows are in package declare.
type queueTraits struct {
	name     string
	policies policy.ApplyTo
	// sizeArgument is the queue argument that sets the initial number of members. A type that has such an argument confirms by majority,
	// whatever the policies say. A type that has none is replicated by ha-mode.
	sizeArgument string
	defaultSize  int
}

var queueTypes = map[QueueType]queueTraits{
	Classic: {name: "classic", policies: policy.ApplyToClassic},
	Quorum:  {name: "quorum", policies: policy.ApplyToQuorum, sizeArgument: "x-quorum-initial-group-size", defaultSize: 3},
	Stream:  {name: "stream", policies: policy.ApplyToStreams, sizeArgument: "x-initial-cluster-size", defaultSize: maxGroupSize},
}

// ArgQueueType is the argument that names a queue's type. It is in Queue.EquivalenceArgs unless it names the classic type.
const ArgQueueType = "x-queue-type"

// maxGroupSize exceeds any number of nodes, so a group of this size has a member on every node.
const maxGroupSize = 1000

// ParseQueueType reads the name of a type, as clients and operators write it.
func ParseQueueType(name string) (t QueueType, ok bool) {
	for t, traits := range queueTypes {
		if traits.name == name {
			return t, true
		}
	}
	return Classic, false
}

// String is the name that clients and operators use.
func (t QueueType) String() string { return queueTypes[t].name }

// ByMajority reports whether a confirm of such a queue means that a majority of its members has the message on disk.
func (t QueueType) ByMajority() bool { return queueTypes[t].sizeArgument != "" }

// PolicyKind returns the apply-to value of policies that apply only to this type.
func (t QueueType) PolicyKind() policy.ApplyTo { return queueTypes[t].policies }

// DeclaredType is the type that the queue was declared with. It differs from Type only for a quorum queue of a cluster that has not enabled
// FeatureQueueTypes yet: clients see a quorum queue, and the metadata treat it as a mirrored one.
func (q *Queue) DeclaredType() QueueType { return declaredType(q.EquivalenceArgs) }

// declaredType returns the type that a queue's arguments name; Classic if they name none.
func declaredType(compared []Argument) QueueType {
	a, _ := argument(compared, ArgQueueType)
	t, _ := ParseQueueType(a.Text)
	return t
}

// declaredSize is how many members the declaration of a queue asks for; 0 for a type that policies replicate.
func declaredSize(compared []Argument) int {
	t := declaredType(compared)
	if !t.ByMajority() {
		return 0
	}
	a, _ := argument(compared, queueTypes[t].sizeArgument)
	if n, err := strconv.Atoi(a.Text); err == nil && n > 0 {
		return min(n, maxGroupSize)
	}
	return queueTypes[t].defaultSize
}

// Replicas returns the nodes of a quorum queue or stream, those that are down included; nil for a classic queue.
func (q *Queue) Replicas() []string {
	if !q.DeclaredType().ByMajority() {
		return nil
	}
	all := make([]string, len(q.Members))
	for i, m := range q.Members {
		all[i] = m.Node
	}
	return all
}

// PolicyDefinition returns the definition that the queue's policies give it. Unlike Effective, it omits the mirroring keys that are derived
// from the type of a quorum queue or stream.
func (q *Queue) PolicyDefinition() policy.Definition {
	if !q.Type.ByMajority() {
		return q.Effective
	}
	return withoutMirroring(q.Effective)
}

// withoutMirroring returns a copy of a definition without its ha- keys.
func withoutMirroring(d policy.Definition) policy.Definition {
	return slices.DeleteFunc(slices.Clone(d), func(e policy.Entry) bool { return strings.HasPrefix(e.Key, "ha-") })
}

// setEffective sets the effective policy from d, the merged definition of the queue's policies. The replication that the queue's type
// demands is written as mirroring keys, so that placement, promotion and synchronisation have one form of rule for all types.
func (q *Queue) setEffective(d policy.Definition) {
	_, holding := q.HoldingExchange()
	_, mirrored := d.Raw("ha-mode")
	switch size := declaredSize(q.EquivalenceArgs); {
	case q.IsTable(): // a catch-all policy must not reduce the copies of an MQTT table, which all sessions need
		q.Effective = holdingQueuePolicy(nil)
	case holding: // an exchange's internal queue, in which its messages wait
		q.Effective = holdingQueuePolicy(d)
	case q.Type.ByMajority():
		if n, ok := d.Int("initial-cluster-size"); ok && n > 0 && len(q.Members) == 0 { // the queue is being declared
			q.GroupSize = int(min(n, maxGroupSize))
			q.Voters = min(q.Voters, q.GroupSize) // a confirm needs a majority of Voters members
		}
		target, _ := d.Int("target-group-size")
		q.Effective = withQuorumMirroring(withoutMirroring(d), max(q.GroupSize, int(min(target, maxGroupSize))))
	case size > 0 && !mirrored: // before FeatureQueueTypes
		q.Effective = withQuorumMirroring(d, size)
	case markedMirrored(q.EquivalenceArgs) && !mirrored: // the queue has the argument ArgMirrored
		q.Effective = withMirrorsOnAllNodes(d)
	case declaredCopies(q.EquivalenceArgs) > 0 && !mirrored: // the argument ArgCopies asks for a number of copies
		q.Effective = withCopies(d, declaredCopies(q.EquivalenceArgs))
	default:
		q.Effective = d
	}
}

// withQuorumMirroring adds to a definition the mirroring keys for size copies that synchronise automatically, and of which only a synchronised one is
// promoted. It replaces ha-params, and keeps the other keys that d has.
func withQuorumMirroring(d policy.Definition, size int) policy.Definition {
	out := slices.DeleteFunc(slices.Clone(d), func(e policy.Entry) bool { return e.Key == "ha-params" })
	for _, e := range []policy.Entry{
		{Key: "ha-mode", Value: `"exactly"`}, {Key: "ha-params", Value: strconv.Itoa(size)},
		{Key: "ha-promote-on-failure", Value: `"when-synced"`}, {Key: "ha-sync-mode", Value: `"automatic"`},
	} {
		if _, said := out.Raw(e.Key); !said {
			out = append(out, e)
			slices.SortFunc(out, func(a, b policy.Entry) int { return strings.Compare(a.Key, b.Key) })
		}
	}
	return out
}

// checkPlansCurrent refuses plans that do not cover every virtual host as it is now. The plans are those with which FeatureQueueTypes is
// enabled: each says which policies match the objects of one virtual host.
func (s *State) checkPlansCurrent(plans []VhostPlan) (Result, bool) {
	if len(plans) != len(largeAll(&s.vhosts)) {
		return staleError(KindFeature, "", FeatureQueueTypes, "%d virtual hosts were matched, and there are %d", len(plans), len(largeAll(&s.vhosts))), false
	}
	for _, v := range plans {
		if _, ok := largeGet(&s.vhosts, v.Name); !ok {
			return staleError(KindVhost, "", v.Name, "it was deleted"), false
		}
		if r, ok := s.checkVhostUnchanged(&v); !ok {
			return r, false
		}
	}
	return Result{}, true
}
