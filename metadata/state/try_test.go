package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func TestTryLeavesItsStateUnchanged(t *testing.T) {
	_, m := history(t, 7, 200)
	snapshot := string(m.snapshot())
	after, err := Try(m.s, t.Context().Err, &PutVhost{Name: "tried"}, &PutUser{User: User{Name: "tried"}})
	if err != nil {
		t.Fatal(err)
	}
	d := Compare(m.s, after)
	if len(d.Vhosts) != 1 || len(d.Users) != 1 || d.Users[0].Before != nil || len(d.Queues) > 0 || string(m.snapshot()) != snapshot {
		t.Errorf("the differences are %+v, or the state has changed", d)
	}
	if _, err := Try(m.s, t.Context().Err, &DeleteUser{Name: "tried"}); !errors.Is(err, ErrNotFound) {
		t.Errorf("a command that would be refused gives %v", err)
	}
}

// A trial runs while the cluster goes on. If the two shared the spare capacity of a list, the trial of a queue's deletion would overwrite the
// entry of a real deletion, and a queue with messages would count as finished.
func TestCloneAppendsToNoListOfItsOriginal(t *testing.T) {
	s, lists := New(), map[string]func(*State) reflect.Value{}
	for field := range reflect.TypeFor[State]().Fields() {
		// Every command begins with a new list of changes, and the calendar is copied for each change.
		if field.Type.Kind() != reflect.Slice || field.Name == "changes" || field.Name == "calendar" {
			continue
		}
		lists[field.Name] = func(s *State) reflect.Value {
			return reflect.NewAt(field.Type, reflect.ValueOf(s).Elem().FieldByIndex(field.Index).Addr().UnsafePointer()).Elem()
		}
		lists[field.Name](s).Set(reflect.MakeSlice(field.Type, 1, 2))
	}
	if lists["finished"] == nil {
		t.Fatal("the list of finished queues was not found")
	}
	clone := s.Clone()
	for name, of := range lists {
		if list := of(clone); list.Pointer() == of(s).Pointer() && list.Cap() > list.Len() {
			t.Errorf("a clone would append to its original's list %s", name)
		}
	}
}

// Both tables change after the copy, so that each must leave the shared leaves alone.
func TestDifferencesOfLargeTablesAreExact(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	change := func(table *largeTable[string, *int], model map[string]*int, times int) {
		for range times {
			k := fmt.Sprint(rng.IntN(5000))
			model[k] = nil
			largeDel(table, k)
			if rng.IntN(4) > 0 {
				model[k] = new(int)
				largePut(table, k, model[k])
			}
		}
	}
	var before largeTable[string, *int]
	had := map[string]*int{}
	for _, changes := range []int{6000, 0, 1, 5, 3000} {
		after, has := before, map[string]*int{}
		largeUnshare(&after)
		for k, v := range had {
			has[k] = v
		}
		change(&before, had, changes)
		change(&after, has, changes)
		got, want := differing(before.leaves, after.leaves), 0
		for i := range 5000 {
			if d := (Difference[int]{had[fmt.Sprint(i)], has[fmt.Sprint(i)]}); d.Before != d.After {
				want++
				if !slices.Contains(got, d) {
					t.Fatalf("after %d changes, the difference of key %d is missing", changes, i)
				}
			}
		}
		if len(got) != want {
			t.Fatalf("after %d changes, there are %d differences, want %d", changes, len(got), want)
		}
	}
}
