// Package minheap keeps a slice ordered as a binary heap, with the least element at index 0. Unlike container/heap, it needs no type
// with five methods for each kind of element, and it allocates nothing to push or pop a value.
package minheap

// keptCapacity is the number of elements for which an empty heap keeps its memory. A larger heap may have held a whole backlog.
const keptCapacity = 4096

// Order describes one kind of heap. Its methods work on slices that the caller owns.
type Order[T any] struct {
	// Less reports whether a comes before b.
	Less func(a, b T) bool
	// OnMove, if set, is told each new index of an element, which the caller needs for Remove and Fix.
	OnMove func(element T, index int)
}

// Init turns any slice into a heap.
func (o Order[T]) Init(heap []T) {
	for i := len(heap)/2 - 1; i >= 0; i-- {
		o.siftDown(heap, i)
	}
}

// Push adds an element.
func (o Order[T]) Push(heap *[]T, element T) {
	*heap = append(*heap, element)
	o.siftUp(*heap, len(*heap)-1)
}

// Pop removes and returns the least element. The heap must not be empty.
func (o Order[T]) Pop(heap *[]T) T { return o.Remove(heap, 0) }

// Remove removes and returns the element at an index.
func (o Order[T]) Remove(heap *[]T, index int) T {
	all, last := *heap, len(*heap)-1
	removed := all[index]
	all[index] = all[last]
	clear(all[last:])
	*heap = all[:last]
	if index < last {
		o.Fix(*heap, index)
	}
	if last == 0 && cap(all) > keptCapacity {
		*heap = nil
	}
	return removed
}

// Fix restores the order after the element at an index has changed.
func (o Order[T]) Fix(heap []T, index int) {
	if o.siftDown(heap, index) == index {
		o.siftUp(heap, index)
	}
}

// siftUp moves the element at an index towards the top, until its parent does not come after it.
func (o Order[T]) siftUp(heap []T, index int) {
	element := heap[index]
	for index > 0 && o.Less(element, heap[(index-1)/2]) {
		parent := (index - 1) / 2
		o.put(heap, index, heap[parent])
		index = parent
	}
	o.put(heap, index, element)
}

// siftDown moves the element at an index away from the top, until no child comes before it. It returns the element's new index.
func (o Order[T]) siftDown(heap []T, index int) int {
	element := heap[index]
	for child := 2*index + 1; child < len(heap); child = 2*index + 1 {
		if child+1 < len(heap) && o.Less(heap[child+1], heap[child]) {
			child++
		}
		if !o.Less(heap[child], element) {
			break
		}
		o.put(heap, index, heap[child])
		index = child
	}
	o.put(heap, index, element)
	return index
}

func (o Order[T]) put(heap []T, index int, element T) {
	heap[index] = element
	if o.OnMove != nil {
		o.OnMove(element, index)
	}
}
