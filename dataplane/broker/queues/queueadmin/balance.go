package queueadmin

import (
	"context"
	"fmt"
	"time"

	"warren/dataplane/base/info"
	"warren/metadata/base/retry"
	"warren/metadata/placement"
	"warren/metadata/state"
)

const (
	// A round of the automatic rebalancing lasts minRound, or roundPerQueue for each queue if that is longer, because each round asks all
	// queues.
	minRound      = time.Minute
	roundPerQueue = 5 * time.Millisecond
	// stepPause is the time between two moves.
	stepPause = time.Second
	// stepTimeout bounds the wait for a new copy to be synchronised. The synchronisation continues after the timeout.
	stepTimeout = 10 * time.Minute
)

// KeepBalanced is the automatic rebalancing, and runs until ctx ends. In each round it measures the queues' rates, plans steps and takes
// them one at a time. It acts only while inCharge is true for this node, and after all nodes have run unchanged for a whole round.
func (m *Masters) KeepBalanced(ctx context.Context, inCharge func() bool) {
	var meter rateMeter
	for before, round := "", minRound; retry.Sleep(ctx, round); {
		var nodes []placement.Node
		var queues []*state.Queue
		calm := "" // this round's stableFingerprint, or "" if nothing may move; before is the last round's
		if inCharge() && len(m.unavailableNodes()) == 0 {
			m.metadata.View(func(s *state.State) { calm, nodes, queues = stableFingerprint(s.Nodes()), s.Placement(), s.Queues() })
		}
		round = max(minRound, time.Duration(len(queues))*roundPerQueue)
		// Measuring the rates takes two rounds, so the cluster has been stable for a whole round before anything moves. The pauses of a
		// rolling restart are shorter.
		if calm == "" || calm != before {
			meter = rateMeter{}
		}
		before = calm
		if calm == "" {
			continue
		}
		if rates, known := m.measureRates(ctx, &meter, queues); known {
			// A queue stays where it is if a move would cancel its consumers and so auto-delete it.
			stays := func(q *state.Queue) bool { return meter.counts[q.ID].endsWithMove }
			steps := plan(nodes, queues, rates, stays, int(round/stepPause))
			m.runSteps(ctx, steps, func() (same bool) {
				m.metadata.View(func(s *state.State) { same = stableFingerprint(s.Nodes()) == calm })
				return same && inCharge()
			})
			round = max(round-time.Duration(len(steps))*stepPause, minRound/4) // the pauses between the steps count towards the round
		}
	}
}

// stableFingerprint returns "" during maintenance, an outage or an upgrade. Otherwise it returns a fingerprint of the nodes, which changes
// when one of them restarts, joins, leaves or changes its zone.
func stableFingerprint(nodes []*state.Node) (text string) {
	for _, n := range nodes {
		if n.Status != state.NodeRunning || n.Versions.Software != nodes[0].Versions.Software {
			return ""
		}
		text += fmt.Sprintln(n.Name, n.Since, n.Zone)
	}
	return text
}

// rateMeter remembers how many messages each master had handled.
type rateMeter struct {
	at     time.Time
	counts map[uint64]queueSample
}

// queueSample is one queue's last measurement: its master's epoch and count of messages, the rate, and whether a move would delete the queue.
type queueSample struct {
	epoch, messages uint64
	rate            float64
	endsWithMove    bool
}

// measureRates returns the queues' messages per second since the last call. known is false at the first call, and if a master does not answer.
func (m *Masters) measureRates(ctx context.Context, meter *rateMeter, queues []*state.Queue) (rates map[uint64]float64, known bool) {
	now, counts := time.Now(), make(map[uint64]queueSample, len(queues))
	rates = map[uint64]float64{}
	complete, _ := m.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error {
		was, seen := meter.counts[q.ID]
		// A new master counts from zero, so the previous master's rate is kept for one round.
		is := queueSample{q.Epoch, handledMessages(f), was.rate, f.EndsWithMove}
		if seen && f.Known && was.epoch == is.epoch && is.messages >= was.messages {
			is.rate = float64(is.messages-was.messages) / now.Sub(meter.at).Seconds()
		}
		counts[q.ID] = is
		if is.rate > 0 {
			rates[q.ID] = is.rate
		}
		return nil
	})
	known = complete && meter.counts != nil
	*meter = rateMeter{now, counts}
	return rates, known
}

// runSteps takes the steps with a pause before each. It stops when calm returns false, an operator is rebalancing, or a step fails.
func (m *Masters) runSteps(ctx context.Context, steps []step, calm func() bool) {
	for _, s := range steps {
		if !retry.Sleep(ctx, stepPause) || !calm() || !m.rebalancing.TryLock() {
			return
		}
		err := m.runStep(ctx, s)
		m.rebalancing.Unlock()
		if err != nil && ctx.Err() == nil {
			m.log.Warn("automatic rebalancing could not move a queue; it pauses", "queue", s.q.Name, "vhost", s.q.Vhost, "error", err)
			return
		}
	}
}

// runStep carries out one step, unless the queue's entry in the metadata has changed since the plan was made.
func (m *Masters) runStep(ctx context.Context, s step) error {
	if now, _ := m.record(s.q.ID); now != s.q {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	log := m.log.With("queue", s.q.Name, "vhost", s.q.Vhost)
	switch {
	case s.to == "":
		log.Info("automatic rebalancing spreads a queue over the zones")
		return m.repairZones(ctx, s.q)
	case s.from == "":
		log.Info("automatic rebalancing moves a master", "from", s.q.Master, "to", s.to)
		return m.transferUnlessDeleting(ctx, s.q, s.to)
	}
	log.Info("automatic rebalancing moves a mirror", "from", s.from, "to", s.to)
	return m.moveMirror(ctx, s.q, s.from, s.to)
}

// handling are the operations that count as a queue's traffic.
var handling = []info.Operation{info.Published, info.Delivered, info.DeliveredNoAck, info.GetOK, info.GetNoAck}

// handledMessages returns how many messages a queue's master has accepted and delivered, added together.
func handledMessages(f info.Figures) uint64 { return f.MessageStats.Count(handling...) }
