package series

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const second = int64(1000)

var (
	kinds = map[string]Kind{
		"queue": {Scope: ScopeMovingNode, Gauges: 1}, "vhost": {Gauges: 1, EvictLast: true}, "node": {Scope: ScopeFixedNode, Gauges: 1, EvictLast: true},
	}
	queue, unused, vhost = Key{"queue", "/", "q"}, Key{"queue", "/", "unused"}, Key{Kind: "vhost", Name: "/"}
)

func start(node string, seconds int64) *Store {
	return New(PartID{node, seconds * second}, kinds, 1<<20)
}

// measure is a round of a node, which has the queue if it is given its length and count.
func (s *Store) measure(seconds int64, serving string, figures ...int64) {
	now := seconds * second
	s.Add(now, Key{Kind: "node", Name: s.own.id.Node}, []int64{seconds})
	if figures != nil {
		s.Add(now, queue, figures)
		s.Add(now, vhost, figures)
	}
	s.EndRound(now, strings.Fields(serving), true)
}

func (s *Store) copyFrom(t *testing.T, other *Store) {
	t.Helper()
	for _, o := range other.Offers(s.Cursors()) {
		for page := range o.Pages {
			news, _ := other.Page(PageQuery{o.PartCursor, page, o.Pages})
			if err := s.TakePage(o.Part, news); err != nil {
				t.Fatal(err)
			}
		}
		s.Take(o)
	}
}

// chart writes one figure of each round up to a time, and a dash for a gap.
func (s *Store) chart(seconds int64, k Key, figure int) string {
	text := slices.Repeat([]string{"-"}, int(seconds/5))
	r := Range{Now: seconds * second, Age: time.Duration(seconds-5) * time.Second, Step: roundTime}
	for _, sample := range s.Read(r, k.Kind, []Key{k}) {
		text[sample.Time/second/5-1] = fmt.Sprint(figureAt(sample.Figures, figure))
	}
	return strings.Join(text, " ")
}

// The queue's node dies, its mirror takes over, loses its majority, and both restart.
func TestThePastOutlivesTheNodes(t *testing.T) {
	a, b := start("a", 0), start("b", 0)
	for now := int64(5); now <= 10; now += 5 {
		a.measure(now, "a b", 100, now)
		b.measure(now, "a b")
		b.copyFrom(t, a)
	}
	b.measure(15, "a b") // it has not noticed yet
	b.measure(20, "b", 90, 1)
	b.measure(25, "")
	a = start("a", 26)
	a.copyFrom(t, b)
	b = start("b", 31)
	b.copyFrom(t, a)
	a.measure(35, "a b", 0, 0)
	b.measure(35, "a b")
	b.copyFrom(t, a)
	for _, c := range []struct {
		key    Key
		figure int
		want   string
	}{
		{queue, 0, "100 100 - 90 - - 0"}, {queue, 1, "5 10 - 11 - - 11"},
		{vhost, 0, "100 100 - 90 - - 0"}, {unused, 0, "0 0 - 0 - - 0"},
		{Key{Kind: "node", Name: "a"}, 0, "5 10 - - - - 35"}, {Key{Kind: "node", Name: "b"}, 0, "5 10 15 20 25 - 35"},
	} {
		if got := b.chart(35, c.key, c.figure); got != c.want {
			t.Errorf("figure %d of %v is %q, want %q", c.figure, c.key, got, c.want)
		}
	}
}

func TestAQueueThatNobodyOrTwoMeasureHasAGap(t *testing.T) {
	a, b := start("a", 0), start("b", 0)
	a.measure(5, "a b", 7, 10)
	b.measure(5, "a b")
	a.measure(10, "a b")
	b.measure(10, "a b")
	a.measure(15, "a b", 7, 2) // its counter has begun anew
	b.measure(15, "a b")
	a.measure(20, "a b", 7, 2) // it does not know that it was replaced
	b.measure(20, "b", 7, 0)
	b.copyFrom(t, a)
	got := []string{b.chart(20, queue, 0), b.chart(20, queue, 1), b.chart(20, vhost, 0)}
	if want := []string{"7 - 7 -", "10 - 12 -", "7 0 7 -"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestASilenceIsAGap(t *testing.T) {
	s := start("a", 0)
	s.MarkUnmeasured(15*second, unused)
	for _, now := range []int64{5, 15, 55} {
		s.measure(now, "a", now)
	}
	if got, want := s.chart(60, queue, 0), "5 5 15 - - - - - - - 55 -"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := s.chart(20, unused, 0), "0 0 - -"; got != want {
		t.Errorf("a queue that is down has the lengths %q, want %q", got, want)
	}
	own := s.ReadOwn(Range{Now: 63 * second, Age: time.Hour, Step: 30 * time.Second}, "queue", []Key{queue})
	if got, want := fmt.Sprint(own), "[{60000 [55]} {30000 [15]} {0 []}]"; got != want {
		t.Errorf("the node's share is %s, want %s", got, want)
	}
}

// Whatever was added is read again, as finely as its age allows, also from copies that came late or in pieces.
func TestAges(t *testing.T) {
	s, near, late := start("a", 0), start("b", 0), start("c", 0)
	value := func(now int64) int64 { return now / 7 * 13 }
	const end = 2 * 86400
	for now := int64(5); now <= end; now += 5 {
		s.Add(now*second, queue, []int64{value(now), now})
		s.EndRound(now*second, []string{"a"}, true)
		if now%35 == 0 || now == end {
			near.copyFrom(t, s)
		}
		if now%60 == 0 {
			s.Sweep(now*second, func(Key) bool { return true })
			near.Sweep(now*second, func(Key) bool { return true })
		}
	}
	late.copyFrom(t, near)
	for _, store := range []*Store{s, near, late} {
		for _, tier := range Tiers() {
			samples := store.Read(Range{Now: end * second, Age: tier.Keep, Step: tier.Step}, "queue", []Key{queue})
			if want := int(tier.Keep/tier.Step) + 1; len(samples) != want {
				t.Fatalf("%s has %d samples of %v, want %d", store.own.id.Node, len(samples), tier.Keep, want)
			}
			for _, got := range samples {
				if now := got.Time / second; !slices.Equal(got.Figures, []int64{value(now), now}) {
					t.Fatalf("%s: %v, want %d", store.own.id.Node, got, value(now))
				}
			}
		}
		if store.Bytes() > 8<<10 {
			t.Errorf("%d bytes for one object", store.Bytes())
		}
	}
}

// With too many objects, the busy ones and the totals stay, and what is dropped reads as a gap.
func TestMemoryIsLimited(t *testing.T) {
	const limit, objects = 3 << 20, 20_000
	s, other := New(PartID{Node: "a"}, kinds, limit), New(PartID{Node: "b"}, kinds, limit/2)
	random := rand.New(rand.NewPCG(1, 2))
	for now := int64(5); now <= 25; now += 5 {
		for i := range objects {
			s.Add(now*second, Key{"queue", "/", fmt.Sprint(i)}, []int64{1 + int64(i)})
			if i == 0 {
				s.Add(now*second, vhost, []int64{3})
			}
		}
		s.Add(now*second, queue, []int64{1 + random.Int64N(9)})
		s.EndRound(now*second, []string{"a"}, true)
		other.copyFrom(t, s)
		if s.Bytes() > limit || other.Bytes() > limit/2 {
			t.Fatalf("%d and %d bytes after %d s", s.Bytes(), other.Bytes(), now)
		}
	}
	kept := 0
	for i := range objects {
		got := other.chart(25, Key{"queue", "/", fmt.Sprint(i)}, 0)
		if strings.Trim(strings.ReplaceAll(got, fmt.Sprint(1+i), ""), "- ") != "" {
			t.Fatalf("queue %d has the lengths %s", i, got)
		}
		if !strings.HasSuffix(got, "-") {
			kept++
		}
	}
	if got := other.chart(25, vhost, 0); kept < 1000 || got != "3 3 3 3 3" {
		t.Errorf("%d queues are kept, and the total is %s", kept, got)
	}
}

func TestWhatIsGoneIsForgotten(t *testing.T) {
	s := start("b", 0)
	for run := range int64(2 * maxParts) {
		a := start("a", 1000+5*run)
		a.measure(1005+5*run, "a", 1)
		s.copyFrom(t, a)
	}
	before := start("a", 0)
	before.measure(5, "a", 4)
	before.measure(10, "a", 4)
	s.copyFrom(t, before)
	s.Sweep(4000*second, func(k Key) bool { return k != vhost })
	if got := s.chart(10, queue, 0); len(s.parts) != maxParts+1 || got != "4 4" || s.hasTimeline(vhost) {
		t.Errorf("%d parts are kept, and the lengths before the restarts are %s", len(s.parts), got)
	}
	s.Sweep(100_000*second, func(Key) bool { return true })
	if s.Bytes() > 0 {
		t.Errorf("%d bytes are kept after a day", s.Bytes())
	}
}

func FuzzTakePage(f *testing.F) {
	f.Add([]byte{1, 3, 2, 4})
	f.Add([]byte{1, 3, 2})
	f.Add([]byte{0x80})
	f.Fuzz(func(t *testing.T, log []byte) {
		s, id := start("a", 0), PartID{Node: "b"}
		if s.TakePage(id, []LogUpdate{{queue, log}}) != nil {
			return
		}
		s.Take(Offer{PartCursor: PartCursor{Part: id}, Spans: []Span{{1, 9, []string{"b"}}}})
		other := start("c", 0)
		other.copyFrom(t, s)
		if got, want := other.chart(45, queue, 0), s.chart(45, queue, 0); got != want {
			t.Errorf("the copy has %s, want %s", got, want)
		}
	})
}
