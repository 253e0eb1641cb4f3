package mirror

import (
	"errors"
	"slices"
	"testing"

	"warren/dataplane/queue"
	"warren/dataplane/queue/ages"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// One record of each kind, and the lines in which version 0.5.0 stores them. These lines must never change.
var (
	releasedStats = queue.ConsumerStats{HadRegularConsumers: true, Typical: 40, Longest: 9000}
	releasedMarks = ages.Table{{Seq: 3, Arrival: ages.Arrival{To: 1000}}, {Seq: 70, Arrival: ages.Arrival{From: 2000, To: 3000}}}
	releasedAlone = []returnCount{{seq: queue.DoubtMarkerPosition, count: 5}, {seq: 7, count: 2}}
	releasedPaged = []returnCount{{129, 1, 1000}, {130, 200, 990}, {191, 3, 0}}

	releasedLines = []backingqueue.Origin{
		{Ref: 0x0fff_ffff_ffff_ffff, Number: 1, ID: backingqueue.OriginID{Connection: 40, Channel: 9000}},
		{Ref: 0x1000_0000_0000_0000, Number: 3, ID: backingqueue.OriginID{Channel: 1000}},
		{Ref: 0x1000_0000_0000_0001, Number: 70, ID: backingqueue.OriginID{Connection: 2000, Channel: 3000}},
		{Ref: 0x8000_0000_0000_0000, Number: 5},
		{Ref: 0x8000_0000_0000_0007, Number: 2},
		{Ref: 0xc000_0000_0000_0002, Number: 1, ID: backingqueue.OriginID{Node: releasedPage}},
	}
)

const releasedPage = "\x01\x01\xcd\x03\xe8" + "\x02\xcc\xc8\xf6" + "\x3f\x03\xd1\xfc\x22"

type fixedCalendar struct{}

func (fixedCalendar) Now() clock.Even { return 5000 }

func TestRecordsAreWrittenAsReleased(t *testing.T) {
	g := newRig(t, mB, nil)
	r := g.rep
	g.must(r.storeConsumerStats(releasedStats))

	r.cfg.Calendar = fixedCalendar{}
	r.arrivals.table = append(slices.Clone(releasedMarks), ages.Mark{Seq: 99})
	g.must(r.storeArrivals())
	r.arrivals.table = releasedMarks
	g.must(r.storeArrivals())

	for _, c := range releasedAlone {
		r.returns.set(c)
	}
	g.storeAsSingleCounts()
	for _, c := range releasedPaged {
		r.returns.set(c)
	}
	g.must(r.storeReturns())

	if got := r.q.Origins(); !slices.Equal(got, releasedLines) {
		t.Errorf("the store has\n%x, want\n%x", got, releasedLines)
	}
}

// openOver opens a copy whose store has some lines in its table of origins.
func openOver(t *testing.T, lines ...backingqueue.Origin) (*Replica, error) {
	t.Helper()
	g := newRig(t, mB, nil)
	_, err := g.rep.q.SkipTo(200)
	g.must(err)
	for _, line := range lines {
		_, err := g.rep.q.SetOrigin(line)
		g.must(err)
	}
	return New(g.rep.cfg)
}

func TestReleasedRecordsAreRead(t *testing.T) {
	publisher := backingqueue.Origin{Ref: 1, ID: chX, Number: 4}
	r, err := openOver(t, append([]backingqueue.Origin{publisher}, releasedLines...)...)
	if err != nil {
		t.Fatal(err)
	}
	if got := r.consumerStats.ConsumerStats; got != releasedStats {
		t.Errorf("the statistics are %+v, want %+v", got, releasedStats)
	}
	if got := r.Arrivals(); !slices.Equal(got, releasedMarks) {
		t.Errorf("the marks are %v, want %v", got, releasedMarks)
	}
	for _, want := range slices.Concat(releasedAlone, releasedPaged) {
		if got := r.returns.get(want.seq); got != want {
			t.Errorf("a count is %v, want %v", got, want)
		}
	}
	if got := r.origin.byRef; len(got) != 1 || got[1].Origin != publisher {
		t.Errorf("the origins are %v, want only %v", got, publisher)
	}
}

func TestUnreadablePagesAreRefused(t *testing.T) {
	newer := releasedLines[len(releasedLines)-1]
	short := newer
	newer.Number++
	if _, err := openOver(t, newer); !errors.Is(err, ErrDefect) {
		t.Errorf("a page of an unknown version: %v", err)
	}
	short.ID.Node = releasedPage[:4]
	if _, err := openOver(t, short); err == nil {
		t.Error("a page that is cut short was read")
	}
}
