package management

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	pools "warren/dataplane/base/memory"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/state"
)

// Node is the node that the API belongs to.
type Node interface {
	// Name returns the node's full name.
	Name() string
	// Self answers requests about this node and the cluster.
	Self() admin.Node
	// Peer answers requests about another node. They fail with CodeUnreachable while it is down.
	Peer(name string) admin.Node
	// RefreshRights waits until the node's metadata include every revocation of rights so far. It may fail with admin.CodeUnavailable.
	RefreshRights(context.Context) error
	// LogIn checks credentials. It fails with admin.CodeDenied if they are refused.
	LogIn(ctx context.Context, l admin.Login) (*rights.Principal, error)
	// Dial opens an AMQP connection to this node for a user who has logged in. The client offers the mechanism EXTERNAL.
	Dial(user door.User) (net.Conn, error)
	// CarryOut calls do, which has the effect of cmd on the metadata, if the admin.Review in the context admits the command's effects.
	CarryOut(ctx context.Context, cmd state.Command, do func() error) error
	// Follow lists a long-lived request among the node's connections until done is called. end is called if an operator closes that
	// connection.
	Follow(about info.Connection, user door.User, end func(reason string)) (done func())
	// Budget is the memory budget that the API's AMQP connections, such as traces, share with the node's shovels and federation links.
	Budget() *amqpclient.Budget
	// ResponsePool is the memory pool for large responses.
	ResponsePool() *pools.Pool
}

const (
	compressFrom    = 1 << 10 // smallest response, in bytes, that is compressed
	contentTypeJSON = "application/json"
)

// API serves the HTTP API of one node. It is an http.Handler.
type API struct {
	node   Node
	cfg    Config
	log    *slog.Logger
	router *router

	admission *admission
	// lastLeaderTimeout is when a read-only request last timed out waiting for the metadata leader; see refreshRights.
	lastLeaderTimeout atomic.Pointer[time.Time]

	ctx        context.Context // for work that continues after its response
	cancel     context.CancelFunc
	background sync.WaitGroup
}

// New returns the API of a node.
func New(node Node, cfg Config, log *slog.Logger) *API {
	a := &API{node: node, cfg: cfg, log: log, admission: newAdmission(cfg.MaxBody)}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.router = newRouter(a.endpoints())
	return a
}

// Close cancels the background work that requests have started, and waits for it.
func (a *API) Close() {
	a.cancel()
	a.background.Wait()
}

// inBackground runs f, which the request does not wait for.
func (a *API) inBackground(f func(context.Context)) {
	a.background.Go(func() {
		ctx, cancel := context.WithTimeout(a.ctx, admin.MaxTimeout)
		defer cancel()
		f(ctx)
	})
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, ok := strings.CutPrefix(r.URL.EscapedPath(), a.cfg.Path)
	if !ok {
		a.answer(w, r, notFound())
		return
	}
	a.setCORSHeaders(w, r)
	switch path {
	case "/api", "/api/":
		http.Redirect(w, r, a.cfg.Path+"/api/index.html", http.StatusMovedPermanently)
		return
	case "/api/index.html":
		a.serveIndex(w)
		return
	}
	if a.serveCLI(w, r, path) || a.serveProviderLogin(w, r, path) {
		return
	}
	path, ok = strings.CutPrefix(path, "/api/")
	if !ok {
		a.answer(w, r, notFound())
		return
	}
	var held heldShares
	defer held.release()
	result := a.serve(w, r, path, &held)
	// A stream may last indefinitely, so it must not keep its slot among the running requests.
	if _, goesOn := result.(streamingResult); goesOn {
		held.release()
	}
	a.answer(w, r, result)
}

// serve runs a request and returns its result, which may be an error, for answer to write. The caller releases the resource shares in held.
func (a *API) serve(w http.ResponseWriter, r *http.Request, path string, held *heldShares) any {
	e, values := a.router.find(path)
	if e == nil {
		return notFound()
	}
	if r.Method == http.MethodOptions {
		w.Header().Set("Allow", e.allow())
		return status(http.StatusOK)
	}
	m := e.method(r.Method)
	if m == nil {
		w.Header().Set("Allow", e.allow())
		return status(http.StatusMethodNotAllowed)
	}
	if err := a.checkOrigin(r, e); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeLimit(e))
	defer cancel()
	req := &request{Request: r.WithContext(ctx), api: a, path: values, held: held, right: m.right}
	if m.right.tag() != noLogin { // the method requires a login
		if err := req.logIn(w); err != nil {
			return err
		}
	}
	// A refused change is recorded in the audit log; a refused read is not.
	if err := req.authorise(m); err != nil && m.verb != http.MethodGet {
		return req.audit(m.verb+" "+e.path, err)
	} else if err != nil {
		return err
	}
	if err := a.checkSeal(e, m); err != nil { // a sealed cluster refuses changes
		return err
	}
	if !acceptable(r.Header.Get("Accept")) {
		return status(http.StatusNotAcceptable)
	}
	if err := req.admit(w, e); err != nil { // reads the body, and waits for a slot among the running requests
		return err
	}
	if m.right.tag() != noLogin {
		req.setStalenessHeaders(w)
	}
	if m.verb == http.MethodGet {
		req.applyBriefColumns(e.path) // turns ?disable_stats into ?columns=
	}
	result, err := req.runReviewed(w, m)
	if err != nil {
		return err
	}
	if stream, ok := result.(streamingResult); ok {
		return supervisedStream{req, stream}
	}
	if list, ok := result.(possiblyIncomplete); ok && list.incompleteReason() != "" {
		w.Header().Set("Warren-Incomplete", list.incompleteReason())
	}
	// A list applies the query's filter, order, page and columns itself. Any other result is only reduced to ?columns=.
	if list, ok := result.(queryShaped); ok {
		result, err = list.answer(ctx, req.URL.Query())
	} else if columns := splitColumns(req.URL.Query().Get("columns")); result != nil && len(columns) > 0 {
		if e.path == "overview" {
			widenMessageStatsColumns(columns)
		}
		result = selectColumns(result, columns)
	}
	if req.brief {
		dropUnset(result)
	}
	if err != nil {
		return err
	}
	return result
}

// acceptable reports whether a client's Accept header allows JSON. It also admits application/bert, which an exporter requests by default
// although it understands JSON, and text/event-stream, which browsers request for streaming responses.
func acceptable(accept string) bool {
	if accept == "" {
		return true
	}
	for part := range strings.SplitSeq(accept, ",") {
		kind, _, _ := strings.Cut(part, ";")
		if slices.Contains([]string{"*/*", "application/*", contentTypeJSON, "application/bert", "text/event-stream"}, strings.TrimSpace(kind)) {
			return true
		}
	}
	return false
}

// status is a handler's result that has only a status code. created is a 201 result with the location of the new object.
type (
	status  int
	created struct{ location string }
)

// changed returns the status of a successful PUT, which depends on whether the object existed.
func changed(existed bool) status {
	if existed {
		return http.StatusNoContent
	}
	return http.StatusCreated
}

// done is the result of a successful change that has nothing to return.
const done = status(http.StatusNoContent)

// answer writes a result: a status, an error, or an object as JSON.
func (a *API) answer(w http.ResponseWriter, r *http.Request, result any) {
	h := w.Header()
	for name, value := range a.cfg.Headers {
		h.Set(name, value)
	}
	switch v := result.(type) {
	case streamingResult:
		if r.Method == http.MethodGet {
			v.serve(a, w, r)
		}
		return
	case created:
		h.Set("Location", v.location)
		result = status(http.StatusCreated)
	}
	code, text := a.render(r, result)
	if text == nil {
		w.WriteHeader(code)
		return
	}
	h.Set("Content-Type", contentTypeJSON)
	h.Set("Cache-Control", "no-cache")
	h.Add("Vary", "accept, accept-encoding, origin")
	a.write(w, r, code, text)
}

// render returns a result's status code and JSON body. text is nil if there is no body.
func (a *API) render(r *http.Request, result any) (code int, text []byte) {
	code = http.StatusOK
	switch v := result.(type) {
	case status:
		return int(v), nil
	case error:
		f := faultOf(v)
		if f.kind == "" {
			return f.status, nil
		}
		code, result = f.status, f.body()
		if code == http.StatusInternalServerError && !errors.Is(r.Context().Err(), context.Canceled) {
			a.log.Error("HTTP request failed", "method", r.Method, "path", r.URL.EscapedPath(), "error", v)
		}
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(result); err != nil {
		a.log.Error("could not encode an HTTP response", "method", r.Method, "path", r.URL.EscapedPath(), "error", err)
		return http.StatusInternalServerError, nil
	}
	return code, b.Bytes()[:b.Len()-1] // without the newline
}

// write sends a body, compressed if the client accepts gzip. It ignores errors, which mean that the client is gone.
func (a *API) write(w http.ResponseWriter, r *http.Request, code int, text []byte) {
	if len(text) >= compressFrom && strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") && r.Method != http.MethodHead {
		w.Header().Set("Content-Encoding", "gzip")
		w.WriteHeader(code)
		z, _ := gzip.NewWriterLevel(deadlineWriter{w}, gzip.BestSpeed) // the level is valid
		_, _ = z.Write(text)
		_ = z.Close()
		return
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(code)
	if r.Method != http.MethodHead {
		_, _ = deadlineWriter{w}.Write(text)
	}
}
