package queuehost

import (
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// The frames with which masters find silent and slow mirrors, in order to drop them from their rings. A probe is a ping, and an echo is its
// answer. The link's reader answers probes itself, so that they wait for no queue.
const (
	FrameProbe link.FrameKind = 48 // carries a probe
	FrameEcho  link.FrameKind = 49 // carries a mastership.Echo
)

const (
	// suspectAfter is how long an operation may be in flight before the nodes of its ring are probed.
	suspectAfter = 25 * time.Millisecond
	// electAfter is how much longer than a mirror the leader of the metadata may be silent before a new election is forced.
	electAfter = 250 * time.Millisecond
	// maxNamed limits the queues and the nodes that a probe names.
	maxNamed = 64
)

// probe is the body of a FrameProbe. Sent is the sender's time, which the echo returns.
type probe struct {
	Sent time.Duration `msgpack:"s"`
	// About lists nodes that do not answer the sender. The receiver probes them too, as a witness of their silence.
	About []string `msgpack:"a"`
	// Waiting lists queues whose clients are waiting for the receiver's copy.
	Waiting []uint64 `msgpack:"w"`
	// Padding measures the link's rate. A padded probe directly follows one with Lead, which is not answered, and the time between their
	// arrivals gives the rate.
	Padding []byte `msgpack:"p"`
	Lead    bool   `msgpack:"l"`
}

// probes sends and answers the probes by which mastership.PeerMonitor finds silent and slow mirrors. It sends nothing while no client
// waits for a ring.
type probes struct {
	host *Host

	mu              sync.Mutex
	pace            mastership.PeerMonitor   // collects the measurements, and judges the nodes by them
	sampling        map[string]time.Duration // the nodes whose speed is being measured, and until when
	leads           map[string]time.Duration // when the last probe with Lead came from each node
	electionAskedAt time.Duration            // when an election was last asked for
	sent            uint64                   // bytes that this node had sent at sentAt
	sentAt          time.Duration
	sendRate        float64 // bytes per second that this node has lately sent
}

func (p *probes) init(h *Host) {
	p.host, p.sampling, p.leads = h, map[string]time.Duration{}, map[string]time.Duration{}
}

func (p *probes) forget(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pace.Forget(node)
	delete(p.leads, node)
}

func (p *probes) send(node string, kind link.FrameKind, v any) {
	if body, err := link.Marshal(v); err == nil {
		_ = p.host.cfg.Peers.Send(node, kind, body) // without a link the node is silent
	}
}

// tick is called every ProbeInterval with the masters that clients use. It probes the mirrors of each master that has waited for
// suspectAfter, and has silent mirrors dropped from their rings. late is the delay of this tick, which shows this node's own load.
func (p *probes) tick(now, late time.Duration, used []*queueCopy) {
	var stalled []*queueCopy
	waiting := map[string][]uint64{}
	for _, c := range used {
		if since := time.Duration(c.stall.since.Load()); since == 0 || now-since < suspectAfter {
			continue
		}
		stalled = append(stalled, c)
		for _, m := range c.record.Load().Members {
			if m.State == state.MemberUp && m.Node != p.host.cfg.Self.Name && len(waiting[m.Node]) < maxNamed {
				waiting[m.Node] = append(waiting[m.Node], uint64(c.id))
			}
		}
	}
	mayDropSlowMirrors := len(stalled) > 0 && p.host.mayDropSlowMirrors()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pace.RecordDelay(now, late)
	// quiet lists the nodes that have been silent for any time so far. Each probe asks its receiver to check on them too.
	var quiet []string
	for node := range waiting {
		p.pace.RecordReceived(node, p.host.cfg.Peers.Received(node))
		if p.pace.Silence(now, node) > 0 {
			quiet = append(quiet, node)
		}
	}
	for node, queues := range waiting {
		if p.pace.Probe(now, node, mastership.ProbeInterval) {
			p.send(node, FrameProbe, &probe{Sent: now, About: quiet, Waiting: queues})
		}
	}
	p.sample(now)
	if len(quiet) > 0 && mayDropSlowMirrors {
		for _, c := range stalled {
			p.judgeSilence(now, c, quiet)
		}
	}
}

// judgeSilence has a mirror of c dropped from the ring if its node is among the quiet ones, other nodes (witnesses) confirm that it has
// been silent for too long, and the queue can spare it. If the silence goes on, it also asks for an election, in case that node leads the
// metadata. The caller holds mu.
func (p *probes) judgeSilence(now time.Duration, c *queueCopy, quiet []string) {
	q := c.record.Load()
	for _, node := range quiet {
		// A distant node answers late, which is no reason to drop it.
		overdue := p.pace.Silence(now, node) - p.host.cfg.Peers.RoundTrip(node) - p.pace.SilenceLimit(now)
		m, ok := q.Member(node)
		if overdue < 0 || !ok || m.State != state.MemberUp || !q.CanSpare(node) || !p.pace.IsSilent(now, node, mastership.Witnesses(q, node)) {
			continue
		}
		if !c.stall.leaving.Load() { // no proposal to drop a mirror is in flight yet
			c.do(func() error { return c.stall.leaveOut(m, mastership.CauseSilent) })
		}
		if overdue >= electAfter && now-p.electionAskedAt >= time.Second {
			p.electionAskedAt = now
			p.host.tasks.Go(func() { p.host.cfg.ReplaceLeader(node) })
		}
	}
}

// sample probes the nodes whose speed is being measured, and measures this node's own disk and sending rate. The caller holds mu.
func (p *probes) sample(now time.Duration) {
	maps.DeleteFunc(p.sampling, func(_ string, until time.Duration) bool { return now > until })
	if len(p.sampling) == 0 {
		return
	}
	p.pace.RecordDiskWork(now, p.host.cfg.Self.Name, p.host.diskWork())
	for node := range p.sampling {
		if p.pace.Probe(now, node, mastership.SampleInterval) {
			p.send(node, FrameProbe, &probe{Sent: now})
		}
	}
	if now-p.sentAt >= time.Second {
		sent, _ := p.host.cfg.Peers.Traffic()
		p.sent, p.sentAt, p.sendRate = sent, now, float64(sent-p.sent)/(now-p.sentAt).Seconds()
	}
}

// slowMirror is called for a queue whose throughput is limited by its ring, and has the speed of its mirrors sampled. If the slowness is
// lasting and a mirror is to blame, it returns that mirror and the cause. Otherwise the cause is empty.
func (p *probes) slowMirror(q *state.Queue, load mastership.Load, lasting bool) (state.Member, mastership.Cause) {
	for _, m := range q.Members {
		c, ok := mastership.ComparisonFor(q, m.Node, p.host.zoneOf)
		if !ok || m.State != state.MemberUp {
			continue
		}
		c.Load = load
		if cause := p.judgeSpeed(c); cause != "" && lasting {
			return m, cause
		}
	}
	return state.Member{}, ""
}

// judgeSpeed keeps the nodes of a comparison being sampled, and returns why its mirror is slow, or "". A comparison sets the mirror (Node)
// against the nodes with whose disks and links it is compared. If the rates of the links are needed, judgeSpeed sends each node a pair of
// probes. The second is padded, and the time between their arrivals gives the rate.
func (p *probes) judgeSpeed(c mastership.Comparison) mastership.Cause {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.host.uptime()
	for _, node := range append([]string{c.Node}, c.DiskPeers...) {
		if node != p.host.cfg.Self.Name {
			p.sampling[node] = now + 2*watchInterval
		}
	}
	c.SendRate = p.sendRate
	cause, measure := p.pace.SlowCause(now, c)
	if !measure {
		return cause
	}
	for _, node := range append([]string{c.Node}, c.LinkPeers...) {
		if size := p.pace.Padding(now, node); size > 0 {
			padded, err := link.Marshal(&probe{Sent: now, Padding: make([]byte, size)})
			p.send(node, FrameProbe, &probe{Lead: true})
			if err == nil {
				_ = p.host.cfg.Peers.Send(node, FrameProbe, padded)
			}
		}
	}
	return cause
}

// answer sends the echo of another node's probe. It gives priority to the queues for which that node waits, and probes the nodes
// that it asks about, as a witness of their silence.
func (p *probes) answer(from string, r probe) {
	h := p.host
	h.prioritise(r.Waiting[:min(len(r.Waiting), maxNamed)])
	about := slices.DeleteFunc(r.About[:min(len(r.About), maxNamed)], func(node string) bool {
		return node == h.cfg.Self.Name || !h.knowsNode(node)
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	now := h.uptime()
	if r.Lead {
		p.leads[from] = now
		return
	}
	e := mastership.Echo{Sent: r.Sent, Disk: h.diskWork(), Silences: map[string]time.Duration{}}
	_, e.Received = h.cfg.Peers.Traffic()
	if len(r.Padding) > 0 {
		e.Padding, e.Transfer = len(r.Padding), now-p.leads[from]
	}
	for _, node := range about {
		p.pace.RecordReceived(node, h.cfg.Peers.Received(node))
		if p.pace.Probe(now, node, mastership.ProbeInterval) {
			p.send(node, FrameProbe, &probe{Sent: now})
		}
		e.Silences[node] = p.pace.SilenceAsWitness(now, node)
	}
	p.send(from, FrameEcho, &e)
}

func (p *probes) receiveEcho(from string, e mastership.Echo) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pace.RecordEcho(p.host.uptime(), from, e)
}

// probeFrame returns a frame handler that decodes a probe or an echo, and passes it to take.
func probeFrame[T any](s Server, take func(*probes, string, T)) func(link.PeerID, []byte) {
	return func(from link.PeerID, body []byte) {
		var v T
		if err := link.Unmarshal(body, &v); err != nil {
			s.Log.Warn("cannot read a probe", "peer", from.Node, "error", err)
		} else if h := s.Host(); h != nil {
			take(&h.probes, from.Node, v)
		}
	}
}

// mayDropSlowMirrors reports whether masters on this node may drop silent and slow mirrors from their rings.
func (h *Host) mayDropSlowMirrors() bool { return h.cfg.ReplaceLeader != nil }

func (h *Host) diskWork() (w mastership.DiskStats) {
	w.Commits, w.Bytes, w.Time = h.cfg.Store.Commits()
	return w
}

func (h *Host) knowsNode(node string) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.nodes[node] != nil
}

func (h *Host) zoneOf(node string) string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if n := h.nodes[node]; n != nil {
		return n.Zone
	}
	return ""
}
