package cold

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/mirror/snapshot"
)

func TestChoose(t *testing.T) {
	set := func(text string) (s snapshot.Set) {
		if err := s.UnmarshalText([]byte(text)); err != nil {
			t.Fatal(err)
		}
		return s
	}
	copyOf := func(epochs snapshot.Epochs, next uint64, held, gaps string, lossEpoch uint64) *queueCopy {
		return &queueCopy{Survey: snapshot.Survey{Epochs: epochs, Next: next, Held: set(held)}, gaps: set(gaps), lossEpoch: lossEpoch}
	}
	one, two := snapshot.Epochs{{1, 1}}, snapshot.Epochs{{1, 1}, {2, 31}}
	for name, c := range map[string]struct {
		copies      []*queueCopy // a, b, c
		want, doubt string
	}{
		"the newest copy knows what was consumed": {
			copies: []*queueCopy{copyOf(one, 31, "1-30", "", 0), copyOf(two, 61, "21-60", "", 0)}, want: "b 21-30 b 31-60"},
		"a tail that the next master never had": {
			copies: []*queueCopy{copyOf(one, 41, "1-40", "", 0), copyOf(two, 33, "1-32", "", 0)}, want: "b 1-30 b 31-32"},
		"the newest copy is not synchronised": {
			copies: []*queueCopy{copyOf(one, 31, "11-30", "", 0), copyOf(two, 61, "31-60", "1-30", 0)}, want: "a 11-30 b 31-60"},
		"a hole is filled in its place": {
			copies: []*queueCopy{copyOf(one, 31, "1-9,20-30", "10-19", 0), copyOf(one, 26, "1-25", "", 0)}, want: "a 1-9 b 10-19 a 20-30"},
		"nobody has a part": {
			copies: []*queueCopy{copyOf(one, 21, "1-20", "", 0), copyOf(two, 61, "41-60", "1-40", 0)}, want: "a 1-20 b 41-60", doubt: "21-40"},
		"an empty copy was promoted": {
			copies: []*queueCopy{copyOf(one, 21, "1-20", "", 0), copyOf(one, 31, "6-30", "", 0), copyOf(snapshot.Epochs{{3, 1}}, 6, "1-5", "", 3)},
			want:   "b 6-30 c 1-5"},
		"a loss before both copies": {
			copies: []*queueCopy{copyOf(two, 41, "31-40", "", 2), copyOf(two, 61, "51-60", "", 2)}, want: "b 51-60"},
	} {
		names := map[*queueCopy]rune{}
		for i, one := range c.copies {
			names[one] = 'a' + rune(i)
		}
		pieces, doubt := choosePieces(c.copies)
		var got []string
		for _, p := range pieces {
			text, _ := p.positions.MarshalText()
			got = append(got, fmt.Sprintf("%c %s", names[p.from], text))
		}
		if text, _ := doubt.MarshalText(); strings.Join(got, " ") != c.want || string(text) != c.doubt {
			t.Errorf("%s: got %q in doubt of %q, want %q in doubt of %q", name, got, text, c.want, c.doubt)
		}
	}
}
