package simulation

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// shrinker looks for the smallest scenario that fails as a given one does.
type shrinker struct {
	fails     func(*Scenario) bool // plays it; called from several goroutines
	jobs      int                  // how many are played at once
	schedules int                  // under how many orders of goroutines a scenario is tried before it is given up
	found     func(*Scenario)      // is told of each smaller one
	passed    map[string]bool
}

// shrink returns a scenario from which no part can be taken, or the smallest so far when ctx ends. A part that is
// taken away shifts all that follows in time, so the failure may need another schedule to come back.
func (k *shrinker) shrink(ctx context.Context, sc *Scenario) *Scenario {
	k.passed = map[string]bool{}
	for tries := 1; tries <= k.schedules && ctx.Err() == nil; {
		var candidates []*Scenario
		for _, smaller := range sc.smaller() {
			for i := range tries {
				c := smaller.clone()
				c.Schedule += uint64(i)
				if !k.passed[string(c.text())] {
					candidates = append(candidates, c)
				}
			}
		}
		if failing := k.first(ctx, candidates); failing != nil {
			sc, tries = failing, 1
			k.found(sc)
		} else {
			tries *= 2
		}
	}
	return sc
}

// first is the first of the candidates that fails, or nil.
func (k *shrinker) first(ctx context.Context, candidates []*Scenario) *Scenario {
	for batch := range slices.Chunk(candidates, k.jobs) {
		if ctx.Err() != nil {
			break
		}
		failed := make([]bool, len(batch))
		var all sync.WaitGroup
		for i, c := range batch {
			all.Go(func() { failed[i] = k.fails(c) })
		}
		all.Wait()
		for i, c := range batch {
			if failed[i] {
				return c
			}
			k.passed[string(c.text())] = true
		}
	}
	return nil
}

// variants collects changed copies of a scenario.
type variants struct {
	of   *Scenario
	all  []*Scenario
	seen map[string]bool
}

func (v *variants) add(change func(*Scenario)) {
	c := v.of.clone()
	change(c)
	if !c.needsFar() {
		c.FarNodes = 0
	}
	if text := string(c.text()); !v.seen[text] && c.check() == nil {
		v.seen[text], v.all = true, append(v.all, c)
	}
}

// smaller are the scenarios that lack a part of this one. Those that lack the most, and so are played soonest, lead.
func (sc *Scenario) smaller() []*Scenario {
	v := &variants{of: sc, seen: map[string]bool{string(sc.text()): true}}
	v.withFewerFaults()
	v.withFewerClients()
	v.withFewerDetails()
	return v.all
}

func (v *variants) withFewerFaults() {
	storms := v.of.Storms
	keep := func(parts ...[]Storm) {
		v.add(func(c *Scenario) { c.Storms = (&Scenario{Storms: slices.Concat(parts...)}).clone().Storms })
	}
	keep()
	for i := range storms {
		keep(storms[i : i+1])
	}
	// Up to its end, the beginning of a history is played exactly as before.
	for size := (len(storms) + 1) / 2; size > 0; size /= 2 {
		for end := len(storms); end > 0; end -= size {
			keep(storms[:max(0, end-size)], storms[end:])
		}
	}
	for i, storm := range storms {
		for j := range storm.Strikes {
			if len(storm.Strikes) > 1 {
				v.add(func(c *Scenario) { c.Storms[i].Strikes = slices.Delete(c.Storms[i].Strikes, j, j+1) })
			}
		}
	}
}

func (v *variants) withFewerClients() {
	v.add(func(c *Scenario) { c.Bystanders = nil })
	v.add(func(c *Scenario) { c.Ordinary = false })
	v.add(func(c *Scenario) { c.Moves = false })
	v.add(func(c *Scenario) { c.Errands = false })
	v.add(func(c *Scenario) { c.Tenant = false })
	v.add(func(c *Scenario) { c.Sorting = false })
	v.add(func(c *Scenario) { c.Altering = false })
	v.add(func(c *Scenario) { c.Undeleting = false })
	for i := range v.of.Routes {
		v.add(func(c *Scenario) { c.Routes = c.Routes[i : i+1] })
	}
	for i := range v.of.Routes {
		v.add(func(c *Scenario) { c.Routes = slices.Delete(c.Routes, i, i+1) })
	}
	for i := range v.of.Bystanders {
		v.add(func(c *Scenario) { c.Bystanders = slices.Delete(c.Bystanders, i, i+1) })
	}
}

func (v *variants) withFewerDetails() {
	for i, storm := range v.of.Storms {
		for j := range storm.Strikes {
			v.add(func(c *Scenario) { c.Storms[i].Strikes[j].Operator = false })
			v.add(func(c *Scenario) { c.Storms[i].Strikes[j].Import = false })
		}
		v.add(func(c *Scenario) {
			c.Storms[i].Lasts, c.Storms[i].CalmUntil = min(storm.Lasts, Span(12*time.Second)), 0
		})
	}
	v.add(func(c *Scenario) { c.Limits = nil })
	for _, name := range slices.Sorted(maps.Keys(v.of.Limits)) {
		v.add(func(c *Scenario) { delete(c.Limits, name) })
	}
	v.add(func(c *Scenario) { c.Older = false })
	v.add(func(c *Scenario) { c.Snapshots = 0 })
	v.add(func(c *Scenario) {
		c.Nodes = min(c.Nodes, 3)
		for _, storm := range c.Storms {
			for j, s := range storm.Strikes {
				if s.Node > c.Nodes {
					storm.Strikes[j].Node = 2 + s.Node%2 // the first one never loses its data
				}
			}
		}
	})
}
