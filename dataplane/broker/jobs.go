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

// Jobs are the shovels, federation links and adoptions (moves of a virtual host from an old cluster) that the metadata assign to a node.
// This file starts and stops this node's jobs when the metadata change, and provides their connections. Each job is defined by a runtime
// parameter, whose Runner names the incarnation that runs it. During an adoption, the cutover gate passes the clients of a virtual host
// through to the old cluster for as long as that cluster serves them. jobStopGrace is how long jobs may go on after their node has learnt
// that it must stop; see bridge.Flow.
const jobStopGrace = 6 * time.Second

// Jobs returns the runner of this node's shovels and federation links, or nil while the node takes no part in its cluster.
func (n *Node) Jobs() *bridge.Runner {
	if inc := n.current.Load(); inc != nil {
		return inc.jobs
	}
	return nil
}

// reassignJobs has assignJobs run soon. One run covers all changes before it, so an import of many policies causes only a few.
func (inc *incarnation) reassignJobs() {
	wasDue := inc.assignmentDue.Swap(true)
	if !wasDue {
		inc.tasks.Go(inc.assignJobs)
	}
}

// assignJobs runs the jobs that the metadata assign to this incarnation of the node. While the node is cut off from the majority it runs
// none, because other nodes take them over.
func (inc *incarnation) assignJobs() {
	inc.assigning.Lock()
	defer inc.assigning.Unlock()
	inc.assignmentDue.Store(false)
	var all, ended []bridge.Job
	if inc.node.PauseReason() == "" {
		inc.node.meta.View(func(s *state.State) { all, ended = inc.assignedJobs(s) })
	}
	inc.jobs.CleanOrphans(ended) // cleans up after ended jobs; must precede the start of their successors
	inc.jobs.Set(all)
}

// assignedJobs returns the jobs that this node should run, and the ended jobs that it has to clean up after.
func (inc *incarnation) assignedJobs(s *state.State) (all, ended []bridge.Job) {
	// TakeoverDelay is how long a job's previous node may still be running it after it was declared down: until its lease ends, and the grace after
	// that.
	cfg := shovel.Config{
		Dialer: dialerAfter(inc.node, s.Index()), Cluster: s.ClusterName(), Remove: inc.removeParameter, TakeoverDelay: inc.node.cfg.Timing.Lease + jobStopGrace,
		Find: inc.shovel, View: inc.node.meta.View, RecordProgress: inc.noteProgress, Started: &inc.node.startedShovels, Clock: inc.node,
		OwnSite: s.OwnSite(),
		Sources: bridge.Sources{View: inc.node.meta.View, Propose: inc.node.Propose},
		Offsets: &shovel.OffsetStore{Files: inc.node.machine.Files(), Dir: inc.node.cfg.DataDir},
	}
	for _, static := range inc.node.cfg.Shovels {
		all = append(all, cfg.StaticJob(static))
	}
	self := state.NodeIncarnation{Node: inc.self.Name, Incarnation: inc.self.Incarnation}
	for _, p := range s.AllParameters() {
		if p.Runner == self && p.Component == parameter.ComponentShovel {
			all = append(all, cfg.Job(p).HeldIfRestored(p))
			for _, j := range cfg.EndedJobs(p) {
				ended = append(ended, j.HeldIfRestored(p))
			}
		}
	}
	links, faults := federation.Plan(s, self)
	for _, err := range faults {
		inc.log.Warn("federation upstream skipped", "error", err)
	}
	fed := federation.Config{
		Dialer: cfg.Dialer, Cluster: cfg.Cluster, OwnSite: cfg.OwnSite, TakeoverDelay: cfg.TakeoverDelay, View: cfg.View, RecordProgress: cfg.RecordProgress, Sources: cfg.Sources,
		Demand: inc.queues.Demand,
	}
	for _, l := range links {
		all = append(all, fed.Job(l).HeldIfRestored(l.Record))
	}
	for _, p := range s.AllParameters() {
		if p.Runner == self && p.Component == parameter.ComponentUpstream {
			for _, l := range federation.EndedLinks(s, p) {
				ended = append(ended, fed.Job(l).HeldIfRestored(p))
			}
		}
	}
	for _, p := range s.AllParameters() {
		if p.Component != state.ComponentAdoption {
			continue
		}
		// Shovels and federation links run only in the virtual host's home, the cluster that serves its clients (Here: this one), and not
		// while a move has split the messages between the clusters.
		if a, err := parameter.ParseAdoption(p.Value); err != nil || !a.Here || a.MayBeSplit() {
			away := func(j bridge.Job) bool { return j.Key.VHost == p.Vhost }
			all, ended = slices.DeleteFunc(all, away), slices.DeleteFunc(ended, away)
		}
		if adopt := inc.node.cfg.Adopt; adopt != nil && p.Runner == self {
			all = append(all, adopt(inc.node, p).WithHistory(p, cfg.TakeoverDelay, cfg.RecordProgress))
		}
	}
	// A restore, an adoption or a seal puts a hold on virtual hosts or queues, during which their jobs do not run. HoldJobs marks those
	// jobs; see package protected.
	held := protected.Read(s)
	held.HoldJobs(all)
	held.HoldJobs(ended)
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

// AdoptionConnections returns this node's connections to the old clusters of adoptions, as a map from each local address to the kind of the
// connection.
func (n *Node) AdoptionConnections() map[string]string {
	if inc := n.current.Load(); inc != nil {
		return inc.cutoverGate.Outgoing()
	}
	return nil
}

// CannotProxy reports whether this node has to pass the clients of a virtual host through to the old cluster, and cannot.
func (n *Node) CannotProxy(ctx context.Context, vhost string, a parameter.Adoption) bool {
	inc := n.current.Load()
	return inc != nil && inc.cutoverGate.CannotProxy(ctx, vhost, a)
}

// MoverDialer returns the dialer for the job that moves an adopted virtual host's messages. AdoptionConnections lists the connections that
// this dialer opens.
func (n *Node) MoverDialer() bridge.Dialer {
	d := n.Dialer()
	d.Opened = func(nc net.Conn) net.Conn {
		if inc := n.current.Load(); inc != nil {
			return inc.cutoverGate.Track(nc, door.ViaMover)
		}
		return nc
	}
	return d
}

// HasAppliedAdoption reports whether all of this node's clients of a virtual host follow the given version of its adoption's record.
func (n *Node) HasAppliedAdoption(vhost string, version uint64) bool {
	inc := n.current.Load()
	return inc != nil && inc.cutoverGate.HasApplied(vhost, version)
}

// Dialer returns a dialer that connects to other brokers, and to this node.
func (n *Node) Dialer() bridge.Dialer {
	local := func(ctx context.Context, user, password string) (net.Conn, error) {
		if inc := n.current.Load(); inc != nil {
			return inc.dialLocal(ctx, user, password)
		}
		return nil, ErrNotUp
	}
	return bridge.Dialer{Product: "Warren", Version: n.cfg.Version, Local: local, Network: n.machine.Dial, Budget: n.transfers, CatchUp: n.CatchUp}
}

// dialerAfter returns a dialer that connects to this node only once all nodes have applied the metadata up to index. A master that has not
// heard of the death of a job's previous node has not requeued the messages that this node held, and would deliver newer messages first.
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

// dialLocal connects to this node. If the node does not serve clients yet, it waits until it does.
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

// removeParameter removes the parameter of a finished job from the metadata, unless the parameter was changed or assigned to another node
// meanwhile.
func (inc *incarnation) removeParameter(ctx context.Context, p *state.Parameter) error {
	_, err := inc.node.Propose(ctx, &state.ClearParameter{
		Vhost: p.Vhost, Component: p.Component, Name: p.Name, Version: p.Version, Term: p.Term,
	})
	if errors.Is(err, state.ErrStale) || errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return err
}

// noteProgress records a job's progress in the metadata. It is not an error if the job's parameter was cleared meanwhile.
func (inc *incarnation) noteProgress(ctx context.Context, note *state.NoteProgress) error {
	_, err := inc.node.Propose(ctx, note)
	if errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return err
}

func (n *Node) shortOfMemory() bool { return n.Alarms.Local()&alarms.Memory != 0 }

// changesJobs reports whether a change of the metadata may change a node's jobs.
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
