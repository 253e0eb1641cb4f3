package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"warren/metadata/state"
)

// What a node does that starts empty, and finds that a cluster has had it before (metadata.md, An empty node without peers).

// callWindow is longer than the pause between two attempts of a node to link to a member that is away.
const callWindow = 1500 * time.Millisecond

// listenForCall is membership's Config.Listen.
func (c Config) listenForCall() time.Duration {
	if c.CookieKnown && len(c.Peers) == 0 {
		return callWindow
	}
	return 0
}

var errNumberTaken = errors.New("the number of this incarnation is known already, from the node's last disk")

// giveUpNumber is membership's Config.Renew. An incarnation that begins later looks by itself.
func (n *Node) giveUpNumber() {
	if inc := n.newest.Load(); inc != nil && inc.self.Incarnation <= n.data.Identity().Above {
		inc.cancel(errNumberTaken)
	}
}

// claimChanged sends the clients away from a cluster that should not have been formed, or lets them in again. If they have stored
// nothing, the node starts again, empty.
func (n *Node) claimChanged(ctx context.Context) {
	if inc := n.current.Load(); inc != nil {
		inc.clients.Follow()
		inc.tasks.Go(inc.assignJobs)
	}
	why := n.members.Claimed()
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
	n.abandoned.Store(true)
	n.next.CompareAndSwap(uint32(NextNothing), uint32(NextNode))
	n.Stop()
}

// unused says whether the cluster has nothing but what every new one begins with.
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
