// Package protected says which queues are protected because a restore or an adoption fills them, or because the cluster is sealed
// (backup.md, Holds). Such a protection is called a hold. A queue that is being filled has no consumers yet, so without the hold it could
// expire, or a shovel could take its messages too early.
//
// A restore loads a backup. An adoption migrates a virtual host between this cluster and another (warren adopt). A sealed cluster is one
// that an operator has closed to clients.
//
// A hold is derived from the record of its restore or adoption in the metadata, so it begins and ends with that record on every node.
package protected

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/federation"
	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/queue"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// hold is the set of queues that one restore, adoption or seal protects.
type hold struct {
	// vhost is the virtual host of the owner's record. A restore's record is global.
	vhost string
	owner string
	// The queues in kept do not expire. No shovel or federation link reads the queues in closed.
	kept, closed parameter.Holds
	// The queues in targets accept dead letters beyond their length limits.
	targets parameter.Holds
	// The queues in beingEmptied are read by no client, and their messages have to move to another cluster.
	beingEmptied parameter.Holds
	// seal is set if the hold covers all queues, shovels and links.
	seal bool
}

// global is the virtual host of a hold whose record belongs to the whole cluster.
const global = ""

// Set is the holds of a cluster. It is never changed.
type Set []hold

// Read returns the holds that the metadata have.
func Read(s *state.State) Set {
	set := globalHolds(s)
	for _, vhost := range s.VhostsWithParameter(state.ComponentAdoption) {
		set = append(set, adoptionHold(s, vhost)...)
	}
	return set
}

// After returns the set as it is after a change of the metadata. It rereads only the records of the changed virtual host, or the global
// ones.
func (set Set) After(s *state.State, c state.Change) Set {
	others := slices.DeleteFunc(slices.Clone(set), func(h hold) bool { return h.vhost == c.Vhost })
	if c.Vhost == global {
		return append(globalHolds(s), others...)
	}
	set = append(others, adoptionHold(s, c.Vhost)...)
	slices.SortStableFunc(set, func(a, b hold) int { return strings.Compare(a.vhost, b.vhost) })
	return set
}

// Equal reports whether two sets have the same holds.
func (set Set) Equal(other Set) bool {
	return len(set)+len(other) == 0 || reflect.DeepEqual(set, other)
}

// globalHolds returns the hold of the cluster's seal if there is one, and otherwise those of the restores in progress.
func globalHolds(s *state.State) (set Set) {
	if s.Seal().IsSet() {
		return Set{{vhost: global, seal: true}}
	}
	for _, g := range s.Globals() {
		if r, ok := parameter.ParseRestore(g.Name, g.Value); ok {
			set = append(set, hold{
				vhost: global, owner: fmt.Sprintf("the restore of backup %q", r.Backup), kept: r.Keeps, closed: r.Holds, targets: r.Targets,
			})
		}
	}
	return set
}

// adoptionHold returns the hold on a virtual host whose messages may be in two clusters, or belong in the other one. Such a virtual host has
// no shovels or links.
func adoptionHold(s *state.State, vhost string) Set {
	p := s.Adoption(vhost)
	if p == nil {
		return nil
	}
	h, all := hold{vhost: vhost, owner: "the adoption"}, parameter.Holds{vhost: {AllQueues: true}}
	a, err := parameter.ParseAdoption(p.Value)
	// MayBeSplit means that the virtual host's messages may be in both clusters. Here, below, means that this cluster serves the clients.
	if err != nil || a.MayBeSplit() {
		h.kept = all
	}
	// Messages have to leave this cluster in three cases: from the Withheld queues while a move away is copying, from all queues during
	// that move's cut, and from all queues once the other cluster serves the clients.
	switch {
	case a.Here && a.Phase == parameter.Copying:
		h.beingEmptied = parameter.Holds{vhost: {Queues: a.Withheld}}
	case a.Here && a.Phase == parameter.Cutting, !a.Here && a.Phase == parameter.Settled:
		h.beingEmptied = all
	}
	if h.kept == nil && h.beingEmptied == nil {
		return nil
	}
	return Set{h}
}

// MessageLocation says whether messages of a virtual host may be in the old cluster of its adoption, and whether they are moving.
func MessageLocation(s *state.State, vhost string) (away, moving bool) {
	p := s.Adoption(vhost)
	if p == nil {
		return false, false
	}
	a, err := parameter.ParseAdoption(p.Value)
	moving = err != nil || a.MayBeSplit()
	return moving || !a.Here, moving
}

// IsDrainedByAdoption reports whether an adoption moves all messages of a queue away. If so, neither a pause nor a delayed retry may hold them back.
func (set Set) IsDrainedByAdoption(q *state.Queue) bool {
	return slices.ContainsFunc(set, func(h hold) bool {
		return h.beingEmptied.HasQueue(q.Vhost, func(name string) bool { return name == q.Name })
	})
}

// Of returns how a queue is held. The first of these that applies is the result:
//   - HeldAsTarget: restored messages may be dead-lettered to the queue, so its length limit must not drop them.
//   - HeldBySeal: the queue is durable and the cluster is sealed.
//   - HeldByName: a hold keeps the queue from expiring.
//   - HeldIfRestoring: a restore is unfinished, and protects the queue if it has begun to fill it.
func (set Set) Of(q *state.Queue) (held queue.Held) {
	named := func(name string) bool { return name == q.Name }
	if slices.ContainsFunc(set, func(h hold) bool { return h.targets.HasQueue(q.Vhost, named) }) {
		return queue.HeldAsTarget
	}
	for _, h := range set {
		if h.seal && q.Durable {
			return queue.HeldBySeal
		}
		if h.seal || h.kept.HasQueue(q.Vhost, named) {
			return queue.HeldByName
		}
		if h.vhost == global {
			held = queue.HeldIfRestoring
		}
	}
	return held
}

// HoldJobs sets HoldReason in each job that has to wait for a hold to end, whoever has defined the job.
func (set Set) HoldJobs(jobs []bridge.Job) {
	for _, h := range set {
		for i, j := range jobs {
			if h.seal {
				jobs[i].HoldReason = "the cluster is sealed"
			} else if h.stops(j) {
				jobs[i].HoldReason = "it waits until " + h.owner + " is finished"
			}
		}
	}
}

// stops reports whether the hold keeps a job from running: the hold names the job's shovel or upstream (HasMover), or closes a queue that
// the job reads, which may be the job's own queue at the source. It assumes that every source address leads to this cluster, because
// waiting in error costs only time.
func (h hold) stops(j bridge.Job) bool {
	switch about := j.Details.(type) {
	case shovel.Definition:
		reads := func(queue string) bool {
			if name := about.Source.Queue; name != nil {
				return queue == *name
			}
			return about.Source.MayAddress(queue) || strings.HasPrefix(queue, state.ShovelBuffer+j.Key.Name+" -> ")
		}
		return h.closed.HasMover(j.Key.VHost, parameter.ComponentShovel, j.Key.Name) ||
			slices.ContainsFunc(about.Source.URIs, func(u parameter.URI) bool {
				return h.closed.HasQueue(u.ShovelVHost(), reads)
			})
	case federation.Link:
		reads := func(queue string) bool {
			if about.Kind == state.KindQueue {
				return queue == about.Source()
			}
			return strings.HasPrefix(queue, state.FederationBuffer+about.Source()+" -> ")
		}
		return h.closed.HasMover(about.VHost, parameter.ComponentUpstream, about.Upstream.Name) ||
			slices.ContainsFunc(about.Upstream.URIs, func(u parameter.URI) bool {
				return h.closed.HasQueue(u.VHostOr(about.VHost, about.VHost), reads)
			})
	}
	return false
}
