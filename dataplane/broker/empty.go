package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"warren/metadata/state"
)

// This file handles a node that starts with an empty disk, and finds that it was a member of a cluster before (metadata.md, An empty node
// without peers). Such a node may already have formed a cluster of its own when the old cluster calls it, that is, connects to it. The old
// cluster claims the node if it still counts the node as a member. Without this handling, clients of the node would use a second, empty
// cluster without noticing.

// oldClusterWindow is how long an empty node waits for a call from an old cluster. It is longer than the pause between two attempts of a node to
// connect to a member that is away.
const oldClusterWindow = 1500 * time.Millisecond

// oldClusterWait returns the value for membership's Config.ContactWait: how long to wait for a call before forming a new cluster.
func (c Config) oldClusterWait() time.Duration {
	// An old cluster can connect only if the cookie is older than this start (CookieKnown).
	if c.CookieKnown && len(c.Peers) == 0 {
		return oldClusterWindow
	}
	return 0
}

var errNumberTaken = errors.New("the number of this incarnation is known already, from the node's last disk")

// endIfNumberTaken implements membership's Config.Renew. It ends the current incarnation if its number was already used with the node's
// previous disk. An incarnation that begins later checks that by itself.
func (n *Node) endIfNumberTaken() {
	// Above is the highest number that the cluster knows from the node's previous disk.
	if inc := n.newest.Load(); inc != nil && inc.self.Incarnation <= n.data.Identity().Above {
		inc.cancel(errNumberTaken)
	}
}

// onClaimChanged is called when another cluster begins or ceases to count this node as its member. While it does, this node's own cluster
// should not have been formed, and its clients are sent away. If they have stored nothing, the node starts again, empty.
func (n *Node) onClaimChanged(ctx context.Context) {
	if inc := n.current.Load(); inc != nil {
		inc.clients.Reconcile()
		inc.reassignJobs()
	}
	why := n.members.ClaimConflict()
	if why == "" {
		n.log.Info("no other cluster counts this node as its member; it serves clients again")
		return
	}
	// After a start, the metadata show what is stored only when their log has been applied.
	err := n.meta.CatchUp(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil || !n.unused() {
		n.log.Error("this node serves no clients: it belongs to another cluster", "reason", why)
		return
	}
	n.log.Warn("this node started empty and formed a cluster of its own, which is unused; it returns to the cluster that has called it")
	n.abandonsOwnCluster.Store(true)
	n.next.CompareAndSwap(uint32(NextNothing), uint32(NextNode))
	n.Stop()
}

// unused reports whether the cluster has nothing but the definitions that every new cluster begins with.
func (n *Node) unused() (unused bool) {
	n.meta.View(func(s *state.State) {
		unused = s.QueueCount() == 0 && len(s.Users()) <= 1 && len(s.AllParameters()) == 0 &&
			!slices.ContainsFunc(s.Users(), func(u *state.User) bool { return u.Name != n.cfg.DefaultUser }) &&
			!slices.ContainsFunc(s.Globals(), func(g *state.Global) bool { return g.Name != "cluster_name" })
		for _, v := range s.Vhosts() {
			declared := slices.ContainsFunc(s.Exchanges(v.Name), func(x *state.Exchange) bool {
				return x.Name != "" && !strings.HasPrefix(x.Name, "amq.")
			})
			rules := len(s.Bindings(v.Name)) + len(s.Policies(v.Name, false)) + len(s.Policies(v.Name, true))
			configured := v.Name == n.cfg.DefaultVHost || slices.Contains(n.cfg.FurtherVHosts, v.Name)
			unused = unused && configured && !declared && rules == 0
		}
	})
	return unused
}
