package snapshot

import (
	"slices"
	"testing"
)

func TestBlockTellsLostMessagesFromConsumedOnes(t *testing.T) {
	// 2 was lost before it was wanted, 4 is consumed, 5 is lost, 6 was found again, and 9 is for the next block.
	b := Block{Positions: Between(6, 8), Next: 9, Damaged: Between(8, 9)}
	b.NoteLosses(Between(4, 12), &Losses{Positions: Union(Between(2, 3), Between(5, 7), Between(9, 10))})
	if want := Union(Between(5, 6), Between(8, 9)); !slices.Equal(b.Damaged, want) {
		t.Errorf("the block names %v as damaged, want %v", b.Damaged, want)
	}
}
