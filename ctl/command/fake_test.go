package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/locate"
	"warren/dataplane/base/info"
)

// fakeNode is a node with the state that a recorded session was made in.
type fakeNode struct {
	keptOnly []info.DeletedObject // the deleted queues that only the leaving nodes keep

	effects  []info.Effect // of every change
	before09 bool          // the node does not know admin.Change

	status    admin.NodeStatus
	cluster   admin.Cluster
	vhosts    []string
	policies  []info.Policy
	queues    []info.Queue
	exchanges []info.Exchange
	bindings  []info.Binding
	users     []info.User
	invalid   map[string]string // policy definition or pattern → the validator's text
	stopped   bool
	critical  []admin.QueueName
	stopCosts admin.CriticalReport // what both checks before a stop say of the cluster
	lost      string               // a node that is not up
	queueErr  error                // at the end of ListQueues
	hang      bool                 // Status never answers

	strict      bool // policies are checked as a node does
	operators   []info.Policy
	transferred admin.QueueOnNode
	plan        admin.PromotionPlan
	promoted    admin.PromotionPlan
	aside       []admin.QuarantineSet
	salvage     admin.SalvageRequest
	damage      string
	byHand      error
	masters     []admin.NodeMasters
}

// node answers the requests that the tests make.
func (f *fakeNode) node() admin.Node {
	return admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.Status, f.nodeStatus),
		admin.HandleQuery(admin.ClusterStatus, f.clusterStatus),
		admin.HandleList(admin.ListListeners, f.listListeners),
		admin.HandleQuery(admin.Examine, func(context.Context, admin.Scope) (admin.Diagnosis, error) {
			return admin.Diagnosis{Node: "rmq1@localhost", Cluster: "shop", Healthy: true}, nil
		}),
		admin.HandleAction(admin.Stop, f.stop),
		admin.HandleAction(admin.StopApp, f.stopApp),
		admin.HandleAction(admin.StartApp, f.startApp),
		admin.HandleAction(admin.Reset, f.reset),
		admin.HandleAction(admin.JoinCluster, f.joinCluster),
		admin.HandleAction(admin.ForgetNode, f.forgetNode),
		admin.HandleQuery(admin.OnlyCopies, f.onlyCopies),
		admin.HandleQuery(admin.SwitchPlugins, f.switchPlugins),
		admin.HandleQuery(admin.Forecast, func(context.Context, admin.Plan) (admin.StopOutcome, error) { return admin.StopOutcome{}, nil }),
		admin.HandleAction(admin.Drain, f.drain),
		admin.HandleAction(admin.Revive, f.revive),
		admin.HandleAction(admin.EnableFeature, f.enableFeature),
		admin.HandleQuery(admin.CriticalQueues, f.criticalQueues),
		admin.HandleQuery(admin.QuorumCritical, f.quorumCritical),
	}, []admin.Handler{
		admin.HandleAction(admin.SetPolicy, f.setPolicy),
		admin.HandleRows(admin.Change, f.change),
		admin.HandleList(admin.ShortOfDescriptors, nothing[admin.ObjectName, []admin.DescriptorShortage]),
		admin.HandleAction(admin.SetEventExchange, func(context.Context, admin.Switch) error { return nil }),
		admin.HandleAction(admin.ClearPolicy, f.clearPolicy),
		admin.HandleList(admin.ListPolicies, f.listPolicies),
		admin.HandleAction(admin.SetOperatorPolicy, f.setOperatorPolicy),
		admin.HandleAction(admin.ClearOperatorPolicy, f.clearOperatorPolicy),
		admin.HandleList(admin.ListOperatorPolicies, f.listOperatorPolicies),
		admin.HandleList(admin.ListExchanges, f.listExchanges),
		admin.HandleList(admin.ListBindings, f.listBindings),
		admin.HandleList(admin.ListVHosts, f.listVHosts),
		admin.HandleList(admin.ListUsers, f.listUsers),
	}, []admin.Handler{
		admin.HandleRows(admin.ListQueues, f.listQueues),
		admin.HandleQuery(admin.DeleteQueue, f.deleteQueue),
		admin.HandleQuery(admin.PurgeQueue, f.purgeQueue),
		admin.HandleAction(admin.SyncQueue, f.syncQueue),
		admin.HandleAction(admin.CancelSyncQueue, f.cancelSyncQueue),
		admin.HandleAction(admin.TransferQueue, f.transferQueue),
		admin.HandleQuery(admin.PlanPromotion, f.planPromotion),
		admin.HandleAction(admin.PromoteQueue, f.promoteQueue),
		admin.HandleList(admin.Rebalance, f.rebalance),
		admin.HandleList(admin.ListSalvage, f.listSalvage),
		admin.HandleList(admin.ListKeptOnlyOn, func(context.Context, []string) ([]info.DeletedObject, error) { return f.keptOnly, nil }),
		admin.HandleQuery(admin.PublishSalvage, f.publishSalvage),
	})
}

// nothing answers a request with the zero value.
func nothing[Q, A any](context.Context, Q) (zero A, _ error) { return zero, nil }

func (f *fakeNode) nodeStatus(ctx context.Context, _ admin.None) (admin.NodeStatus, error) {
	if f.hang {
		<-ctx.Done()
		return admin.NodeStatus{}, ctx.Err()
	}
	if f.stopped {
		return admin.NodeStatus{}, errors.New("the process has ended")
	}
	return f.status, nil
}

func (f *fakeNode) clusterStatus(context.Context, admin.None) (admin.Cluster, error) {
	return f.cluster, nil
}

func (f *fakeNode) listListeners(context.Context, admin.None) (all []info.Listener, _ error) {
	for i, n := range f.cluster.Nodes {
		all = append(all, recordedListeners(n.Name, i)...)
	}
	return all, nil
}

func (f *fakeNode) stop(context.Context, admin.None) error {
	f.stopped = true
	return nil
}

func (f *fakeNode) setPolicy(_ context.Context, p info.Policy) error {
	if !slices.Contains(f.vhosts, p.VHost) {
		return admin.Errorf(admin.CodeNoSuchVHost, "%s", p.VHost)
	}
	if f.strict {
		if _, err := checkedPolicy(f, p, false); err != nil {
			return err
		}
	}
	for _, key := range []string{string(p.Definition), p.Pattern, p.ApplyTo} {
		if text, ok := f.invalid[key]; ok {
			return admin.Errorf(admin.CodeValidation, "%s", text)
		}
	}
	var definition map[string]any
	if err := json.Unmarshal([]byte(p.Definition), &definition); err != nil {
		return err
	}
	sorted, err := json.Marshal(definition)
	if err != nil {
		return err
	}
	p.Definition = info.JSON(sorted)
	f.policies = slices.DeleteFunc(f.policies, func(o info.Policy) bool { return o.VHost == p.VHost && o.Name == p.Name })
	f.policies = append(f.policies, p)
	slices.SortStableFunc(f.policies, func(a, b info.Policy) int { return int(a.Priority - b.Priority) })
	return nil
}

func (f *fakeNode) clearPolicy(_ context.Context, t admin.ObjectName) error {
	before := len(f.policies)
	f.policies = slices.DeleteFunc(f.policies, func(o info.Policy) bool { return o.VHost == t.VHost && o.Name == t.Name })
	if len(f.policies) == before {
		return admin.Errorf(admin.CodeNotFound, "policy %s", t.Name)
	}
	return nil
}

func (f *fakeNode) listPolicies(_ context.Context, t admin.ObjectName) ([]info.Policy, error) {
	if !slices.Contains(f.vhosts, t.VHost) {
		return nil, admin.Errorf(admin.CodeNoSuchVHost, "%s", t.VHost)
	}
	var all []info.Policy
	for _, p := range f.policies {
		if p.VHost == t.VHost {
			all = append(all, p)
		}
	}
	return all, nil
}

func (f *fakeNode) listQueues(_ context.Context, q admin.QueueQuery, row func(info.Queue) error) error {
	for _, one := range f.queues {
		down := one.State == "down"
		switch {
		case one.VHost != q.VHost, q.Offline && !down, q.Online && down, q.Local && one.Node != f.cluster.Node:
			continue
		}
		if err := row(one); err != nil {
			return err
		}
	}
	return f.queueErr
}

func (f *fakeNode) find(vhost, name string) (info.Queue, error) {
	for _, q := range f.queues {
		if q.VHost == vhost && q.Name == name {
			return q, nil
		}
	}
	return info.Queue{}, admin.Errorf(admin.CodeNotFound, "queue %s", name)
}

func (f *fakeNode) deleteQueue(_ context.Context, d admin.QueueDeletion) (uint64, error) {
	q, err := f.find(d.VHost, d.Name)
	switch {
	case err != nil:
		return 0, err
	case d.IfEmpty && q.MessagesReady > 0:
		return 0, &admin.Error{Code: admin.CodeNotEmpty}
	case d.IfUnused && q.Consumers > 0:
		return 0, &admin.Error{Code: admin.CodeInUse}
	}
	f.queues = slices.DeleteFunc(f.queues, func(o info.Queue) bool { return o.VHost == d.VHost && o.Name == d.Name })
	return q.MessagesReady, nil
}

func (f *fakeNode) purgeQueue(_ context.Context, t admin.ObjectName) (uint64, error) {
	if _, err := f.find(t.VHost, t.Name); err != nil {
		return 0, err
	}
	for i := range f.queues {
		if q := &f.queues[i]; q.VHost == t.VHost && q.Name == t.Name {
			if q.State == "down" {
				return 0, admin.Errorf(admin.CodeNotFound, "its node is away")
			}
			q.Messages, q.MessagesReady = 0, 0
		}
	}
	return 0, nil
}

func (f *fakeNode) listExchanges(_ context.Context, t admin.ObjectName) ([]info.Exchange, error) {
	return slices.DeleteFunc(slices.Clone(f.exchanges), func(x info.Exchange) bool { return x.VHost != t.VHost }), nil
}

func (f *fakeNode) listBindings(_ context.Context, t admin.BindingFilter) ([]info.Binding, error) {
	return slices.DeleteFunc(slices.Clone(f.bindings), func(b info.Binding) bool { return b.VHost != t.VHost }), nil
}

func (f *fakeNode) listVHosts(context.Context, admin.ObjectName) ([]info.VHost, error) {
	var all []info.VHost
	for _, v := range f.vhosts {
		host := info.VHost{Name: v}
		for _, n := range []string{"rmq2", "rmq3", "rmq1"} {
			host.ClusterState = append(host.ClusterState, info.NodeText{Node: n + "@localhost", Text: "running"})
		}
		all = append(all, host)
	}
	return all, nil
}

func (f *fakeNode) listUsers(context.Context, admin.ObjectName) ([]info.User, error) {
	return f.users, nil
}

// session is a terminal at which tools are run against one fake node, over the admin protocol.
type session struct {
	t        *testing.T
	node     *fakeNode
	nodeName string
	etc      string
	dialErr  error
	// graceDials is how many dials fail with dialErr before the node can be reached; 0: all.
	graceDials int
	target     Target // of the last dial
	localNodes []locate.Entry
}

// result is what one command line printed.
type result struct {
	stdout, stderr string
	status         int
}

func (s *session) run(argv ...string) result {
	s.t.Helper()
	var out, errOut bytes.Buffer
	env := Env{
		Stdout: &out, Stderr: &errOut,
		Getenv:   func(key string) string { return map[string]string{"RABBITMQ_NODENAME": s.nodeName}[key] },
		Hostname: func() (string, error) { return "HOST", nil },
		Dial:     s.dial,
		Etc:      s.etc,
	}
	if s.localNodes != nil {
		env.LocalNodes = func() []locate.Entry { return s.localNodes }
	}
	if s.graceDials > 0 {
		env.StartupGrace = time.Minute
	}
	status := Main(s.t.Context(), argv, env, nil)
	return result{out.String(), errOut.String(), status}
}

func (s *session) dial(_ context.Context, target Target) (Client, error) {
	s.target = target
	if err := s.dialErr; err != nil {
		s.graceDials--
		if s.graceDials == 0 {
			s.dialErr = nil
		}
		return nil, err
	}
	near, far := net.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = admin.Serve(context.WithoutCancel(s.t.Context()), far, s.node.node()) // ends when the client closes
	}()
	s.t.Cleanup(func() { near.Close(); <-done })
	return admin.NewClient(near), nil
}
