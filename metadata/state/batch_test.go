package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
)

func leaveOut(q *Queue, node string) *LeaveOutMirror {
	m, _ := q.Member(node)
	return &LeaveOutMirror{Queue: q.ID, Epoch: q.Epoch, Node: node, JoinIndex: m.JoinIndex}
}

func TestLeaveOutKeepsEnoughCopies(t *testing.T) {
	for name, c := range map[string]struct {
		policy string
		spare  int // of four mirrors
	}{"two copies": {haAll, 3}, "ha-min-in-sync": {`{"ha-mode":"all","ha-min-in-sync":4}`, 1}} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, "a", "b", "c", "d", "e")
			m.policy("ha", "^", c.policy)
			q, mirrors := m.declare("q", "a"), []string{"b", "c", "d", "e"}
			m.refused(&LeaveOutMirror{Queue: q.ID, Epoch: q.Epoch + 1, Node: "b", JoinIndex: q.ID}, ErrStale)
			m.refused(leaveOut(q, "a"), ErrLastSynchronised)
			for _, node := range mirrors[:c.spare] {
				m.ok(leaveOut(q, node))
				if got, _ := m.queue(q.ID).Member(node); got.Synchronised || got.State != MemberJoining {
					t.Errorf("%s is %+v after it was left out", node, got)
				}
			}
			m.refused(leaveOut(q, mirrors[c.spare]), ErrLastSynchronised)
		})
	}
}

func TestQuorumQueueKeepsItsMajority(t *testing.T) {
	q := &Queue{Type: Quorum, Voters: 5, Status: QueueRunning, Master: "a"}
	for _, node := range []string{"a", "b", "c", "d"} {
		q.Members = append(q.Members, Member{Node: node, State: MemberUp, Synchronised: true})
	}
	four := q.CanSpare("b")
	q.Members = q.Members[:3]
	if !four || q.CanSpare("b") {
		t.Errorf("of five voters, four can spare one: %t, and three: %t", four, q.CanSpare("b"))
	}
}

func TestBatch(t *testing.T) {
	m := newMachine(t, "a", "b", "c", "d")
	m.policy("ha", "^", haAll)
	one, two := m.declare("one", "a"), m.declare("two", "a")
	cmds := []Command{leaveOut(one, "b"), leaveOut(one, "c"), &MasterActing{Queue: 999}, &DeleteQueue{Vhost: "/", Name: "two"}, leaveOut(two, "c")}
	b, err := NewBatch(cmds)
	if err != nil {
		t.Fatal(err)
	}
	r, changes := m.apply(b)
	for i, want := range []error{nil, ErrStale, ErrNotFound, ErrInvalid, nil} {
		if got := r.Part(i, 0); !errors.Is(got, want) {
			t.Errorf("part %d: %v, want %v", i, got, want)
		}
	}
	if len(changes) != 2 || len(m.queue(one.ID).View()) != 3 || len(m.queue(two.ID).View()) != 3 || b.Urgent {
		t.Errorf("changes %+v, urgent %t; want one mirror less in each queue", changes, b.Urgent)
	}
}

// A table that Clone forgets would be changed under its readers.
func TestCloneSharesNoTable(t *testing.T) {
	s := New()
	own := reflect.ValueOf(s).Elem()
	var slicesOf func(v reflect.Value, each func(reflect.Value))
	slicesOf = func(v reflect.Value, each func(reflect.Value)) {
		for i := range v.NumField() {
			switch f := reflect.NewAt(v.Field(i).Type(), v.Field(i).Addr().UnsafePointer()).Elem(); {
			case f.Kind() == reflect.Struct:
				slicesOf(f, each)
			case slices.Contains([]string{"keys", "leaves"}, v.Type().Field(i).Name):
				each(f)
			}
		}
	}
	var before []uintptr
	slicesOf(own, func(f reflect.Value) {
		f.Set(reflect.MakeSlice(f.Type(), 1, 1))
		if first := f.Index(0); first.Kind() == reflect.Struct { // a leaf
			*(**atomic.Bool)(first.FieldByName("shared").Addr().UnsafePointer()) = new(atomic.Bool)
		}
		before = append(before, f.Pointer())
	})
	slicesOf(reflect.ValueOf(s.Clone()).Elem(), func(f reflect.Value) {
		if slices.Contains(before, f.Pointer()) {
			t.Errorf("a clone shares a %s", f.Type())
		}
	})
}

func TestCloneIsIndependent(t *testing.T) {
	_, m := history(t, 7, 200)
	original, before := m.s, m.snapshot()
	m.s = original.Clone()
	for _, v := range original.Vhosts() {
		m.apply(&DeleteVhost{Name: v.Name})
	}
	m.s = original
	if string(m.snapshot()) != string(before) {
		t.Error("commands on a clone have changed the original")
	}
	m.check()
}

func TestLargeTableIsATable(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var small table[string, int]
	var large largeTable[string, int]
	for i := range 30_000 {
		k := fmt.Sprint(rng.IntN(4000))
		if grows := i < 10_000; grows == (rng.IntN(20) > 0) {
			tablePut(&small, k, i)
			largePut(&large, k, i)
		} else {
			tableDel(&small, k)
			largeDel(&large, k)
		}
		want, has := tableGet(&small, k)
		prefix := k[:1+i%len(k)]
		if got, ok := largeGet(&large, k); got != want || ok != has || large.size != len(small.keys) ||
			i%50 == 0 && (!slices.Equal(largeUnder(&large, prefix), tableUnder(&small, prefix)) || !slices.Equal(largeAll(&large), tableAll(&small))) {
			t.Fatalf("step %d: the tables differ at %q", i, k)
		}
	}
}
