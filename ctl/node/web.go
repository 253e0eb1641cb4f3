package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/console"
	"warren/ctl/history"
	"warren/ctl/launch"
	"warren/ctl/management"
	"warren/ctl/metrics"
	"warren/ctl/past"
	"warren/ctl/series"
	"warren/ctl/signon"
	"warren/dataplane/amqp/outbound"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/machine"
	"warren/dataplane/broker/rights"
	"warren/dataplane/door"
	"warren/dataplane/info"
	"warren/dataplane/memory"
	"warren/dataplane/places"
	"warren/dataplane/stall"
	"warren/retry"
)

// Limits of what is served over HTTP.
const (
	webConnections   = 1000 // at once, of each listener
	webHeaderTimeout = 10 * time.Second
	webReadTimeout   = 10 * time.Minute // for a request with its body
	webIdleTimeout   = 2 * time.Minute
	webHeaderBytes   = 64 << 10
	webRetry         = 5 * time.Second // after an address could not be had
)

// web is what a node serves over HTTP. A port that is in use keeps nothing else from working: it is tried again.
type web struct {
	// definitions is kept here because a web lasts as long as its node, and an adapter does not.
	definitions verdicts

	cfg    launch.Config
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	past         *past.Past // what charts and the history are drawn from
	clientSeries *series.Store
	tally        *history.Tally // since began
	began        time.Time
	disk         diskWatch

	failures failures // of logins, to the API and to the metrics

	mu        sync.Mutex
	listeners []info.Listener             // that are open
	failed    map[info.Listener]error     // that cannot be opened
	files     map[string]*clienttls.Files // by protocol

	startFiles stall.Guard // see comebackFaults
}

func newWeb(cfg launch.Config) *web {
	w := &web{cfg: cfg, tally: history.NewTally(), began: time.Now(), failed: map[info.Listener]error{}}
	w.past = past.New(cfg.Node, w.began, seriesKinds())
	w.clientSeries = series.New(series.PartID{Node: cfg.Node, Began: w.began.UnixMilli()}, nil, clientSeriesBytes)
	w.files = map[string]*clienttls.Files{}
	w.failures = newFailures()
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// close closes all listeners and connections, and waits for the requests that run.
func (w *web) close() {
	w.cancel()
	w.wg.Wait()
	w.definitions.close()
}

// open returns the listeners that are open.
func (w *web) open() []info.Listener {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]info.Listener(nil), w.listeners...)
}

// filesOf returns the certificates of a listener with TLS; nil if there is none.
func (w *web) filesOf(protocol string) *clienttls.Files {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.files[protocol]
}

// httpsFiles reads the certificates of an HTTP server; nil: it has no listener with TLS.
func httpsFiles(cfg *config.Config, group string, h config.HTTP, log *slog.Logger) (*clienttls.Files, error) {
	if h.SSL.Port == 0 {
		return nil, nil
	}
	return clienttls.OpenGroup(group+".ssl", h.TLS, cfg.ClientTLS, log)
}

// checkHTTPS reads the certificates of the HTTP API and the metrics as a start does.
func checkHTTPS(cfg *config.Config, log *slog.Logger) error {
	_, ofAPI := httpsFiles(cfg, "management", cfg.Management.HTTP, log)
	_, ofMetrics := httpsFiles(cfg, "prometheus", cfg.Prometheus.HTTP, log)
	return errors.Join(ofAPI, ofMetrics)
}

// withCertificateCheck checks a client's certificate at each request. Each request is a login, and a connection that is
// kept alive would otherwise outlast the certificate's revocation.
func withCertificateCheck(secure *tls.Config, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
			now, err := secure.GetConfigForClient(nil)
			if err == nil && now.VerifyConnection != nil {
				err = now.VerifyConnection(*r.TLS)
			}
			if err != nil {
				w.Header().Set("Connection", "close")
				http.Error(w, err.Error(), http.StatusForbidden)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// serve serves handler on the configured listeners until close. names are those of the protocol without and with TLS.
func (w *web) serve(group string, h config.HTTP, handler http.Handler, purpose string, names [2]string) error {
	files, err := httpsFiles(w.cfg.Config, group, h, w.cfg.Log)
	if err != nil {
		return err
	}
	var secure *tls.Config
	if files != nil {
		secure = files.ServerConfig()
		w.mu.Lock()
		w.files[names[1]] = files
		w.mu.Unlock()
	}
	handler = withCertificateCheck(secure, handler)
	for i, l := range []config.Listener{h.TCP, h.SSL} {
		if l.Port == 0 {
			continue
		}
		about := info.Listener{Node: w.cfg.Node, Interface: l.Host, Port: l.Port, Protocol: names[i], Purpose: purpose}
		if about.Interface == "" {
			about.Interface = "[::]"
		}
		options := secure
		if i == 0 {
			options = nil
		}
		w.wg.Go(func() { w.keepServing(l, options, handler, about) })
	}
	return nil
}

func (w *web) keepServing(l config.Listener, secure *tls.Config, handler http.Handler, about info.Listener) {
	log := w.cfg.Log.With("address", l.Address(), "protocol", about.Protocol)
	for failed := false; w.ctx.Err() == nil; {
		ln, err := w.cfg.Machine.Listen(w.ctx, net.ListenConfig{}, "tcp", l.Address())
		if err == nil {
			log.Info("serving HTTP")
			w.setOpen(about, true)
			err = w.serveOn(ln, secure, handler)
			w.setOpen(about, false)
			failed = false
		}
		if w.ctx.Err() == nil && !failed {
			log.Warn("HTTP listener failed; trying again", "error", err)
			w.setFailed(about, err)
			failed = true
		}
		retry.Sleep(w.ctx, webRetry)
	}
}

func (w *web) serveOn(ln net.Listener, secure *tls.Config, handler http.Handler) error {
	ln = &limitedListener{Listener: ln, ctx: w.ctx, places: places.New(places.Afford(webConnections))}
	if secure != nil {
		ln = tls.NewListener(ln, secure)
	}
	server := &http.Server{
		Handler: keepingPlace(handler), ConnContext: withPlace,
		ReadHeaderTimeout: webHeaderTimeout, ReadTimeout: webReadTimeout, IdleTimeout: webIdleTimeout, MaxHeaderBytes: webHeaderBytes,
		ErrorLog: slog.NewLogLogger(w.cfg.Log.Handler(), slog.LevelDebug), BaseContext: func(net.Listener) context.Context { return w.ctx },
	}
	stop := context.AfterFunc(w.ctx, func() { _ = server.Close() })
	defer stop()
	return server.Serve(ln)
}

func (w *web) setFailed(l info.Listener, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failed[l] = err
}

// closedPorts says of each listener that cannot be opened why.
func (w *web) closedPorts() (reasons []string) {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for l, err := range w.failed {
		reasons = append(reasons, fmt.Sprintf("open port %d (%s): %v", l.Port, l.Protocol, err))
	}
	slices.Sort(reasons)
	return reasons
}

func (w *web) setOpen(l info.Listener, open bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if open {
		delete(w.failed, l)
		w.listeners = append(w.listeners, l)
		return
	}
	for i := range w.listeners {
		if w.listeners[i] == l {
			w.listeners = append(w.listeners[:i], w.listeners[i+1:]...)
			return
		}
	}
}

// webNode is a node as the HTTP API sees it.
type webNode struct {
	a    *adapter
	self admin.Node
}

var _ management.Node = (*webNode)(nil)

// Name implements management.Node.
func (n *webNode) Name() string { return n.a.cfg.Node }

// Self implements management.Node.
func (n *webNode) Self() admin.Node { return n.self }

// Peer implements management.Node.
func (n *webNode) Peer(name string) admin.Node { return n.a.peer(name) }

// RefreshRights implements management.Node.
func (n *webNode) RefreshRights(ctx context.Context) error {
	if err := n.a.caughtUp(); err != nil {
		return err
	}
	if err := n.a.n.RefreshRights(ctx); err != nil {
		return admin.Errorf(admin.CodeUnavailable, "node %s has no majority or no leader at present, so it cannot check "+
			"the user's rights; try again, or ask another node", n.a.cfg.Node)
	}
	return nil
}

// LogIn implements management.Node.
func (n *webNode) LogIn(ctx context.Context, l admin.Login) (*rights.Principal, error) {
	if err := n.a.caughtUp(); err != nil {
		return nil, err
	}
	return n.a.principal(ctx, l)
}

// Budget implements management.Node.
func (n *webNode) Budget() *outbound.Budget { return n.a.n.Dialer().Budget }

// Answers implements management.Node.
func (n *webNode) Answers() *memory.Pool { return n.a.n.Alarms.Pools.HTTP }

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

// serveWeb serves the HTTP API with its console, and the metrics of a running node. The error is one of the configuration; a port that is in use is none.
func serveWeb(a *adapter) (stop func(), err error) {
	cfg := a.cfg.Config
	version := a.rabbitVersion()
	providers, err := signon.New(cfg.SignOnProviders(), a.cfg.Log)
	if err != nil {
		return nil, fmt.Errorf("single sign-on: %w", err)
	}
	api := management.New(&webNode{a, a.node()}, management.Config{
		Management: cfg.Management, Version: version, ProductVersion: a.cfg.Version, ClusterSize: len(cfg.Peers), ConsumerTimeout: cfg.ConsumerTimeout,
		ConnectionMax: cfg.ConnectionMax, Providers: providers,
	}, a.cfg.Log)
	stop = func() {
		a.web.close()
		api.Close()
	}
	page := console.New(cfg.Management.Path, cfg.Management.Headers, api)
	if err := a.web.serve("management", cfg.Management.HTTP, page, "HTTP API", [2]string{"http", "https"}); err != nil {
		stop()
		return nil, fmt.Errorf("HTTP API: %w", err)
	}
	about := metrics.About{Node: a.cfg.Node, Version: version, ProductVersion: a.cfg.Version}
	names := [2]string{"http/prometheus", "https/prometheus"}
	about.Answers = a.n.Alarms.Pools.HTTP
	exporter := metrics.New(cfg.Prometheus, a.node(), about, a.cfg.Log)
	if err := a.web.serve("prometheus", cfg.Prometheus.HTTP, exporter, "Prometheus exporter API over HTTP", names); err != nil {
		stop()
		return nil, fmt.Errorf("metrics: %w", err)
	}
	a.web.wg.Go(a.recordSeries)
	a.web.wg.Go(a.followEvents)
	a.web.wg.Go(a.followConditions)
	var own []string
	if machine.IsReal(a.cfg.Machine) {
		own = append([]string{a.cfg.DataDir}, a.cfg.LogFiles...)
	}
	a.web.wg.Go(func() { a.web.disk.run(a.web.ctx, a.n.Alarms, own) })
	a.web.wg.Go(func() { followExpiries(a.web.ctx, a.process, a.web.past.Events) })
	a.web.wg.Go(a.fetchPast)
	a.web.wg.Go(a.storePast)
	return stop, nil
}
