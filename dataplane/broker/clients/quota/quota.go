package quota

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

const (
	// interval is how often the nodes are asked for their sums. idleInterval is how often a cluster without quotas checks whether one has
	// been set.
	interval     = 200 * time.Millisecond
	idleInterval = time.Second
	askTimeout   = 5 * time.Second
	// unblockDelay is how long a virtual host must be within its quota before it is unblocked. The delay is needed because a count can briefly miss
	// a queue whose master moves.
	unblockDelay = time.Second
	// nearShare is the share of a quota from which operators are warned.
	nearShare = 0.8
)

// Bytes are amounts by virtual host.
type Bytes = map[string]int64

// Config of a Watch.
type Config struct {
	View func(func(*state.State))
	// Nodes returns the nodes that are up. Ask returns the bytes in the queues whose masters are on one node, by virtual host.
	Nodes func() []string
	Ask   func(ctx context.Context, node string, vhosts []string) (Bytes, error)
	// Changed is called when Blocked has changed. It must not wait.
	Changed func()
	Log     *slog.Logger
}

// Watch compares the cluster-wide size of each virtual host with its quota, and decides which virtual hosts are blocked on this node. Its
// methods may be called from any goroutine.
type Watch struct {
	cfg             Config
	recountRequests chan chan struct{} // requests of Recount; each is closed when all nodes have answered again

	mu     sync.Mutex
	vhosts map[string]quotaState
}

// New makes a Watch, which knows of no quota before Run.
func New(cfg Config) *Watch { return &Watch{cfg: cfg, recountRequests: make(chan chan struct{})} }

type quotaState struct {
	info.Quota
	lastExceededAt time.Time // when the quota was last found exceeded
	since          time.Time // when the current block began
}

type answer struct {
	node string
	held Bytes
	err  error
}

// Run polls the nodes until ctx ends. It does not wait for a slow node, but uses that node's last answer.
func (w *Watch) Run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	// asked has the nodes with a call in flight, and held the latest answer of each node.
	answers, asked, held := make(chan answer), map[string]bool{}, map[string]Bytes{}
	var limits Bytes
	var nodes []string
	var recounted chan struct{} // the pending request of Recount, or nil
	judge := func() {
		w.judge(limits, held)
		if recounted != nil && len(held) == len(nodes) {
			close(recounted)
			recounted = nil
		}
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case a := <-answers:
			delete(asked, a.node)
			if a.err == nil && slices.Contains(nodes, a.node) {
				held[a.node] = a.held
			}
			if len(asked) == 0 {
				judge()
			}
			continue
		case recounted = <-w.recountRequests:
			clear(held)
		case <-timer.C:
			if len(asked) > 0 { // a node is slow, so the last answer has not triggered a judgement
				judge()
			}
		}
		limits, nodes = w.limits(), nil
		if len(limits) == 0 {
			clear(held)
			judge()
			timer.Reset(idleInterval)
			continue
		}
		nodes = w.cfg.Nodes()
		vhosts := slices.Sorted(maps.Keys(limits))
		maps.DeleteFunc(held, func(node string, _ Bytes) bool { return !slices.Contains(nodes, node) })
		for _, node := range nodes {
			if !asked[node] {
				asked[node] = true
				calls.Go(func() { w.ask(ctx, node, vhosts, answers) })
			}
		}
		timer.Reset(interval)
	}
}

// Recount waits until Blocked is based on fresh answers from all nodes. A starting node calls it before it admits clients. It gives up
// after askTimeout, because a hanging node must not keep the clients of all virtual hosts out.
func (w *Watch) Recount(ctx context.Context) {
	timeout := time.NewTimer(askTimeout)
	defer timeout.Stop()
	done := make(chan struct{})
	// The request is sent once. A nil channel then disables that case, and the loop waits for done.
	for request := w.recountRequests; ; request = nil {
		select {
		case request <- done:
			continue
		case <-done:
		case <-ctx.Done():
		case <-timeout.C:
			w.cfg.Log.Warn("quotas count only the nodes that have answered so far")
		}
		return
	}
}

func (w *Watch) ask(ctx context.Context, node string, vhosts []string, answers chan<- answer) {
	call, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	held, err := w.cfg.Ask(call, node, vhosts)
	select {
	case answers <- answer{node, held, err}:
	case <-ctx.Done():
	}
}

// limits returns the max-bytes of each virtual host that has one.
func (w *Watch) limits() Bytes {
	limits := Bytes{}
	w.cfg.View(func(s *state.State) {
		for _, l := range s.AllVhostLimits() {
			if most, ok := l.Get(state.LimitBytes); ok {
				limits[l.Owner] = most
			}
		}
	})
	return limits
}

// judge updates the state of each quota from the nodes' latest answers, and reports changes to the blocked virtual hosts.
func (w *Watch) judge(limits Bytes, held map[string]Bytes) {
	before, now, all := w.Blocked(), time.Now(), make(map[string]quotaState, len(limits))
	w.mu.Lock()
	for vhost, limit := range limits {
		s := w.vhosts[vhost]
		s.Limit, s.Used = limit, 0
		if !s.Blocked {
			s.since = now
		}
		for _, ofNode := range held {
			s.Used += ofNode[vhost]
		}
		if s.Used > limit {
			s.lastExceededAt = now
		}
		s.Blocked = now.Sub(s.lastExceededAt) < unblockDelay
		s.Near = s.Blocked || float64(s.Used) > nearShare*float64(limit)
		all[vhost] = s
	}
	w.vhosts = all
	w.mu.Unlock()
	after := w.Blocked()
	if maps.Equal(before, after) {
		return
	}
	w.cfg.Changed()
	for vhost, reason := range after {
		if before[vhost] == "" {
			w.cfg.Log.Warn("publishers of a vhost are blocked", "vhost", vhost, "reason", reason)
		}
	}
	for vhost := range before {
		if after[vhost] == "" {
			w.cfg.Log.Info("publishers of a vhost go on", "vhost", vhost)
		}
	}
}

// Blocked are the virtual hosts whose publishers have to wait, each with the reason.
func (w *Watch) Blocked() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	reasons := map[string]string{}
	for vhost, s := range w.vhosts {
		if s.Blocked {
			reasons[vhost] = s.Reason()
		}
	}
	return reasons
}

// Block says why the publishers of a virtual host wait, and since when; "" if they do not.
func (w *Watch) Block(vhost string) (reason string, since time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s := w.vhosts[vhost]; s.Blocked {
		return s.Reason(), s.since
	}
	return "", time.Time{}
}

// Of is a virtual host's quota; nil if it has none.
func (w *Watch) Of(vhost string) *info.Quota {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, ok := w.vhosts[vhost]; ok {
		return &s.Quota
	}
	return nil
}

// All are the quotas, by virtual host.
func (w *Watch) All() map[string]info.Quota {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := make(map[string]info.Quota, len(w.vhosts))
	for vhost, s := range w.vhosts {
		all[vhost] = s.Quota
	}
	return all
}
