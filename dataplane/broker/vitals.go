package broker

import (
	"context"

	"warren/dataplane/base/info/vitals"
	"warren/dataplane/broker/host/machine"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// Totals returns the latencies and other vital signs that this node has measured since Start.
func (n *Node) Totals() vitals.Totals {
	t := n.vitals.Totals()
	t.ClockAhead = n.detector.ClockAhead()
	_, term := n.meta.Leader()
	t.Elections = max(term, 1) - 1 // a cluster is founded in term 1
	if live, dead, known := n.storage.Store().Size(); known {
		t.Store = &vitals.StoreSize{Live: live, Dead: dead}
	}
	return t
}

// Readings returns the latencies and other vital signs that this node has measured recently.
func (n *Node) Readings() vitals.Readings {
	r := n.vitals.Readings()
	r.ClockAhead = n.detector.ClockAhead()
	if inc := n.current.Load(); inc != nil {
		r.Confirms = inc.proxies.SlowestConfirms()
	}
	return r
}

// maintainMeters samples the processor's use, and drops the meters of deleted nodes, exchanges and streams, until ctx ends.
func (n *Node) maintainMeters(ctx context.Context) {
	const periodsPerSweep = 4
	for period := 0; retry.Sleep(ctx, vitals.Period); period++ {
		if machine.IsReal(n.machine) {
			n.vitals.RecordProcessorUse(machine.ProcessorUse())
		}
		if period%periodsPerSweep == 0 && n.CaughtUp() {
			n.meta.View(n.sweepMeters)
		}
	}
}

// sweepMeters drops the meters of objects that no longer exist. It catches the deletions that happened between two incarnations of the
// node, or while a client was opening a meter.
func (n *Node) sweepMeters(s *state.State) {
	members := map[string]bool{}
	for _, node := range s.Nodes() {
		members[node.Name] = true
	}
	n.vitals.KeepPeers(members)
	n.Traffic.Keep(func(vhost, exchange string) (exists bool) {
		if exchange == "" { // the default exchange exists for as long as its virtual host
			_, exists = s.Vhost(vhost)
		} else {
			_, exists = s.Exchange(vhost, exchange)
		}
		return exists
	})
	for _, stream := range n.Traffic.Streams.All() {
		if _, exists := s.Queue(stream.VHost, stream.Name); !exists {
			n.Traffic.Streams.Forget(stream.VHost, stream.Name)
		}
	}
}
