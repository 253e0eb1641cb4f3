package minheap

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

type item struct{ key, index int }

var byKey = Order[*item]{
	Less:   func(a, b *item) bool { return a.key < b.key },
	OnMove: func(element *item, index int) { element.index = index },
}

func TestRandomChangesKeepTheOrderAndTheIndexes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var heap, model []*item
	for step := range 5000 {
		switch choice := random.IntN(5); {
		case choice < 3 || len(model) == 0:
			added := &item{key: random.IntN(100)}
			model = append(model, added)
			byKey.Push(&heap, added)
		case choice == 3:
			changed := model[random.IntN(len(model))]
			changed.key = random.IntN(100)
			byKey.Fix(heap, changed.index)
		default:
			i := random.IntN(len(model))
			if removed := byKey.Remove(&heap, model[i].index); removed != model[i] {
				t.Fatalf("step %d removed %v instead of %v", step, removed, model[i])
			}
			model = slices.Delete(model, i, i+1)
		}
		for i, element := range heap {
			if element.index != i || element.key < heap[(i-1)/2].key {
				t.Fatalf("after step %d, %v stands at %d below %v", step, element, i, heap[(i-1)/2])
			}
		}
	}
	if len(heap) != len(model) {
		t.Errorf("the heap has %d elements, want %d", len(heap), len(model))
	}
}

func TestDrainedHeapWasSortedAndFreesItsMemory(t *testing.T) {
	ascending := Order[int]{Less: cmp.Less[int]}
	heap := rand.New(rand.NewPCG(3, 4)).Perm(2 * keptCapacity)
	ascending.Init(heap)
	for want := range len(heap) {
		if got := ascending.Pop(&heap); got != want {
			t.Fatalf("popped %d, want %d", got, want)
		}
	}
	if cap(heap) != 0 {
		t.Errorf("memory for %d elements is kept", cap(heap))
	}
}
