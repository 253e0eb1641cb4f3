package peers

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
	// sampledFor is how long the speed of a node is sampled after the last question about it.
	sampledFor = 500 * time.Millisecond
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

// Probes sends and answers the probes by which mastership.PeerMonitor finds silent and slow mirrors. It sends nothing while no client
// waits for a ring.
type Probes struct {
	node *Node

	mu              sync.Mutex
	monitor         mastership.PeerMonitor   // collects the measurements, and judges the nodes by them
	sampling        map[string]time.Duration // the nodes whose speed is being measured, and until when
	leads           map[string]time.Duration // when the last probe with Lead came from each node
	electionAskedAt time.Duration            // when an election was last asked for
	sent            uint64                   // bytes that this node had sent at sentAt
	sentAt          time.Duration
	sendRate        float64 // bytes per second that this node has lately sent
}

// NewProbes returns the probes of a node.
func NewProbes(n *Node) *Probes {
	return &Probes{node: n, sampling: map[string]time.Duration{}, leads: map[string]time.Duration{}}
}

// Forget drops the measurements of a node that has left the cluster.
func (p *Probes) Forget(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.monitor.Forget(node)
	delete(p.leads, node)
}

func (p *Probes) send(node string, kind link.FrameKind, v any) {
	if body, err := link.Marshal(v); err == nil {
		_ = p.node.Links.Send(node, kind, body) // without a link the node is silent
	}
}

// Ring is the ring of a master that clients use.
type Ring struct {
	Queue *state.Queue
	// Since is the uptime since which the master has waited for the ring, or 0 if the master does not wait.
	Since time.Duration
}

// SilentMirror is a mirror whose node has been silent for too long, and which its queue can spare.
type SilentMirror struct {
	Ring   int // the index of the ring in the argument of Tick
	Member state.Member
	// AskElection says that the silence goes on, so that the node should be replaced if it leads the metadata.
	AskElection bool
}

// Tick is called every mastership.ProbeInterval. It probes the mirrors of each master that has waited for suspectAfter, and returns the
// mirrors to leave out. late is the delay of this tick, which shows this node's own load.
func (p *Probes) Tick(now, late time.Duration, rings []Ring) (silent []SilentMirror) {
	var stalled []int
	waiting := map[string][]uint64{}
	for i, r := range rings {
		if r.Since == 0 || now-r.Since < suspectAfter {
			continue
		}
		stalled = append(stalled, i)
		for _, m := range r.Queue.Members {
			if m.State == state.MemberUp && m.Node != p.node.Name && len(waiting[m.Node]) < maxNamed {
				waiting[m.Node] = append(waiting[m.Node], r.Queue.ID)
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.monitor.RecordDelay(now, late)
	// quiet lists the nodes that have been silent for any time so far. Each probe asks its receiver to check on them too.
	var quiet []string
	for node := range waiting {
		p.monitor.RecordReceived(node, p.node.Links.Received(node))
		if p.monitor.Silence(now, node) > 0 {
			quiet = append(quiet, node)
		}
	}
	for node, queues := range waiting {
		if p.monitor.Probe(now, node, mastership.ProbeInterval) {
			p.send(node, FrameProbe, &probe{Sent: now, About: quiet, Waiting: queues})
		}
	}
	p.sample(now)
	for _, i := range stalled {
		silent = p.appendSilent(silent, now, i, rings[i].Queue, quiet)
	}
	return silent
}

// appendSilent appends the mirrors of a ring whose nodes are among the quiet ones, if other nodes (witnesses) confirm that they have been
// silent for too long, and the queue can spare them. The caller holds mu.
func (p *Probes) appendSilent(silent []SilentMirror, now time.Duration, ring int, q *state.Queue, quiet []string) []SilentMirror {
	for _, node := range quiet {
		// A distant node answers late, which is no reason to drop it.
		overdue := p.monitor.Silence(now, node) - p.node.Links.RoundTrip(node) - p.monitor.SilenceLimit(now)
		m, ok := q.Member(node)
		if overdue < 0 || !ok || m.State != state.MemberUp || !q.CanSpare(node) || !p.monitor.IsSilent(now, node, mastership.Witnesses(q, node)) {
			continue
		}
		askElection := overdue >= electAfter && now-p.electionAskedAt >= time.Second
		if askElection {
			p.electionAskedAt = now
		}
		silent = append(silent, SilentMirror{ring, m, askElection})
	}
	return silent
}

// sample probes the nodes whose speed is being measured, and measures this node's own disk and sending rate. The caller holds mu.
func (p *Probes) sample(now time.Duration) {
	maps.DeleteFunc(p.sampling, func(_ string, until time.Duration) bool { return now > until })
	if len(p.sampling) == 0 {
		return
	}
	p.monitor.RecordDiskWork(now, p.node.Name, p.node.DiskWork())
	for node := range p.sampling {
		if p.monitor.Probe(now, node, mastership.SampleInterval) {
			p.send(node, FrameProbe, &probe{Sent: now})
		}
	}
	if now-p.sentAt >= time.Second {
		sent, _ := p.node.Links.Traffic()
		p.sent, p.sentAt, p.sendRate = sent, now, float64(sent-p.sent)/(now-p.sentAt).Seconds()
	}
}

// SlowMirror is called for a queue whose throughput is limited by its ring, and has the speed of its mirrors sampled. If the slowness is
// lasting and a mirror is to blame, it returns that mirror and the cause. Otherwise the cause is empty.
func (p *Probes) SlowMirror(q *state.Queue, load mastership.Load, lasting bool) (state.Member, mastership.Cause) {
	for _, m := range q.Members {
		c, ok := mastership.ComparisonFor(q, m.Node, p.node.zoneOf)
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
func (p *Probes) judgeSpeed(c mastership.Comparison) mastership.Cause {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.node.Uptime()
	for _, node := range append([]string{c.Node}, c.DiskPeers...) {
		if node != p.node.Name {
			p.sampling[node] = now + sampledFor
		}
	}
	c.SendRate = p.sendRate
	cause, measure := p.monitor.SlowCause(now, c)
	if !measure {
		return cause
	}
	for _, node := range append([]string{c.Node}, c.LinkPeers...) {
		if size := p.monitor.Padding(now, node); size > 0 {
			padded, err := link.Marshal(&probe{Sent: now, Padding: make([]byte, size)})
			p.send(node, FrameProbe, &probe{Lead: true})
			if err == nil {
				_ = p.node.Links.Send(node, FrameProbe, padded)
			}
		}
	}
	return cause
}

// HandleFrame handles a FrameProbe or a FrameEcho.
func (p *Probes) HandleFrame(from string, kind link.FrameKind, body []byte) (err error) {
	if kind == FrameProbe {
		var r probe
		if err = link.Unmarshal(body, &r); err == nil {
			p.answer(from, r)
		}
		return err
	}
	var e mastership.Echo
	if err = link.Unmarshal(body, &e); err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.monitor.RecordEcho(p.node.Uptime(), from, e)
	}
	return err
}

// answer sends the echo of another node's probe. It gives priority to the queues for which that node waits, and probes the nodes
// that it asks about, as a witness of their silence.
func (p *Probes) answer(from string, r probe) {
	p.node.Prioritise(r.Waiting[:min(len(r.Waiting), maxNamed)])
	about := slices.DeleteFunc(r.About[:min(len(r.About), maxNamed)], func(node string) bool {
		return node == p.node.Name || p.node.Record(node) == nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.node.Uptime()
	if r.Lead {
		p.leads[from] = now
		return
	}
	e := mastership.Echo{Sent: r.Sent, Disk: p.node.DiskWork(), Silences: map[string]time.Duration{}}
	_, e.Received = p.node.Links.Traffic()
	if len(r.Padding) > 0 {
		e.Padding, e.Transfer = len(r.Padding), now-p.leads[from]
	}
	for _, node := range about {
		p.monitor.RecordReceived(node, p.node.Links.Received(node))
		if p.monitor.Probe(now, node, mastership.ProbeInterval) {
			p.send(node, FrameProbe, &probe{Sent: now})
		}
		e.Silences[node] = p.monitor.SilenceAsWitness(now, node)
	}
	p.send(from, FrameEcho, &e)
}
