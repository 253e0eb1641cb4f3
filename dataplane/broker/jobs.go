package broker

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/federation"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/host/alarms"
	"warren/dataplane/door"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// endOfJobs is how long jobs may go on after their node has learnt that it is to stop; see bridge.Flow.
const endOfJobs = 6 * time.Second

// Jobs are the shovels and the links of federation that run on this node; nil while it takes no part in its cluster.
func (n *Node) Jobs() *bridge.Runner {
	if inc := n.current.Load(); inc != nil {
		return inc.jobs
	}
	return nil
}

// assignJobs has this node do what the metadata give to its incarnation, and nothing while it is cut off from the majority: others do it
// then.
func (inc *incarnation) assignJobs() {
	inc.assigning.Lock()
	defer inc.assigning.Unlock()
	var all, ended []bridge.Job
	if inc.node.Paused() == "" {
		inc.node.meta.View(func(s *state.State) { all, ended = inc.assigned(s) })
	}
	inc.jobs.Inherit(ended)
	inc.jobs.Set(all)
}

// assigned also returns the earlier jobs that this node has to clean up after.
func (inc *incarnation) assigned(s *state.State) (all, ended []bridge.Job) {
	cfg := shovel.Config{
		Dialer: dialerAfter(inc.node, s.Index()), Cluster: s.ClusterName(), Remove: inc.removeParameter, Doubt: inc.node.cfg.Timing.Lease + endOfJobs,
		Find: inc.shovel, View: inc.node.meta.View, Note: inc.noteProgress, Memory: &inc.node.positions, Clock: inc.node,
		OwnSite:   s.OwnSite(),
		Sources:   bridge.Sources{View: inc.node.meta.View, Propose: inc.node.Propose},
		Bookmarks: &shovel.Bookmarks{Files: inc.node.machine.Files(), Dir: inc.node.cfg.DataDir},
	}
	for _, static := range inc.node.cfg.Shovels {
		all = append(all, cfg.StaticJob(static))
	}
	self := state.Place{Node: inc.self.Name, Incarnation: inc.self.Incarnation}
	for _, p := range s.AllParameters() {
		if p.Runner == self && p.Component == parameter.ComponentShovel {
			all, ended = append(all, cfg.Job(p)), append(ended, cfg.Ended(p)...)
		}
	}
	links, faults := federation.Plan(s, self)
	for _, err := range faults {
		inc.log.Warn("federation upstream skipped", "error", err)
	}
	fed := federation.Config{
		Dialer: cfg.Dialer, Cluster: cfg.Cluster, OwnSite: cfg.OwnSite, Doubt: cfg.Doubt, View: cfg.View, Note: cfg.Note, Sources: cfg.Sources,
		Demand: inc.queues.Demand,
	}
	for _, l := range links {
		all = append(all, fed.Job(l))
	}
	for _, p := range s.AllParameters() {
		if p.Runner == self && p.Component == parameter.ComponentUpstream {
			for _, l := range federation.Ended(s, p) {
				ended = append(ended, fed.Job(l))
			}
		}
	}
	for _, p := range s.AllParameters() {
		if p.Component != state.ComponentAdoption {
			continue
		}
		if a, err := parameter.ParseAdoption(p.Value); err != nil || !a.Here || a.Split() { // shovels and federation run at home only
			away := func(j bridge.Job) bool { return j.Key.VHost == p.Vhost }
			all, ended = slices.DeleteFunc(all, away), slices.DeleteFunc(ended, away)
		}
		if adopt := inc.node.cfg.Adopt; adopt != nil && p.Runner == self {
			all = append(all, adopt(inc.node, p).After(p, cfg.Doubt, cfg.Note))
		}
	}
	held := protected.Read(s)
	held.Stop(all)
	held.Stop(ended)
	return all, ended
}

func (inc *incarnation) adoption(vhost string) (p *state.Parameter) {
	inc.node.meta.View(func(s *state.State) { p = s.Adoption(vhost) })
	return p
}

func (inc *incarnation) shovel(vhost, name string) (p *state.Parameter) {
	inc.node.meta.View(func(s *state.State) { p, _ = s.Parameter(vhost, parameter.ComponentShovel, name) })
	return p
}

// Outgoing are this node's connections to the old clusters of adoptions: the kind of each by its local address.
func (n *Node) Outgoing() map[string]string {
	if inc := n.current.Load(); inc != nil {
		return inc.gate.Outgoing()
	}
	return nil
}

// Refuses reports whether this node has to pass the clients of a virtual host through to the old cluster, and cannot.
func (n *Node) Refuses(ctx context.Context, vhost string, a parameter.Adoption) bool {
	inc := n.current.Load()
	return inc != nil && inc.gate.Refuses(ctx, vhost, a)
}

// MoverDialer is a Dialer whose connections are listed in Outgoing.
func (n *Node) MoverDialer() bridge.Dialer {
	d := n.Dialer()
	d.Opened = func(nc net.Conn) net.Conn {
		if inc := n.current.Load(); inc != nil {
			return inc.gate.Track(nc, door.ViaMover)
		}
		return nc
	}
	return d
}

// Obeys says whether all of this node's clients of a virtual host follow a version of the record of its adoption.
func (n *Node) Obeys(vhost string, version uint64) bool {
	inc := n.current.Load()
	return inc != nil && inc.gate.Obeys(vhost, version)
}

// Dialer connects to other brokers, and to this node.
func (n *Node) Dialer() bridge.Dialer {
	local := func(ctx context.Context, user, password string) (net.Conn, error) {
		if inc := n.current.Load(); inc != nil {
			return inc.dialLocal(ctx, user, password)
		}
		return nil, ErrNotUp
	}
	return bridge.Dialer{Product: "Warren", Version: n.cfg.Version, Local: local, Network: n.machine.Dial, Budget: n.transfers, CatchUp: n.CatchUp}
}

// dialerAfter connects to this node once all nodes know the metadata up to index. A master that has not heard of the death of a job's last
// node has not taken back what that one held, and would deliver newer messages first.
func dialerAfter(n *Node, index uint64) bridge.Dialer {
	d := n.Dialer()
	dial := d.Local
	d.Local = func(ctx context.Context, user, password string) (net.Conn, error) {
		if err := n.meta.WaitApplied(ctx, index); err != nil {
			return nil, err
		}
		n.AwaitEverywhere(ctx)
		return dial(ctx, user, password)
	}
	return d
}

// dialLocal connects to this node, which may be about to serve clients.
func (inc *incarnation) dialLocal(ctx context.Context, user, password string) (net.Conn, error) {
	look := time.NewTicker(50 * time.Millisecond)
	defer look.Stop()
	dial := inc.clients.DialSystem
	if user != "" {
		dial = func() (net.Conn, error) { return inc.clients.Dial(ctx, user, password) }
	}
	for {
		nc, err := dial()
		if !errors.Is(err, clients.ErrNotServing) {
			return nc, err
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return nil, errors.Join(err, ctx.Err())
		case <-inc.ctx.Done():
			return nil, err
		}
	}
}

// removeParameter takes what is done out of the metadata, unless it was changed meanwhile, or is another node's.
func (inc *incarnation) removeParameter(ctx context.Context, p *state.Parameter) error {
	_, err := inc.node.Propose(ctx, &state.ClearParameter{
		Vhost: p.Vhost, Component: p.Component, Name: p.Name, Version: p.Version, Term: p.Term,
	})
	if errors.Is(err, state.ErrStale) || errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return err
}

// noteProgress has nothing to do for a parameter that was cleared meanwhile.
func (inc *incarnation) noteProgress(ctx context.Context, note *state.NoteProgress) error {
	_, err := inc.node.Propose(ctx, note)
	if errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return err
}

func (n *Node) shortOfMemory() bool { return n.Alarms.Own()&alarms.Memory != 0 }

// changesJobs says whether a node may have other jobs after a change.
func changesJobs(c state.Change) bool {
	federated := func(d policy.Definition) bool { _, ok := d.Upstreams(); return ok }
	switch c.Kind {
	case state.ParametersChanged, state.PoliciesChanged, state.GlobalsChanged:
		return true
	case state.QueueCreated, state.QueueChanged, state.QueueDeleted:
		return c.Queue != nil && federated(c.Queue.Effective) || c.OldQueue != nil && federated(c.OldQueue.Effective)
	case state.ExchangeCreated, state.ExchangeDeleted:
		return federated(c.Exchange.Effective)
	}
	return false
}
