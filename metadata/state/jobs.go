package state

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"warren/metadata/policy"
)

// A job is the work that a runtime parameter defines, such as a shovel or a federation upstream, and its runner is the node that does the
// work. This file has the facts about a job that must survive a change of its runner (metadata.md, Jobs).

const numNoteProgress = 115

// Position records a shovel's progress.
type Position struct {
	// Source names the stream that the shovel reads, or is "" if the source is not a stream. Next is the first offset that has not been
	// moved.
	Source string `msgpack:"s,omitempty"`
	Next   int64  `msgpack:"n,omitempty"`
	// Last is a fingerprint of the message before Next, or 0 if that is unknown. It distinguishes the stream from a later stream of the
	// same name.
	Last uint64 `msgpack:"l,omitempty"`
	// Moved counts the messages towards src-delete-after. It is reset when the parameter gets a new value.
	Moved int64 `msgpack:"m,omitempty"`
}

// UnknownPosition stands for the position of a shovel that may have read from its queue without noting how far.
func UnknownPosition(queue string) Position { return Position{Source: "unknown in " + queue} }

// NoteProgress records the progress of a job. Version is the version of the parameter that the proposing node runs or ran, and Term is that
// node's term as the runner. The present runner sets the position; an earlier runner can only advance it. The command is refused with
// CodeNotFound if the parameter does not exist.
type NoteProgress struct {
	Vhost     string    `msgpack:"v"`
	Component string    `msgpack:"c"`
	Name      string    `msgpack:"n"`
	Version   uint64    `msgpack:"x"`
	Term      uint64    `msgpack:"t"`
	Position  *Position `msgpack:"p,omitempty"`
	// Began means that the runner is starting a job that has crashed a node before (Parameter.Crashes). Steady means that the job has run
	// for long enough to be no danger to its node, or until the node's orderly stop.
	Began  bool `msgpack:"b,omitempty"`
	Steady bool `msgpack:"s,omitempty"`
	// Unbound: the shovel's queue has none of its FormerBindings any more.
	Unbound bool `msgpack:"u,omitempty"`
}

func (*NoteProgress) number() uint16 { return numNoteProgress }

// noteProgress executes NoteProgress. A proposal with the parameter's present version and term comes from the present runner.
func (s *State) noteProgress(c *NoteProgress) Result {
	was, ok := s.Parameter(c.Vhost, c.Component, c.Name)
	if !ok {
		return refused(CodeNotFound, KindParameter, c.Vhost, c.Name)
	}
	now := *was
	present := c.Version == was.Version && c.Term == was.Term
	switch p := c.Position; {
	case p == nil:
	case present:
		now.Position = p
	// An earlier runner may still advance the position in the same stream. Its count of moved messages applies only to the same version of
	// the parameter.
	case was.Position != nil && was.Position.Source == p.Source:
		advanced := *was.Position
		if p.Next > advanced.Next {
			advanced.Next, advanced.Last = p.Next, p.Last
		}
		if c.Version == was.Version {
			advanced.Moved = max(advanced.Moved, p.Moved)
		}
		now.Position = &advanced
	}
	if present && c.Unbound {
		now.FormerBindings = nil
	}
	if present && c.Began {
		now.OnTrial = true
	}
	if present && c.Steady {
		now.Crashes, now.OnTrial = 0, false
	}
	tablePut(&s.parameters, parameterKey(&now), &now) // no Change is reported, because no node has to start or stop a job
	return Result{}
}

// SiteOf returns the site of a parameter: the name that stands for this cluster in the names of the queues that the parameter's job
// declares at other brokers. Two clusters with the same site would consume from the same queue there, and a job whose site changed would
// leave its queue behind.
func (s *State) SiteOf(p *Parameter) string { return cmp.Or(p.Site, s.clusterName) }

// TaggedSite returns the site of a cluster that is named after its first node. Clusters that were set up from the same files share such a
// name, so the beginning of the cluster's ID is appended as a tag.
func TaggedSite(name, id string) string { return fmt.Sprintf("%s~%.8s", name, id) }

var taggedSite = regexp.MustCompile(`^(.*@.*)~[0-9a-f]{8}$`)

// PlainSite returns the cluster's name in a TaggedSite; ok is false for any other site.
func PlainSite(site string) (name string, ok bool) {
	parts := taggedSite.FindStringSubmatch(site)
	if parts == nil {
		return "", false
	}
	return parts[1], true
}

// OwnSite returns a name that distinguishes this cluster from others: the name that an operator has given the cluster, or else a
// TaggedSite. With FeatureRelease8, it is the site of each new shovel and upstream. The metadata do not record whether the cluster's
// initial name came from the configuration, so any initial name with an "@" is taken for a node's name.
func (s *State) OwnSite() string {
	if _, renamed := tableGet(&s.globals, ClusterNameParameter); renamed || !strings.Contains(s.clusterName, "@") {
		return s.clusterName
	}
	return TaggedSite(s.clusterName, s.clusterID)
}

// RecreateCommand returns the command that recreates a parameter in another cluster, with the same queue names, position and hold.
func (s *State) RecreateCommand(p *Parameter) *SetParameter {
	return &SetParameter{
		Vhost: p.Vhost, Component: p.Component, Name: p.Name, Value: p.Value, Site: s.SiteOf(p), Position: p.Position, FormerBindings: p.FormerBindings,
		Held: p.Held,
	}
}

// rename gives the cluster another name. The existing parameters keep the old name as their Site, so that their queues at other brokers keep their
// names.
func (s *State) rename(name string) {
	if name == s.clusterName {
		return
	}
	for _, was := range tableAll(&s.parameters) {
		now := *was
		if s.keepsSites() {
			now.Site = s.SiteOf(was)
		}
		s.putParameter(&now)
	}
	s.clusterName = name
}

// runnerCrashed reports whether the end of a parameter's runner counts as a crash of its job, which requires that the runner's process has
// certainly ended without an orderly stop. After the first crash, it counts only if the runner had reported that it began the job
// (OnTrial). When all nodes fail together, they are declared down one by one, and the job passes to each dead node in turn. Those nodes
// never ran the job, so they must not count.
func (s *State) runnerCrashed(p *Parameter) bool {
	n, known := tableGet(&s.nodes, p.Runner.Node)
	died := known && n.Status == NodeDown && n.Fenced && n.Incarnation == p.Runner.Incarnation
	return died && (p.Crashes == 0 || p.OnTrial)
}

// ArgMirrored marks a classic queue that is mirrored on all nodes unless a policy has an ha-mode for it. A shovel declares its queue with
// this argument, because the queue must outlast any node and must not make publishers wait for a majority.
const ArgMirrored = "x-warren-mirrored"

// markedMirrored reports whether a queue's arguments have ArgMirrored.
func markedMirrored(compared []Argument) bool {
	a, ok := argument(compared, ArgMirrored)
	return ok && a.Text == "true"
}

// PersistsTransient reports whether the queue keeps transient messages through a restart, too. A shovel's queue does: its
// messages were confirmed to publishers whose own queue, at the destination, may be a quorum queue.
func (q *Queue) PersistsTransient() bool {
	return q.DeclaredType().ByMajority() || markedMirrored(q.EquivalenceArgs)
}

// withMirrorsOnAllNodes adds the keys for a mirror on every node to a policy that has no ha-mode. They are the keys that the queue of a
// delayed exchange gets (holdingQueuePolicy).
func withMirrorsOnAllNodes(d policy.Definition) policy.Definition {
	out := append(withoutMirroring(d), holdingQueuePolicy(nil)...)
	slices.SortFunc(out, func(a, b policy.Entry) int { return strings.Compare(a.Key, b.Key) })
	return out
}
