package peers

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// CallRates asks a node to measure the throughput of its links to the nodes that are up.
const CallRates = "mirror.link-rates"

const (
	// rateTimeout is how long the measurement of a link may take, beyond its round trips.
	rateTimeout = 5 * time.Second
	// capacityAge is how long a measurement stays valid.
	capacityAge = 5 * time.Second
)

// Suspects are the nodes whose mirrors have slowed or stalled a queue whose master is on this node. A queue that can spare such a mirror
// takes it back only once a measurement shows that its links can carry the load (docs/design/network.md).
type Suspects struct {
	node *Node

	mu     sync.Mutex
	byNode map[string]*suspect
}

// suspect holds the measurements of one such node.
type suspect struct {
	capacity mastership.Capacity
	// measured and since are readings of Node.Uptime.
	measured  time.Duration // when the links were last measured; 0 if not since the node became a suspect
	measuring bool
	refused   bool // the refusal of its mirrors has been logged

	since time.Duration // start of the period over which this node's load is measured
	sent  uint64        // bytes that this node had sent by then
}

// NewSuspects returns the suspects of a node, which has none yet.
func NewSuspects(n *Node) *Suspects { return &Suspects{node: n, byNode: map[string]*suspect{}} }

// Add makes a node a suspect, also in its later incarnations. It forgets earlier measurements, and starts to count this node's
// load anew.
func (s *Suspects) Add(node string) {
	sent, _ := s.node.Links.Traffic()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byNode[node] = &suspect{since: s.node.Uptime(), sent: sent}
}

// Forget drops a node that has left the cluster.
func (s *Suspects) Forget(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byNode, node)
}

// IsSpareAndLossy reports whether a node's links lose packets and the queue can spare its mirror.
func (s *Suspects) IsSpareAndLossy(q *state.Queue, node string) bool {
	return q.CanSpare(node) && s.node.HasLossyLinks(node)
}

// KeepOut reports whether a node's mirror must stay out of a queue that can spare it: because its links lose packets, or because
// it is a suspect without a recent measurement that suffices. It starts a measurement if one is due, and clears a suspect that has
// passed.
func (s *Suspects) KeepOut(q *state.Queue, node string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byNode[node]
	switch {
	case s.IsSpareAndLossy(q, node):
	case one == nil || !q.CanSpare(node):
		return false
	case one.measuring:
	case one.measured == 0 || s.node.Uptime()-one.measured > capacityAge:
		one.measuring = true
		s.node.Go(func(ctx context.Context) { s.measure(ctx, node, one) })
	case one.capacity.IsSufficient(q):
		delete(s.byNode, node)
		return false
	case !one.refused:
		one.refused = true
		s.node.Log.Warn("mirrors stay out until the links of their node carry the load", "peer", node,
			"load_bytes_per_second", int64(one.capacity.Load), "link_bytes_per_second", int64(one.capacity.MirrorRates[q.Master]))
	}
	return true
}

// measure finds the rates of this node's links and of the suspect's, and what this node has sent per second since the last
// measurement.
func (s *Suspects) measure(ctx context.Context, node string, one *suspect) {
	n := s.node
	sent, _ := n.Links.Traffic()
	capacity := mastership.Capacity{Load: float64(sent-one.sent) / max(n.Uptime()-one.since, time.Second).Seconds()}
	capacity.MasterRates, _ = n.rates(ctx, node) // Use the lower estimate for this node, to give the mirror the benefit of the doubt.
	ctx, cancel := context.WithTimeout(ctx, 3*n.Links.Timeout(rateTimeout))
	defer cancel()
	capacity.MirrorRates, _ = link.Ask[map[string]float64](ctx, n.Links, node, CallRates, nil) // without an answer there is no evidence
	s.mu.Lock()
	defer s.mu.Unlock()
	one.capacity, one.measured, one.measuring, one.since = capacity, n.Uptime(), false, n.Uptime()
	one.sent, _ = n.Links.Traffic()
}

// rates measures the links to all other nodes that are up, except the named one, and returns a lower and an upper estimate for
// each. A link that fails has the rate 0.
func (n *Node) rates(ctx context.Context, except string) (least, most map[string]float64) {
	ctx, cancel := context.WithTimeout(ctx, 2*n.Links.Timeout(rateTimeout/2))
	defer cancel()
	least, most = map[string]float64{}, map[string]float64{}
	var calls sync.WaitGroup
	var noting sync.Mutex
	for _, peer := range n.NodesUp() {
		if peer.Name == except || peer.Name == n.Name {
			continue
		}
		calls.Go(func() {
			rate, _ := link.MeasureRate(ctx, n.Links, peer.Name)
			noting.Lock()
			defer noting.Unlock()
			least[peer.Name], most[peer.Name] = rate.Min, rate.Max
		})
	}
	calls.Wait()
	return least, most
}

// AnswerRates answers CallRates.
func (s *Suspects) AnswerRates(ctx context.Context) ([]byte, error) {
	_, most := s.node.rates(ctx, "")
	return link.Marshal(most)
}
