package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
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
