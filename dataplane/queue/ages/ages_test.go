package ages

import (
	"math/rand/v2"
	"testing"

	"warren/metadata/base/clock"
)

func TestAgesOfAMonthAreRightWithinASecondOrTwoPercent(t *testing.T) {
	const start, month = clock.Even(1_800_000_000_000), 30 * 24 * 3600 * 1000
	random := rand.New(rand.NewPCG(1, 2))
	var table Table
	var arrived []clock.Even
	now := start
	for ; now < start+month; now = now.Add(random.Int64N(1 << random.IntN(19))) {
		if len(arrived)%500 == 0 {
			table = table.Compact(now, func(_, _ uint64) bool { return true })
		}
		if !table.Covers(now) {
			table = table.Add(uint64(len(arrived)), now)
		}
		arrived = append(arrived, now)
	}
	for seq, at := range arrived {
		if a := table.Of(uint64(seq), now); at < a.From || at > a.To || a.To.Sub(a.From) > max(1000, (now.Sub(at))/50) {
			t.Fatalf("message %d came at %d, and the table says %+v at %d", seq, at, a, now)
		}
	}
	if len(table) > 1500 {
		t.Errorf("%d marks for %d messages", len(table), len(arrived))
	}
}

func TestMarksGoWithTheirMessages(t *testing.T) {
	table := Table{}.Add(1, 10_000).Add(5, 20_000).Add(9, 30_000)
	table = table.Compact(31_000, func(first, end uint64) bool { return first <= 6 && 6 < end })
	if len(table) != 1 || table.Of(6, 31_000).From != 20_000 {
		t.Errorf("left: %+v", table)
	}
	if a := table.Of(2, 31_000); !a.IsLowerBound() || a.Since() != 20_000 {
		t.Errorf("a message before the first mark: %+v", a)
	}
}
