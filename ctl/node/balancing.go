package node

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/ctl/admin"
	"warren/ctl/health"
)

// comparisonTimeout bounds the comparison with the other nodes. It leaves time for a probe of a login service, which
// may have to wait a second for its turn.
const comparisonTimeout = 1500 * time.Millisecond

// balancing answers load balancers. A trouble that all nodes share takes none of them out of service.
type balancing struct{ *adapter }

func (b balancing) handlers() []admin.Handler {
	return []admin.Handler{admin.InService.By(b.inService), admin.LoginsProven.By(b.loginsProven)}
}

func (b balancing) inService(ctx context.Context, _ admin.None) (admin.Service, error) {
	own, err := b.refusals(ctx, admin.None{})
	if err != nil || len(own) == 0 || health.Unfit(own) {
		return admin.Service{Refusals: own, InService: len(own) == 0}, err
	}
	return admin.Service{Refusals: own, InService: !b.outdone(ctx, own)}, nil
}

// outdone says whether another node is known to serve clients better. One that does not answer is not.
func (b balancing) outdone(ctx context.Context, own []admin.Refusal) bool {
	ctx, cancel := context.WithTimeout(ctx, comparisonTimeout)
	defer cancel()
	// A service that has come back may have been noticed by another node first.
	recovered := sync.OnceValue(func() bool { return b.n.Accounts.Proven(ctx) })
	var better atomic.Bool
	var asking sync.WaitGroup
	for _, n := range b.n.Masters.OutlookOf().Nodes {
		if n.Name == b.cfg.Node || !b.n.Hears(n.Name) {
			continue
		}
		asking.Go(func() {
			other, err := b.refusalsOf(ctx, n.Name)
			if err != nil || !health.ServesBetter(other, own) {
				return
			}
			onlyByLogins := !health.ServesBetter(other, slices.DeleteFunc(slices.Clone(own), isOfLogins))
			if !onlyByLogins || b.logsInAlone(ctx, n.Name, recovered) {
				better.Store(true)
			}
		})
	}
	asking.Wait()
	return better.Load()
}

func isOfLogins(r admin.Refusal) bool { return r.Kind == admin.RefusalLoginService }

// logsInAlone says whether a peer can use the login services now, and this node cannot. Nodes notice the beginning and
// the end of an outage at different times, so both try anew.
func (b balancing) logsInAlone(ctx context.Context, peer string, recovered func() bool) bool {
	var here bool
	var trying sync.WaitGroup
	trying.Go(func() { here = recovered() })
	there, err := admin.LoginsProven.Ask(ctx, b.peer(peer), admin.None{})
	trying.Wait()
	return !here && (there || admin.CodeOf(err) == admin.CodeUnsupported)
}

func (b balancing) loginsProven(ctx context.Context, _ admin.None) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, comparisonTimeout)
	defer cancel()
	return b.n.Accounts.Proven(ctx), nil
}
