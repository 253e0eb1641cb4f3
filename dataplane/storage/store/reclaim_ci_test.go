//go:build ci

package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// TestSpaceReturns fills a small disk with a random mix of queues, removes a random part of the messages, and expects their room back,
// three times over. A third of the disks have a quota that they do not report. SPACES= is how many stores there are, SEED= the first.
func TestSpaceReturns(t *testing.T) {
	first := number("SEED", 0)
	for seed := first; seed < first+number("SPACES", 15); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testSpaceReturns(t, seed) }) })
	}
}

// mix is a store with queues of different message sizes and rates, and what each queue must hold.
type mix struct {
	*rig
	rng    *rand.Rand
	queues []backingqueue.Queue
	sizes  []int
	held   [][]uint64
}

func testSpaceReturns(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 11))
	r, _ := smallDisk(t)
	r.o.OnFatal = nil
	if seed%3 == 0 {
		r.o.FS = underQuota{r.fs, 80 << 20}
	}
	r.restart()
	count := []int{1, 2, 6, 30, 200}[rng.IntN(5)]
	m := &mix{rig: r, rng: rng, held: make([][]uint64, count)}
	for range count {
		m.sizes = append(m.sizes, []int{300, 3000, 20_000, 200_000}[rng.IntN(4)])
	}
	m.reopen()
	m.publishUntilBlocked()
	for round := range 3 {
		// A quota is found only when nothing is free, and a part of the reserve has been used.
		missing := m.s.space.missing.Load() + m.s.space.floor - sizeOf(m.fs, "data/"+reserveFile)
		removed := m.removeSome()
		if rng.IntN(3) == 0 {
			time.Sleep(time.Duration(rng.IntN(3)) * time.Millisecond)
			m.powerFailure(rng)
			m.reopen()
		}
		// The allowance is for the last messages, for what the journal allocates ahead, and for the steps of the probe.
		const allowance = 3 << 19
		if written := m.publishUntilBlocked(); written < removed-missing-removed/50-allowance {
			u, _ := m.s.Usage()
			t.Fatalf("round %d: %d bytes were removed, and only %d fit again; %+v; %s", round, removed, written, u, m.log)
		}
		m.verify()
	}
	must.Succeed(m.t, m.s.j.Err())
}

func (m *mix) reopen() {
	m.s.SetDiskFreeLimit(8 << 20)
	m.queues = m.openMany(len(m.held))
}

// publishUntilBlocked publishes while there is no alarm, until one lasts. It returns the bytes that the queues have gained.
func (m *mix) publishUntilBlocked() (written int64) {
	for m.alarmEnds(3 * loanDelay) {
		for batch := 0; batch < 100_000; {
			i := m.rng.IntN(1 + m.rng.IntN(len(m.queues)))
			q := m.queues[i]
			before := q.Stats()
			e := testEntry(before.NextSeq, m.rng.IntN(m.sizes[i]))
			if err := q.Admit(e); errors.Is(err, backingqueue.ErrFull) {
				time.Sleep(100 * time.Millisecond)
				break
			}
			_, err := q.Append(e)
			must.Succeed(m.t, err)
			m.held[i] = append(m.held[i], e.Seq)
			written += q.Stats().Stored - before.Stored
			batch += len(e.Message.Body)
		}
		m.flush()
		synctest.Wait()
	}
	return written
}

// removeSome takes messages from some queues in different ways, and returns their bytes.
func (m *mix) removeSome() (removed int64) {
	for _, i := range m.rng.Perm(len(m.queues))[:1+m.rng.IntN(1+len(m.queues)/3)] {
		q, id := m.queues[i], backingqueue.ID(i+1)
		removed += q.Stats().Stored
		switch m.rng.IntN(5) {
		case 0: // a purge
			m.removeWhere(i, func(int) bool { return true })
		case 1: // consumers
			consumed := m.rng.IntN(1 + len(m.held[i]))
			m.removeWhere(i, func(n int) bool { return n < consumed })
		case 2: // expiry
			every := 2 + m.rng.IntN(10)
			m.removeWhere(i, func(int) bool { return m.rng.IntN(every) == 0 })
		case 3:
			must.Succeed(m.t, q.Delete())
			m.queues[i], _ = m.open(id)
			m.held[i] = nil
		case 4:
			must.Succeed(m.t, q.Close())
			m.deleteThroughQuarantine(id)
			m.queues[i], _ = m.open(id)
			m.held[i] = nil
		}
		removed -= m.queues[i].Stats().Stored
		m.flush()
	}
	return removed
}

func (m *mix) removeWhere(i int, goes func(n int) bool) {
	var ranges []backingqueue.Range
	var kept []uint64
	for n, seq := range m.held[i] {
		if goes(n) {
			ranges = backingqueue.JoinRanges(ranges, backingqueue.Range{First: seq, Last: seq})
		} else {
			kept = append(kept, seq)
		}
	}
	_, err := m.queues[i].Remove(ranges)
	must.Succeed(m.t, err)
	m.held[i] = kept
}

// deleteThroughQuarantine sets a queue aside, and deletes its set when that is complete, or after some time.
func (m *mix) deleteThroughQuarantine(id backingqueue.ID) {
	done := make(chan error, 1)
	go func() {
		_, err := m.s.SetDeletedAside(m.t.Context(), id, Label{})
		done <- err
	}()
	time.Sleep(time.Duration(1+m.rng.IntN(20)) * time.Second)
	synctest.Wait()
	sets, err := m.s.QuarantineSets()
	if err != nil || len(sets) != 1 || sets[0].Messages != len(m.held[id-1]) {
		m.t.Fatalf("the quarantine of %d messages: %+v, %v", len(m.held[id-1]), sets, err)
	}
	must.Succeed(m.t, errors.Join(m.fs.RemoveAll(sets[0].Path), m.fs.SyncDir("data/aside")))
	must.Succeed(m.t, <-done)
}

func (m *mix) verify() {
	for i, q := range m.queues {
		if n := q.Stats().Messages; n != len(m.held[i]) {
			m.t.Fatalf("queue %d has %d messages of %d", i+1, n, len(m.held[i]))
		}
		for _, seq := range m.held[i] {
			e, held, err := q.Get(seq)
			if err != nil || !held || len(e.Message.Body) > 0 && e.Message.Body[0] != byte(seq) {
				m.t.Fatalf("message %d of queue %d: %v, %v", seq, i+1, held, err)
			}
		}
	}
}

// mostlyForeign is a disk that counts as large however little room a test leaves on it.
type mostlyForeign struct{ vfs.FS }

func (d mostlyForeign) Space(path string) (vfs.Space, error) {
	sp, err := d.FS.Space(path)
	sp.Total += 5 << 30
	return sp, err
}

// On a large disk, a pack is larger than what is free during an alarm. A restart, which deletes the workspace, must not change that.
func TestPurgeEndsTheAlarmOfALargeDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := smallDisk(t)
		r.fs.Limit(5 << 30)
		r.o.FS = mostlyForeign{r.fs}
		r.restart()
		queues := r.openMany(8)
		for seq := uint64(1); seq <= 30; seq++ {
			for _, q := range queues {
				r.fill(q, seq, 1, 1<<20)
			}
			r.tended()
		}
		r.retireAll()
		for range 3 {
			r.leave(30 << 20)
			r.restart()
			r.tended()
		}
		queues = r.openMany(8)
		r.leave(20 << 20)
		if r.alarmEnds(time.Minute) {
			t.Fatal("there is no alarm")
		}
		r.remove(queues[0], 1, 30)
		if !r.alarmEnds(time.Second) {
			t.Errorf("the alarm lasts; %s", r.log)
		}
		r.check(queues[1], 1, 30)
	})
}

// peakOf is a disk that notes the most that a pool holds whenever a pack is written.
type peakOf struct {
	vfs.FS
	pool *memory.Pool
	peak *atomic.Int64
}

type peakFile struct {
	vfs.File
	disk peakOf
}

func (d peakOf) Create(path string) (vfs.File, error) {
	f, err := d.FS.Create(path)
	if err != nil || !strings.Contains(path, ".pack") {
		return f, err
	}
	return peakFile{f, d}, nil
}

func (f peakFile) WriteAt(b []byte, off int64) (int, error) {
	f.disk.peak.Store(max(f.disk.peak.Load(), f.disk.pool.Used()))
	return f.File.WriteAt(b, off)
}

func TestJanitorKeepsToItsPool(t *testing.T) {
	const fileSize, limit = 12 << 20, 2 << 20
	for _, size := range []int{10, 5000, 3 << 20} {
		pool, peak := memory.NewPool(limit), &atomic.Int64{}
		r := newRig(t, Options{JournalFileSize: 2 * fileSize, Pools: memory.Pools{Maintenance: pool}})
		r.o.FS = peakOf{r.fs, pool, peak}
		r.restart()
		queues := r.openMany(2)
		last := uint64(fileSize / 2 / (size + 60))
		for seq := uint64(1); seq <= last; seq++ {
			r.fill(queues[0], seq, 1, size)
			r.fill(queues[1], seq, 1, size)
		}
		r.retireAll()
		r.s.work.Lock()
		must.Succeed(r.t, r.s.copyPacks(r.s.packs.Files()))
		r.s.work.Unlock()
		r.tended()
		const buffersAndIndex = 3 << 20
		if peak.Load() == 0 || peak.Load() > limit+buffersAndIndex || pool.Used() != 0 {
			t.Errorf("messages of %d bytes: the pool held %d bytes, and holds %d now", size, peak.Load(), pool.Used())
		}
		r.restart()
		for _, q := range r.openMany(2) {
			r.check(q, 1, last)
		}
	}
}

// A damaged message that is copied in pieces is lost alone.
func TestLargeMessageIsFoundDamagedWhileItIsCopied(t *testing.T) {
	r := newRig(t, Options{})
	q, _ := r.open(1)
	r.fill(q, 1, 3, 3<<20)
	r.retireAll()
	r.restart()
	must.Succeed(r.t, r.fs.FlipBit("data/journal/0000000001.pack", 5<<20, 1))
	r.s.work.Lock()
	must.Succeed(r.t, r.s.copyPacks(r.s.packs.Files()))
	r.s.work.Unlock()
	q, _ = r.open(1)
	r.check(q, 1, 3, 2)
}

// slowPacks is a disk on which writing a pack takes time.
type slowPacks struct{ vfs.FS }

type slowFile struct{ vfs.File }

func (d slowPacks) Create(path string) (vfs.File, error) {
	f, err := d.FS.Create(path)
	if err != nil || !strings.Contains(path, ".pack") {
		return f, err
	}
	return slowFile{f}, nil
}

func (f slowFile) WriteAt(b []byte, off int64) (int, error) {
	time.Sleep(time.Duration(len(b)) * time.Second / (10 << 20))
	return f.File.WriteAt(b, off)
}

// A publisher writes 100 MB a second, of which a fifth stays. The janitor copies 10 MiB a second.
func TestFloodIsSlowedToThePaceOfTheJanitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fileSize = 4 << 20
		r := newRig(t, Options{JournalFileSize: fileSize})
		r.o.FS = slowPacks{r.fs}
		r.restart()
		q, _ := r.open(1)
		var beyond []int64
		for seq := uint64(1); seq <= 3000; seq++ {
			if calm := r.s.Backpressure(); calm != nil {
				<-calm
			}
			r.fill(q, seq, 1, 100_000)
			if seq%5 != 0 {
				r.remove(q, seq, seq)
			}
			r.flush()
			time.Sleep(time.Millisecond)
			live, dead, _ := r.s.Size()
			beyond = append(beyond, dead-live)
		}
		if most := slices.Max(beyond); most > 12*fileSize {
			t.Errorf("the files took %d MiB more than twice what is alive", most>>20)
		}
	})
}

// After a large removal, the packs are far beyond their bound. That is no reason to hold publishers who add little.
func TestRemovalAloneSlowsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Options{JournalFileSize: 4 << 20})
		r.o.FS = slowPacks{r.fs}
		r.restart()
		queues := r.openMany(4)
		for seq := uint64(1); seq <= 300; seq++ {
			for _, q := range queues {
				r.fill(q, seq, 1, 100_000)
			}
		}
		r.tended()
		for _, q := range queues[1:] {
			r.remove(q, 1, 300)
		}
		for seq := uint64(301); seq <= 400; seq++ {
			if r.s.Backpressure() != nil {
				t.Fatal("publishers are held")
			}
			r.fill(queues[0], seq, 1, 100_000)
			r.flush()
			time.Sleep(10 * time.Millisecond)
		}
	})
}
