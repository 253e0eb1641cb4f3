package watchdog

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheFirstCallWaitsForAPlaceThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Guard
		thaw, calls, began := make(chan struct{}), make(chan string, 10), time.Now()
		read := func(place string) (string, error) {
			return Get(&g, place, time.Second, func() (string, error) {
				calls <- place
				if place == "frozen" {
					<-thaw
				}
				return place, nil
			})
		}
		for range 3 {
			if got, err := read("frozen"); got != "" || !errors.Is(err, ErrNoAnswer) {
				t.Errorf("the frozen place gives %q, %v", got, err)
			}
		}
		if waited := time.Since(began); waited != time.Second || len(calls) != 1 {
			t.Errorf("%d calls took %v", len(calls), waited)
		}
		if got, err := read("other"); got != "other" || err != nil {
			t.Errorf("another place gives %q, %v", got, err)
		}
		close(thaw)
		synctest.Wait()
		if got, err := read("frozen"); got != "frozen" || err != nil {
			t.Errorf("after the thaw, the place gives %q, %v", got, err)
		}
	})
}
