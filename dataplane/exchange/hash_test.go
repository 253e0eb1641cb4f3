package exchange

import (
	"fmt"
	"testing"
)

// Each message goes to one queue, always the same for one key, in shares as the weights are; a queue that goes moves only what
// was its own.
func TestConsistentHash(t *testing.T) {
	tab := NewTable()
	mustDeclare(t, tab, "x", ConsistentHash, nil)
	for q, weight := range map[string]string{"a": "1", "b": "1", "c": "2", "never": "0"} {
		mustBind(t, tab, Binding{Source: "x", Destination: q, Key: weight})
	}
	const n = 8000
	before, shares := map[string]string{}, map[string]int{}
	for i := range n {
		key := fmt.Sprint("key", i)
		q := routed(t, tab, Message{Exchange: "x", Key: key})
		before[key] = q
		shares[q]++
	}
	for q, want := range map[string]int{"a": n / 4, "b": n / 4, "c": n / 2} {
		if got := shares[q]; got < want*7/10 || got > want*13/10 {
			t.Errorf("%s got %d, about %d are due", q, got, want)
		}
	}
	tab.Unbind(Binding{Source: "x", Destination: "b", Key: "1"})
	for key, q := range before {
		if now := routed(t, tab, Message{Exchange: "x", Key: key}); now != q && q != "b" || now == "b" {
			t.Fatalf("%s moved from %s to %s", key, q, now)
		}
	}
}

func TestConsistentHashArguments(t *testing.T) {
	tab := NewTable()
	mustDeclare(t, tab, "h", ConsistentHash, map[string]any{"hash-header": "user"})
	mustDeclare(t, tab, "p", ConsistentHash, map[string]any{"hash-property": "message_id"})
	for i := range 20 {
		mustBind(t, tab, Binding{Source: "h", Destination: fmt.Sprint("q", i), Key: "1"})
		mustBind(t, tab, Binding{Source: "p", Destination: fmt.Sprint("q", i), Key: "1"})
	}
	seen := map[string]bool{}
	for i := range 50 {
		m := Message{
			Key:      fmt.Sprint(i),
			Headers:  func() map[string]any { return map[string]any{"user": "same"} },
			Property: func(name string) string { return name },
		}
		for _, x := range []string{"h", "p"} {
			m.Exchange = x
			seen[x+routed(t, tab, m)] = true
		}
	}
	if len(seen) != 2 {
		t.Errorf("one header and one property led to %v", seen)
	}
	for key, want := range map[string]bool{"1": true, "0": true, "-1": false, "a": false, "1001": false, "": false} {
		if _, ok := Weight(key); ok != want {
			t.Errorf("weight %q: %t", key, ok)
		}
	}
}

// TestConsistentHashHeaviestBindingCounts: of two bindings of one queue the heavier counts, and the other when that is gone.
func TestConsistentHashHeaviestBindingCounts(t *testing.T) {
	tab := NewTable()
	mustDeclare(t, tab, "x", ConsistentHash, nil)
	mustBind(t, tab, Binding{Source: "x", Destination: "a", Key: "1"})
	for _, weight := range []string{"1", "3"} {
		mustBind(t, tab, Binding{Source: "x", Destination: "b", Key: weight})
	}
	const n = 8000
	share := func() (b int) {
		for i := range n {
			if routed(t, tab, Message{Exchange: "x", Key: fmt.Sprint("key", i)}) == "b" {
				b++
			}
		}
		return b
	}
	if got := share(); got < n*65/100 || got > n*85/100 {
		t.Errorf("b got %d of %d with weight 3 against 1", got, n)
	}
	tab.Unbind(Binding{Source: "x", Destination: "b", Key: "3"})
	if got := share(); got < n*35/100 || got > n*65/100 {
		t.Errorf("b got %d of %d with weight 1 against 1", got, n)
	}
}

// A binding costs the same whatever its weight: one that took long would hold up every publish of its node.
func TestHeavyBindingsAreCheap(t *testing.T) {
	tab := NewTable()
	mustDeclare(t, tab, "x", ConsistentHash, nil)
	bind := func(weight string) float64 {
		n := 0
		return testing.AllocsPerRun(500, func() {
			n++
			mustBind(t, tab, Binding{Source: "x", Destination: fmt.Sprint(weight, "-", n), Key: weight})
		})
	}
	if light, heavy := bind("1"), bind(fmt.Sprint(MaxWeight)); heavy > 2*light+2 {
		t.Errorf("a binding of weight %d takes %.0f allocations, one of weight 1 %.0f", MaxWeight, heavy, light)
	}
}

// The keys of bindings, their order and the exchange's arguments do not count.
func TestModulusHash(t *testing.T) {
	tab := NewTable()
	for x, queues := range map[string][]string{"x": {"a", "b", "b"}, "y": {"b", "b", "a"}} {
		mustDeclare(t, tab, x, ModulusHash, map[string]any{"hash-header": "h"})
		for i, q := range queues {
			mustBind(t, tab, Binding{Source: x, Destination: q, Key: fmt.Sprint("any", i)})
		}
	}
	shares := map[string]int{}
	for i := range 3000 {
		q := routed(t, tab, Message{Exchange: "x", Key: fmt.Sprint(i)})
		shares[q]++
		if q != routed(t, tab, Message{Exchange: "y", Key: fmt.Sprint(i)}) {
			t.Fatalf("key %d goes two ways", i)
		}
	}
	if shares["a"] < 850 || shares["b"] < 1850 {
		t.Errorf("the shares are %v, want a third and two thirds", shares)
	}
}

// Nodes of two releases must send a key to the same queue, or its messages would lose their order.
func TestHashedKeysKeepTheirQueues(t *testing.T) {
	tab := NewTable()
	if err := tab.Declare(Exchange{Name: "x", Type: ConsistentHash}); err != nil {
		t.Fatal(err)
	}
	for i := range 200 {
		_ = tab.Bind(Binding{Source: "x", Destination: fmt.Sprint("q", i), Key: fmt.Sprint(i * i % 50)}) // the exchange exists
	}
	var all uint64
	for key := range 5000 {
		queues, _ := tab.Route(&Scratch{}, Message{Exchange: "x", Key: fmt.Sprint(key)})
		all = hashOf(fmt.Sprint(all, queues))
	}
	if want := uint64(15700181016092176589); all != want {
		t.Errorf("the hash of all routes is %d, and was %d in 0.7.0", all, want)
	}
}
