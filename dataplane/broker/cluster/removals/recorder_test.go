package removals

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/door"
	"warren/metadata/state"
)

// rig is a Recorder with what it has written.
type rig struct {
	*Recorder
	log     strings.Builder
	history []string
}

func newRig() *rig {
	r := &rig{}
	var writing sync.Mutex // summaries are written by timers
	r.Recorder = NewRecorder(slog.New(slog.NewTextHandler(&r.log, nil)), time.Now, func(e Entry) {
		writing.Lock()
		defer writing.Unlock()
		r.history = append(r.history, e.Text)
	})
	return r
}

func purge(user, queue string, messages uint64) Removal {
	return Removal{Kind: Purged, VHost: "/", Queue: queue, By: User(door.User{Name: user}), Count: Count{Messages: messages}}
}

func TestUnknownCountIsNeverZero(t *testing.T) {
	for count, want := range map[Count][2]string{
		{Messages: 3, Incomplete: false}: {"purged of 3 messages by user ada", `messages=3 by="user ada"`},
		{Messages: 3, Incomplete: true}:  {"purged of at least 3 messages", "messages=unknown at_least=3"},
		{Messages: 0, Incomplete: true}:  {"purged of an unknown number of messages", "messages=unknown by="},
	} {
		r, removal := newRig(), purge("ada", "q", 0)
		removal.Count = count
		r.Record(removal)
		if len(r.history) != 1 || !strings.Contains(r.history[0], want[0]) || !strings.Contains(r.log.String(), want[1]) {
			t.Errorf("%+v: the history has %q and the log %q, want %q", count, r.history, r.log.String(), want)
		}
	}
}

func TestEmptyQueueCostsNothing(t *testing.T) {
	r, empty := newRig(), purge("ada", "q", 0)
	if allocations := testing.AllocsPerRun(10, func() { r.RecordOutcome(empty, nil) }); allocations > 0 || len(r.history)+r.log.Len() > 0 {
		t.Errorf("%v allocations; the history has %q and the log %q", allocations, r.history, r.log.String())
	}
}

func TestRefusalIsNotRecordedButAnUnansweredRequestIs(t *testing.T) {
	r := newRig()
	r.RecordOutcome(purge("ada", "refused", 1), &state.Error{Code: state.CodeInvalid})
	r.RecordOutcome(purge("ada", "unanswered", 1), context.DeadlineExceeded)
	if len(r.history) != 1 || !strings.Contains(r.history[0], "'unanswered' may have been purged") {
		t.Errorf("the history has %q", r.history)
	}
}

func TestFloodIsSummarisedAndHidesNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		const seconds = 24 * 3600
		for i := range seconds {
			r.Record(purge("jobs", fmt.Sprint("job-", i), 1))
			time.Sleep(time.Second)
			synctest.Wait()
		}
		r.Record(purge("ada", "orders", 7))
		r.Record(purge("jobs", "large", 1000))
		r.Record(purge("jobs", "large", 1000))
		r.Flush()
		total, number := 0, regexp.MustCompile(`(\d+) messages?`)
		for _, text := range r.history {
			n, _ := strconv.Atoi(number.FindStringSubmatch(text)[1])
			total += n
		}
		if want := seconds + 2007; total != want {
			t.Errorf("the history accounts for %d messages, want %d", total, want)
		}
		if lines := strings.Count(r.log.String(), "\n"); len(r.history) > 400 || lines != len(r.history) {
			t.Errorf("a day has made %d entries and %d lines", len(r.history), lines)
		}
		last := strings.Join(r.history[len(r.history)-3:], "\n")
		if !strings.Contains(last, "'orders' was purged of 7 messages by user ada") || !strings.Contains(last, "the largest: queue 'large'") {
			t.Errorf("the history ends with %s", last)
		}
	})
}

func TestManyUsersShareALimitButTheToolsDoNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		for i := range 10000 {
			r.Record(purge(fmt.Sprint("device-", i), "q", 1))
		}
		r.Record(Removal{Kind: QueueDeleted, VHost: "/", Queue: "orders", By: Tool("a tool"), Count: Count{Messages: 2}})
		time.Sleep(firstSummaryWait)
		synctest.Wait()
		if len(r.history) != mostUsers+burst+2 || len(r.accounts) != mostUsers+2 {
			t.Fatalf("%d entries and %d accounts", len(r.history), len(r.accounts))
		}
		if got := r.history[len(r.history)-2]; got != "queue 'orders' was deleted with 2 messages by a tool" {
			t.Errorf("the tool's entry is %q", got)
		}
	})
}
