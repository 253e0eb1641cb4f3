package traffic

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/info"
)

// Meter counts what one channel does, or does with one exchange. Its methods may be called from any goroutine, and on nil.
type Meter struct {
	key    key
	counts [info.Deeds]atomic.Uint64
	sizes  sizes
	told   Tally // of counts, what is in the sum of key
	window Window
}

// Count adds n.
func (m *Meter) Count(d info.Deed, n int) {
	if m != nil && n > 0 {
		m.counts[d].Add(uint64(n))
	}
}

func (m *Meter) tally() (t Tally) {
	for i := range t {
		t[i] = m.counts[i].Load()
	}
	return t
}

// key names a sum: of a virtual host, or of an exchange.
type key struct {
	vhost, exchange string
	ofExchange      bool
}

type sum struct {
	tally  Tally
	window Window
}

// Register knows all meters of a node and sums them up. Its methods may be called from any goroutine.
type Register struct {
	// Node counts what comes and goes on the node, but for channels, which Channel and Close count.
	Node *Meter
	// Deaths are of the queues whose masters are here.
	Deaths Deaths

	mu     sync.Mutex
	open   map[*Meter]struct{}
	sums   map[key]*sum
	closed info.Sizes // of the meters that are closed
}

// NewRegister makes a register.
func NewRegister() *Register {
	r := &Register{open: map[*Meter]struct{}{}, sums: map[key]*sum{}}
	r.Node = r.meter(key{})
	return r
}

// Channel opens the meter of a channel. Every meter has to be closed.
func (r *Register) Channel(vhost string) *Meter {
	r.Node.Count(info.ChannelCreated, 1)
	return r.meter(key{vhost: vhost})
}

// Exchange opens the meter of what a channel publishes to an exchange.
func (r *Register) Exchange(vhost, exchange string) *Meter {
	return r.meter(key{vhost, exchange, true})
}

func (r *Register) meter(k key) *Meter {
	m := &Meter{key: k}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[m] = struct{}{}
	return m
}

// Close ends a meter; the sums keep what it counted.
func (r *Register) Close(m *Meter) {
	if !m.key.ofExchange {
		r.Node.Count(info.ChannelClosed, 1)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(m)
	if _, open := r.open[m]; open {
		m.sizes.addTo(&r.closed)
	}
	delete(r.open, m)
}

// add brings a meter's sum up to date. It is called with mu held.
func (r *Register) add(m *Meter) {
	t := m.tally()
	if t == m.told {
		return
	}
	s := r.sums[m.key]
	if s == nil {
		s = &sum{}
		s.window.Roll(time.Now().UnixMilli(), &s.tally)
		r.sums[m.key] = s
	}
	for i := range t {
		s.tally[i] += t[i] - m.told[i]
	}
	m.told = t
}

// Forget drops the sum of an exchange that was deleted.
func (r *Register) Forget(vhost, exchange string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.sums, key{vhost, exchange, true})
}

// ForgetVHost drops the sums of a virtual host that was deleted.
func (r *Register) ForgetVHost(vhost string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for k := range r.sums {
		if k.vhost == vhost {
			delete(r.sums, k)
		}
	}
}

// Run measures rates until ctx ends.
func (r *Register) Run(ctx context.Context) {
	tick := time.NewTicker(windowMillis * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			r.roll(now.UnixMilli())
		case <-ctx.Done():
			return
		}
	}
}

func (r *Register) roll(now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for m := range r.open {
		r.add(m)
		m.window.Roll(now, &m.told)
	}
	for _, s := range r.sums {
		s.window.Roll(now, &s.tally)
	}
}

// Messages returns what a meter has counted.
func (r *Register) Messages(m *Meter) info.Messages {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(m)
	return m.window.Messages(&m.told)
}

// Sums returns what the node's clients have done, by virtual host and exchange.
func (r *Register) Sums() []info.Traffic {
	r.mu.Lock()
	defer r.mu.Unlock()
	for m := range r.open {
		r.add(m)
	}
	out := make([]info.Traffic, 0, len(r.sums))
	for k, s := range r.sums {
		if k == (key{}) {
			continue
		}
		out = append(out, info.Traffic{VHost: k.vhost, OfExchange: k.ofExchange, Exchange: k.exchange, Messages: s.window.Messages(&s.tally)})
	}
	slices.SortFunc(out, func(a, b info.Traffic) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Exchange, b.Exchange))
	})
	return out
}
