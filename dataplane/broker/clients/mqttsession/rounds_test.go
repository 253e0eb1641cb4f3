package mqttsession

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/metadata/base/retry"
)

func TestCrowdSharesOneQuestionThatBeginsAfterItsArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all rounds
		var asked atomic.Int64
		var crowd sync.WaitGroup
		ask := func() { asked.Add(1); time.Sleep(time.Second) }
		began := time.Now()
		crowd.Go(func() { all.share(t.Context(), "/", ask) })
		synctest.Wait()
		for range 1000 {
			crowd.Go(func() {
				if all.share(t.Context(), "/", ask); time.Since(began) < 2*time.Second {
					t.Error("a question counts that has begun too early")
				}
			})
		}
		crowd.Wait()
		if asked.Load() != 2 || len(all.byVHost) > 0 {
			t.Errorf("%d questions were asked, and %d virtual hosts are remembered", asked.Load(), len(all.byVHost))
		}
	})
}

func TestQuestionOfADeviceThatLeavesCountsForNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all rounds
		go all.share(t.Context(), "/", func() { time.Sleep(time.Second) })
		synctest.Wait()
		leaving, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		go all.share(leaving, "/", func() { retry.Sleep(leaving, time.Hour) })
		synctest.Wait()
		asked := false
		if all.share(t.Context(), "/", func() { asked = true }); !asked {
			t.Error("a question counts that was given up")
		}
	})
}
