//go:build soak

package life

import (
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"warren/integration/cluster"
	"warren/integration/simulation/overlay"
)

// The clock of one node is wrong from its first start, and by more than the old messages may live.
const (
	wrongNode  = 1
	clockError = -7 * 24 * time.Hour
	timeToLive = 3 * 24 * time.Hour
)

// clock is the time of day of the binaries that it has built. The machine's clock is not touched: see testdata/clock.go.
type clock struct {
	t     *record
	shift *os.File
}

func newClock(t *record) *clock {
	k := &clock{t, t.create("clock")}
	k.set(clockError)
	return k
}

func (k *clock) set(ahead time.Duration) {
	_, err := k.shift.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(ahead/time.Second)), 0)
	k.t.must(err)
}

func (k *clock) build(sources string) string {
	added := overlay.Files{}
	for _, name := range []string{"clock.go", "clock_amd64.s"} {
		text, err := os.ReadFile(filepath.Join("testdata", name))
		k.t.must(err)
		added[filepath.Join(sources, program, name)] = string(text)
	}
	flag, err := added.Write(k.t.TempDir())
	k.t.must(err)
	return cluster.Build(k.t, sources, program, flag, fmt.Sprintf("-ldflags=-checklinkname=0 -X 'main.shiftFile=%s'", k.shift.Name()))
}

// checkWrongClock reads the clock from the node's log, since the previous release has no metric of it.
func (l *life) checkWrongClock() {
	stamp, _, _ := strings.Cut(l.c.LogTail(wrongNode, 1), " ")
	logged, err := time.Parse("time="+time.RFC3339, stamp)
	if err != nil || (time.Until(logged)-clockError).Abs() > time.Hour {
		l.t.Errorf("the clock of node %d is not wrong by %v: it logs %s", wrongNode, clockError, stamp)
	}
}

func (l *life) correctClock(int) {
	l.awaitClockOffset(clockError)
	l.clock.set(0)
	l.awaitClockOffset(0)
}

func (l *life) awaitClockOffset(want time.Duration) {
	l.await(fmt.Sprintf("node %d reports that its clock is off by %v", wrongNode, want), func() error {
		m, err := l.scrape("/metrics", wrongNode)
		if offset, ok := m.sums["warren_clock_offset_seconds"]; err == nil && (!ok || math.Abs(offset-want.Seconds()) > 2) {
			return fmt.Errorf("the offset is %v s (reported: %v)", offset, ok)
		}
		return err
	})
}
