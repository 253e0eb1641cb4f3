package queuehost

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/metadata/state"
)

// withAgenda runs a test on the master of an idle queue. in runs a function in that copy's actor.
func withAgenda(t *testing.T, test func(t *testing.T, w *world, in func(func(*queueCopy)))) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 1)
		test(t, w, func(f func(*queueCopy)) { w.nodes[0].inCopy(q, f) })
	})
}

func TestStepRunsOnlyIfItsTaskWasNeitherCancelledNorReplaced(t *testing.T) {
	withAgenda(t, func(t *testing.T, w *world, in func(func(*queueCopy))) {
		var ran []string
		note := func(name string) step { return infallible(func() { ran = append(ran, name) }) }
		in(func(c *queueCopy) {
			// Without a wait the steps are in the mailbox at once, like those of timers that have just fired.
			c.after(taskLetters, 0, note("replaced"))
			c.after(taskLetters, time.Second, note("replacement"))
			c.after(taskSyncTick, 0, note("cancelled"))
			c.cancel(taskSyncTick)
			c.propose(taskReadmit, &state.NotePurge{Queue: c.q.ID}, func(error) { ran = append(ran, "outcome of a cancelled proposal") })
			c.cancel(taskReadmit)
			c.after(taskHandover, 0, note("at once"))
			wantEqual(t, "pending", []bool{c.pending(taskLetters), c.pending(taskSyncTick)}, []bool{true, false})
		})
		time.Sleep(time.Minute)
		in(func(c *queueCopy) {
			wantEqual(t, "steps", ran, []string{"at once", "replacement"})
			wantEqual(t, "agenda of an idle copy", c.agenda, nil)
		})
	})
}

func TestInsistingEndsWithSuccessOrCancellation(t *testing.T) {
	withAgenda(t, func(t *testing.T, w *world, in func(func(*queueCopy))) {
		insist := func(c *queueCopy) {
			c.insist(taskNotePurge, &state.NotePurge{Queue: c.q.ID}, time.Second, func(err error) bool { return errors.Is(err, errBroken) })
		}
		wantProposals := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			wantEqual(t, "proposals", proposed[*state.NotePurge](w), want)
		}
		w.Fail(func(state.Command) error { return errBroken })
		in(insist)
		wantProposals(2500*time.Millisecond, 3)
		in(func(c *queueCopy) { c.cancel(taskNotePurge) })
		wantProposals(time.Minute, 3)
		in(insist)
		wantProposals(time.Second/2, 4)
		w.Fail(func(state.Command) error { return nil })
		wantProposals(time.Minute, 5)
	})
}

func TestCopyThatEndsLeavesNoTask(t *testing.T) {
	for name, end := range map[string]func(*world, *state.Queue){
		"the queue is deleted": func(w *world, q *state.Queue) { w.Must(&state.DeleteQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID}) },
		"the node stops":       func(w *world, _ *state.Queue) { w.nodes[0].close() },
	} {
		withAgenda(t, func(t *testing.T, w *world, in func(func(*queueCopy))) {
			var ended *queueCopy
			in(func(c *queueCopy) {
				ended = c
				c.after(taskLetters, time.Hour, onlyWake)
			})
			end(w, ended.record.Load())
			synctest.Wait()
			wantEqual(t, "agenda after "+name, ended.agenda, nil)
		})
	}
}

// A timer outside the agenda needs its own guard against firing late, and keeps an ended copy in memory.
func TestTimersStandOnlyWhereTheAgendaAllowsThem(t *testing.T) {
	found := map[string]int{}
	files, _ := filepath.Glob("*.go")
	for _, file := range files {
		source, err := os.ReadFile(file)
		wantEqual(t, "error", err, nil)
		if n := len(regexp.MustCompile(`time\.(AfterFunc|NewTimer)\(`).FindAll(source, -1)); n > 0 && !strings.HasSuffix(file, "_test.go") {
			found[file] = n
		}
	}
	wantEqual(t, "timers", found, map[string]int{"agenda.go": 1, "transfers.go": 1, "batches.go": 1, "env.go": 1})
}
