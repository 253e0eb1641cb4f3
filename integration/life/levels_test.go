//go:build soak

package life

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	mebibyte     = 1 << 20
	debugAddress = "127.0.0.1:6060" // in each node's namespace
	wholeCluster = 0                // in the place of a node
)

// measure is something that must not grow with age. From one round to the next it may grow by a share of its level, and a margin.
type measure struct {
	name          string
	growth        func(earlier, later []float64) (level, grown float64)
	share, margin float64
}

var (
	residentMemory = &measure{"resident memory, MiB", typicalGrowth, 0.2, 0}
	liveHeap       = &measure{"live heap, MiB", typicalGrowth, 0.1, 0}
	descriptors    = &measure{"descriptors", typicalGrowth, 0, 10}
	// The store gives space back several files at a time, so only the peaks are comparable. The margin is two files.
	diskSpace    = &measure{"on disk, MiB", peakGrowth, 0, 128}
	nodeSeries   = &measure{"metric series", typicalGrowth, 0, 20}
	objectSeries = &measure{"metric series per object", typicalGrowth, 0, 200}
	startTime    = &measure{"time of a start, s", typicalGrowth, 0.5, 1}

	measures = []*measure{residentMemory, liveHeap, descriptors, diskSpace, nodeSeries, objectSeries, startTime}
)

func median(samples []float64) float64 { return slices.Sorted(slices.Values(samples))[len(samples)/2] }

// typicalGrowth compares each sample with the one that followed the same fault a round earlier, and returns the median difference. The
// medians of whole rounds would not do: the heap is a sixth larger after some faults than after others, and a median jumps between both.
func typicalGrowth(earlier, later []float64) (level, grown float64) {
	differences := make([]float64, min(len(earlier), len(later)))
	for i := range differences {
		differences[i] = later[i] - earlier[i]
	}
	return median(earlier), median(differences)
}

func peakGrowth(earlier, later []float64) (level, grown float64) {
	return slices.Max(earlier), slices.Max(later) - slices.Max(earlier)
}

// levels has the samples of each measure by node.
type levels map[*measure]map[int][]float64

func (l *life) note(m *measure, node int, value float64) {
	if l.levels[m] == nil {
		l.levels[m] = map[int][]float64{}
	}
	l.levels[m][node] = append(l.levels[m][node], value)
	l.t.write(l.t.samples, fmt.Sprintf("%s\t%d\t%s\t%.1f", now(), node, m.name, value))
}

// sampleFor takes as many samples after each fault, however long that took, so that the rounds stay comparable.
func (l *life) sampleFor(d time.Duration) {
	end := time.Now().Add(d)
	for left := max(l.length/(30*time.Minute), 1); left > 0; left-- {
		l.sleep(time.Until(end) / left)
		l.sample()
	}
}

func (l *life) sample() {
	for _, i := range nodes {
		if !l.c.Runs(i) {
			l.t.Errorf("node %d has ended by itself:\n%s", i, l.c.LogTail(i, 5))
			l.start(i)
		}
		if err := l.sampleNode(i); err != nil {
			l.t.Errorf("measure node %d: %v", i, err)
		}
	}
	all, err := l.scrape("/metrics/per-object", nodes...) // the series of a queue move with its master
	if err != nil {
		l.t.Errorf("count the series: %v", err)
		return
	}
	l.note(objectSeries, wholeCluster, float64(all.series))
}

func (l *life) sampleNode(i int) error {
	l.note(residentMemory, i, float64(l.c.ResidentMemory(i))/mebibyte)
	l.note(descriptors, i, float64(l.c.OpenFiles(i)))
	used, err := l.volumes[i].used()
	if err != nil {
		return err
	}
	l.note(diskSpace, i, used/mebibyte)
	heap, err := l.heap(i)
	if err != nil {
		return err
	}
	l.note(liveHeap, i, heap/mebibyte)
	m, err := l.scrape("/metrics", i)
	if err != nil {
		return err
	}
	l.note(nodeSeries, i, float64(m.series))
	return nil
}

func (l *life) heap(node int) (bytes float64, err error) {
	profile, err := l.heapProfile(node, "gc=1&debug=1")
	if err != nil {
		return 0, err
	}
	_, figure, _ := strings.Cut(string(profile), "# HeapAlloc = ")
	_, err = fmt.Sscan(figure, &bytes)
	return bytes, err
}

func (l *life) heapProfile(node int, query string) ([]byte, error) {
	url := "http://" + debugAddress + "/debug/pprof/heap?" + query
	return l.network.Command(l.ctx, node, "curl", "--fail", "--noproxy", "*", "--max-time", "60", url).Output()
}

// keepHeapProfiles lets `go tool pprof -base` show what has grown from one round to the next.
func (l *life) keepHeapProfiles(round string) {
	for _, i := range nodes {
		profile, err := l.heapProfile(i, "gc=1")
		if err == nil {
			_, err = l.t.create(fmt.Sprintf("rabbit%d-after-%s.pprof", i, strings.ReplaceAll(round, " ", "-"))).Write(profile)
		}
		if err != nil {
			l.t.Errorf("keep the heap profile of node %d: %v", i, err)
		}
	}
}

// compare judges the levels of two rounds with the same faults.
func (l *life) compare(earlier, later levels) {
	for _, m := range measures {
		for _, i := range slices.Sorted(maps.Keys(earlier[m])) {
			name := m.name
			if i != wholeCluster {
				name += fmt.Sprint(", node ", i)
			}
			if len(later[m][i]) == 0 {
				l.t.Errorf("%s: the last round has no sample", name)
				continue
			}
			level, grown := m.growth(earlier[m][i], later[m][i])
			l.t.figure("%s: %.1f, then %+.1f", name, level, grown)
			if most := level*m.share + m.margin; grown > most {
				l.t.Errorf("%s: has grown from %.1f by %.1f, and may grow by %.1f", name, level, grown, most)
			}
		}
	}
}
