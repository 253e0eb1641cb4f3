package queuehost

import (
	"context"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/link"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// callCandidates asks a node for the histories of its copies of queues that are down. The answer has the copies that are open and complete,
// by queue.
const callCandidates = "mirror.candidates"

// A candidate asks its rivals again after a pause that grows from compareMin to compareMax.
const (
	compareMin = 20 * time.Millisecond
	compareMax = 500 * time.Millisecond
)

// recoveries chooses which copy continues a queue that is down. It compares this node's candidates with their rivals, the same queues'
// candidates on other nodes. One call serves many queues, and answering it wakes no copy.
type recoveries struct {
	host *Host

	mu      sync.Mutex
	waiting map[uint64]*candidate // by queue
	running bool                  // a goroutine compares them
}

// candidate is a copy that may continue its queue as master. After add, only the goroutine of recoveries changes it.
type candidate struct {
	mastership.Recovery
	chosen func(*state.RecoverQueue) // called once if this copy wins; must not block

	decided    bool
	due, pause time.Duration
	heard      map[string]mastership.Candidacy // the rivals' answers in the current round, by node
}

// add makes a copy a candidate, and decides at once if it can. A decided candidate stays in the list, so that its rivals can ask for its
// history.
func (r *recoveries) add(c *candidate) {
	r.decide(c) // most queues have no rival
	c.due = 0
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting == nil {
		r.waiting = map[uint64]*candidate{}
	}
	r.waiting[c.Queue.ID] = c
	if !r.running && !c.decided {
		r.running = true
		r.host.tasks.Go(r.run)
	}
}

func (r *recoveries) remove(queue uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.waiting, queue)
	if len(r.waiting) == 0 {
		r.waiting = nil // frees the memory, because a map never shrinks
	}
}

// run compares the undecided candidates with their rivals, in rounds, until all are decided.
func (r *recoveries) run() {
	for {
		due, more := r.due()
		for round := range slices.Chunk(due, MaxFiguresPerCall) {
			r.ask(round)
			for _, c := range round {
				r.decide(c)
			}
		}
		if !more || !retry.Sleep(r.host.ctx, compareMin) {
			return
		}
	}
}

// due returns the undecided candidates whose pause is over. If more is false, all are decided, and the calling goroutine must end.
func (r *recoveries) due() (due []*candidate, more bool) {
	now := r.host.uptime()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.waiting {
		more = more || !c.decided
		if !c.decided && c.due <= now {
			due = append(due, c)
		}
	}
	r.running = more
	return due, more
}

// decide evaluates a candidate against the answers that its rivals have just given. It either calls chosen, or doubles the candidate's
// pause.
func (r *recoveries) decide(c *candidate) {
	now := r.host.uptime()
	cmd := c.Decide(now, c.heard, func(node string) bool {
		_, linked := r.host.cfg.Peers.Peer(node)
		return linked
	})
	c.pause = min(max(2*c.pause, compareMin), compareMax)
	c.due, c.heard, c.decided = now+c.pause, nil, cmd != nil
	if c.decided {
		c.chosen(cmd)
	}
}

// ask asks the nodes of the candidates' rivals for their histories, all nodes at once, and notes the answers in heard.
func (r *recoveries) ask(round []*candidate) {
	queues := map[string][]uint64{}
	for _, c := range round {
		c.heard = map[string]mastership.Candidacy{}
		for _, m := range c.OtherCandidates() {
			if m.State != state.MemberAway {
				queues[m.Node] = append(queues[m.Node], c.Queue.ID)
			}
		}
	}
	ctx, cancel := context.WithTimeout(r.host.ctx, callTimeout)
	defer cancel()
	var calls sync.WaitGroup
	var noting sync.Mutex
	for node, ids := range queues {
		calls.Go(func() {
			var theirs map[uint64]mastership.Candidacy
			if err := (Remote{Caller: r.host.cfg.Peers}).ask(ctx, node, callCandidates, ids, &theirs); err != nil {
				r.host.cfg.Log.Debug("could not compare the copies of queues that are down", "peer", node, "error", err)
				return
			}
			noting.Lock()
			defer noting.Unlock()
			for _, c := range round {
				if other, ok := theirs[c.Queue.ID]; ok {
					c.heard[node] = other
				}
			}
		})
	}
	calls.Wait()
}

// candidates answers callCandidates.
func (s Server) candidates(_ context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	ids, err := decodeQueueIDs(body)
	if err != nil {
		return nil, err
	}
	h := s.Host()
	if h == nil {
		return nil, copyaccess.ErrNoCopy
	}
	own := map[uint64]mastership.Candidacy{}
	h.recoveries.mu.Lock()
	for _, id := range ids {
		if c := h.recoveries.waiting[id]; c != nil {
			own[id] = c.Own
		}
	}
	h.recoveries.mu.Unlock()
	return link.Marshal(own)
}
