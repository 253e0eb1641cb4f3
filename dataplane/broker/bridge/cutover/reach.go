package cutover

import (
	"context"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren/metadata/parameter"
)

const (
	// refusalMemory is how long a failure to proxy a client counts, unless a later client is proxied.
	refusalMemory = 10 * time.Second
	probeTimeout  = time.Second
	probeMemory   = 2 * time.Second
)

// reach records whether this node can reach the old clusters of adoptions, to which it proxies clients.
type reach struct {
	mu      sync.Mutex
	refused map[string]time.Time // when proxying last failed, by virtual host
	probes  map[string]probe     // the last probe, by the addresses of a cluster
}

type probe struct {
	at       time.Time
	answered bool
}

// noteProxyResult records whether the old cluster answered when a client of the virtual host was proxied to it.
func (r *reach) noteProxyResult(vhost string, answered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.refused, vhost)
	if answered {
		return
	}
	if r.refused == nil {
		r.refused = map[string]time.Time{}
	}
	r.refused[vhost] = time.Now()
}

// CannotProxy reports whether the clients of a virtual host have to be proxied to the old cluster, and that cluster cannot be reached. It
// probes the addresses itself, because a load balancer sends no more clients to a node that has reported this.
func (g *Gate) CannotProxy(ctx context.Context, vhost string, a parameter.Adoption) bool {
	if a.Here { // Warren serves the virtual host itself
		return false
	}
	r, cluster := &g.reach, strings.Join(a.URIs, " ")
	r.mu.Lock()
	refused, last := r.refused[vhost], r.probes[cluster]
	r.mu.Unlock()
	if time.Since(refused) < refusalMemory {
		return true
	}
	if time.Since(last.at) > probeMemory {
		last.answered = g.anyAnswers(ctx, a.URIs)
		last.at = time.Now()
		r.mu.Lock()
		defer r.mu.Unlock()
		maps.DeleteFunc(r.probes, func(_ string, p probe) bool { return time.Since(p.at) > probeMemory }) // their keys contain passwords
		if r.probes == nil {
			r.probes = map[string]probe{}
		}
		r.probes[cluster] = last
	}
	return !last.answered
}

// anyAnswers reports whether any of the addresses accepts a connection within probeTimeout.
func (g *Gate) anyAnswers(ctx context.Context, uris []string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer cancel()
	var all sync.WaitGroup
	var answered atomic.Bool
	for _, uri := range uris {
		all.Go(func() {
			if nc, err := g.Network.Connect(ctx, uri); err == nil {
				answered.Store(true)
				cancel()
				_ = nc.Close() // nothing was written to it
			}
		})
	}
	all.Wait()
	return answered.Load()
}
