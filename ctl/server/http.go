package server

import (
	"context"
	"fmt"
	"net"

	"warren/ctl/admin"
	"warren/ctl/console"
	"warren/ctl/management"
	"warren/ctl/management/oauthlogin"
	"warren/ctl/monitor/metrics"
	"warren/dataplane/base/info"
	"warren/dataplane/base/memory"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/clients"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/state"
)

// webNode is a node as the HTTP API sees it.
type webNode struct {
	a accessAdmin
}

var _ management.Node = (*webNode)(nil)

// Name implements management.Node.
func (n *webNode) Name() string { return n.a.cfg.Node }

// Self implements management.Node.
func (n *webNode) Self() admin.Node { return n.a.self }

// Peer implements management.Node.
func (n *webNode) Peer(name string) admin.Node { return n.a.peer(name) }

// RefreshRights implements management.Node.
func (n *webNode) RefreshRights(ctx context.Context) error {
	if err := n.a.requireCaughtUp(); err != nil {
		return err
	}
	if err := n.a.n.RefreshRights(ctx); err != nil {
		return admin.Errorf(admin.CodeUnavailable,
			"node %s has no majority or no leader at present, so it cannot check "+
				"the user's rights; try again, or ask another node", n.a.cfg.Node)
	}
	return nil
}

// LogIn implements management.Node.
func (n *webNode) LogIn(ctx context.Context, l admin.Login) (*rights.Principal, error) {
	if err := n.a.requireCaughtUp(); err != nil {
		return nil, err
	}
	return n.a.principal(ctx, l)
}

// CarryOut implements management.Node.
func (n *webNode) CarryOut(ctx context.Context, cmd state.Command, do func() error) error {
	var failure error // an error of do stays as it is
	err := n.a.carryOut(ctx, cmd, func() error {
		failure = do()
		return failure
	})
	if failure != nil {
		return failure
	}
	return accessRefusal(err)
}

// Budget implements management.Node.
func (n *webNode) Budget() *amqpclient.Budget { return n.a.n.Dialer().Budget }

// ResponsePool implements management.Node.
func (n *webNode) ResponsePool() *memory.Pool { return n.a.n.Alarms.Pools.HTTP }

// Follow implements management.Node.
func (n *webNode) Follow(about info.Connection, user door.User, end func(reason string)) (done func()) {
	return n.a.n.Clients.Follow(about, user, end)
}

// Dial implements management.Node.
func (n *webNode) Dial(user door.User) (c net.Conn, err error) {
	err = clients.ErrNotServing
	if s := n.a.n.Clients.Server(); s != nil {
		c, err = s.DialAs(user)
	}
	if err != nil {
		return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	return c, nil
}

// serveHTTP starts serving the HTTP API with its console, and the metrics. It fails only for a faulty configuration; a port that is in use
// is not an error.
func (a *application) serveHTTP() (stop func(), err error) {
	cfg := a.cfg.Config
	version := a.prober.RabbitVersion()
	providers, err := oauthlogin.New(cfg.SignOnProviders(), a.cfg.Log)
	if err != nil {
		return nil, fmt.Errorf("single sign-on: %w", err)
	}
	api := management.New(&webNode{a.access}, management.Config{
		Management: cfg.Management, Version: version, ProductVersion: a.cfg.Version, ClusterSize: len(cfg.Peers),
		ConsumerTimeout: cfg.ConsumerTimeout, ConnectionMax: cfg.ConnectionMax, Providers: providers, Sealed: a.n.Sealed,
	}, a.cfg.Log)
	stop = func() {
		a.web.Close()
		api.Close()
	}
	page := console.New(cfg.Management.Path, cfg.Management.Headers, api)
	if err := a.web.Serve("management", cfg.Management.HTTP, page, "HTTP API", [2]string{"http", "https"}); err != nil {
		stop()
		return nil, fmt.Errorf("HTTP API: %w", err)
	}
	about := metrics.NodeInfo{Node: a.cfg.Node, Version: version, ProductVersion: a.cfg.Version}
	names := [2]string{"http/prometheus", "https/prometheus"}
	about.ResponsePool = a.n.Alarms.Pools.HTTP
	exporter := metrics.New(cfg.Prometheus, a.self, about, a.cfg.Log)
	err = a.web.Serve("prometheus", cfg.Prometheus.HTTP, exporter, "Prometheus exporter API over HTTP", names)
	if err != nil {
		stop()
		return nil, fmt.Errorf("metrics: %w", err)
	}
	return stop, nil
}
