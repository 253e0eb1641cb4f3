package doctor

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// This file shows findings under their cause, so that one outage does not look like many unrelated faults. A finding's CausedBy names the
// kind of the finding under which it is shown. The file also builds the commands that start absent nodes.

// effectsOfPause are the kinds of findings that are shown under the pause of the examining node, because a paused node cannot judge them or
// because they end with the pause.
var effectsOfPause = []string{
	"queues_down", "queues_unknown", "queues_not_confirming", "queues_one_disk", "queues_short_of_copies", "shovels_failing",
	"links_failing", "link_queues_unread",
}

// isUnpaused says whether the node that examines has a majority, and is not paused for another reason.
func (e *examination) isUnpaused() bool {
	return e.Cluster.HasLeader && !e.Cluster.Knowledge.Stale && e.Cluster.Knowledge.Cause == ""
}

// foldUnderPause marks the findings that are mere effects of the examining node being paused, so that they are shown under the finding about the
// pause. That finding is always the first in e.found.
func (e *examination) foldUnderPause() {
	if e.isUnpaused() {
		return
	}
	pause := e.found[0]
	for i, f := range e.found {
		toBeStarted := f.Kind == "node_down" && f.Command == e.start(f.Node) && slices.Contains(e.toStart, f.Node)
		if toBeStarted || slices.Contains(effectsOfPause, f.Kind) {
			e.found[i].CausedBy = pause.Kind
		}
	}
}

func (e *examination) absentNodes() []string {
	return e.nodesThat(func(n info.Node) bool { return !e.answers(n) })
}

// lacksOnlyAbsentNodes says whether absent nodes fully explain a queue's trouble, so that its finding is shown under the one about those
// nodes. missing is how many of its wanted copies the queue lacks. The answer is yes if the master's node is absent. It is also yes if the
// queue lacks a copy or has one on an absent node, lacks no more copies than nodes are absent, and has no unsynchronised mirror on a node
// that answers, apart from a temporary stand-in.
func (e *examination) lacksOnlyAbsentNodes(q *state.Queue, missing int) bool {
	absent := e.absentNodes()
	behind := func(m state.Member) bool {
		return !m.Synchronised && !m.StandsInTemporarily() && !slices.Contains(absent, m.Node)
	}
	away := missing > 0 || slices.ContainsFunc(q.Members, func(m state.Member) bool { return slices.Contains(absent, m.Node) })
	return slices.Contains(absent, q.Master) || away && missing <= len(absent) && !slices.ContainsFunc(q.Members, behind)
}

// start returns a shell command line that starts the given nodes.
func (e *examination) start(nodes ...string) string {
	dataDir := e.Reports[e.Cluster.Node].Status.DataDir
	var commands []string
	for _, node := range nodes {
		number, local := localNode.FindStringSubmatch(node), localDataDir.MatchString(dataDir)
		switch {
		case number != nil && local && e.Limited: // a user with limited access may not see paths
			commands = append(commands, "warren cluster start-node "+number[1])
		case number != nil && local:
			commands = append(commands, "warren cluster start-node --dir "+why.Quote(path.Dir(path.Dir(dataDir)))+" "+number[1])
		default:
			if command := StartCommand(node); !slices.Contains(commands, command) { // nodes may share a host
				commands = append(commands, command)
			}
		}
	}
	return strings.Join(commands, "; ")
}

// The names that `warren cluster` and the Helm chart give to nodes and their directories.
var (
	localNode    = regexp.MustCompile(`^rabbit(\d+)@localhost$`)
	localDataDir = regexp.MustCompile(`/rabbit\d+/data$`)
	podHost      = regexp.MustCompile(`^([a-z0-9-]+-\d+)\.[a-z0-9-]+-nodes\.([a-z0-9-]+)`)
)

// StartCommand returns a command line that starts a node on the host in the node's name. For a Kubernetes pod, the command shows why
// Kubernetes has not started it.
func StartCommand(node string) string {
	const start = "systemctl start warren"
	_, host, _ := strings.Cut(node, "@")
	if pod := podHost.FindStringSubmatch(host); pod != nil {
		return "kubectl --namespace " + pod[2] + " describe pod " + pod[1]
	}
	if host == "" || host == "localhost" {
		return start
	}
	return "ssh " + why.Quote(host) + " " + start
}

// Consequences returns the findings that are effects of all[index], and are shown under it. If several findings have that kind, only the
// first has consequences.
func Consequences(all []admin.Finding, index int) (some []admin.Finding) {
	kind := all[index].Kind
	if slices.IndexFunc(all, func(f admin.Finding) bool { return f.Kind == kind && f.CausedBy == "" }) != index {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(all), func(f admin.Finding) bool { return f.CausedBy != kind })
}
