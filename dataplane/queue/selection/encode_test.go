package selection

import (
	"math"
	"reflect"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

func TestBatchArrivesAsItWasSent(t *testing.T) {
	for _, sent := range []Batch{
		{Queue: 7, Epochs: VarintList{0, 300}, Seqs: VarintList{1, math.MaxUint64}},
		{Queue: 7, Epochs: VarintList{1}, Seqs: VarintList{128}, Destination: &Destination{To: "a"}, Targets: VarintList{9}, IsRetry: true},
	} {
		var arrived Batch
		b, err := msgpack.Marshal(&sent)
		if err == nil {
			err = msgpack.Unmarshal(b, &arrived)
		}
		if err != nil || !reflect.DeepEqual(arrived, sent) {
			t.Errorf("%+v has arrived as %+v: %v", sent, arrived, err)
		}
	}
	if cut, _ := msgpack.Marshal([]byte{1, 0x80}); msgpack.Unmarshal(cut, new(VarintList)) == nil {
		t.Error("half a number was read")
	}
}
