package queuehost

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// callRates asks a node to measure the throughput of its links to the nodes that are up.
const callRates = "mirror.link-rates"

const (
	// rateTimeout is how long the measurement of a link may take, beyond its round trips.
	rateTimeout = 5 * time.Second
	// capacityAge is how long a measurement stays valid.
	capacityAge = 5 * time.Second
)

// suspects are the nodes whose mirrors have slowed or stalled a queue whose master is on this node. A queue that can spare such a mirror
// takes it back only once a measurement shows that its links can carry the load (docs/design/network.md).
type suspects struct {
	host *Host

	mu     sync.Mutex
	byNode map[string]*suspect
}

// suspect holds the measurements of one such node.
type suspect struct {
	capacity mastership.Capacity
	// measured and since are readings of Host.uptime, the time since the host was made.
	measured  time.Duration // when the links were last measured; 0 if not since the node became a suspect
	measuring bool
	refused   bool // the refusal of its mirrors has been logged

	since time.Duration // start of the period over which this node's load is measured
	sent  uint64        // bytes that this node had sent by then
}

// add makes a node a suspect, also in its later incarnations. It forgets earlier measurements, and starts to count this node's
// load anew.
func (s *suspects) add(node string) {
	sent, _ := s.host.cfg.Peers.Traffic()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byNode == nil {
		s.byNode = map[string]*suspect{}
	}
	s.byNode[node] = &suspect{since: s.host.uptime(), sent: sent}
}

func (s *suspects) forget(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byNode, node)
}

// isSpareAndLossy reports whether a node's links lose packets (Config.HasLossyLinks) and the queue can spare its mirror, which means that it has
// enough synchronised copies without that mirror.
func (s *suspects) isSpareAndLossy(q *state.Queue, node string) bool {
	limping := s.host.cfg.HasLossyLinks
	return limping != nil && q.CanSpare(node) && limping(node)
}

// keepOut reports whether a node's mirror must stay out of a queue that can spare it: because its links lose packets, or because
// it is a suspect without a recent measurement that suffices. It starts a measurement if one is due, and clears a suspect that has
// passed.
func (s *suspects) keepOut(q *state.Queue, node string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byNode[node]
	switch {
	case s.isSpareAndLossy(q, node):
	case one == nil || !q.CanSpare(node):
		return false
	case one.measuring:
	case one.measured == 0 || s.host.uptime()-one.measured > capacityAge:
		one.measuring = true
		s.host.tasks.Go(func() { s.measure(node, one) })
	case one.capacity.IsSufficient(q):
		delete(s.byNode, node)
		return false
	case !one.refused:
		one.refused = true
		s.host.cfg.Log.Warn("mirrors stay out until the links of their node carry the load", "peer", node,
			"load_bytes_per_second", int64(one.capacity.Load), "link_bytes_per_second", int64(one.capacity.MirrorRates[q.Master]))
	}
	return true
}

// measure finds the rates of this node's links and of the suspect's, and what this node has sent per second since the last
// measurement.
func (s *suspects) measure(node string, one *suspect) {
	h := s.host
	sent, _ := h.cfg.Peers.Traffic()
	capacity := mastership.Capacity{Load: float64(sent-one.sent) / max(h.uptime()-one.since, time.Second).Seconds()}
	capacity.MasterRates, _ = h.rates(h.ctx, node) // Use the lower estimate for this node, to give the mirror the benefit of the doubt.
	ctx, cancel := context.WithTimeout(h.ctx, 3*h.cfg.Peers.Timeout(rateTimeout))
	defer cancel()
	capacity.MirrorRates, _ = link.Ask[map[string]float64](ctx, h.cfg.Peers, node, callRates, nil) // without an answer there is no evidence
	s.mu.Lock()
	defer s.mu.Unlock()
	one.capacity, one.measured, one.measuring, one.since = capacity, h.uptime(), false, h.uptime()
	one.sent, _ = h.cfg.Peers.Traffic()
}

// rates measures the links to all other nodes that are up, except the named one, and returns a lower and an upper estimate for
// each. A link that fails has the rate 0.
func (h *Host) rates(ctx context.Context, except string) (least, most map[string]float64) {
	ctx, cancel := context.WithTimeout(ctx, 2*h.cfg.Peers.Timeout(rateTimeout/2))
	defer cancel()
	h.mu.RLock()
	up := h.up
	h.mu.RUnlock()
	least, most = map[string]float64{}, map[string]float64{}
	var calls sync.WaitGroup
	var noting sync.Mutex
	for _, n := range up {
		if n.Name == except || n.Name == h.cfg.Self.Name {
			continue
		}
		calls.Go(func() {
			rate, _ := link.MeasureRate(ctx, h.cfg.Peers, n.Name)
			noting.Lock()
			defer noting.Unlock()
			least[n.Name], most[n.Name] = rate.Min, rate.Max
		})
	}
	calls.Wait()
	return least, most
}

// rates answers callRates.
func (s Server) rates(ctx context.Context, _ link.PeerID, _ []byte) ([]byte, error) {
	h := s.Host()
	if h == nil {
		return nil, errNoCopy
	}
	_, most := h.rates(ctx, "")
	return link.Marshal(most)
}
