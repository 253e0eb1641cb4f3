package messageadmin

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// desk is a Service with the queues q, a and b, and plays the master of q. Each message of q meets every condition.
type desk struct {
	*Service
	t       *testing.T
	meta    *brokertest.Metadata
	ctx     context.Context // of the operator
	stop    func()          // the node
	blocked atomic.Bool
	version atomic.Uint64 // of the permissions

	hits    []selection.Hit
	figures info.Figures // of every target
	// measured gives the figures of each, if it is set.
	measured func(queue uint64) info.Figures
	// answer plays the master for the nth batch. Without it, all messages are removed.
	answer  func(n int, b *selection.Batch) (selection.BatchResult, error)
	batches []selection.Batch
	history []string
	mu      sync.Mutex // for batches and history, while several tasks run
}

// atDesk runs a test in virtual time. q has a message of each size.
func atDesk(t *testing.T, sizes []int64, test func(t *testing.T, d *desk)) {
	brokertest.Run(t, func(t *testing.T) {
		d := &desk{t: t, meta: brokertest.NewMetadata(t), ctx: t.Context(), figures: info.Figures{Known: true}}
		for _, name := range []string{"q", "a", "b"} {
			d.meta.Declare(name, brokertest.Self)
		}
		for i, size := range sizes {
			d.hits = append(d.hits, selection.Hit{Epoch: 1, Seq: uint64(i + 1), Size: size})
		}
		var running sync.WaitGroup
		up := Incarnation{Go: running.Go, MayPublish: func(by *rights.Principal, vhost string, m *message.Message) error {
			return by.Check(door.PermissionQuery{Kind: door.KindExchange, VHost: vhost, Permission: rights.Write, Name: m.Exchange})
		}}
		up.Context, d.stop = context.WithCancel(t.Context())
		d.Service = New(Config{
			Clock: clock.Standalone(time.Now),
			Self:  brokertest.Self, Log: slog.New(slog.DiscardHandler), View: d.meta.View, Masters: master{d}, MaxMessageSize: 10,
			Quota:   func(string) string { return "" },
			Alarm:   func() string { return map[bool]string{true: "an alarm"}[d.blocked.Load()] },
			Present: func() (Incarnation, bool) { return up, up.Context.Err() == nil },
		})
		t.Cleanup(running.Wait)
		test(t, d)
	})
}

func some(messages int) []int64 { return slices.Repeat([]int64{1}, messages) }

func fates(all ...selection.Outcome) (selection.BatchResult, error) {
	return selection.BatchResult{Outcomes: all}, nil
}

func allOf(b *selection.Batch, fate selection.Outcome) (selection.BatchResult, error) {
	return fates(slices.Repeat([]selection.Outcome{fate}, len(b.Seqs))...)
}

type master struct{ *desk }

func (m master) Search(_ context.Context, _ string, step *selection.Step) (selection.StepResult, error) {
	rest := m.hits[step.Select.After:]
	n := min(len(rest), step.Select.Limit)
	return selection.StepResult{
		Horizon: selection.SearchBound{Queue: step.Queue, End: uint64(len(m.hits) + 1), Messages: len(m.hits)},
		Hits:    slices.Clone(rest[:n]), Examined: n, After: step.Select.After + uint64(n), Done: n == len(rest),
	}, nil
}

func (m master) Settle(_ context.Context, _ string, b *selection.Batch) (selection.BatchResult, error) {
	m.mu.Lock()
	m.batches = append(m.batches, *b)
	n := len(m.batches)
	m.mu.Unlock()
	if m.answer == nil {
		return allOf(b, selection.Removed)
	}
	return m.answer(n, b)
}

func (m master) Figures(_ context.Context, _ string, queues []uint64) ([]info.Figures, error) {
	if m.measured != nil {
		return []info.Figures{m.measured(queues[0])}, nil
	}
	return []info.Figures{m.figures}, nil
}

// permit has the user guest give the orders from now on.
func (d *desk) permit(write, read string) {
	d.meta.Must(&state.SetPermission{Permission: state.Permission{User: "guest", Vhost: "/", Write: write, Read: read}})
	d.version.Add(1)
	if rights.FromContext(d.ctx) == nil {
		d.ctx = rights.NewContext(d.ctx, rights.New(door.User{Name: "guest"}, nil, rights.Metadata{View: d.meta.View, Version: &d.version}))
	}
}

func (d *desk) try(o selection.TaskRequest) (selection.Task, error) {
	o.VHost, o.Queue = "/", cmp.Or(o.Queue, "q")
	record := func(text string) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.history = append(d.history, text)
	}
	return d.Start(d.ctx, o, Operator{Name: "ada", Record: record, Deleted: func(r removals.Removal) { record(r.Detail) }}, 0)
}

func (d *desk) begin(o selection.TaskRequest) selection.Task {
	d.t.Helper()
	task, err := d.try(o)
	if err != nil {
		d.t.Fatal(err)
	}
	return task
}

func (d *desk) cancel() { d.Tasks(d.ctx, Query{VHost: "/", Queue: "q", Cancel: true}) }

// ends waits for a task, and compares its state, numbers, causes and note.
func (d *desk) ends(task selection.Task, want string) {
	d.t.Helper()
	task = d.Tasks(d.ctx, Query{VHost: "/", Queue: "q", ID: task.ID, Wait: time.Hour})[0]
	if got := fmt.Sprintf("%s: %s %v%s", task.State, task.Summary(), task.Causes, task.Note); got != want {
		d.t.Errorf("the task is\n%s\nwant\n%s", got, want)
	}
}

// asked compares the positions of all batches. A repeated one has a "!".
func (d *desk) asked(want string) {
	d.t.Helper()
	got := ""
	for _, b := range d.batches {
		got += fmt.Sprint(b.Seqs) + map[bool]string{true: "!"}[b.IsRetry]
	}
	if got != want {
		d.t.Errorf("the master was asked for %s, want %s", got, want)
	}
}
