//go:build soak

package life

import (
	"fmt"
	"sync"
	"time"

	"warren/integration/cluster"
)

// fault is something that happens to the cluster. It proves that it has happened, and is mended when do returns.
type fault struct {
	name   string
	victim func(*life) int // chooses the node that may lose its clients; nil if the fault is harmless
	do     func(l *life, victim int)
}

// faults are one round. None ends the process of node 3, so that its leaks add up.
var faults = []fault{
	spreadMasters,
	{"all volumes stall", nil, func(l *life, _ int) { l.stall(nodes...) }},
	{"a crash", node(1), (*life).crash},
	{"a flood meets a rate limit of 10 Mbit/s", nil, (*life).flood},
	{"the leader has a wrong MTU", (*life).leader, func(l *life, v int) { l.drop(cluster.LargerThan(1400), around(v)) }},
	{"a planned restart", node(2), (*life).restart},
	{"all links lose 1 % of their packets", nil, func(l *life, _ int) { l.drop(cluster.AtRandom(1), allPaths) }},
	{"one volume stalls", node(1), func(l *life, v int) { l.stall(v) }},
	{"one link has a wrong MTU", nil, func(l *life, _ int) { l.drop(cluster.LargerThan(1400), cluster.Paths{2: {3}, 3: {2}}) }},
	{"all disks fill up, and a backlog is purged", nil, (*life).fillAndPurge},
	{"a crash", node(2), (*life).crash},
}

var spreadMasters = fault{"the masters are spread", nil, func(l *life, _ int) { l.tool("rabbitmq-queues", 3, "rebalance", "all") }}

func node(i int) func(*life) int { return func(*life) int { return i } }

// next is the node after that one, in a circle.
func next(node int) int { return node%len(nodes) + 1 }

var allPaths = cluster.Paths{1: {2, 3}, 2: {1, 3}, 3: {1, 2}}

// around are the paths from and to a node.
func around(node int) cluster.Paths {
	return cluster.Paths{node: allPaths[node], next(node): {node}, next(next(node)): {node}}
}

// round spreads the faults over a time, and returns what it has measured between them.
func (l *life) round(name string, length time.Duration) levels {
	l.t.Logf("%s begins", name)
	l.levels = levels{}
	began := time.Now()
	for i, f := range faults {
		l.play(f)
		rest := time.Until(began.Add(length * time.Duration(i+1) / time.Duration(len(faults))))
		l.sampleFor(rest)
	}
	l.keepHeapProfiles(name)
	return l.levels
}

// play returns when the cluster has recovered from the fault.
func (l *life) play(f fault) {
	victim, whom := 0, "harmless"
	if f.victim != nil {
		victim = f.victim(l)
		whom = fmt.Sprint("node ", victim)
	}
	l.faults++
	l.t.Logf("FAULT %d: %s (%s)", l.faults, f.name, whom)
	l.clients.expect(victim)
	f.do(l, victim)
	mended := time.Now()
	l.settle()
	cost := l.clients.expect(0)
	l.t.figure("%s (%s): %d clients closed, longest confirm %.1f s, whole %.0f s after its end",
		f.name, whom, cost.closed, cost.longestConfirm.Seconds(), time.Since(mended).Seconds())
}

// faultTime is how long a fault lasts: 30 s in a whole life, and always longer than the cluster needs for a verdict.
func (l *life) faultTime() time.Duration {
	return min(max(l.length/180, 10*time.Second), 30*time.Second)
}

func (l *life) crash(victim int) {
	l.c.Kill(victim)
	l.sleep(l.faultTime())
	l.start(victim)
}

// restart follows docs/operating/restart.md.
func (l *life) restart(node int) {
	for _, step := range []string{"await_online_synchronized_mirror", "await_online_quorum_plus_one", "drain"} {
		l.tool("rabbitmq-upgrade", node, step)
	}
	l.c.StopNode(node)
	l.start(node)
}

func (l *life) start(node int) {
	began := time.Now()
	l.c.StartNode(node)
	seconds := time.Since(began).Seconds()
	l.t.Logf("node %d has started in %.1f s", node, seconds)
	l.note(startTime, wholeCluster, seconds)
}

func (l *life) stall(stalled ...int) {
	var all sync.WaitGroup
	for _, i := range stalled {
		all.Go(func() {
			if err := l.volumes[i].stall(l.ctx, l.faultTime()); err != nil {
				l.t.Errorf("stall the volume of node %d: %v", i, err)
			}
		})
	}
	all.Wait()
}

func (l *life) drop(packets cluster.Packets, paths cluster.Paths) {
	filter := l.network.Drop(packets, paths)
	defer filter.Remove()
	l.sleep(l.faultTime())
	dropped := filter.Dropped()
	l.t.Logf("%d packets were dropped", dropped)
	if dropped == 0 {
		l.t.Errorf("the fault has met no packet")
	}
}

func (l *life) flood(int) {
	usual := l.load.latest.rate.Swap(50)
	defer l.load.latest.rate.Store(usual)
	l.drop(cluster.AboveRate(10), allPaths)
}
