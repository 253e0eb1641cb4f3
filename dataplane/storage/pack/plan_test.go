package pack

import (
	"slices"
	"testing"
	"time"

	"warren/dataplane/storage/record"
)

// packOf describes a pack with the given bytes of live and dead messages.
func packOf(id uint32, live, garbage int64) Info {
	return Info{Pack: record.Pack{ID: id, Size: record.MaxHeader + live + garbage}, Live: live}
}

func TestPlan(t *testing.T) {
	const step, ample = 10_000, 1 << 30
	damaged, scattered := packOf(1, 3000, 0), packOf(2, 3000, 0)
	damaged.Damaged, scattered.Scattered = true, true
	sparse := []Info{packOf(1, 2000, 8000), packOf(2, 1000, 9000)}
	// With this slack, the packs exceed their bound by as much as the emptier one frees.
	slack := Excess(sparse, 0) - 9000
	for _, c := range []struct {
		name   string
		packs  []Info
		policy Policy
		want   []uint32
	}{
		{"packs within their bound stay", sparse, Policy{Slack: Excess(sparse, 0)}, nil},
		{"the emptiest goes first, until the bound is met", sparse, Policy{Slack: slack}, []uint32{2}},
		{"one more byte of excess takes the next", sparse, Policy{Slack: slack - 1}, []uint32{2, 1}},
		{"a dead pack is not copied", []Info{packOf(1, 0, 9000)}, Policy{LowSpace: true}, nil},
		{"low space ignores the bound", sparse, Policy{Slack: ample, LowSpace: true}, []uint32{2, 1}},
		{"a pack must free more than it copies", []Info{packOf(1, 3000, 3000), packOf(2, 3000, 3001)}, Policy{LowSpace: true}, []uint32{2}},
		{"an alarm takes any pack with reclaimable bytes", []Info{packOf(1, 7000, 2000), packOf(2, 3000, 10)}, Policy{Blocked: true}, []uint32{1}},
		{"a step may be filled", []Info{packOf(1, 4000, 9000), packOf(2, 6000, 9000)}, Policy{LowSpace: true}, []uint32{1, 2}},
		{"a step is not exceeded", []Info{packOf(1, 4000, 9000), packOf(2, 6001, 9000)}, Policy{LowSpace: true}, []uint32{1}},
		{"a single pack may exceed a step", []Info{packOf(1, 2*step, 3*step)}, Policy{LowSpace: true}, []uint32{1}},
		{"one damaged or scattered pack is copied at a time", []Info{damaged, scattered}, Policy{SortBelow: 3}, []uint32{1}},
		{"space goes before damage", []Info{damaged, packOf(2, 1000, 9000)}, Policy{LowSpace: true}, []uint32{2}},
		{"an old scattered pack is sorted", []Info{packOf(1, 3000, 0), scattered}, Policy{SortBelow: 3}, []uint32{2}},
		{"a new scattered pack is not", []Info{scattered}, Policy{SortBelow: 2}, nil},
		{"nothing is sorted while space is low", []Info{scattered}, Policy{SortBelow: 3, LowSpace: true}, nil},
		{"a small pack joins half its bytes", []Info{packOf(1, 500, 9000), packOf(2, 1000, 0)}, Policy{LowSpace: true}, []uint32{1, 2}},
		{"it does not join fewer", []Info{packOf(1, 500, 9000), packOf(2, 1001, 0)}, Policy{LowSpace: true}, []uint32{1}},
		{"a quarter of a step is not small", []Info{packOf(1, 2000, 9000), packOf(2, step/4-record.MaxHeader, 0)}, Policy{LowSpace: true}, []uint32{1}},
		{"merging may copy what the step frees", []Info{packOf(1, 2000, 3000), packOf(2, 1000, 0)}, Policy{LowSpace: true}, []uint32{1, 2}},
		{"merging copies no more than that", []Info{packOf(1, 2000, 3000), packOf(2, 1001, 0)}, Policy{LowSpace: true}, []uint32{1}},
	} {
		c.policy.MaxStepBytes = step
		var got []uint32
		for _, p := range Plan(c.packs, c.policy) {
			got = append(got, p.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the plan has the packs %v, want %v", c.name, got, c.want)
		}
	}
}

func TestExcessCountsIndexesButNoDeadPacks(t *testing.T) {
	packs := []Info{{Pack: record.Pack{Size: 1000}, IndexSize: 50, Live: 300}, {Pack: record.Pack{Size: 7000}}}
	if got := Excess(packs, 100); got != 350 {
		t.Errorf("the excess is %d, want 350", got)
	}
}

// A pack of less than seekCost bytes is scattered if it needs one seek.
func TestSeeksAreCountedWithinAQueue(t *testing.T) {
	first := record.Location{Queue: 1, Off: 10_000, Size: 100}
	for _, c := range []struct {
		name string
		next record.Location
		size int64
		want bool
	}{
		{"adjacent", record.Location{Queue: 1, Off: 10_100}, seekCost - 1, false},
		{"after the longest gap", record.Location{Queue: 1, Off: 10_100 + MaxSequentialGap}, seekCost - 1, false},
		{"after a longer gap", record.Location{Queue: 1, Off: 10_101 + MaxSequentialGap}, seekCost - 1, true},
		{"backwards", record.Location{Queue: 1, Off: 9900}, seekCost - 1, true},
		{"of another queue", record.Location{Queue: 2, Off: 100}, seekCost - 1, false},
		{"in a pack that takes as long to read", record.Location{Queue: 1, Off: 100}, seekCost, false},
	} {
		if got := needsManySeeks(listOf(first, c.next), c.size); got != c.want {
			t.Errorf("%s: scattered is %v, want %v", c.name, got, c.want)
		}
	}
}

func TestReclaimableBytes(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		name                       string
		garbage, removed, consumed int64 // of a pack of 80,000 bytes
		pause                      time.Duration
		want                       int64
	}{
		{"an eighth is dead", 10_000, 0, 0, 0, 10_000},
		{"less is dead, so only removals count", 9999, 500, 0, 0, 500},
		{"no more is freed than is dead", 400, 500, 0, 0, 400},
		{"a consumer goes on, so only the purge counts", 10_000, 3000, 2000, 6*time.Second - 1, 1000},
		{"it has paused a second for each byte copied per byte freed", 10_000, 3000, 2000, 6 * time.Second, 10_000},
		{"a wasteful copy waits longer", 100, 100, 100, longestConsumerPause - 1, 0},
		{"the wait has a limit", 100, 100, 100, longestConsumerPause, 100},
	} {
		p := packOf(1, 80_000-record.MaxHeader-c.garbage, c.garbage)
		p.Removed, p.Consumed, p.ConsumedAt = c.removed, c.consumed, now.Add(-c.pause)
		if got := p.ReclaimableAt(now); got != c.want {
			t.Errorf("%s: %d bytes are reclaimable, want %d", c.name, got, c.want)
		}
	}
}

func TestRemovalsAskForAPlanAtEachEighthAndAtTheEnd(t *testing.T) {
	r := newRig(t)
	r.add(Info{Pack: record.Pack{ID: 1, Size: 800}})
	r.AddLive(1, 250)
	for _, c := range []struct {
		bytes  int64
		how    Removal
		replan bool
	}{{50, AtOnce, false}, {1, Gradual, true}, {109, AtOnce, true}, {89, Gradual, false}, {1, AtOnce, true}} {
		if got := r.RemoveLive(1, c.bytes, c.how); got != c.replan {
			t.Errorf("with %d live bytes left, replan is %v", r.info(1).Live, got)
		}
	}
	if p := r.info(1); p.Removed != 250 || p.Consumed != 90 || p.ConsumedAt.IsZero() {
		t.Errorf("the pack is %+v, want 250 bytes removed and 90 of them consumed", p)
	}
	r.CountGarbageAsRemoved(1)
	if p := r.info(1); p.Removed != 800-record.MaxHeader {
		t.Errorf("%d bytes count as removed, want all but the header", p.Removed)
	}
}
