package historystore

import (
	"errors"
	"fmt"
	"runtime"
	"testing"

	"warren/ctl/admin/series"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
)

func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// BenchmarkManyQueues plays half an hour in which 100,000 queues change in every round, and reports what that takes.
func BenchmarkManyQueues(b *testing.B) {
	const queues, rounds, step, mib = 100_000, 360, 5000, 1 << 20
	keys := make([]series.Key, queues)
	for i := range keys {
		keys[i] = series.Key{Kind: "queue", VHost: "/", Name: fmt.Sprintf("orders.customer-%06d", i)}
	}
	for b.Loop() {
		before, p := liveHeap(), newPast("a", 0)
		for round := int64(1); round <= rounds; round++ {
			for i, k := range keys {
				p.Series.Add(round*step, k, []int64{(round*7 + int64(i)) % 1000, round * 100, round * 99, round * 98})
			}
			p.Series.EndRound(round*step, []string{"a"}, true)
			if round%12 == 0 {
				p.Series.Sweep(round*step, func(series.Key) bool { return true })
			}
		}
		b.ReportMetric((liveHeap()-before)/mib, "heap-MiB")
		files := memfs.New()
		err := errors.Join(p.Open(files, "/data"), p.Save(files, "/data"))
		stored, failure := vfs.ReadFile(files, fileIn("/data", wholeFile))
		if err = errors.Join(err, failure); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(len(stored))/mib, "file-MiB")
	}
}
