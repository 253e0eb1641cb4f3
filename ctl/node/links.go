package node

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// What the nodes know of the links between them.

// mastersPatience is how long a list of queues waits to learn whom their masters hear.
const mastersPatience = 500 * time.Millisecond

// tryLinks answers admin.TryLinks.
func (a *adapter) tryLinks(ctx context.Context, _ admin.None) (all []admin.LinkFault, _ error) {
	faults, err := a.n.TryLinks(ctx)
	for _, node := range slices.Sorted(maps.Keys(faults)) {
		all = append(all, admin.LinkFault{Node: node, Text: faults[node].Error()})
	}
	return all, err
}

// linkFaultsOf has any member try new connections. One of an older version cannot, but the others try theirs to it.
// That a member does not answer shows in the other questions that it is asked.
func (a *adapter) linkFaultsOf(ctx context.Context, name string) []admin.LinkFault {
	ctx, cancel := context.WithTimeout(ctx, a.n.DialLimit()+mastersPatience)
	defer cancel()
	faults, _ := admin.TryLinks.All(ctx, a.member(name), admin.None{})
	return faults
}

// lasting leaves out the silences that may yet end with a node being declared down.
func (a *adapter) lasting(k admin.Knowledge) admin.Knowledge {
	k.Unreachable = slices.DeleteFunc(k.Unreachable, func(s admin.Silence) bool { return s.For < 2*a.n.HearingLimit() })
	return k
}

// knowledgeOfMasters is what the nodes of some queues' masters know, by node. Those that do not answer are left out.
func (a *adapter) knowledgeOfMasters(ctx context.Context, queues []*state.Queue) map[string]admin.Knowledge {
	ctx, cancel := context.WithTimeout(ctx, mastersPatience)
	defer cancel()
	known := map[string]admin.Knowledge{a.cfg.Node: a.lasting(a.knowledge())}
	asked := map[string]bool{a.cfg.Node: true}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, q := range queues {
		if q.Status != state.QueueRunning || asked[q.Master] {
			continue
		}
		asked[q.Master] = true
		if !a.n.Hears(q.Master) {
			continue
		}
		asking.Go(func() {
			if k, err := admin.Freshness.Ask(ctx, a.peer(q.Master), admin.None{}); err == nil {
				mu.Lock()
				defer mu.Unlock()
				known[q.Master] = a.lasting(k)
			}
		})
	}
	asking.Wait()
	return known
}
