package management

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/dataplane/base/network/connlimit"
	"warren/metadata/base/bounds"
	"warren/metadata/base/clock"
)

// Limits of requests; see docs/reference/limits.md.
const (
	requestTimeout = time.Minute
	// clientIdleTimeout is how long a client may stall while it sends its body or reads the response.
	clientIdleTimeout = 20 * time.Second

	requestsAtOnce     = 64
	requestsPerUser    = 8
	requestsGuaranteed = 2 // concurrent requests for each user, regardless of other users

	// smallBody is the size up to which a body is read without reserving memory. The connection limit bounds the total.
	smallBody = 32 << 10
	// writeChunk is the part of an answer that a client must read within clientIdleTimeout.
	writeChunk = 64 << 10

	mostColumns   = 256      // names in ?columns=, nested ones included
	longestReason = 16 << 10 // bytes; reasons quote what the client sent
)

// admission limits the resources that HTTP requests use at once, and shares them fairly among users. A request that exceeds its user's
// share waits for its turn.
type admission struct {
	running connlimit.Shares // running requests, until their responses are sent
	memory  connlimit.Shares // bytes of large bodies
	imports connlimit.Shares // imports of definitions; each may use memory up to the watermark
	fetches connlimit.Shares // responses with more message bytes than bounds.MaxDocument
	live    connlimit.Shares // streaming responses (server-sent events)
	signOns connlimit.Shares // steps of single sign-ons, by resource server instead of by user
}

func newAdmission(maxBody int64) *admission {
	perUser := max(maxBody, bounds.MaxDocument)
	return &admission{
		running: connlimit.Shares{Total: requestsAtOnce, PerUser: requestsPerUser, Guaranteed: requestsGuaranteed},
		memory:  connlimit.Shares{Total: 2 * perUser, PerUser: perUser},
		imports: connlimit.Shares{Total: 1, PerUser: 1},
		fetches: connlimit.Shares{Total: 2, PerUser: 1},
		signOns: connlimit.Shares{Total: requestsAtOnce, PerUser: requestsPerUser, Guaranteed: requestsGuaranteed},
		live:    connlimit.Shares{Total: maxStreams, PerUser: maxStreams, Guaranteed: requestsGuaranteed},
	}
}

// heldShares are the release functions of the resource shares that a request holds.
type heldShares []func()

func (h *heldShares) release() {
	for _, release := range *h {
		release()
	}
	*h = nil
}

// admit reads the request's body, and then waits for a slot among the running requests. In this order, a client that sends slowly holds no
// slot.
func (r *request) admit(w http.ResponseWriter, e *endpoint) error {
	if err := checkQuery(r.URL.Query()); err != nil {
		return err
	}
	if !r.onlyReads() {
		if err := r.readBody(w, r.api.bodyLimit(e)); err != nil {
			return err
		}
	}
	// All requests without a login share one user's slots. A sign-on step waits for its provider and could starve the health checks, so
	// signOnStep takes a slot of that provider instead.
	if strings.HasPrefix(e.path, signOnPath) {
		return nil
	}
	return r.take(&r.api.admission.running, 1)
}

// take waits for the user's share of a resource, and holds it until the answer is sent.
func (r *request) take(from *connlimit.Shares, amount int64) error {
	return r.acquireShareFor(r.user.Name, from, amount)
}

// acquireShareFor is like take, but charges the share to holder instead of the request's user.
func (r *request) acquireShareFor(holder string, from *connlimit.Shares, amount int64) error {
	release, err := from.Take(r.Context(), holder, amount)
	if err != nil {
		return &fault{status: http.StatusServiceUnavailable, kind: "timeout",
			reason: "the request did not get its turn in time; send fewer or smaller requests at once"}
	}
	*r.held = append(*r.held, release)
	return r.reauthorise() // the user's rights may have changed during the wait
}

// checkQuery refuses a query whose columns, sort key or name filter exceed their size limits.
func checkQuery(q url.Values) error {
	for _, key := range []string{"columns", "sort"} {
		if text := q.Get(key); strings.Count(text, ",")+strings.Count(text, ".") >= mostColumns {
			return badRequest("%v", &bounds.Error{What: key, Unit: "names", Limit: mostColumns})
		}
	}
	if err := bounds.CheckLength("the filter", q.Get("name"), bounds.Name); err != nil {
		return badRequest("%v", err)
	}
	return nil
}

// admitImport waits until no other import runs, and refuses a file that is too large for the node's memory.
func (r *request) admitImport(text []byte) error {
	if err := r.take(&r.api.admission.imports, 1); err != nil {
		return err
	}
	if definitions.CheckSize(text, definitions.MinImportMemory) == nil { // a file that suits even the least memory needs no question to the node
		return nil
	}
	status, err := admin.Status.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return err
	}
	if err := definitions.CheckSize(text, status.MemoryLimit); err != nil {
		return badRequest("%v", err)
	}
	return nil
}

// bodyLimit returns the largest body that an endpoint accepts. Only published messages and definitions files may exceed the limit for a
// single object.
func (a *API) bodyLimit(e *endpoint) int64 {
	if e.path == "all-configuration" || e.path == applyPath || strings.HasPrefix(e.path, "definitions") || strings.HasSuffix(e.path, "/publish") {
		return a.cfg.MaxBody
	}
	return min(a.cfg.MaxBody, bounds.MaxDocument)
}

// readBody reads the body that comes with a PUT, POST or DELETE.
func (r *request) readBody(w http.ResponseWriter, most int64) error {
	if r.ContentLength > most {
		return r.tooLarge(w, most)
	}
	deadline, _ := r.Context().Deadline()
	control := http.NewResponseController(w)
	from := deadlineReader{http.MaxBytesReader(w, r.Body, most), r, control, deadline}
	var text bytes.Buffer
	_, err := io.CopyN(&text, from, smallBody+1)
	if err == nil {
		size := r.ContentLength
		if size < 0 { // chunked
			size = most
		}
		if err := r.take(&r.api.admission.memory, size); err != nil {
			return err
		}
		text.Grow(int(max(r.ContentLength-smallBody, 0)) + bytes.MinRead)
		_, err = text.ReadFrom(from)
	}
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return r.tooLarge(w, most)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &fault{status: http.StatusRequestTimeout, kind: "timeout",
			reason: fmt.Sprintf("the body must arrive within %s, without a pause of %s", clock.Words(requestTimeout), clock.Words(clientIdleTimeout))}
	case err != nil && !errors.Is(err, io.EOF):
		return badRequest("the request could not be read: %v", err)
	}
	// Clear the deadline. The server keeps reading to detect a disconnect, and a timeout of that read would cancel the request.
	_ = control.SetReadDeadline(time.Time{})
	r.raw = text.Bytes()
	return nil
}

// tooLarge refuses an oversized body. It first discards the client's data for a moment, because many clients read the response only after
// sending everything, and would otherwise report a reset connection.
func (r *request) tooLarge(w http.ResponseWriter, most int64) error {
	// A client that sent Expect waits for the response before it sends its body. AllowEviction lets a new connection take this one's slot
	// meanwhile.
	if r.Header.Get("Expect") == "" {
		defer connlimit.AllowEviction(r.Context())()
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Second))
		_, _ = io.Copy(io.Discard, r.Body) // the response is the same after an error
	}
	cure := "management.http.max_body_size sets the limit"
	if most < r.api.cfg.MaxBody {
		cure = "only messages and definitions may be larger"
	}
	return &fault{status: http.StatusRequestEntityTooLarge, kind: "bad_request",
		reason: fmt.Sprintf("the request has more than %d bytes; %s", most, cure)}
}

// deadlineReader reads a request's body. Each read must return within clientIdleTimeout. While it waits, the connection counts as idle, and
// may lose its slot under the connection limit.
type deadlineReader struct {
	body     io.Reader
	request  *request
	control  *http.ResponseController
	deadline time.Time // of the whole request
}

// Read implements io.Reader.
func (d deadlineReader) Read(b []byte) (int, error) {
	defer connlimit.AllowEviction(d.request.Context())()
	_ = d.control.SetReadDeadline(time.Now().Add(min(clientIdleTimeout, time.Until(d.deadline)))) // not every writer has deadlines
	return d.body.Read(b)
}

// deadlineWriter sends an answer. The client must read each writeChunk within clientIdleTimeout.
type deadlineWriter struct{ w http.ResponseWriter }

// Write implements io.Writer.
func (d deadlineWriter) Write(b []byte) (written int, err error) {
	control := http.NewResponseController(d.w)
	for written < len(b) && err == nil {
		_ = control.SetWriteDeadline(time.Now().Add(clientIdleTimeout)) // not every writer has deadlines
		var n int
		n, err = d.w.Write(b[written:min(written+writeChunk, len(b))])
		written += n
	}
	return written, err
}
