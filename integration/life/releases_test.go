//go:build soak

package life

import (
	"fmt"
	"syscall"
	"time"

	"warren/integration/cluster"
	"warren/integration/repository"
)

const (
	program = "./ctl/warren"
	// The previous release is the last whose store has to be converted.
	previousCommit = "cc555e88"
	featureFlag    = "warren_0_6"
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
	l.previous = release{"0.5.0", cluster.Build(l.t, old, program), l.clock.build(old)}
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
	l.awaitSegments("the old messages have left the journal", func(segments int) bool { return segments >= l.oldQueues })
	l.settle()
	l.sample()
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

// checkRelease tells the releases apart by a metric that the previous one lacks.
func (l *life) checkRelease(node int, want release) {
	m, err := l.scrape("/metrics", node)
	if _, current := m.sums["warren_metadata_elections_total"]; err != nil || current != (want == l.current) {
		l.t.Errorf("node %d does not run %s (error: %v)", node, want.name, err)
	}
}

func (l *life) killWhileConverting(victim int) {
	v, began := l.volumes[victim], time.Now()
	before := v.segments()
	if v.packs() > 0 {
		l.t.Errorf("node %d has packs before the feature flag", victim)
	}
	l.tool("rabbitmqctl", victim, "enable_feature_flag", featureFlag)
	for (v.packs() == 0 || v.segments() > before*4/5) && time.Since(began) < patience {
		l.sleep(20 * time.Millisecond)
	}
	l.c.Signal(victim, syscall.SIGSTOP) // acts sooner than the command that kills
	l.c.Kill(victim)
	left, packs := v.segments(), v.packs()
	l.t.figure("node %d was killed with %d of %d segments left, and %d packs", victim, left, before, packs)
	if left == 0 || left >= before || packs == 0 {
		l.t.Errorf("the kill has missed the conversion")
	}
	l.start(victim)
	l.awaitSegments("the stores are converted", func(segments int) bool { return segments == 0 })
	l.t.figure("all stores were converted within %.0f s of the flag", time.Since(began).Seconds())
}

func (l *life) awaitSegments(what string, right func(segments int) bool) {
	l.await(what, func() error {
		for _, i := range nodes {
			if n := l.volumes[i].segments(); !right(n) {
				return fmt.Errorf("node %d has %d segments", i, n)
			}
		}
		return nil
	})
}
