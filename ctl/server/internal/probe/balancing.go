package probe

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
)

// comparisonTimeout bounds the comparison with the other nodes. It leaves time for a probe of a login service, which
// may have to wait a second for its turn.
const comparisonTimeout = 1500 * time.Millisecond

// inService tells a load balancer whether to send clients to this node. A node that turns some clients away stays in service unless another
// node does better, so a fault that all nodes share takes none of them out of service.
func (p *Prober) inService(ctx context.Context, _ admin.None) (admin.ServiceStatus, error) {
	own, err := p.refusals(ctx, admin.None{})
	// No comparison is needed if the node has no refusal, or has one that takes it out of service whatever the state of the other nodes.
	if err != nil || len(own) == 0 || health.IsOutOfService(own) {
		return admin.ServiceStatus{Refusals: own, InService: len(own) == 0}, err
	}
	return admin.ServiceStatus{Refusals: own, InService: !p.peerServesBetter(ctx, own)}, nil
}

// peerServesBetter says whether another node is known to serve clients better than this one, whose reasons for turning clients away are own. A node
// that does not answer does not count.
func (p *Prober) peerServesBetter(ctx context.Context, own []admin.Refusal) bool {
	ctx, cancel := context.WithTimeout(ctx, comparisonTimeout)
	defer cancel()
	// Another node may just have noticed first that a login service is back, so this node tests the services again, at most once.
	recovered := sync.OnceValue(func() bool { return p.n.Accounts.ProbeBackends(ctx) })
	var better atomic.Bool
	var asking sync.WaitGroup
	for _, n := range p.n.Masters.ForecastInputFor().Nodes {
		if n.Name == p.cfg.Node || !p.n.IsResponsive(n.Name) {
			continue
		}
		asking.Go(func() {
			other := p.reportOf(ctx, n.Name, admin.ReportRefusals)
			if !other.HasResult(admin.ReportRefusals) || !health.ServesBetter(other.Refusals, own) {
				return
			}
			// onlyByLogins is true if the peer's only advantage is that this node's login services fail.
			onlyByLogins := !health.ServesBetter(other.Refusals, health.WithoutLogins(own))
			if !onlyByLogins || p.onlyPeerCanLogIn(ctx, n.Name, recovered) {
				better.Store(true)
			}
		})
	}
	asking.Wait()
	return better.Load()
}

// onlyPeerCanLogIn says whether a peer can use the login services now while this node cannot. Nodes notice the beginning and the end of an
// outage at different times, so both test the services again.
func (p *Prober) onlyPeerCanLogIn(ctx context.Context, peer string, recovered func() bool) bool {
	var here bool
	var trying sync.WaitGroup
	trying.Go(func() { here = recovered() })
	there, _ := admin.ProbeLogins.Ask(ctx, p.peer(peer), admin.None{}) // a peer that does not answer has proved nothing
	trying.Wait()
	return !here && there
}

func (p *Prober) loginsProven(ctx context.Context, _ admin.None) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, comparisonTimeout)
	defer cancel()
	return p.n.Accounts.ProbeBackends(ctx), nil
}
