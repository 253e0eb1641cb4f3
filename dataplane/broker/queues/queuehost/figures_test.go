package queuehost

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/info"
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
		want := []info.Figures{{ID: 1, TimedOut: true}, {ID: 2, Known: true, Messages: 7}, {ID: 3, TimedOut: true}, {ID: 4}, {ID: 2}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v", got)
		}
		if took := time.Since(began); took != figuresTimeout {
			t.Errorf("took %v", took)
		}
	})
}
