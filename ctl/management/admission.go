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
)

// Limits of requests; see docs/reference/limits.md.
const (
	requestTimeout = time.Minute
	// clientIdleTimeout is how long a client may send nothing of its body, or read nothing of its answer.
	clientIdleTimeout = 20 * time.Second

	requestsAtOnce     = 64
	requestsPerUser    = 8
	requestsGuaranteed = 2 // for each user, whatever the others do

	// smallBody is the size up to which a body is read without asking: the limit on connections bounds the sum.
	smallBody = 32 << 10
	// writeChunk is the part of an answer that a client must read within clientIdleTimeout.
	writeChunk = 64 << 10

	mostColumns   = 256      // names in ?columns=, nested ones included
	longestReason = 16 << 10 // bytes; reasons quote what the client sent
)

// admission shares a node's capacity for requests among users.
type admission struct {
	running connlimit.Shares // requests, until their answers are sent
	memory  connlimit.Shares // bytes of large bodies
	imports connlimit.Shares // of definitions; each may take as much memory as the watermark
	fetches connlimit.Shares // of more messages than bounds.Document
	live    connlimit.Shares // clients that follow live answers
	signOns connlimit.Shares // steps of single sign-ons, by resource server instead of by user
}

func newAdmission(maxBody int64) *admission {
	perUser := max(maxBody, bounds.Document)
	return &admission{
		running: connlimit.Shares{Total: requestsAtOnce, PerUser: requestsPerUser, Guaranteed: requestsGuaranteed},
		memory:  connlimit.Shares{Total: 2 * perUser, PerUser: perUser},
		imports: connlimit.Shares{Total: 1, PerUser: 1},
		fetches: connlimit.Shares{Total: 2, PerUser: 1},
		signOns: connlimit.Shares{Total: requestsAtOnce, PerUser: requestsPerUser, Guaranteed: requestsGuaranteed},
		live:    connlimit.Shares{Total: livePages, PerUser: livePages, Guaranteed: requestsGuaranteed},
	}
}

// holdings are the shares that a request has taken.
type holdings []func()

func (h *holdings) release() {
	for _, release := range *h {
		release()
	}
	*h = nil
}

// admit reads the request's body, and then waits for its turn. The order matters: a client that is slow to send holds no turn.
func (r *request) admit(w http.ResponseWriter, e *endpoint) error {
	if err := checkQuery(r.URL.Query()); err != nil {
		return err
	}
	if !r.onlyReads() {
		if err := r.readBody(w, r.api.bodyLimit(e)); err != nil {
			return err
		}
	}
	// All requests without a login share one user's turns. A step of a sign-on waits for its provider, and would keep the health checks
	// from theirs, so signOnStep takes a turn of that provider instead.
	if strings.HasPrefix(e.path, signOnPath) {
		return nil
	}
	return r.take(&r.api.admission.running, 1)
}

// take waits for the user's share of a resource, and holds it until the answer is sent.
func (r *request) take(from *connlimit.Shares, amount int64) error {
	return r.takeFor(r.user.Name, from, amount)
}

// takeFor is take for the share of another holder than the request's user.
func (r *request) takeFor(holder string, from *connlimit.Shares, amount int64) error {
	release, err := from.Take(r.Context(), holder, amount)
	if err != nil {
		return &fault{status: http.StatusServiceUnavailable, kind: "timeout",
			reason: "the request did not get its turn in time; send fewer or smaller requests at once"}
	}
	*r.held = append(*r.held, release)
	return r.reauthorise()
}

func checkQuery(q url.Values) error {
	for _, key := range []string{"columns", "sort"} {
		if text := q.Get(key); strings.Count(text, ",")+strings.Count(text, ".") >= mostColumns {
			return badRequest("%v", &bounds.Error{What: key, Unit: "names", Limit: mostColumns})
		}
	}
	if err := bounds.Bytes("the filter", q.Get("name"), bounds.Name); err != nil {
		return badRequest("%v", err)
	}
	return nil
}

// admitImport waits until no other import runs, and refuses a file that is too large for the node's memory.
func (r *request) admitImport(text []byte) error {
	if err := r.take(&r.api.admission.imports, 1); err != nil {
		return err
	}
	if definitions.CheckSize(text, definitions.LeastMemory) == nil {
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

// bodyLimit is the largest body that an endpoint takes. Only messages and files of definitions are larger than one object.
func (a *API) bodyLimit(e *endpoint) int64 {
	if e.path == "all-configuration" || strings.HasPrefix(e.path, "definitions") || strings.HasSuffix(e.path, "/publish") {
		return a.cfg.MaxBody
	}
	return min(a.cfg.MaxBody, bounds.Document)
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
			reason: fmt.Sprintf("the body must arrive within %v, without a pause of %v", requestTimeout, clientIdleTimeout)}
	case err != nil && !errors.Is(err, io.EOF):
		return badRequest("the request could not be read: %v", err)
	}
	// The server goes on reading, to see whether the client leaves. A deadline would end the request.
	_ = control.SetReadDeadline(time.Time{})
	r.raw = text.Bytes()
	return nil
}

// tooLarge refuses a body. It discards what the client is still sending for a moment: many clients read no answer before they have sent
// everything, and would report a reset connection instead.
func (r *request) tooLarge(w http.ResponseWriter, most int64) error {
	if r.Header.Get("Expect") == "" {
		defer connlimit.Lend(r.Context())()
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Second))
		_, _ = io.Copy(io.Discard, r.Body) // the answer is the same in any case
	}
	cure := "management.http.max_body_size sets the limit"
	if most < r.api.cfg.MaxBody {
		cure = "only messages and definitions may be larger"
	}
	return &fault{status: http.StatusRequestEntityTooLarge, kind: "bad_request",
		reason: fmt.Sprintf("the request has more than %d bytes; %s", most, cure)}
}

// deadlineReader reads a body. Each read must return within clientIdleTimeout, and the connection may yield its place meanwhile.
type deadlineReader struct {
	body     io.Reader
	request  *request
	control  *http.ResponseController
	deadline time.Time // of the whole request
}

// Read implements io.Reader.
func (d deadlineReader) Read(b []byte) (int, error) {
	defer connlimit.Lend(d.request.Context())()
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
