package node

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
	"warren/ctl/locate"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/maintenance"
	"warren/dataplane/broker/offline"
	"warren/dataplane/info"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// stoppedState is the State of a node whose application is stopped.
const stoppedState = "stopped"

func (a *adapter) clusterHandlers() []admin.Handler {
	runs := admin.Errorf(admin.CodeRefused, "the application is running; stop it with stop_app first")
	return []admin.Handler{
		admin.Status.By(a.status), admin.ClusterStatus.By(a.clusterStatus), admin.ListListeners.From(a.listListeners),
		admin.Freshness.By(func(context.Context, admin.None) (admin.Knowledge, error) { return a.knowledge(), nil }),
		admin.Refusals.From(a.refusals), admin.ForgetNode.By(a.forgetNode), admin.OnlyCopies.By(a.onlyCopies), admin.EnableFeature.By(a.enableFeature),
		admin.Stop.By(func(context.Context, admin.None) error { a.n.Stop(); return nil }),
		admin.StopApp.By(func(context.Context, admin.None) error { a.n.StopApp(); return nil }),
		admin.StartApp.By(func(context.Context, admin.None) error { return nil }),
		admin.Reset.By(func(context.Context, admin.ResetQuery) error { return runs }),
		admin.JoinCluster.By(func(context.Context, admin.Named) error { return runs }),
		admin.Drain.By(func(ctx context.Context, _ admin.None) error { return a.unlessPaused(ctx, a.n.Maintenance.Drain) }),
		admin.MarkRetiring.By(func(context.Context, admin.None) error { return refusal(a.n.Maintenance.MarkRetiring()) }),
		admin.Revive.By(func(ctx context.Context, _ admin.None) error { return a.unlessPaused(ctx, a.revive) }),
	}
}

// revive also opens listeners that an operator has suspended, as in RabbitMQ.
func (a *adapter) revive(ctx context.Context) error {
	if err := a.n.Maintenance.Revive(ctx); err != nil || a.cfg.Config.Witness {
		return err
	}
	return a.n.ResumeListeners()
}

// unlessPaused spares the operator the wait for a leader that a node without a majority cannot have.
func (a *adapter) unlessPaused(ctx context.Context, change func(context.Context) error) error {
	if why := a.n.Paused(); why != "" && !a.n.Votes().Majority() {
		return admin.Errorf(admin.CodeUnavailable, "node is paused (%s); it serves no clients, and can be stopped as it is", why)
	}
	return refusal(change(ctx))
}

func (a *adapter) forgetNode(ctx context.Context, t admin.Removal) error {
	if !t.Force {
		if err := a.checkRemoval(ctx, t.Name); err != nil {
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

func (a *adapter) onlyCopies(_ context.Context, t admin.Named) (out []admin.QueueName, _ error) {
	for _, q := range a.n.Maintenance.OnlyCopies(t.Name) {
		out = append(out, admin.QueueName{VHost: q.Vhost, Name: q.Name})
	}
	return out, nil
}

func (a *adapter) enableFeature(ctx context.Context, t admin.Named) error {
	names := []string{t.Name}
	switch {
	case t.Name == "all":
		names = state.SupportedFeatures()
	case slices.ContainsFunc(historicFlags(), func(f admin.FeatureFlag) bool { return f.Name == t.Name }):
		return nil
	case !slices.Contains(state.SupportedFeatures(), t.Name):
		return admin.Errorf(admin.CodeNotFound, "%s", t.Name)
	}
	_, err := a.n.Propose(ctx, &state.EnableFeature{Names: names})
	return refusal(err)
}

// historicFlags are RabbitMQ's flags, which scripts look for; what they stand for is always there.
func historicFlags() []admin.FeatureFlag {
	flag := func(name, text string) admin.FeatureFlag {
		return admin.FeatureFlag{Name: name, State: "enabled", Stability: "stable", Description: text}
	}
	return []admin.FeatureFlag{
		flag("classic_mirrored_queue_version", "Support setting version for classic mirrored queues"),
		flag("classic_queue_type_delivery_support", "Classic queues deliver across versions"),
		flag("detailed_queues_endpoint", "The HTTP API has queues/detailed"),
		flag("direct_exchange_routing_v2", "Direct exchanges route by an index"),
		flag("feature_flags_v2", "Feature flags are enabled for the whole cluster"),
		flag("listener_records_in_ets", "Each node knows its own listeners"),
		flag("message_containers", "Messages are kept apart from their protocol"),
		flag("message_containers_deaths_v2", "Cycles of dead letters are detected"),
		flag("restart_streams", "The leader of a stream can be moved"),
		flag("stream_filtering", "Consumers of streams can filter"),
		flag("stream_single_active_consumer", "Accepted for scripts; it belongs to the stream protocol"),
		flag("stream_sac_coordinator_unblock_group", "Accepted for scripts; it belongs to the stream protocol"),
		flag("stream_update_config_command", "Policies change the retention of streams"),
		flag("quorum_queue_non_voters", "New members of quorum queues vote once they are synchronised"),
		flag("tracking_records_in_ets", "Each node counts its own connections and channels"),
		flag("drop_unroutable_metric", "Count unroutable publishes to be dropped in stats"),
		flag("empty_basic_get_metric", "Count AMQP `basic.get` on empty queues in stats"),
		flag("implicit_default_bindings", "Default bindings are now implicit, instead of being stored in the database"),
		flag("maintenance_mode_status", "Maintenance mode status"),
		flag("quorum_queue", "Support queues of type `quorum`"),
		flag("stream_queue", "Support queues of type `stream`"),
		flag("user_limits", "Configure connection and channel limits for a user"),
		flag("virtual_host_metadata", "Virtual host metadata (description, tags, etc)"),
	}
}

// featureFlags are RabbitMQ's and our own, by name.
func (a *adapter) featureFlags() []admin.FeatureFlag {
	flags := historicFlags()
	texts := map[string]string{
		state.FeatureLifecycle:      "Maintenance mode and removal of nodes",
		state.FeatureIdentity:       "Nodes and tools prove who they are; connections of older versions are refused",
		state.FeatureQueueTypes:     "Quorum queues confirm by majority; default queue types hold; policies apply by queue type",
		state.FeatureQuorum:         "Declarations of quorum queues become mirrored queues",
		state.FeatureMoves:          "rebalance gives nodes that were added copies of queues with ha-mode exactly",
		state.FeatureStorage:        "Messages are stored in a format that no message body can imitate; older versions cannot read it",
		state.FeatureParameters:     "Runtime parameters of virtual hosts: shovels and federation",
		state.FeatureAdoption:       "Virtual hosts can be taken over from another cluster; exchanges of type x-recent-history",
		state.FeatureProtection:     "Queues and virtual hosts can be protected from deletion",
		state.FeatureTracing:        "Virtual hosts have the exchange amq.rabbitmq.trace, and trace_on works",
		state.FeatureTransient:      "A transient queue without a mirror that may be promoted is deleted with its master",
		state.FeatureEncryptedLinks: "Links between hosts must be encrypted",
		state.FeatureIncarnations:   "A node can take the name of a forgotten one, whatever its clock shows",
		state.FeatureUnwritten:      "A new queue runs again when its nodes fail before they have stored it, even if one loses its disk",
		state.FeatureRelease3:       "Everything that version 0.3 stores or sends and older versions cannot read",
		state.FeatureBackup:         "Backups can be restored",
		state.FeatureImport:         "Definitions are imported as a whole or not at all",
		state.FeaturePatterns:       "Permissions and policies may have patterns that older versions misread, such as [[:digit:]]",
		state.FeatureOperators:      "Limits, topic permissions, global parameters, promotion by hand",
	}
	a.n.View(func(s *state.State) {
		for _, name := range state.SupportedFeatures() {
			f := admin.FeatureFlag{Name: name, State: "disabled", Stability: "stable", Description: texts[name]}
			if s.FeatureEnabled(name) {
				f.State = "enabled"
			}
			flags = append(flags, f)
		}
	})
	slices.SortFunc(flags, func(a, b admin.FeatureFlag) int { return strings.Compare(a.Name, b.Name) })
	return flags
}

// stopped carries out the requests of operators on a node whose application is stopped.
type stopped struct {
	process
	s *offline.Stopped
}

// node is the node for operators.
func (p *stopped) node() admin.Node {
	refusal := admin.Errorf(admin.CodeUnavailable, "the application is stopped on this node; start it with start_app")
	return admin.NewHandlers(refusal, p.handlers(), []admin.Handler{
		admin.Status.By(p.status), admin.ClusterStatus.By(p.clusterStatus), admin.Reset.By(p.reset), admin.JoinCluster.By(p.joinCluster),
		admin.Examine.By(p.examine), admin.BundleFiles.From(p.bundleFiles),
		admin.ShortOfDescriptors.From(func(context.Context, admin.Named) ([]admin.Shortage, error) { return nil, nil }),
		admin.Stop.By(func(context.Context, admin.None) error { p.s.Stop(); return nil }),
		admin.StartApp.By(func(context.Context, admin.None) error { p.s.StartApp(); return nil }),
		admin.StopApp.By(func(context.Context, admin.None) error { return nil }),
	})
}

func (p *stopped) status(context.Context, admin.None) (admin.NodeStatus, error) {
	return admin.NodeStatus{
		Name: p.cfg.Node, Version: p.cfg.Version, GoVersion: runtime.Version(), OS: runtime.GOOS + "/" + runtime.GOARCH,
		PID: os.Getpid(), State: stoppedState, DataDir: p.cfg.DataDir,
	}, nil
}

// clusterStatus: the members that the node knew, none of which it can see.
func (p *stopped) clusterStatus(context.Context, admin.None) (admin.Cluster, error) {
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

func (p *stopped) reset(ctx context.Context, q admin.ResetQuery) error {
	return membershipRefusal(p.s.Reset(ctx, q.Force))
}

func (p *stopped) joinCluster(ctx context.Context, t admin.Named) error {
	return membershipRefusal(p.s.Join(ctx, raftstore.Peer{Name: t.Name, Addr: p.addressOf(t.Name)}))
}

// addressOf finds the inter-node address of a node: in the configuration, among the nodes of this machine, or by its name.
func (p *stopped) addressOf(node string) string {
	for _, peer := range p.cfg.Config.Peers {
		if peer.Node == node {
			return peer.Address
		}
	}
	if e, err := locate.UserRegistry(os.Getenv).Find(node); err == nil {
		return e.Address
	}
	return net.JoinHostPort(hostOf(node), strconv.Itoa(config.DefaultInternodePort))
}

func hostOf(node string) string {
	_, host, _ := strings.Cut(node, "@")
	return host
}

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
