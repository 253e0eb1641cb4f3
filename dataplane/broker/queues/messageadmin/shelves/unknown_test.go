package shelves

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

func seconds(from, until clock.Even) removed.Interval {
	return removed.Interval{From: from * 1000, Until: until * 1000}
}

// report is a node that keeps messages from second 100 on, and whose copy has kept the unconsumed ones in some intervals.
func report(node string, asked, unconsumed times, gaps ...removed.Gap) answer[queueCoverage] {
	return answer[queueCoverage]{node, queueCoverage{
		Asked:      removed.Coverage{Oldest: 100_000, Followed: asked, Gaps: gaps},
		Unconsumed: removed.Coverage{Oldest: 100_000, Followed: unconsumed, Gaps: gaps},
	}}
}

func TestUnknownPeriods(t *testing.T) {
	always, early, late := times{seconds(0, 1e6)}, times{seconds(0, 500)}, times{seconds(400, 1e6)}
	givenUp, crash := removed.Gap{When: seconds(50, 300), Why: removed.GivenUp}, removed.Gap{When: seconds(600, 610), Why: removed.Crashed}
	acknowledged := backingqueue.CausesOf(backingqueue.Acknowledged)
	type reports = []answer[queueCoverage]
	for name, c := range map[string]struct {
		q       inquiry
		deleted bool
		want    string
	}{
		"a mirror covers a silent master": {q: inquiry{reports: reports{report("a", always, always)}, silent: []string{"b"}}},
		"two copies cover the time":       {q: inquiry{reports: reports{report("a", early, early), report("b", late, late)}}},
		"another copy has what one lacks": {
			q: inquiry{reports: reports{report("a", always, always, givenUp), report("b", always, always, crash)}},
		},
		"given up, and silent": {
			q:    inquiry{reports: reports{report("a", always, always, givenUp), report("c", nil, nil, crash)}, silent: []string{"b"}},
			want: "0-300 a gave them up for space, and b does not answer;",
		},
		"a crash":               {q: inquiry{reports: reports{report("a", always, always, crash)}}, want: "600-610 a crashed"},
		"a gap before the time": {q: inquiry{reports: reports{report("a", always, always, givenUp)}, when: seconds(301, 1000)}},
		"a late copy":           {q: inquiry{reports: reports{report("a", late, late)}}, want: "0-399 no node is known to have kept"},
		"a former copy": {q: inquiry{reports: reports{report("a", early, early)}, silent: []string{"b"}},
			want: "500-0 no node that answers"},
		"the whole keeping time": {q: inquiry{reports: reports{report("a", always, always)}, when: seconds(95, 1000), elapsed: 5000}},
		"beyond the keeping time": {q: inquiry{reports: reports{report("a", always, always)}, when: seconds(95, 1000)},
			want: "0-100 they are older"},
		"only before that time": {q: inquiry{reports: reports{report("a", always, always)}, when: seconds(0, 50)},
			want: "0-50 they are older"},
		"acknowledged, not kept": {q: inquiry{reports: reports{report("a", nil, always)}, causes: acknowledged},
			want: "0-0 acknowledged messages"},
		"acknowledged, kept later": {
			q: inquiry{reports: reports{report("a", late, always)}, causes: acknowledged}, want: "0-399 acknowledged",
		},
		"any": {
			q:    inquiry{reports: reports{report("a", nil, always)}, causes: backingqueue.AnyCause},
			want: "[Acknowledged messages of 'q' are not kept",
		},
		"any, with a gap": {
			q: inquiry{reports: reports{report("a", nil, always, crash)}, causes: backingqueue.AnyCause}, want: "600-610 a crashed",
		},
		"forgotten": {
			q: inquiry{reports: reports{report("a", always, always, givenUp)}, forgotten: 400_000}, want: "[An operator has erased",
		},
		"turned off": {
			q:    inquiry{reports: reports{{"a", queueCoverage{Asked: removed.Coverage{Oldest: removed.Forever}}}}},
			want: "0-0 nothing is kept while",
		},
		"deleted":           {q: inquiry{reports: reports{report("a", nil, nil)}}, deleted: true},
		"deleted, given up": {q: inquiry{reports: reports{report("a", nil, nil, givenUp)}}, deleted: true, want: "0-300 a gave them up"},
		"deleted and silent": {q: inquiry{reports: reports{report("a", nil, nil)}, silent: []string{"b"}, deletedAt: 700_000},
			deleted: true, want: "0-700 b does"},
	} {
		q := c.q
		q.name, q.began = "q", 1_000_000
		if q.when.Until == 0 {
			q.when.Until = q.began
		}
		if !c.deleted {
			q.record = &state.Queue{Durable: true}
		}
		var caveats selection.Caveats
		q.judge(&caveats)
		got := ""
		for _, u := range caveats.Unknown {
			got += fmt.Sprintf("%d-%d %s;", u.From/1000, u.Until/1000, u.Reason)
		}
		if len(caveats.Notes) > 0 {
			got += fmt.Sprint(caveats.Notes)
		}
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") || len(caveats.Unknown) > 1 {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
