package messageadmin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/message/field"
	"warren/dataplane/queue/selection"
	"warren/metadata/state"
)

var (
	toA     = selection.TaskRequest{Destination: &selection.Destination{To: "a"}}
	errLost = errors.New("the link is down")
)

func TestTargetThatHasRefusedGetsOnlySmallerMessages(t *testing.T) {
	atDesk(t, []int64{5, 5, 9, 5, 4}, func(t *testing.T, d *desk) {
		d.answer = func(n int, b *selection.Batch) (selection.BatchResult, error) {
			if n == 1 {
				return fates(selection.Removed, selection.Refused)
			}
			return allOf(b, selection.Removed)
		}
		d.ends(d.begin(toA), "finished: 2 moved, 0 skipped, 3 failed [{queue 'a' is full 3}]")
		d.asked("[1 2 3 4 5][5]")
	})
}

func TestWhatCannotGoBackBlocksNothingAndUsesNoLimit(t *testing.T) {
	atDesk(t, some(8), func(t *testing.T, d *desk) {
		for i, source := range []string{"gone", "", "q", "a", "a", "b", "b", "b"} {
			d.hits[i].Death.Queue = source
		}
		d.answer = func(n int, b *selection.Batch) (selection.BatchResult, error) {
			if n == 1 {
				return fates(selection.Unanswered)
			}
			return allOf(b, selection.Removed)
		}
		d.ends(d.begin(selection.TaskRequest{Destination: &selection.Destination{}, Select: selection.Selection{Limit: 2}}), "finished: 2 moved, 0 skipped, 5 failed "+
			"[{queue 'gone' does not exist 1} {no dead letter, so there is no queue to go back to 1} {died in this same queue 1} "+
			"{queue 'a' has not confirmed, but may have a copy; another move does not double that 1} {queue 'a' does not answer 1}]")
		d.asked("[4 5][6 7]")
	})
}

func TestLostAnswerRepeatsTheWholeBatch(t *testing.T) {
	atDesk(t, some(4), func(t *testing.T, d *desk) {
		d.answer = func(n int, b *selection.Batch) (selection.BatchResult, error) {
			switch n {
			case 1:
				return selection.BatchResult{}, errLost
			case 2:
				return selection.BatchResult{RetryReason: "no master yet"}, nil
			case 3: // the refusal must not keep back the others, of which the target may have copies
				return fates(selection.WasGone, selection.WasHeld, selection.Refused)
			}
			return allOf(b, selection.Removed)
		}
		d.ends(d.begin(toA), "finished: 1 moved, 0 skipped, 1 failed, 2 uncertain [{gone after a failover: moved, unless a consumer was faster 1} "+
			"{taken by somebody else after a failover; the target may have a copy 1} {queue 'a' is full 1}]")
		d.asked("[1 2 3 4][1 2 3 4]![1 2 3 4]![4]!")
	})
}

func TestCancellationCountsWhatIsUnderWay(t *testing.T) {
	for want, err := range map[string]error{
		"cancelled: 1 moved, 0 skipped, 0 failed []":                                               nil,
		"cancelled: 0 moved, 0 skipped, 0 failed, 3 uncertain [{under way when the task ended 3}]": errLost,
	} {
		atDesk(t, some(3), func(t *testing.T, d *desk) {
			d.answer = func(int, *selection.Batch) (selection.BatchResult, error) {
				d.cancel()
				return selection.BatchResult{Outcomes: []selection.Outcome{selection.Removed}}, err
			}
			d.ends(d.begin(toA), want)
			d.asked("[1 2 3]")
			if len(d.history) != 1 || !strings.HasPrefix(d.history[0], "move of messages from queue 'q' to 'a' by ada cancelled: ") {
				t.Errorf("the history has %q", d.history)
			}
		})
	}
}

// The master has done a part of a batch, and an alarm holds up the rest.
func TestWhatHappensDuringAWaitIsHeeded(t *testing.T) {
	const first = "1 moved, 0 skipped, "
	for want, meanwhile := range map[string]func(d *desk){
		"finished: " + first + "2 failed [{write access to exchange 'amq.default' in vhost '/' refused for user 'guest' 2}]": func(d *desk) {
			d.permit("", ".*")
		},
		"aborted: " + first + "0 failed []read access to queue 'q' in vhost '/' refused for user 'guest'": func(d *desk) { d.permit(".*", "") },
		"aborted: " + first + "0 failed []user 'guest' is deleted":                                        func(d *desk) { d.meta.Must(&state.DeleteUser{Name: "guest"}) },
		"aborted: " + first + "0 failed []node rabbit@a has stopped serving":                              func(d *desk) { d.stop() },
		"aborted: " + first + "0 failed []queue 'q' in vhost '/' was deleted": func(d *desk) {
			d.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
			d.meta.Declare("q", brokertest.Self)
		},
		"finished: " + first + "2 failed [{queue 'a' does not exist 2}]": func(d *desk) { d.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "a"}) },
	} {
		atDesk(t, some(3), func(t *testing.T, d *desk) {
			d.permit(".*", ".*")
			d.answer = func(int, *selection.Batch) (selection.BatchResult, error) {
				d.blocked.Store(true)
				return fates(selection.Removed)
			}
			task := d.begin(toA)
			time.Sleep(time.Minute)
			meanwhile(d)
			d.blocked.Store(false)
			d.ends(task, want)
			d.asked("[1 2 3]")
		})
	}
}

func TestSendingBackNeedsTheRightToTheExchangeThatIsClaimed(t *testing.T) {
	atDesk(t, some(2), func(t *testing.T, d *desk) {
		d.permit(`^(amq\.default|mine)$`, ".*")
		d.hits[0].Death, d.hits[1].Death = selection.Death{Queue: "a", Exchange: "theirs"}, selection.Death{Queue: "a", Exchange: "mine"}
		d.ends(d.begin(selection.TaskRequest{Destination: &selection.Destination{}}),
			"finished: 1 moved, 0 skipped, 1 failed [{write access to exchange 'theirs' in vhost '/' refused for user 'guest' 1}]")
		d.asked("[2]")
		if d.batches[0].Destination.User != "guest" || !d.batches[0].NoEviction {
			t.Errorf("the batch is %+v, with %+v", d.batches[0], d.batches[0].Destination)
		}
	})
}

func TestTaskGivesUpOnAQueueWithoutAMaster(t *testing.T) {
	atDesk(t, some(1), func(t *testing.T, d *desk) {
		d.answer = func(int, *selection.Batch) (selection.BatchResult, error) {
			return selection.BatchResult{RetryReason: "no master yet"}, nil
		}
		d.ends(d.begin(selection.TaskRequest{}),
			"aborted: 0 deleted, 0 skipped, 0 failed []queue 'q' in vhost '/' has not answered for 2 min: no master yet; try again later")
	})
}

func TestRateCountsEachMessageOnce(t *testing.T) {
	atDesk(t, some(1000), func(t *testing.T, d *desk) {
		d.answer = func(int, *selection.Batch) (selection.BatchResult, error) { return fates(selection.Removed) }
		began := time.Now()
		d.ends(d.begin(selection.TaskRequest{Rate: 100}), "finished: 1000 deleted, 0 skipped, 0 failed []")
		if took := time.Since(began); took != 9990*time.Millisecond {
			t.Errorf("1000 messages at 100 a second took %v", took)
		}
		if want := []string{"began", "finished: 1000 deleted, 0 skipped, 0 failed"}; !slices.EqualFunc(d.history, want, strings.HasSuffix) {
			t.Errorf("the history has %q", d.history)
		}
	})
}

func TestDryRunChangesNothingAndForeseesAFullTarget(t *testing.T) {
	atDesk(t, some(5), func(t *testing.T, d *desk) {
		args, err := field.AppendTable(nil, field.Table{"x-max-length": int32(5)})
		if err != nil {
			t.Fatal(err)
		}
		owner := state.Owner{Node: brokertest.Self, Incarnation: 1, Connection: 1}
		d.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "narrow", Durable: true, Arguments: args, Node: brokertest.Self, Owner: owner})
		d.figures.Messages, d.figures.MessagesUnacknowledged, d.hits[0].State = 4, 1, selection.Held
		d.ends(d.begin(selection.TaskRequest{Destination: &selection.Destination{To: "narrow"}, DryRun: true}),
			"finished: 2 would be moved, 1 would be skipped, 2 would fail [{held by a consumer 1} {queue 'narrow' is full 2}]")
		d.asked("")
		if len(d.history) > 0 {
			t.Errorf("the history has %q", d.history)
		}
	})
}

func TestOrdersThatCanDoNothingAreRefused(t *testing.T) {
	atDesk(t, some(1), func(t *testing.T, d *desk) {
		refused := func(o selection.TaskRequest, want string) {
			t.Helper()
			if _, err := d.try(o); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%+v: got %v, want %s", o, err, want)
			}
		}
		refused(selection.TaskRequest{Queue: "gone"}, "no queue 'gone'")
		refused(selection.TaskRequest{Destination: &selection.Destination{To: "gone"}}, "no queue 'gone'")
		refused(selection.TaskRequest{Destination: &selection.Destination{To: "q"}}, "in queue 'q' already")
		d.permit("", "^q$")
		refused(selection.TaskRequest{Queue: "a"}, "read access to queue 'a'")
		refused(toA, "write access to exchange 'amq.default'")
		d.stop()
		refused(selection.TaskRequest{}, "is not up")
		d.asked("")
	})
}

func TestTasksAreBoundedAndForgotten(t *testing.T) {
	atDesk(t, some(1), func(t *testing.T, d *desk) {
		known := func() int { return len(d.Tasks(d.ctx, Query{VHost: "/", Queue: "q"})) }
		d.blocked.Store(true)
		for range mostRunning {
			d.begin(toA)
		}
		if _, err := d.try(toA); !strings.Contains(fmt.Sprint(err), "runs 8 moves, deletions and replays for the tools already") {
			t.Errorf("one task too many: %v", err)
		}
		d.permit(".*", ".*")
		for range mostEnded {
			d.ends(d.begin(selection.TaskRequest{}), "finished: 1 deleted, 0 skipped, 0 failed []")
		}
		if n := known(); n != mostEnded {
			t.Errorf("the node knows %d tasks", n)
		}
		time.Sleep(keptFor + time.Second)
		if known() != mostRunning {
			t.Errorf("after an hour the node knows %d tasks, want the running ones", known())
		}
	})
}

func TestPiecesOfLargeMessagesAreBounded(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		taken := func(upload string, offset, size int) bool {
			piece := []selection.Content{{Body: make([]byte, size)}}
			_, err := d.Import(d.ctx, selection.Import{VHost: "/", Queue: "q", Messages: piece, Upload: upload, Offset: offset, More: true})
			return err == nil
		}
		for i := range mostUploads {
			if !taken(fmt.Sprint(i), 0, 4) {
				t.Fatalf("upload %d is refused", i)
			}
		}
		if taken("another", 0, 4) || taken("0", 5, 1) || taken("1", 4, 7) || !taken("2", 4, 6) {
			t.Error("want a further upload, a gap and a body above the limit refused, and only those")
		}
		time.Sleep(uploadTimeout + time.Second)
		if taken("3", 4, 1) || !taken("another", 0, 4) {
			t.Error("uploads that have stopped are not forgotten")
		}
	})
}
