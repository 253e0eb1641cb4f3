// Package httplisten runs a node's HTTP listeners, with their TLS and their limits. The caller supplies the handlers.
package httplisten

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"warren/ctl/server/launch"
	"warren/dataplane/base/info"
	"warren/dataplane/base/network/connlimit"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
	"warren/metadata/base/retry"
)

// Limits of the HTTP listeners.
const (
	webConnections   = 1000 // open connections of each listener
	webHeaderTimeout = 10 * time.Second
	webReadTimeout   = 10 * time.Minute // for a request with its body
	webIdleTimeout   = 2 * time.Minute
	webHeaderBytes   = 64 << 10
	webRetry         = 5 * time.Second // pause after a failure to listen
)

// Server keeps a node's HTTP listeners open. If a port is in use, the node runs on, and the Server keeps trying to open it.
type Server struct {
	cfg    launch.Config
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex
	listeners []info.Listener             // the open listeners
	failed    map[info.Listener]error     // the listeners that cannot be opened
	files     map[string]*clienttls.Files // by protocol
}

// New returns a Server without listeners.
func New(cfg launch.Config) *Server {
	w := &Server{cfg: cfg, failed: map[info.Listener]error{}, files: map[string]*clienttls.Files{}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// Close closes all listeners and connections, and waits for the listeners' goroutines.
func (w *Server) Close() {
	w.cancel()
	w.wg.Wait()
}

// Listeners returns the listeners that are open.
func (w *Server) Listeners() []info.Listener {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]info.Listener(nil), w.listeners...)
}

// FilesOf returns the certificates of a listener with TLS; nil if there is none.
func (w *Server) FilesOf(protocol string) *clienttls.Files {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.files[protocol]
}

// httpsFiles reads the certificates of an HTTP server. It returns nil if the server has no listener with TLS.
func httpsFiles(cfg *config.Config, group string, h config.HTTP, log *slog.Logger) (*clienttls.Files, error) {
	if !h.SSL.On() {
		return nil, nil
	}
	return clienttls.OpenGroup(group+".ssl", h.TLS, cfg.ClientTLS, log)
}

// CheckFiles reads the certificates of the HTTP API and the metrics as a start does.
func CheckFiles(cfg *config.Config, log *slog.Logger) error {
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

// Serve serves handler on the listeners that h configures, until Close. group is the prefix of their configuration keys, and names holds
// the protocol's names without and with TLS.
func (w *Server) Serve(group string, h config.HTTP, handler http.Handler, purpose string, names [2]string) error {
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
		if !l.On() {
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
		// Serve waits for the first attempt, so that a node which says that it is ready has its ports open.
		tried := make(chan struct{})
		w.wg.Go(func() { w.keepServing(l, options, handler, about, sync.OnceFunc(func() { close(tried) })) })
		<-tried
	}
	return nil
}

// keepServing opens a listener and serves on it until Close. It retries after a failure, and logs only the first failure in a row. It calls
// tried after each attempt.
func (w *Server) keepServing(l config.Listener, secure *tls.Config, handler http.Handler, about info.Listener, tried func()) {
	defer tried()
	log := w.cfg.Log.With("address", l.Address(), "protocol", about.Protocol)
	for failed := false; w.ctx.Err() == nil; {
		ln, err := w.cfg.Machine.Listen(w.ctx, net.ListenConfig{}, "tcp", l.Address())
		if err == nil {
			log.Info("serving HTTP")
			w.setOpen(about, true)
			tried()
			err = w.serveOn(ln, secure, handler)
			w.setOpen(about, false)
			failed = false
		}
		if w.ctx.Err() == nil && !failed {
			log.Warn("HTTP listener failed; trying again", "error", err)
			w.setFailed(about, err)
			failed = true
		}
		tried()
		retry.Sleep(w.ctx, webRetry)
	}
}

func (w *Server) serveOn(ln net.Listener, secure *tls.Config, handler http.Handler) error {
	ln = &limitedListener{Listener: ln, ctx: w.ctx, places: connlimit.New(connlimit.CapToFileLimit(webConnections))}
	if secure != nil {
		ln = tls.NewListener(ln, secure)
	}
	server := &http.Server{
		Handler: protectFromEviction(handler), ConnContext: withPlace,
		ReadHeaderTimeout: webHeaderTimeout, ReadTimeout: webReadTimeout, IdleTimeout: webIdleTimeout,
		MaxHeaderBytes: webHeaderBytes,
		ErrorLog:       log.New(serverErrors{w.cfg.Log}, "", 0),
		BaseContext:    func(net.Listener) context.Context { return w.ctx },
	}
	stop := context.AfterFunc(w.ctx, func() { _ = server.Close() })
	defer stop()
	return server.Serve(ln)
}

func (w *Server) setFailed(l info.Listener, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failed[l] = err
}

// ClosedPorts returns, for each listener that cannot be opened, a text with its port and the reason.
func (w *Server) ClosedPorts() (reasons []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for l, err := range w.failed {
		reasons = append(reasons, fmt.Sprintf("open port %d (%s): %v", l.Port, l.Protocol, err))
	}
	slices.Sort(reasons)
	return reasons
}

func (w *Server) setOpen(l info.Listener, open bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if open {
		delete(w.failed, l)
		w.listeners = append(w.listeners, l)
		return
	}
	w.listeners = slices.DeleteFunc(w.listeners, func(other info.Listener) bool { return other == l })
}
