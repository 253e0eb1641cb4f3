package snapshot

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// setOf is the set of the bits of a word, which is the model.
func setOf(bits uint64) (s Set) {
	for i := range uint64(64) {
		if bits>>i&1 != 0 {
			s.Add(i)
		}
	}
	return s
}

func TestSetsAgainstBits(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		x, y := rng.Uint64()|rng.Uint64(), rng.Uint64()&(rng.Uint64()|rng.Uint64())
		a, b := setOf(x), setOf(y)
		var fromText, fromWire Set
		text, _ := a.MarshalText()
		wire, _ := a.MarshalBinary()
		if fromText.UnmarshalText(text) != nil || fromWire.UnmarshalBinary(wire) != nil {
			t.Fatalf("%s cannot be read back", text)
		}
		n := 1 + rng.Uint64N(9)
		parts := a.Split(n)
		for name, c := range map[string][2]Set{
			"and": {a.Intersect(b), setOf(x & y)}, "without": {a.Without(b), setOf(x &^ y)}, "union": {Union(a, b), setOf(x | y)},
			"text": {fromText, a}, "wire": {fromWire, a}, "split": {Union(slices.Concat(parts...)), a},
		} {
			if !slices.Equal(c[0], c[1]) {
				t.Fatalf("%s of %v and %v = %v, want %v", name, a, b, c[0], c[1])
			}
		}
		if got, want := uint64(len(parts)), (a.Count()+n-1)/n; got != want || parts[0].Count() != n {
			t.Fatalf("%v has %d parts of %d, want %d", a, got, n, want)
		}
		if at := rng.Uint64N(64); a.Has(at) != (x>>at&1 != 0) {
			t.Fatalf("%v.Has(%d) = %t", a, at, a.Has(at))
		}
	}
}

func TestMalformedSetsAreRefused(t *testing.T) {
	for _, text := range []string{",", "a", "5-3", "3,3", "4,1", "1-", "-1", "0-18446744073709551615"} {
		if s := new(Set); s.UnmarshalText([]byte(text)) == nil {
			t.Errorf("%q is read as %v", text, *s)
		}
	}
	for _, wire := range [][]byte{{1}, {0x80}, {1, 1, 0, 0}} {
		if s := new(Set); s.UnmarshalBinary(wire) == nil {
			t.Errorf("%v is read as %v", wire, *s)
		}
	}
}
