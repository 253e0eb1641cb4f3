package archive

import (
	"reflect"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
)

// Most messages live, but most bytes are dead.
func TestCompactKeepsEpochsFlagsAndCounts(t *testing.T) {
	d, err := OpenForWriting(t.TempDir(), true)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	b := &Backup{ID: "20270101T000000Z", Queues: make([]Queue, 1)}
	w := d.NewWriter(b.ID, "cluster")
	for i := range uint64(3) {
		first := 10*i + 1
		var data []byte
		for n, size := range []int{1, 1, toleratedDeadBytes} {
			data = snapshot.AppendRecord(data, first+uint64(n), &message.Message{Body: make([]byte, size)})
		}
		block, err := w.Add(1, "", snapshot.Block{Epoch: 1 + i/2, Positions: snapshot.Between(first, first+3), Data: data})
		if err != nil {
			t.Fatal(err)
		}
		block.Positions, block.Redelivered = snapshot.Between(first, first+2), snapshot.Between(first, first+1)
		block.Counts, block.Dues = snapshot.RequeueCounts{{first, 7}}, snapshot.RetryTimes{{first, 1000 + i}}
		b.Queues[0].Blocks = append(b.Queues[0].Blocks, block)
	}
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	contents := func() (all [][5]any) {
		for _, block := range b.Queues[0].Blocks {
			data, _ := d.Read(block, nil)
			err := snapshot.Decode(data, block.Positions, func(at uint64, _ message.Message) {
				all = append(all, [5]any{at, block.Epoch, block.Redelivered.Has(at), block.Counts.Of(at), block.Dues.Of(at)})
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		return all
	}
	before := contents()
	if err := new(Compactor).Compact(t.Context(), w, b); err != nil {
		t.Fatal(err)
	}
	if after := contents(); !reflect.DeepEqual(after, before) || len(b.Queues[0].Blocks) != 2 || b.Bytes() > 1000 {
		t.Errorf("%d bytes are left, with %v; want few, in two blocks, with %v", b.Bytes(), after, before)
	}
}
