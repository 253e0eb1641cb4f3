package queuehost

import (
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/origin"
	"warren/metadata/state"
)

func TestTimeOfAPurgeIsRecordedWithoutDelayingIt(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, q := w.nodes[0], w.mirroredQueue(1)
		purge := func() {
			t.Helper()
			w.fill(a, q, 1)
			answer := a.call(q, func(a *origin.Attachment) (uint64, error) { return a.Purge(origin.Channel{Channel: 1}) })
			time.Sleep(datePurgePause / 10)
			synctest.Wait()
			if answer() == nil {
				t.Fatal("the purge is not answered")
			}
		}
		w.Fail(func(state.Command) error { return errBroken })
		for range 3 {
			purge()
		}
		wantEqual(t, "proposals for three purges within the pause", proposed[*state.DatePurge](w), 1)
		w.Fail(func(state.Command) error { return nil })
		time.Sleep(time.Minute)
		wantEqual(t, "proposals until one succeeds", proposed[*state.DatePurge](w), 2)
		recorded := w.record(q).PurgedAt
		if recorded == 0 {
			t.Fatal("the record has no time")
		}
		a.inCopy(q, func(c *queueCopy) { wantEqual(t, "time of the last purge", c.replica.PurgedAt(), recorded) })
	})
}
