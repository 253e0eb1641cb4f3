package metrics

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/memory"
	"warren/dataplane/base/network/connlimit"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/config"
)

// Limits of requests.
const (
	requestTimeout     = 30 * time.Second
	requestsAtOnce     = 8
	requestsGuaranteed = 2 // for each client address, however many requests other addresses make
)

// NodeInfo describes the node whose metrics are served.
type NodeInfo struct {
	Node           string
	Version        string // of RabbitMQ, as clients are told
	ProductVersion string
	// ResponsePool is the node's memory pool for large responses. It may be nil.
	ResponsePool *memory.Pool
}

type handler struct {
	cfg     config.Prometheus
	node    admin.Node
	about   NodeInfo
	log     *slog.Logger
	running *connlimit.Shares
}

// New returns the HTTP handler for a node's metrics. The configured path serves sums, its subpath /per-object serves a series for each
// object, and /detailed serves the families that the request names.
func New(cfg config.Prometheus, node admin.Node, about NodeInfo, log *slog.Logger) http.Handler {
	h := &handler{cfg: cfg, node: node, about: about, log: log}
	h.running = &connlimit.Shares{Total: requestsAtOnce, PerUser: requestsAtOnce, Guaranteed: requestsGuaranteed}
	mux := http.NewServeMux()
	base := cfg.Path
	if base == "" {
		base = "/{$}"
	}
	mux.HandleFunc("GET "+base, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, selection{perObject: cfg.PerObject}) })
	mux.HandleFunc("GET "+cfg.Path+"/per-object", func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, selection{perObject: true}) })
	mux.HandleFunc("GET "+cfg.Path+"/detailed", func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		h.serve(w, r, selection{perObject: true, detailed: true, families: q["family"], vhosts: q["vhost"]})
	})
	return mux
}

// serve answers one scrape: it authenticates the client, limits concurrent requests, and collects and writes the metrics.
func (h *handler) serve(w http.ResponseWriter, r *http.Request, s selection) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	if h.cfg.Authentication && !h.mayRead(ctx, r) {
		w.Header().Set("WWW-Authenticate", `Basic realm="RabbitMQ Prometheus"`)
		http.Error(w, "a user with the tag monitoring is needed", http.StatusUnauthorized)
		return
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // all addresses without a port count as one client
	release, ok := h.running.TryTake(host, 1)
	if !ok {
		http.Error(w, "too many requests at once", http.StatusServiceUnavailable)
		return
	}
	defer release()
	c := &collector{selection: s, ctx: ctx, node: h.node, about: h.about, found: families{}}
	c.listing = memory.Listing{Pool: h.about.ResponsePool, Requester: "metrics"}
	defer c.listing.Release()
	if err := c.collect(); err != nil {
		h.log.Warn("could not collect metrics", "error", err)
		http.Error(w, "the metrics cannot be collected: "+err.Error(), http.StatusInternalServerError)
		return
	}
	// The deadline keeps a client that does not read from occupying a slot for ever. The error is ignored because not every writer supports
	// deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(requestTimeout))
	if err := c.answer(w, r); err != nil {
		h.log.Debug("could not send metrics", "error", err)
	}
}

// mayRead says whether the request has the credentials of a user with monitoring rights.
func (h *handler) mayRead(ctx context.Context, r *http.Request) bool {
	name, password, ok := r.BasicAuth()
	if !ok {
		return false
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return false
	}
	user, err := admin.LogIn.Ask(ctx, h.node, admin.Login{Name: name, Password: password, Address: host})
	return err == nil && rights.Monitoring.GrantedBy(user.Tags)
}
