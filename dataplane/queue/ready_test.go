package queue

import (
	"container/heap"
	"testing"
)

func TestReturnedBacklogGivesItsMemoryBackOnceItIsDelivered(t *testing.T) {
	var returned seqHeap
	for seq := range uint64(2 * keptHeapSize) {
		heap.Push(&returned, seq)
	}
	for returned.Len() > 0 {
		heap.Pop(&returned)
	}
	if kept := cap(returned); kept > keptHeapSize {
		t.Errorf("memory for %d positions is kept", kept)
	}
}
