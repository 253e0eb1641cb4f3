//go:build ci

package raftstore

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"warren/metadata/state"
)

// A node whose state is not that of the others finds out, the leader too; the others are left alone.
func TestStatesAreCompared(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.askEachOther()
	var mu sync.Mutex
	damaged := map[string]string{}
	ask := c.tune
	c.tune = func(cfg *Config) {
		ask(cfg)
		self := cfg.Self
		cfg.Damaged = func(err error) {
			mu.Lock()
			defer mu.Unlock()
			damaged[self] = err.Error()
		}
	}
	c.start("a", "b", "c")
	for i, n := range []string{"a", "b", "c"} {
		c.goUp(n, uint64(i+1))
	}
	var wg sync.WaitGroup
	for w := range 16 { // across a multiple of markEvery
		wg.Go(func() {
			for i := range markEvery / 16 {
				c.propose([]string{"a", "b", "c"}[w%3], vhost((w*31+i)%50))
			}
		})
	}
	wg.Wait()
	c.sameEverywhere()
	leader := c.leader()
	compare := func() string {
		c.at(leader).compare(context.Background())
		mu.Lock()
		defer mu.Unlock()
		return fmt.Sprint(damaged)
	}
	if got := compare(); got != "map[]" {
		t.Fatalf("equal states: %s", got)
	}
	if marks, err := c.at(leader).marksOf(context.Background(), c.follower()); err != nil || marks[markEvery] == nil {
		t.Errorf("no mark at %d: %v, %v", markEvery, marks, err)
	}
	for _, odd := range []string{c.follower(), leader} {
		var v *state.Vhost
		c.at(odd).View(func(st *state.State) { v, _ = st.Vhost("v0001") })
		v.Description = "altered"
		compare()
		mu.Lock()
		if len(damaged) != 1 || damaged[odd] == "" {
			t.Errorf("%s differs, but %v are told", odd, damaged)
		}
		clear(damaged)
		mu.Unlock()
		v.Description = ""
	}
}
