package server

import (
	"context"
	"time"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// peerTimeout is how long a request of warren standby waits for another node.
const peerTimeout = time.Second

var errSealParameter = admin.Errorf(admin.CodeRefused, "only warren standby promote sets the seal, and warren standby unseal removes it")

// swapSeal changes the seal from c.Was to c.Now, and waits for the other nodes to apply the change. A sealed cluster admits no clients, so
// that only one site serves during a switch to the standby.
func (a standbyAdmin) swapSeal(ctx context.Context, c admin.SealChange) error {
	if err := a.propose(ctx, &state.SwapSeal{Was: c.Was, Now: c.Now}); err != nil {
		return err
	}
	a.n.AwaitEverywhere(ctx)
	return nil
}

// sealObeyed succeeds once every running node has closed its clients because of the seal. It need not ask a node that is down, since such a
// node pauses, and learns of the seal before it serves again.
func (a standbyAdmin) sealObeyed(ctx context.Context, none admin.None) (admin.None, error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return none, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	if !a.n.Sealed() {
		return none, admin.Errorf(admin.CodeRefused, "somebody has removed the seal")
	}
	for name, node := range a.nodesUp() {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout+a.n.SilenceLimit())
		obeys, _ := admin.AwaitSealEnforcedOnNode.Ask(ctx, node, none)
		cancel()
		if !obeys {
			return none, admin.Errorf(admin.CodeUnavailable, "%s does not answer, or has not closed its clients yet", name)
		}
	}
	if err := a.n.AwaitPauses(ctx); err != nil {
		return none, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	return none, nil
}

func (a standbyAdmin) nodesUp() map[string]admin.Node {
	nodes := map[string]admin.Node{a.cfg.Node: a.self}
	a.n.View(func(s *state.State) {
		for _, n := range s.Nodes() {
			if n.Status.Up() && n.Name != a.cfg.Node {
				nodes[n.Name] = a.peer(n.Name)
			}
		}
	})
	return nodes
}
