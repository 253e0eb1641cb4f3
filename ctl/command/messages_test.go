package command

import (
	"bytes"
	"context"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/queue/selection"
)

// scriptedNode answers each request with the next of its rows or errors. Then its connection breaks.
type scriptedNode struct {
	Client
	answers []any
}

func (*scriptedNode) Close() error { return nil }

// silence is an answer that never comes.
type silence struct{}

func (n *scriptedNode) Call(ctx context.Context, _ string, _ any, row func(any) error) error {
	if len(n.answers) == 0 {
		return io.EOF
	}
	answer := n.answers[0]
	n.answers = n.answers[1:]
	if _, silent := answer.(silence); silent {
		<-ctx.Done()
		return ctx.Err()
	}
	if err, failed := answer.(error); failed {
		return err
	}
	return row(answer)
}

// runMessages returns the exit status, and standard error.
func runMessages(t *testing.T, line string, answers ...any) (int, string) {
	var said bytes.Buffer
	node := &scriptedNode{answers: answers}
	env := Env{
		Stdin: strings.NewReader(strings.Repeat(`{"body":""}`+"\n", 2)), Stdout: io.Discard, Stderr: &said,
		Getenv: func(string) string { return "" }, Hostname: func() (string, error) { return "here", nil },
		Dial: func(context.Context, Target) (Client, error) { return node, nil },
	}
	status := Main(t.Context(), strings.Fields("warren messages "+line), env, nil)
	return status, said.String()
}

func TestMessagesSayWhatAFailureLeaves(t *testing.T) {
	running := selection.Task{Node: "rabbit@a", Verb: "move", State: selection.Running, Done: 5}
	part := admin.SearchResultPart{Found: selection.StepResult{Hits: []selection.Hit{{Content: &selection.Content{}}}}}
	for _, tc := range []struct {
		line    string
		answers []any
		status  int
		want    string
	}{
		{"move q --back --yes", nil, exitTempFail, "The task may have begun"},
		{"move q --back --yes", []any{running}, exitTempFail, "rabbit@a was last at 5 moved"},
		{"move q --back --yes", []any{admin.Errorf(admin.CodeNotFound, "no queue 'q'")}, exitDataErr, "no queue 'q'"},
		{"delete q --limit 9 --yes", nil, exitTempFail, "Lower --limit"},
		{"delete q --yes", nil, exitUsage, "needs a condition"},
		{"delete q --body x", nil, exitTempFail, "Run the command again"},
		{"count q", nil, exitTempFail, "the node has stopped answering"},
		{"export q", []any{part}, exitTempFail, "The export is incomplete"},
		{"import q", []any{selection.ImportResult{}}, exitTempFail, "may or may not have these lines: 1-2"},
		{"import q file", nil, exitUsage, "QUEUE < FILE"},
	} {
		if status, said := runMessages(t, tc.line, tc.answers...); status != tc.status || !strings.Contains(said, tc.want) {
			t.Errorf("%s ends with %d and %q, want %d and %q", tc.line, status, said, tc.status, tc.want)
		}
	}
}

func TestProgressOfATaskHeedsItsLimit(t *testing.T) {
	task := selection.Task{Examined: 400, Total: 5000, Done: 90, Skipped: 10}
	for limit, want := range map[int]string{0: "400 of 5000", 300: "100 of 300", 4000: "400 of 5000", 9000: "400 of 5000"} {
		if got := taskBar(&task, limit, time.Now().Add(-time.Second)); !strings.Contains(got, want) {
			t.Errorf("with the limit %d the bar is %q, want %s", limit, got, want)
		}
	}
}

func TestHeldMessagesComeWithAdvice(t *testing.T) {
	for cause, advised := range map[string]bool{selection.HeldByConsumer: true, "gone meanwhile": false} {
		task := selection.Task{Verb: "delete", State: selection.Finished, Skipped: 1, Causes: []selection.Cause{{Text: cause, Messages: 1}}}
		if status, said := runMessages(t, "delete q --body x --yes", task); status != 0 || strings.Contains(said, "pause_queue") != advised {
			t.Errorf("%s: exit status %d and %q", cause, status, said)
		}
	}
}

func TestPausedQueueIsNotToBePausedAgain(t *testing.T) {
	task := selection.Task{Verb: "delete", State: selection.Finished, Skipped: 1, Causes: []selection.Cause{{Text: selection.HeldByConsumer, Messages: 1}}}
	for _, paused := range []bool{false, true} {
		_, said := runMessages(t, "delete q -p shop --body x --yes", task, info.Queue{Paused: paused})
		if strings.Contains(said, "pause_queue") == paused || strings.Contains(said, "list_consumers -p shop") != paused ||
			strings.Contains(said, "close_connection") != paused {
			t.Errorf("paused: %v, and the advice is %q", paused, said)
		}
	}
}

// signalledNode starts a task, at which the command gets two signals. It takes a while over each further request.
type signalledNode struct {
	scriptedNode
	signal func()
	takes  time.Duration
}

func (n *signalledNode) Call(ctx context.Context, request string, _ any, row func(any) error) error {
	task := selection.Task{ID: "7", Verb: "move", State: selection.Running}
	if request == string(admin.StartMessageTask) {
		n.signal()
		return row(task)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(n.takes):
	}
	if request == string(admin.CancelMessageTasks) {
		task.State = selection.Cancelled
	}
	return row(task)
}

func TestSecondSignalLeavesNoTaskUnmentioned(t *testing.T) {
	for takes, want := range map[time.Duration]string{
		signalGrace / 2: "the task was cancelled",
		2 * signalGrace: "may go on. Cancel it with:\n  warren messages cancel -p shop --task 7 q",
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			signals, released := make(chan os.Signal, 2), false
			node := &signalledNode{takes: takes, signal: func() { interrupt(); signals <- os.Interrupt; signals <- os.Interrupt }}
			var said bytes.Buffer
			env := Env{
				Stdout: io.Discard, Stderr: &said, Getenv: func(string) string { return "" }, Hostname: func() (string, error) { return "here", nil },
				Dial:    func(context.Context, Target) (Client, error) { return node, nil },
				Signals: func() (<-chan os.Signal, func()) { return signals, func() { released = true } },
			}
			status := Main(ctx, strings.Fields("warren messages move q -p shop --back --yes"), env, nil)
			if status != exitTempFail || !strings.Contains(said.String(), want) || !released {
				t.Errorf("exit status %d and %q, want %q; signals released: %v", status, &said, want, released)
			}
		})
	}
}

func TestImportGivesASilentNodeUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		status, said := runMessages(t, "import q", selection.ImportResult{}, silence{})
		if status != exitTempFail || !strings.Contains(said, "may or may not have these lines: 1-2") {
			t.Errorf("the import ends with %d and %q", status, said)
		}
	})
}
