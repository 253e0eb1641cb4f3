package server

import (
	"context"
	"errors"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/locate"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/cluster/maintenance"
	"warren/dataplane/broker/cluster/offline"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// This file has the operators' requests about a node's life in the cluster. As in RabbitMQ, the "application" is the broker within the
// node's process, which stop_app stops while the process goes on. clusterAdmin serves the requests while the application runs, and
// stoppedNodeAdmin serves them otherwise.

// stoppedState is the State of a node whose application is stopped.
const stoppedState = "stopped"

// clusterAdmin describes the cluster, and takes its members into and out of service.
type clusterAdmin struct {
	*adapter
	forecasts forecaster
}

func (a clusterAdmin) handlers() []admin.Handler {
	runs := admin.Errorf(admin.CodeRefused, "the application is running; stop it with stop_app first")
	return []admin.Handler{
		admin.HandleQuery(admin.ClusterStatus, a.clusterStatus),
		admin.HandleList(admin.ListListeners, a.listListeners),
		admin.HandleAction(admin.ForgetNode, a.forgetNode),
		admin.HandleQuery(admin.OnlyCopies, a.onlyCopies),
		admin.HandleAction(admin.EnableFeature, a.enableFeature),
		admin.HandleAction(admin.StopApp, func(context.Context, admin.None) error { a.n.StopApp(); return nil }),
		admin.HandleAction(admin.StartApp, func(context.Context, admin.None) error { return nil }),
		admin.HandleAction(admin.Reset, func(context.Context, admin.ResetQuery) error { return runs }),
		admin.HandleAction(admin.JoinCluster, func(context.Context, admin.ObjectName) error { return runs }),
		admin.HandleAction(admin.Drain, func(ctx context.Context, _ admin.None) error { return a.unlessPaused(ctx, a.n.Maintenance.Drain) }),
		admin.HandleAction(admin.MarkRetiring, func(context.Context, admin.None) error { return refusal(a.n.Maintenance.MarkRetiring()) }),
		admin.HandleAction(admin.Revive, func(ctx context.Context, _ admin.None) error { return a.unlessPaused(ctx, a.revive) }),
	}
}

// revive ends maintenance mode. As in RabbitMQ, it also opens listeners that an operator has suspended.
func (a clusterAdmin) revive(ctx context.Context) error {
	if err := a.n.Maintenance.Revive(ctx); err != nil || a.cfg.Config.Witness {
		return err
	}
	return a.n.ResumeListeners()
}

// unlessPaused makes a change, but fails at once on a node without a majority, where the operator would wait for a leader in vain.
func (a clusterAdmin) unlessPaused(ctx context.Context, change func(context.Context) error) error {
	if why := a.n.PauseReason(); why != "" && !a.n.Votes().Majority() {
		return admin.Errorf(admin.CodeUnavailable, "node is paused (%s); it serves no clients, and can be stopped as it is", why)
	}
	return refusal(change(ctx))
}

// forgetNode removes a node from the cluster. Unless forced, it refuses if that would lose messages of replicated queues.
func (a clusterAdmin) forgetNode(ctx context.Context, t admin.Removal) error {
	if !t.Force {
		if err := a.forecasts.checkRemoval(ctx, t.Name); err != nil {
			return err
		}
	}
	err := a.n.Maintenance.Forget(ctx, t.Name)
	switch {
	case errors.Is(err, maintenance.ErrNotMember):
		return admin.Errorf(admin.CodeNotFound, "%v", err)
	case errors.Is(err, maintenance.ErrStillUp):
		return admin.Errorf(admin.CodeInUse, "%v", err)
	}
	return refusal(err)
}

func (a clusterAdmin) onlyCopies(_ context.Context, t admin.ObjectName) (out []admin.QueueName, _ error) {
	for _, q := range a.n.Maintenance.OnlyCopies(t.Name) {
		out = append(out, admin.QueueName{VHost: q.Vhost, Name: q.Name})
	}
	return out, nil
}

// enableFeature enables one feature flag, or all of them. RabbitMQ's own flags always count as enabled.
func (a clusterAdmin) enableFeature(ctx context.Context, t admin.ObjectName) error {
	names := []string{t.Name}
	switch {
	case t.Name == "all":
		names = state.SupportedFeatures()
	case slices.ContainsFunc(rabbitMQFlags(), func(f admin.FeatureFlag) bool { return f.Name == t.Name }):
		return nil
	case !slices.Contains(state.SupportedFeatures(), t.Name):
		return admin.Errorf(admin.CodeNotFound, "%s", t.Name)
	}
	_, err := a.n.Propose(ctx, &state.EnableFeature{Names: names})
	return refusal(err)
}

// stoppedNodeAdmin carries out the requests of operators on a node whose application is stopped.
type stoppedNodeAdmin struct {
	process
	s *offline.StoppedNode
}

// node returns the admin handlers of a stopped application. All other requests are refused with a hint to run start_app.
func (p *stoppedNodeAdmin) node() admin.Node {
	refusal := admin.Errorf(admin.CodeUnavailable, "the application is stopped on this node; start it with start_app")
	return admin.NewHandlers(refusal, p.handlers(), []admin.Handler{
		admin.HandleQuery(admin.Status, p.status),
		admin.HandleQuery(admin.ClusterStatus, p.clusterStatus),
		admin.HandleAction(admin.Reset, p.reset),
		admin.HandleAction(admin.JoinCluster, p.joinCluster),
		admin.HandleQuery(admin.Examine, p.examine),
		admin.HandleList(admin.BundleFiles, p.bundleFiles),
		admin.HandleList(admin.ShortOfDescriptors, func(context.Context, admin.ObjectName) ([]admin.DescriptorShortage, error) { return nil, nil }),
		admin.HandleAction(admin.Stop, func(context.Context, admin.None) error { p.s.Stop(); return nil }),
		admin.HandleAction(admin.StartApp, func(context.Context, admin.None) error { p.s.StartApp(); return nil }),
		admin.HandleAction(admin.StopApp, func(context.Context, admin.None) error { return nil }),
	})
}

func (p *stoppedNodeAdmin) status(context.Context, admin.None) (admin.NodeStatus, error) {
	return admin.NodeStatus{
		Name: p.cfg.Node, Version: p.cfg.Version, GoVersion: runtime.Version(), OS: runtime.GOOS + "/" + runtime.GOARCH,
		PID: p.cfg.Machine.Usage().PID, State: stoppedState, DataDir: p.cfg.DataDir,
	}, nil
}

// clusterStatus lists the members that the node knew when it stopped. Their status is unknown.
func (p *stoppedNodeAdmin) clusterStatus(context.Context, admin.None) (admin.Cluster, error) {
	members, err := p.s.Members()
	s := admin.Cluster{Node: p.cfg.Node, Paused: "its application is stopped"}
	for _, m := range members {
		s.Nodes = append(s.Nodes, info.Node{Name: m.Node, Address: m.Address, Voter: m.Voter, Status: "unknown"})
	}
	if len(members) == 0 {
		s.Nodes = []info.Node{{Name: p.cfg.Node, Status: stoppedState}}
	}
	return s, err
}

func (p *stoppedNodeAdmin) reset(ctx context.Context, q admin.ResetQuery) error {
	return membershipRefusal(p.s.Reset(ctx, q.Force))
}

func (p *stoppedNodeAdmin) joinCluster(ctx context.Context, t admin.ObjectName) error {
	restoreCookie, err := p.takeNeighboursCookie(t.Name)
	if err != nil {
		return err
	}
	if err := p.s.Join(ctx, raftstore.Peer{Name: t.Name, Addr: p.addressOf(ctx, t.Name)}); err != nil {
		return membershipRefusal(errors.Join(err, restoreCookie()))
	}
	return nil
}

// addressOf finds the inter-node address of a node: in the configuration, among the nodes of this machine, or by its name.
func (p *stoppedNodeAdmin) addressOf(ctx context.Context, node string) string {
	for _, peer := range p.cfg.Config.Peers {
		if peer.Node == node {
			return peer.Address
		}
	}
	if machine.IsReal(p.cfg.Machine) {
		if e, err := locate.UserRegistry(os.Getenv).Find(node); err == nil {
			return e.Address
		}
	}
	usual := net.JoinHostPort(hostOf(node), strconv.Itoa(config.DefaultInternodePort))
	own := p.cfg.Config.Internode
	if own.PortVariable != config.DistPortVariable || hostOf(node) == hostOf(p.cfg.Node) {
		return usual
	}
	// All hosts usually have the same variable, but a member keeps the default port if it had that port first.
	if found, _ := link.Probe(ctx, usual); found == link.Alive {
		return usual
	}
	return net.JoinHostPort(hostOf(node), strconv.Itoa(int(own.Listen.Port)))
}

func hostOf(node string) string {
	_, host, _ := strings.Cut(node, "@")
	return host
}

// membershipRefusal gives the known errors of reset and join_cluster their admin codes. Any other error is returned unchanged.
func membershipRefusal(err error) error {
	var unreachable *offline.UnreachableError
	switch {
	case errors.Is(err, offline.ErrItself):
		return admin.Errorf(admin.CodeRefused, "Error: %v", err)
	case errors.Is(err, offline.ErrAlreadyMember):
		return admin.Errorf(admin.CodeAlreadyExists, "The node is already a member of this cluster")
	case errors.As(err, &unreachable):
		return admin.Errorf(admin.CodeUnreachable, "%v", unreachable.Err)
	}
	return err
}
