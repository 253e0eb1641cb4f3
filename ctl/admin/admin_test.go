package admin

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/info"

	"github.com/vmihailenco/msgpack/v5"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeNode answers from its fields.
type fakeNode struct {
	policies []info.Policy
	queues   int
	listed   func(ctx context.Context, i int) error // called before row i
	deleted  QueueDeletion
	err      error
}

func (f *fakeNode) node() Node {
	return NewHandlers(nil, []Handler{
		HandleAction(SetPolicy, f.setPolicy),
		HandleList(ListPolicies, f.listPolicies),
		HandleQuery(DeleteQueue, f.deleteQueue),
		HandleRows(ListQueues, f.listQueues),
		HandleQuery(Status, f.status),
	})
}

func (f *fakeNode) setPolicy(_ context.Context, p info.Policy) error {
	f.policies = append(f.policies, p)
	return f.err
}

func (f *fakeNode) listPolicies(_ context.Context, t ObjectName) ([]info.Policy, error) {
	if t.VHost != "/" {
		return nil, Errorf(CodeNoSuchVHost, "%s", t.VHost)
	}
	return f.policies, f.err
}

func (f *fakeNode) deleteQueue(_ context.Context, d QueueDeletion) (uint64, error) {
	f.deleted = d
	return 7, f.err
}

func (f *fakeNode) listQueues(ctx context.Context, q QueueQuery, row func(info.Queue) error) error {
	for i := range f.queues {
		if f.listed != nil {
			if err := f.listed(ctx, i); err != nil {
				return err
			}
		}
		if err := row(queue(i, q.VHost)); err != nil {
			return err
		}
	}
	return f.err
}

func (f *fakeNode) status(ctx context.Context, _ None) (NodeStatus, error) {
	<-ctx.Done()
	return NodeStatus{}, ctx.Err()
}

func queue(i int, vhost string) info.Queue {
	return info.Queue{
		Name: "q" + strconv.Itoa(i), VHost: vhost, Durable: true, Mirrored: true, State: "running",
		Figures: info.Figures{Known: true, Messages: uint64(i)}, PID: info.PID{Node: "rabbit@a", Creation: 5, ID: uint64(i)}, Mirrors: []info.PID{{Node: "rabbit@b", Creation: 6, ID: 1}},
		Arguments: info.Arguments{{Name: "x-list", Value: info.Value{Kind: info.KindArray, List: []info.Value{{Kind: info.KindLong, Int: -3}}}}},
	}
}

// connect serves node on one end of a pipe.
func connect(t *testing.T, node Node) (*Client, net.Conn, <-chan error) {
	t.Helper()
	near, far := net.Pipe()
	served, done := make(chan error, 1), make(chan struct{})
	ctx := context.WithoutCancel(t.Context()) // the client's Close ends it
	go func() {
		defer close(done)
		served <- Serve(ctx, far, node)
	}()
	c := NewClient(near)
	t.Cleanup(func() { _ = c.Close(); <-done })
	return c, near, served
}

func TestRequests(t *testing.T) {
	node := &fakeNode{}
	c, _, _ := connect(t, node.node())
	ctx := t.Context()
	p := info.Policy{VHost: "/", Name: "ha", Pattern: "^", ApplyTo: "all", Definition: `{"ha-mode":"all"}`, Priority: -3}
	if err := SetPolicy.Do(ctx, c, p); err != nil {
		t.Fatal(err)
	}
	got, err := ListPolicies.All(ctx, c, ObjectName{VHost: "/"})
	if err != nil || !reflect.DeepEqual(got, []info.Policy{p}) {
		t.Errorf("%v, %v", got, err)
	}
	d := QueueDeletion{VHost: "/", Name: "q", IfEmpty: true}
	if n, err := DeleteQueue.Ask(ctx, c, d); n != 7 || err != nil || node.deleted != d {
		t.Errorf("%v, %v, %+v", n, err, node.deleted)
	}
}

// A node in its own process is asked as one behind a connection is.
func TestRequestsInProcess(t *testing.T) {
	node := &fakeNode{queues: 2}
	all, err := ListQueues.All(t.Context(), node.node(), QueueQuery{VHost: "v"})
	if err != nil || !reflect.DeepEqual(all, []info.Queue{queue(0, "v"), queue(1, "v")}) {
		t.Errorf("%v, %v", all, err)
	}
	if _, err := PurgeQueue.Ask(t.Context(), node.node(), ObjectName{}); CodeOf(err) != CodeUnsupported {
		t.Errorf("a request without a handler: %v", err)
	}
	stopped := NewHandlers(Errorf(CodeUnavailable, "stopped"), nil)
	if err := SetPolicy.Do(t.Context(), stopped, info.Policy{}); CodeOf(err) != CodeUnavailable {
		t.Errorf("a node that refuses: %v", err)
	}
}

func TestRefusalKeepsCodeAndConnection(t *testing.T) {
	node := &fakeNode{err: Errorf(CodeValidation, "two\nlines")}
	c, _, _ := connect(t, node.node())
	err := SetPolicy.Do(t.Context(), c, info.Policy{})
	var e *Error
	if !errors.As(err, &e) || *e != (Error{CodeValidation, "two\nlines"}) {
		t.Fatalf("got %v", err)
	}
	if _, err := ListPolicies.All(t.Context(), c, ObjectName{VHost: "nosuch"}); CodeOf(err) != CodeNoSuchVHost {
		t.Errorf("the connection did not go on: %v", err)
	}
	node.err = errors.New("boom")
	if err := SetPolicy.Do(t.Context(), c, info.Policy{}); CodeOf(err) != CodeInternal || !strings.Contains(err.Error(), "boom") {
		t.Errorf("got %v", err)
	}
}

func TestListQueuesStreams(t *testing.T) {
	const queues = 3000
	c, _, _ := connect(t, (&fakeNode{queues: queues}).node())
	i := 0
	err := ListQueues.Each(t.Context(), c, QueueQuery{VHost: "v"}, func(q info.Queue) error {
		if want := queue(i, "v"); !reflect.DeepEqual(q, want) {
			t.Fatalf("row %d: %+v, want %+v", i, q, want)
		}
		i++
		return nil
	})
	if err != nil || i != queues {
		t.Errorf("%d rows, %v", i, err)
	}
}

// Rows that a fast node sent must not wait in the buffer for a slow one.
func TestRowsAreNotHeldBack(t *testing.T) {
	firstSeen := make(chan struct{})
	node := &fakeNode{queues: 2, listed: func(ctx context.Context, i int) error {
		if i == 1 {
			select {
			case <-firstSeen:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	}}
	c, _, _ := connect(t, node.node())
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	rows := 0
	err := ListQueues.Each(ctx, c, QueueQuery{}, func(info.Queue) error {
		rows++
		if rows == 1 {
			close(firstSeen)
		}
		return nil
	})
	if err != nil || rows != 2 {
		t.Errorf("%d rows, %v", rows, err)
	}
}

func TestNodeKeepsTheTimeLimit(t *testing.T) {
	c, _, _ := connect(t, (&fakeNode{}).node())
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := Status.Ask(ctx, c, None{})
	if CodeOf(err) != CodeTimeout && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

// A client that goes away cancels what it asked for.
func TestClosingCancels(t *testing.T) {
	running, cancelled := make(chan struct{}), make(chan struct{})
	node := &fakeNode{queues: 1, listed: func(ctx context.Context, _ int) error {
		close(running)
		<-ctx.Done()
		close(cancelled)
		return ctx.Err()
	}}
	c, _, _ := connect(t, node.node())
	done := make(chan error, 1)
	go func() { done <- ListQueues.Each(t.Context(), c, QueueQuery{}, func(info.Queue) error { return nil }) }()
	<-running
	_ = c.Close()
	<-cancelled
	if err := <-done; err == nil {
		t.Error("the call succeeded")
	}
}

func TestPanicIsAnswered(t *testing.T) {
	c, _, _ := connect(t, NewHandlers(nil, []Handler{
		HandleList(ListUsers, func(context.Context, ObjectName) ([]info.User, error) { panic("out of cheese") }),
	}))
	_, err := ListUsers.All(t.Context(), c, ObjectName{})
	if CodeOf(err) != CodeInternal || !strings.Contains(err.Error(), "panic") {
		t.Errorf("got %v", err)
	}
}

// exchange sends raw bytes and reads one frame.
func exchange(t *testing.T, conn net.Conn, raw []byte) answer {
	t.Helper()
	go func() { _, _ = conn.Write(raw) }()
	var a answer
	if err := readFrame(bufio.NewReader(conn), &a, MaxAnswer); err != nil {
		t.Fatal(err)
	}
	return a
}

func frame(t *testing.T, v any) []byte {
	t.Helper()
	body, err := msgpack.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

func TestProtocolFaults(t *testing.T) {
	for _, tc := range []struct {
		name string
		raw  []byte
		want Code
	}{
		{"version", frame(t, map[string]any{"v": 99, "cmd": "list_users"}), CodeBadRequest},
		{"unknown command", frame(t, map[string]any{"v": 1, "cmd": "dance", "args": map[string]any{}}), CodeUnsupported},
		{"arguments", frame(t, map[string]any{"v": 1, "cmd": "set_policy", "args": 5}), CodeBadRequest},
		{"oversize", binary.BigEndian.AppendUint32(nil, MaxRequest+1), CodeBadRequest},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, conn, _ := connect(t, (&fakeNode{}).node())
			if a := exchange(t, conn, tc.raw); a.Kind != kindError || a.Code != tc.want {
				t.Errorf("got %+v", a)
			}
		})
	}
}

// Fields that this version does not know are skipped, so that a newer tool can talk to an older node.
func TestUnknownFieldsAreSkipped(t *testing.T) {
	node := &fakeNode{}
	_, conn, _ := connect(t, node.node())
	args := map[string]any{"name": "n", "vhost": "/", "colour": []int{1, 2}}
	a := exchange(t, conn, frame(t, map[string]any{"v": 1, "cmd": "set_policy", "args": args, "trace": "x"}))
	if a.Kind != kindEnd || len(node.policies) != 1 || node.policies[0].Name != "n" {
		t.Errorf("%+v, %+v", a, node.policies)
	}
}

func TestGarbageEndsTheConnection(t *testing.T) {
	_, conn, served := connect(t, (&fakeNode{}).node())
	if _, err := conn.Write([]byte{0, 0, 0, 2, 0xc1, 0xc1}); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("read: %v", err)
	}
	if err := <-served; err == nil {
		t.Error("Serve returned nil")
	}
}

func TestIdleConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		served := make(chan error, 1)
		start := time.Now()
		go func() { served <- Serve(t.Context(), far, (&fakeNode{}).node()) }()
		if err := <-served; err == nil {
			t.Error("Serve returned nil")
		}
		if d := time.Since(start); d != idleTimeout {
			t.Errorf("closed after %v", d)
		}
		near.Close()
	})
}

// A request that runs longer than the idle limit is not idle.
func TestLongRequestIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		served := make(chan error, 1)
		node := &fakeNode{queues: 1, listed: func(context.Context, int) error {
			<-time.After(3 * idleTimeout)
			return nil
		}}
		go func() { served <- Serve(t.Context(), far, node.node()) }()
		c := NewClient(near)
		rows := 0
		err := ListQueues.Each(t.Context(), c, QueueQuery{}, func(info.Queue) error { rows++; return nil })
		if err != nil || rows != 1 {
			t.Errorf("%d rows, %v", rows, err)
		}
		_ = c.Close()
		<-served
	})
}
