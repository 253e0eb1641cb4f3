package queuehost

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/info"
)

// A queue that hangs costs a list figuresTimeout, however many hang, and the others nothing.
func TestFiguresOfAHangingQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		got := gatherFigures(t.Context(), []uint64{1, 2, 3, 4, 2}, func(id uint64, answer chan<- info.Figures) bool {
			if id == 2 {
				answer <- info.Figures{ID: 2, Known: true, Messages: 7}
			}
			return id != 4 // whose master is elsewhere
		})
		want := []info.Figures{{ID: 1, Late: true}, {ID: 2, Known: true, Messages: 7}, {ID: 3, Late: true}, {ID: 4}, {ID: 2}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v", got)
		}
		if took := time.Since(began); took != figuresTimeout {
			t.Errorf("took %v", took)
		}
	})
}

// A node of the previous version understands the answer to its question, and its answer is understood.
func TestLegacyFigures(t *testing.T) {
	f := info.Figures{
		ID: 1, Known: true, Messages: 5, MessagesReady: 3, MessagesUnacknowledged: 2, MessagesPersistent: 4, MessagesRAM: 1, MessageBytes: 50,
		MessageBytesReady: 30, MessageBytesUnacknowledged: 20, MessageBytesPersistent: 40, MessageBytesRAM: 10, Memory: 99, Consumers: 6,
		ExclusiveConsumerTag: "t", Active: info.ConsumerID{Node: "n", Incarnation: 2, Number: 3}, Lost: 8, LostMore: true, Syncing: true,
		SyncMessages: 11, SyncToGo: 12, SyncBytes: 13, SyncBytesToGo: 14, SyncRate: 1.5, SyncTimeToGo: 2.5,
	}
	if got := toLegacy(f).now(); !reflect.DeepEqual(got, f) {
		t.Errorf("got %+v", got)
	}
}
