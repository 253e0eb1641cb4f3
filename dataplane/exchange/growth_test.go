package exchange

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// The index of a headers exchange must find exactly the bindings that a search of all of them finds, in the order in which they were made.
func TestHeadersIndexAgreesWithASearch(t *testing.T) {
	values := []any{nil, "1", []byte("1"), "", int8(1), uint64(1), 1.0, float32(0.5), 0.5, int64(-1), uint64(math.MaxUint64), 0, math.Copysign(0, -1), math.NaN(), true, []any{1}}
	r := rand.New(rand.NewPCG(1, 2))
	table := func() map[string]any {
		fields := map[string]any{}
		for range r.IntN(4) {
			fields[[]string{"a", "b", "c", "x-d"}[r.IntN(4)]] = values[r.IntN(len(values))]
		}
		return fields
	}
	tab := NewTable()
	if err := tab.Declare(Exchange{Name: "h", Type: Headers}); err != nil {
		t.Fatal(err)
	}
	var bound []Binding
	rules := map[string]*headersRule{} // by destination
	for step := range 3000 {
		if len(bound) > 0 && r.IntN(100) < step/35 {
			i := r.IntN(len(bound))
			tab.Unbind(bound[i])
			bound = slices.Delete(bound, i, i+1)
		} else {
			b := Binding{Source: "h", Destination: fmt.Sprint(step), Args: table()}
			b.Args["x-match"] = []string{"all", "any", "all-with-x", "any-with-x"}[r.IntN(4)]
			if err := tab.Bind(b); err != nil {
				t.Fatal(err)
			}
			bound, rules[b.Destination] = append(bound, b), newHeadersRule(b)
		}
		headers, want := table(), []string{}
		for _, b := range bound {
			if rules[b.Destination].matches(headers) {
				want = append(want, b.Destination)
			}
		}
		if got, _ := tab.Route(&Scratch{}, Message{Exchange: "h", Headers: func() map[string]any { return headers }}); !slices.Equal(got, want) {
			t.Fatalf("step %d: %v goes to %v, want %v", step, headers, got, want)
		}
	}
	for _, b := range bound {
		tab.Unbind(b)
	}
	if left := tab.exchanges["h"].headers; len(left.all)+len(left.byID)+len(left.byField) > 0 {
		t.Errorf("the index still has %+v", left)
	}
}

// numberedBinding is the i-th of many bindings, each of which has its own key or header value.
func numberedBinding(typ string, i int) Binding {
	b := Binding{Source: "x", Destination: fmt.Sprint("q", i), Key: fmt.Sprint("order.", i)}
	switch typ {
	case Headers:
		b.Args = map[string]any{"kind": "order", "tenant": b.Key}
	case ConsistentHash:
		b.Key = "1"
	}
	return b
}

func TestHeadersIndexOffersFewCandidates(t *testing.T) {
	var index headersIndex
	for i := range 1000 {
		b := numberedBinding(Headers, i)
		index.add(bindingID{to: b.target()}, newHeadersRule(b))
	}
	if n := len(index.candidates(&Scratch{headers: numberedBinding(Headers, 7).Args})); n > 2 {
		t.Errorf("%d of 1000 bindings are compared with a message that matches one", n)
	}
}

// BenchmarkGrowth times each type of exchange with a usual number of bindings and with more: one message, and a binding that comes and goes.
func BenchmarkGrowth(b *testing.B) {
	for _, typ := range []string{Direct, Topic, Fanout, Headers, ConsistentHash, ModulusHash, Random} {
		for _, n := range []int{3, 1000, 10_000} {
			tab := NewTable()
			if err := tab.Declare(Exchange{Name: "x", Type: typ}); err != nil {
				b.Fatal(err)
			}
			for i := range n {
				_ = tab.Bind(numberedBinding(typ, i)) // the exchange exists
			}
			one := numberedBinding(typ, n/2)
			b.Run(fmt.Sprint(typ, "/route/", n), func(b *testing.B) {
				s, m := &Scratch{}, Message{Exchange: "x", Key: one.Key, Headers: func() map[string]any { return one.Args }}
				for b.Loop() {
					_, _ = tab.Route(s, m)
				}
			})
			b.Run(fmt.Sprint(typ, "/bind/", n), func(b *testing.B) {
				for b.Loop() {
					tab.Unbind(one)
					_ = tab.Bind(one)
				}
			})
		}
	}
}
