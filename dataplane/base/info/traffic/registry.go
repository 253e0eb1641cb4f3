package traffic

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

// Meter counts the events of one channel, or of one channel on one exchange. Its methods may be called from any goroutine, and on nil.
type Meter struct {
	key    key
	counts [info.NumOperations]atomic.Uint64 // by kind of event (info.Operation)
	sizes  sizes                             // the histogram of message sizes
	summed Counters                          // the part of counts that was already added to the sum for key
	window Window                            // measures the rates of summed

	forgotten atomic.Bool
	protocol  *Counters // the sum for the meter's protocol, guarded by the registry's lock; may be nil
}

// IsDetached reports whether the meter's exchange or virtual host was deleted. Such a meter counts in no sum.
func (m *Meter) IsDetached() bool { return m.forgotten.Load() }

// Count adds n.
func (m *Meter) Count(d info.Operation, n int) {
	if m != nil && n > 0 {
		m.counts[d].Add(uint64(n))
	}
}

func (m *Meter) tally() (t Counters) {
	for i := range t {
		t[i] = m.counts[i].Load()
	}
	return t
}

// key names a sum: of a virtual host, or of an exchange. The zero key is that of Registry.Node.
type key struct {
	vhost, exchange string
	ofExchange      bool
}

// sum is the total of all meters with one key, including closed ones, and its rates. Meters count without a lock, and Registry.add carries
// their new counts over when the sum is needed.
type sum struct {
	tally  Counters
	window Window
}

// Registry tracks all meters of a node, and sums them up by virtual host, exchange and protocol. Its methods may be called from any
// goroutine.
type Registry struct {
	// Clock defaults to this machine's clock. It may be replaced before the registry is used.
	Clock clock.Source
	// Node counts the connections, channels and queues that are created and removed on the node. Channel and Close count the channels;
	// callers count the rest.
	Node *Meter
	// Deaths counts for the queues whose masters are on this node.
	Deaths Deaths
	// Sockets counts for all connections of clients, also those that have ended.
	Sockets Sockets
	// Defects counts the violations of Warren's internal protocols that the queues and their replication have detected.
	Defects atomic.Uint64
	// SecondDiskTimeouts counts the times that a master on this node has given up waiting for a second disk.
	SecondDiskTimeouts atomic.Uint64
	// Streams and queueTypes count deliveries and acknowledgements a second time, by stream and by queue type.
	Streams    Streams
	queueTypes map[string]*ByQueueType // by info.GlobalLabel; it never changes

	mu     sync.Mutex
	open   map[*Meter]struct{}
	sums   map[key]*sum
	total  Counters   // the sum of all channels' meters, also those of deleted virtual hosts
	closed info.Sizes // the message sizes that closed meters have counted

	protocols map[string]*Counters

	ofExchange map[key]map[*Meter]struct{} // the open meters of each exchange
}

// NewRegistry makes an empty registry.
func NewRegistry() *Registry {
	r := &Registry{Clock: clock.Standalone(time.Now), open: map[*Meter]struct{}{}, sums: map[key]*sum{}, ofExchange: map[key]map[*Meter]struct{}{}}
	r.Node = r.openMeter(key{})
	r.protocols = map[string]*Counters{}
	for _, name := range info.ProtocolLabels() {
		r.protocols[name] = &Counters{}
	}
	r.queueTypes = map[string]*ByQueueType{}
	for _, name := range info.GlobalLabels() {
		r.queueTypes[name] = &ByQueueType{}
	}
	return r
}

// Channel opens the meter of a channel. Every meter has to be closed.
func (r *Registry) Channel(vhost string) *Meter {
	r.Node.Count(info.ChannelCreated, 1)
	return r.openMeter(key{vhost: vhost})
}

// Attribute makes a channel's new meter also count towards a protocol; see info.ProtocolLabel.
func (r *Registry) Attribute(m *Meter, protocol string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.protocol = r.protocols[protocol]
}

// Protocols returns the counts of each protocol, without rates.
func (r *Registry) Protocols() (all []info.ProtocolTraffic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for m := range r.open {
		r.add(m)
	}
	for _, name := range info.ProtocolLabels() {
		all = append(all, info.ProtocolTraffic{Protocol: name, Messages: new(Window).Messages(r.protocols[name])})
	}
	return all
}

// Total returns what all channels have ever counted, without rates. Unlike a sum over Sums, it does not fall when a virtual host is deleted.
func (r *Registry) Total() info.Messages {
	r.mu.Lock()
	defer r.mu.Unlock()
	for m := range r.open {
		r.add(m)
	}
	return new(Window).Messages(&r.total)
}

// Exchange opens a meter for the publishes of one channel to one exchange.
func (r *Registry) Exchange(vhost, exchange string) *Meter {
	return r.openMeter(key{vhost, exchange, true})
}

func (r *Registry) openMeter(k key) *Meter {
	m := &Meter{key: k}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[m] = struct{}{}
	if k.ofExchange {
		if r.ofExchange[k] == nil {
			r.ofExchange[k] = map[*Meter]struct{}{}
		}
		r.ofExchange[k][m] = struct{}{}
	}
	return m
}

// Close unregisters a meter. Its counts remain in the sums.
func (r *Registry) Close(m *Meter) {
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
	delete(r.ofExchange[m.key], m)
	if len(r.ofExchange[m.key]) == 0 {
		delete(r.ofExchange, m.key)
	}
}

// add brings a meter's sum up to date. It is called with mu held.
func (r *Registry) add(m *Meter) {
	t, summed := m.tally(), m.summed
	if t == summed {
		return
	}
	m.summed = t
	if m != r.Node && !m.key.ofExchange {
		r.total.advance(&summed, &t)
	}
	if m.protocol != nil {
		m.protocol.advance(&summed, &t)
	}
	if m.IsDetached() {
		return
	}
	s := r.sums[m.key]
	if s == nil {
		s = &sum{}
		s.window.Roll(r.Clock.Time(), &s.tally) // begins the first period of the rates
		r.sums[m.key] = s
	}
	s.tally.advance(&summed, &t)
}

// advance adds what was counted between two tallies.
func (t *Counters) advance(from, to *Counters) {
	for i := range t {
		t[i] += to[i] - from[i]
	}
}

// Forget drops the sum of a deleted exchange. It also closes the exchange's meters, which would otherwise create the sum again.
func (r *Registry) Forget(vhost, exchange string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(key{vhost, exchange, true})
}

func (r *Registry) forget(k key) {
	delete(r.sums, k)
	for m := range r.ofExchange[k] {
		m.forgotten.Store(true)
		delete(r.open, m)
	}
	delete(r.ofExchange, k)
}

// ForgetVHost is Forget for a virtual host and all its exchanges.
func (r *Registry) ForgetVHost(vhost string) {
	r.Keep(func(other, _ string) bool { return other != vhost })
}

// Keep forgets the meters and sums of all virtual hosts and exchanges for which exists returns false. For a virtual host, exists is called
// with the empty name of the default exchange.
func (r *Registry) Keep(exists func(vhost, exchange string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	gone := func(k key) bool { return k != r.Node.key && !exists(k.vhost, k.exchange) }
	for m := range r.open {
		if gone(m.key) {
			m.forgotten.Store(true) // a channel's meter stays open, because it also counts for its protocol
			r.forget(m.key)
		}
	}
	for k := range r.sums {
		if gone(k) {
			r.forget(k)
		}
	}
}

// Run measures rates until ctx ends.
func (r *Registry) Run(ctx context.Context) {
	tick := time.NewTicker(windowMillis * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.rollWindows(r.Clock.Time())
		case <-ctx.Done():
			return
		}
	}
}

// rollWindows brings all sums up to date, and computes new rates for the meters and sums whose periods are over.
func (r *Registry) rollWindows(now clock.Even) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for m := range r.open {
		r.add(m)
		m.window.Roll(now, &m.summed)
	}
	for _, s := range r.sums {
		s.window.Roll(now, &s.tally)
	}
}

// Messages returns what a meter has counted.
func (r *Registry) Messages(m *Meter) info.Messages {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(m)
	return m.window.Messages(&m.summed).WithWallClock(m.window.Since(), r.Clock.Calendar())
}

// Sums returns the counts and rates of the node's clients, by virtual host and exchange.
func (r *Registry) Sums() []info.Traffic {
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
		out = append(out, info.Traffic{VHost: k.vhost, OfExchange: k.ofExchange, Exchange: k.exchange, Messages: s.window.Messages(&s.tally).WithWallClock(s.window.Since(), r.Clock.Calendar())})
	}
	slices.SortFunc(out, func(a, b info.Traffic) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Exchange, b.Exchange))
	})
	return out
}
