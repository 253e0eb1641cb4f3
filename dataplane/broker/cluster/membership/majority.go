package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"warren/metadata/raftstore"
)

// Waiting says what keeps a node that starts from being up, if too many members have lost the cluster's data; "" otherwise.
func (m *Members) Waiting() string {
	what, _ := m.waiting.Load().(string)
	return what
}

// CaughtUp says that this node has all of the metadata. It ends what LostMajority found.
func (m *Members) CaughtUp() {
	m.caughtUp.Store(true)
	m.waiting.Store("")
}

// LostMajority asks the other voters, when no leader is found, whether they still have the cluster's metadata. If too many do not, no
// leader will ever be found, and only an operator can decide what is to be done: their disks may exist elsewhere.
func (m *Members) LostMajority(ctx context.Context) {
	if m.metadata.Answer().Standing != raftstore.Settled {
		return // it has nothing that could be recovered
	}
	members, err := m.metadata.Members()
	if err != nil {
		return
	}
	var mu sync.Mutex
	var lost []string
	var wg sync.WaitGroup
	voters := 0
	for _, member := range members {
		if !member.Voter {
			continue
		}
		voters++
		if member.Name == m.cfg.Self {
			continue
		}
		wg.Go(func() {
			a, err := m.Standing(ctx, member.Peer)
			if err == nil && (a.Standing == raftstore.Empty || a.Standing == raftstore.Orphaned) {
				mu.Lock()
				defer mu.Unlock()
				lost = append(lost, member.Name)
			}
		})
	}
	wg.Wait()
	slices.Sort(lost)
	what := ""
	if voters-len(lost) <= voters/2 {
		what = fmt.Sprintf("%d of %d voters have lost their data (%s), so no majority can form. If their disks still exist, start them on "+
			"these. If there are only older copies of them, save their messages with %s. "+
			"Otherwise stop this node and make it a cluster of its own: %s --lost %s",
			len(lost), voters, strings.Join(lost, ", "), RescueCommand, m.cfg.RecoverCommand, strings.Join(lost, " --lost "))
	}
	if m.waiting.Swap(what) != what && what != "" {
		m.cfg.Log.Error("this node cannot start: the majority of its cluster is lost", "reason", what)
	}
}
