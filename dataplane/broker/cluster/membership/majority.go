package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"warren/metadata/raftstore"
)

// WaitReason returns a text for operators if this node cannot start because too many members have lost the cluster's data. Otherwise it
// returns "".
func (m *Members) WaitReason() string {
	what, _ := m.waitReason.Load().(string)
	return what
}

// CaughtUp records that this node has all of the metadata, and clears the result of LostMajority.
func (m *Members) CaughtUp() {
	m.caughtUp.Store(true)
	m.waitReason.Store("")
}

// LostMajority asks the other voters whether they still have the cluster's metadata. It is called when no leader is found. If too many do
// not, no leader can ever be elected, and WaitReason says so. Only an operator can then decide what to do, because their disks may still exist
// elsewhere.
func (m *Members) LostMajority(ctx context.Context) {
	if m.metadata.JoinStatus().JoinState != raftstore.Established {
		return // this node has nothing that could be recovered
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
			a, err := m.QueryJoinState(ctx, member.Peer)
			// An Empty node has no data and no cluster. A MetadataMissing one belongs to a cluster, but has none of its metadata.
			if err == nil && (a.JoinState == raftstore.Empty || a.JoinState == raftstore.MetadataMissing) {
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
	if m.waitReason.Swap(what) != what && what != "" {
		m.cfg.Log.Error("this node cannot start: the majority of its cluster is lost", "reason", what)
	}
}
