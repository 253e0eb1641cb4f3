package mirror

import (
	"testing"

	"warren/dataplane/queue"
	"warren/dataplane/queue/ages"
	"warren/metadata/base/clock"
)

// playedCalendar is a Calendar whose time the test sets.
type playedCalendar struct {
	now clock.Even
}

func (c *playedCalendar) Now() clock.Even       { return c.now }
func (c *playedCalendar) configure(cfg *Config) { cfg.Calendar = c }

const minute = 60_000

// dated is a pair before b joins, whose master has got message n in minute n.
func dated(t *testing.T, calendar *playedCalendar, messages uint64) *pair {
	p := alone(t, 0)
	p.a.rep.cfg.Calendar = calendar
	for n := uint64(1); n <= messages; n++ {
		calendar.now = clock.Even(n * minute)
		p.a.publish(n, queue.PublishStored)
	}
	return p
}

// wantArrivals fails unless the copy knows that the message at each position n has come in minute n.
func (g *rig) wantArrivals(who string, positions ...uint64) {
	g.t.Helper()
	for _, n := range positions {
		if got := g.rep.Arrivals().Of(n, 0); got.From != clock.Even(n*minute) || got.To != got.From+1000 {
			g.t.Errorf("%s: message %d has come at %+v", who, n, got)
		}
	}
}

func TestAgesOutliveARestartAndThoseOfConsumedMessagesAreDropped(t *testing.T) {
	calendar := &playedCalendar{}
	p := dated(t, calendar, 20)
	for n := uint64(21); n <= 40; n++ {
		p.remove(n - 20)
		if n < 38 {
			p.remove(n - 1)
		}
		calendar.now = clock.Even(n * minute)
		p.a.publish(n, queue.PublishStored)
	}
	p.a.wantArrivals("the master", 37, 38, 39, 40)
	marks := len(p.a.rep.Arrivals())
	g := p.a.reopen(member3("a", 2, 12), calendar.configure)
	g.wantArrivals("after a restart", 37, 38, 39, 40)
	if stored := len(g.rep.Arrivals()); marks > 20 || stored != marks {
		t.Errorf("four messages have %d marks, and %d on disk", marks, stored)
	}
}

func TestMirrorTakesTheAgesOfOlderMessagesFromItsMaster(t *testing.T) {
	calendar := &playedCalendar{}
	p := dated(t, calendar, 3)
	calendar.now = 4 * minute
	p.join(SyncPolicy{}, nil, calendar.configure)
	for n := uint64(4); n <= 8; n++ {
		calendar.now = clock.Even(n * minute)
		p.a.publish(n, queue.PublishStored)
		p.ring()
	}
	p.b.wantArrivals("the mirror", 4, 8)
	p.b.wantArrivals("the mirror, which lacks these messages", 1, 2, 3)
	p.b.reopen(member3("b", 3, 13), calendar.configure).wantArrivals("the mirror after a restart", 1, 3, 8)
}

// Releases before 0.5 have stored no ages.
func TestMessagesWithoutAStoredAgeCountFromTheRestart(t *testing.T) {
	calendar := &playedCalendar{now: 10 * minute}
	p := alone(t, 2)
	p.a.must(p.a.rep.Close())
	p.a.store.Flush()
	a2 := member3("a", 2, 12)
	g := newRig(t, a2, p.a.store, calendar.configure)
	g.assign(12, 2, a2, 1, a2)
	if got := g.rep.Arrivals().Of(1, 20*minute); got != (ages.Arrival{To: 10 * minute}) {
		t.Errorf("a message without a stored age has come at %+v", got)
	}
}
