package command

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// scriptedClient is a connection whose requests first pass a hook. Like a real one, it breaks when a request is interrupted.
type scriptedClient struct {
	admin.Node
	before func(request string)
	broken bool
}

func (c *scriptedClient) Call(ctx context.Context, request string, args any, row func(any) error) error {
	c.before(request)
	if c.broken = c.broken || ctx.Err() != nil; c.broken {
		return errors.New("use of closed network connection")
	}
	return c.Node.Call(ctx, request, args, row)
}

func (c *scriptedClient) Close() error { return nil }

// retiring prepares the retirement of the node "leaving", which has a transient queue "news". whileMoving runs before each
// listing of queues while an operator policy is set.
func retiring(option string, whileMoving func(*fakeNode)) (r retirement, f *fakeNode, stderr *bytes.Buffer) {
	f, stderr = &fakeNode{vhosts: []string{"/"}}, &bytes.Buffer{}
	f.queues = []info.Queue{{Name: "news", VHost: "/", Node: "leaving", Figures: info.Figures{Known: true, Messages: 5}}}
	connect := func() Client {
		return &scriptedClient{Node: f.node(), before: func(request string) {
			if request == string(admin.ListQueues) && len(f.operators) > 0 {
				whileMoving(f)
			}
		}}
	}
	env := Env{Stderr: stderr, Getenv: func(string) string { return "" }}
	env.Dial = func(context.Context, Target) (Client, error) { return connect(), nil }
	c := &call{node: "staying"}
	c.env, c.set = env, map[string]bool{option: true}
	return retirement{call: c, staying: connect(), leaving: []string{"leaving"}, remainingHosts: []string{"staying"}}, f, stderr
}

func TestInterruptedRetirementClearsItsPolicy(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	r, f, _ := retiring("", func(*fakeNode) { interrupt() })
	if err := r.moveTransient(ctx, &call{node: "leaving"}, nil); err == nil || len(f.operators) > 0 {
		t.Errorf("the error is %v, and the operator policies are %v", err, f.operators)
	}
}

func TestAcceptedLossSparesTheQueuesThatCanMove(t *testing.T) {
	for _, option := range []string{"discard-transient", "force"} {
		r, f, stderr := retiring(option, func(f *fakeNode) { f.queues[0].Node = "staying" })
		err := errors.Join(r.checkTransient(t.Context()), r.moveTransient(t.Context(), &call{node: "leaving"}, nil))
		if err != nil || f.queues[0].Node != "staying" || stderr.Len() > 0 {
			t.Errorf("--%s: the queue is on %s; error %v, warnings %q", option, f.queues[0].Node, err, stderr)
		}
	}
}

func TestAcceptedLossGivesUpAMoveThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f, stderr := retiring("discard-transient", func(*fakeNode) {})
		ctx, cancel := context.WithTimeout(t.Context(), discardAfter/3)
		defer cancel()
		err := r.moveTransient(ctx, &call{node: "leaving"}, nil)
		if err != nil || len(f.operators) > 0 || !strings.Contains(stderr.String(), "such as 'news' in vhost '/', are deleted") {
			t.Errorf("error %v, operator policies %v, warnings %q", err, f.operators, stderr)
		}
	})
}

// No alarm pauses the synchronisation that moves a queue.
func TestTransientBacklogMovesDuringAMemoryAlarm(t *testing.T) {
	r, f, stderr := retiring("discard-transient", func(f *fakeNode) { f.queues[0].Node = "staying" })
	f.cluster.Alarms = []info.Alarm{{Node: "leaving", Resource: info.ResourceMemory}}
	err := errors.Join(r.checkTransient(t.Context()), r.moveTransient(t.Context(), &call{node: "leaving"}, nil))
	if err != nil || f.queues[0].Node != "staying" || stderr.Len() > 0 {
		t.Errorf("the queue is on %s; error %v, warnings %q", f.queues[0].Node, err, stderr)
	}
}

// The backlog has come after the checks, so only an option of the operator lets the move delete it.
func TestMoveThatDeletesABacklogNeedsAnOption(t *testing.T) {
	for _, c := range []struct {
		option         string
		durable, moves bool
	}{
		{"", true, false}, {"discard-transient", true, false}, {"force", true, true},
		{"", false, false}, {"discard-transient", false, true},
	} {
		r, f, stderr := retiring(c.option, nil)
		q := &f.queues[0]
		q.Durable, q.AutoDelete, q.Mirrored, q.EndsWithMove, q.MessagesReady = c.durable, true, true, true, 5
		q.InSync = []info.PID{{Node: "staying"}}
		kept, err := r.moveAutoDeleteMaster(t.Context(), r.staying, *q)
		moved, warned := f.transferred.Node == "staying", strings.Contains(stderr.String(), "is deleted with 5 messages")
		if err != nil || kept == c.moves || moved != c.moves || warned != c.moves {
			t.Errorf("%+v: kept %v, moved %v, error %v, warnings %q", c, kept, moved, err, stderr)
		}
	}
}

func TestRefusalCountsAllTransientQueuesThatCannotMove(t *testing.T) {
	r, f, _ := retiring("", nil)
	f.queues[0].EndsWithMove = true
	f.queues = append(f.queues, f.queues[0])
	f.queues[1].Name, f.queues[1].Messages = "more news", 1000
	const want = "(1005, and those still to come) of transient queues that cannot move (2), such as 'news' in vhost '/', " +
		"because a move would cancel its consumers, which deletes the queue"
	if err := r.checkTransient(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the refusal is %v", err)
	}
}

func TestMovedQueuesKeepTheirOwnOperatorLimits(t *testing.T) {
	const move = `{"ha-mode":"nodes","ha-params":["staying"],"ha-sync-mode":"automatic"`
	var used []string
	r, f, _ := retiring("", func(f *fakeNode) {
		moving := f.operators[len(f.operators)-1]
		for i, q := range f.queues {
			if moving.Name == tempMovePolicy && q.Node == "leaving" && strings.Contains(moving.Pattern, q.Name) {
				f.queues[i].Node = "staying"
				used = append(used, q.Name+" "+string(moving.Definition))
			}
		}
	})
	f.operators = []info.Policy{{VHost: "/", Name: "limits", Definition: `{"max-length":9007199254740993}`}}
	f.queues = append(f.queues, info.Queue{Name: "capped", VHost: "/", Node: "leaving", OperatorPolicy: "limits", Figures: f.queues[0].Figures})
	if err := errors.Join(r.checkTransient(t.Context()), r.moveTransient(t.Context(), &call{node: "leaving"}, nil)); err != nil {
		t.Fatal(err)
	}
	if want := []string{"news " + move + "}", "capped " + move + `,"max-length":9007199254740993}`}; !slices.Equal(used, want) {
		t.Errorf("the queues moved with %q, want %q", used, want)
	}
}

func TestAdviceToMirrorKeepsAnOperatorPolicy(t *testing.T) {
	r, f, _ := retiring("", nil)
	f.queues[0].Durable = true
	for policy, want := range map[string]string{"": "set_operator_policy", "limits": "to its operator policy 'limits'"} {
		f.queues[0].OperatorPolicy = policy
		if err := r.check(t.Context(), info.Node{Name: "leaving"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with the operator policy %q, the refusal is %v", policy, err)
		}
	}
}

func TestRetirementWaitsForAnOwedSet(t *testing.T) {
	r, f, _ := retiring("", nil)
	for owed, want := range map[bool]string{false: "salvage set-1", true: "why -p / orders"} {
		f.aside = []admin.QuarantineSet{{Name: "set-1", VHost: "/", Queue: "orders", Owed: owed}}
		if err := r.checkQuarantine(t.Context(), r.call, r.staying); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the refusal is %v, want one with %q", err, want)
		}
	}
}

func TestQuarantinedCopyOfADeletedQueueStopsARetirementOnlyIfItMayBeNeeded(t *testing.T) {
	finished, doubtful := admin.QuarantineSet{OfDeletedQueue: true, AccountedFor: true}, admin.QuarantineSet{OfDeletedQueue: true}
	for _, c := range []struct {
		option  string
		sets    []admin.QuarantineSet
		refusal string
	}{
		{"", []admin.QuarantineSet{finished}, ""},
		{"", []admin.QuarantineSet{finished, doubtful}, "--discard-deleted"},
		{"discard-deleted", []admin.QuarantineSet{doubtful}, ""},
		{"discard-deleted", []admin.QuarantineSet{doubtful, {Name: "of-a-live-queue"}}, "salvage of-a-live-queue"},
	} {
		r, f, _ := retiring(c.option, nil)
		f.aside = c.sets
		if err := r.checkUnmoved(t.Context(), r.call, r.staying); (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%+v: the refusal is %v", c, err)
		}
	}
}

func TestLastCopyOfAUsersDeletionStopsARetirement(t *testing.T) {
	for _, c := range []struct {
		option, cause string
		refused       bool
	}{{"", info.CauseRequested, true}, {"discard-deleted", info.CauseRequested, false}, {"", "expired", false}} {
		r, f, stderr := retiring(c.option, nil)
		f.keptOnly = []info.DeletedObject{{VHost: "/", Name: "orders", Cause: c.cause}}
		lost, err := r.checkKept(t.Context())
		r.warnOfKeptOnlyOn(lost, r.leaving...)
		if said := fmt.Sprint(err, stderr); (err != nil) != c.refused || !strings.Contains(said, "'orders' in vhost '/'") {
			t.Errorf("%+v: the command says %q", c, said)
		}
	}
}
