//go:build soak

package life

import (
	"fmt"
	"strings"

	"warren/integration/cluster"
	"warren/integration/repository"
)

const (
	program = "./ctl/warren"
	// The life begins on the previous release, and enables the feature flag of this one.
	previousName   = "0.8.0"
	previousCommit = "a53c11ce"
	featureFlag    = "warren_0_9"
)

// release has a binary for the node with the wrong clock, and one for the others.
type release struct{ name, plain, wrongClock string }

func (r release) binary(node int) string {
	if node == wrongNode {
		return r.wrongClock
	}
	return r.plain
}

func (l *life) buildReleases() {
	old := cluster.SourcesOf(l.t, previousCommit)
	l.previous = release{previousName, cluster.Build(l.t, old, program), l.clock.build(old)}
	l.current = release{"this build", cluster.Binary(l.t), l.clock.build(repository.Path(l.t))}
}

func (l *life) beginOnPreviousRelease() {
	for _, i := range nodes {
		l.c.Install(i, l.previous.binary(i))
	}
	l.c.StartNodes(nodes...)
	for _, i := range nodes {
		l.checkRelease(i, l.previous)
	}
	l.checkWrongClock()
	l.startLoad()
	l.awaitPacks()
	l.settle()
	l.sample()
	l.tool("rabbitmqctl", 1, "enable_feature_flag", "all") // the first step of docs/operating/upgrading.md
}

// roll takes one node after the other to a release.
func (l *life) roll(to release) {
	for _, i := range nodes {
		l.c.Install(i, to.binary(i))
		l.play(fault{"a restart with " + to.name, node(i), (*life).restart})
		l.checkRelease(i, to)
	}
	l.sample()
}

// checkRelease makes sure that a node runs the release that the test has installed. A node lists only the flags that it supports.
func (l *life) checkRelease(node int, want release) {
	r := l.c.Tool("rabbitmqctl", node, "list_feature_flags")
	if current := strings.Contains(r.Stdout, featureFlag); r.Code != 0 || current != (want == l.current) {
		l.t.Errorf("node %d does not run %s: %+v", node, want.name, r)
	}
}

// crashAfterFlag kills a node as soon as the cluster has begun to use the new formats.
func (l *life) crashAfterFlag(victim int) {
	l.checkFlag(victim, "disabled")
	l.tool("rabbitmqctl", victim, "enable_feature_flag", "all")
	l.crash(victim)
	l.checkFlag(victim, "enabled")
}

func (l *life) checkFlag(node int, want string) {
	if r := l.c.Tool("rabbitmqctl", node, "list_feature_flags"); !strings.Contains(r.Stdout, featureFlag+"\t"+want) {
		l.t.Errorf("%s is not %s on node %d: %+v", featureFlag, want, node, r)
	}
}

// awaitPacks waits until each node has moved old messages out of its journal, so that the upgrade meets both kinds of files.
func (l *life) awaitPacks() {
	l.await("old messages have left the journal", func() error {
		for _, i := range nodes {
			if l.volumes[i].packs() == 0 {
				return fmt.Errorf("node %d has no pack", i)
			}
		}
		return nil
	})
}
