package store

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// BenchmarkOldMessages measures the bounds of storage.md on the disk of TMPDIR. MIB= of messages of 32 KiB pass through one queue,
// while many others get three small ones each that nobody fetches. With queues=1 the large messages stay instead.
// RATE= limits the MiB per second.
func BenchmarkOldMessages(b *testing.B) {
	for _, queues := range []int{100, 10_000, 100_000, 1} {
		b.Run(fmt.Sprint("queues=", queues), func(b *testing.B) {
			for b.Loop() {
				benchOldMessages(b, queues, int(number("MIB", 1024)))
			}
		})
	}
}

func benchOldMessages(b *testing.B, queues, mebibytes int) {
	const mib, size, roundMiB = 1 << 20, 32 << 10, 16
	m := &meter{FS: vfs.OS{}}
	o := Options{Dir: b.TempDir(), FS: m}
	s, err := Open(o)
	must.Succeed(b, err)
	busy := newPublisher(b, s, 1, size)
	away := make([]*publisher, queues-1)
	for i := range away {
		away[i] = newPublisher(b, s, backingqueue.ID(i+2), 100)
	}
	var peak, journalPeak int64
	began, rounds, sent := time.Now(), mebibytes/roundMiB, 0
	for round := range rounds {
		for ; sent < 3*len(away)*(round+1)/rounds; sent++ {
			away[sent%len(away)].publish(b)
		}
		busy.run(b, roundMiB*mib/size, 256, queues > 1)
		if rate := number("RATE", 0); rate > 0 {
			time.Sleep(time.Until(began.Add(time.Duration(round+1) * roundMiB * time.Second / time.Duration(rate))))
		}
		journalPeak = max(journalPeak, s.journalSize())
		if queues > 1 || round+1 == rounds {
			peak = max(peak, bytesBelow(vfs.OS{}, o.Dir))
		}
	}
	b.ReportMetric(float64(mebibytes)/time.Since(began).Seconds(), "MiB/s")
	must.Succeed(b, s.runJanitor())
	live := busy.q.Stats().Stored
	for _, p := range away {
		live += p.q.Stats().Stored
	}
	b.ReportMetric(float64(live)/mib, "live-MiB")
	b.ReportMetric(float64(journalPeak)/mib, "journal-MiB")
	b.ReportMetric(float64(peak)/mib, "peak-MiB")
	b.ReportMetric(float64(bytesBelow(vfs.OS{}, o.Dir))/mib, "rest-MiB")
	b.ReportMetric(float64(m.syncs.Load())/float64(s.j.NextFileID(0)-1), "syncs/file")
	b.ReportMetric(float64(m.copied.Load())/mib, "copied-MiB")

	s.j.Fail(errors.New("killed")) // so that closing writes nothing
	_ = s.Close()
	eachFile(vfs.OS{}, o.Dir, func(f vfs.File) { must.Succeed(b, errors.Join(f.Sync(), f.Uncache())) })
	m.read.Store(0)
	began = time.Now()
	o.Passive = true
	s, err = Open(o)
	must.Succeed(b, err)
	b.ReportMetric(time.Since(began).Seconds(), "start-s")
	b.ReportMetric(float64(m.read.Load()-s.journalSize())/mib, "start-MiB") // the journal's second reading comes from the cache
	b.ReportMetric(float64(m.mostOpen.Load()), "open-files")
	for _, q := range s.all() {
		live -= q.stats().Stored
	}
	if live > 0 {
		b.Errorf("%d bytes are missing after the start", live)
	}
	must.Succeed(b, s.Close())
}
