package events

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedLinesAreSummarised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := Summarised(slog.New(slog.NewTextHandler(&out, nil)))
		for i := range summaryLines + 7 {
			log.With("queue", i).Warn("often", "peer", "b")
		}
		log.Warn("once")
		time.Sleep(summaryPeriod)
		synctest.Wait()
		log.Warn("often", "queue", "later")
		for text, want := range map[string]int{
			"often queue=0 peer=b": 1, "peer=b": summaryLines, "msg=once": 1, "level=WARN msg=often similar_lines_omitted=7 ": 1, "queue=later": 1,
		} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("the log has %q %d times, want %d", text, got, want)
			}
		}
	})
}
