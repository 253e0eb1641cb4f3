package management

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Limits of GET /api/live.
const (
	maxStreams         = 64 // concurrent streams; each may need a megabyte for compression
	maxLivePaths       = 16 // paths that one stream may follow
	defaultPollSeconds = 5  // default seconds between two polls of a path
	maxPollSeconds     = 300
	liveHeartbeat      = 5 * time.Second  // longest silence on a stream, so that both sides notice a dead peer
	liveWriteTimeout   = 30 * time.Second // for a client that does not read
)

// live is the streaming response of GET /api/live, with which the console stays up to date. It polls several API paths, and sends each
// result as a server-sent event at first and whenever it changes. A client that was disconnected reconnects to any node with the id of its
// last event, and gets only the results that have changed since.
type live struct {
	user      string
	questions []*question
}

// question is a GET request that a live stream polls.
type question struct {
	url   *url.URL
	every time.Duration
	next  time.Time
	tag   string // hash of the last result that the client has
}

// live handles GET /api/live. Each ?get= names a path to poll, and the matching ?every= its interval in seconds; the last interval also
// applies to the remaining paths.
func (r *request) live() (any, error) {
	q := r.URL.Query()
	asked, every := q["get"], q["every"]
	if len(asked) == 0 || len(asked) > maxLivePaths {
		return nil, badRequest("give from 1 to %d paths below /api/ to follow, as in live?get=overview&get=nodes", maxLivePaths)
	}
	seen := strings.Split(r.Header.Get("Last-Event-ID"), ".")
	l := live{user: r.user.Name}
	for i, path := range asked {
		u, err := url.Parse(r.api.cfg.Path + "/api/" + path)
		if err != nil {
			return nil, badRequest("get=%s is not a path: %v", path, err)
		}
		if below, _, _ := strings.Cut(path, "?"); strings.Trim(below, "/") == "live" {
			return nil, badRequest("live cannot follow itself")
		}
		seconds := defaultPollSeconds
		if len(every) > 0 {
			if seconds, err = wholeNumber(every[min(i, len(every)-1)], 1, maxPollSeconds); err != nil {
				return nil, badRequest("every %v", err)
			}
		}
		one := &question{url: u, every: time.Duration(seconds) * time.Second}
		if len(seen) == len(asked) {
			one.tag = seen[i]
		}
		l.questions = append(l.questions, one)
	}
	return l, nil
}

// serve answers until the client leaves or the node stops.
func (l live) serve(a *API, w http.ResponseWriter, r *http.Request) {
	release, ok := a.admission.live.TryTake(l.user, 1)
	if !ok {
		a.answer(w, r, &fault{status: http.StatusServiceUnavailable, kind: "unavailable",
			reason: fmt.Sprintf("the node sends live answers to %d pages already; close some, or try again later", maxStreams)})
		return
	}
	defer release()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)()
	s := newEventStream(w, r)
	defer s.close()
	for first := true; ctx.Err() == nil; first = false {
		next := time.Now().Add(liveHeartbeat)
		for i, q := range l.questions {
			if !time.Now().Before(q.next) {
				if body, changed := q.ask(ctx, a, r); changed {
					s.write("id: %s\ndata: {\"get\":%d,%s}\n\n", l.id(), i, body)
				}
				q.next = time.Now().Add(q.every) // counted from the end, so that slow requests do not run back to back
			}
			if q.next.Before(next) {
				next = q.next
			}
		}
		if first {
			s.write("event: complete\ndata: {}\n\n")
		}
		if !s.flush() {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Until(next)):
		}
	}
}

// id returns the event id, which joins the hashes of the latest results of all questions.
func (l live) id() string {
	tags := make([]string, len(l.questions))
	for i, q := range l.questions {
		tags[i] = q.tag
	}
	return strings.Join(tags, ".")
}

// ask runs the request with the client's credentials. changed reports whether the result differs from the one that the client has.
func (q *question) ask(ctx context.Context, a *API, r *http.Request) (body string, changed bool) {
	again := r.Clone(ctx)
	again.URL, again.Body = q.url, http.NoBody
	path := strings.TrimPrefix(q.url.EscapedPath(), a.cfg.Path+"/api/")
	var held heldShares
	defer held.release()
	code, text := a.render(again, a.serve(discardingWriter{}, again, path, &held))
	if ctx.Err() != nil {
		return "", false
	}
	if !json.Valid(text) {
		text = []byte("null") // a status without a body
	}
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%s %d %s", q.url, code, text) // writing to a hash cannot fail
	tag := fmt.Sprintf("%016x", h.Sum64())
	if tag == q.tag {
		return "", false
	}
	q.tag = tag
	return fmt.Sprintf(`"status":%d,"answer":%s`, code, text), true
}

// discardingWriter is the http.ResponseWriter for polled requests. It discards everything.
type discardingWriter struct{}

// Header implements http.ResponseWriter.
func (discardingWriter) Header() http.Header { return http.Header{} }

// Write implements http.ResponseWriter.
func (discardingWriter) Write(b []byte) (int, error) { return len(b), nil }

// WriteHeader implements http.ResponseWriter.
func (discardingWriter) WriteHeader(int) {}

// eventStream writes server-sent events, compressed if the client accepts gzip. A write error means that the client is gone, and flush
// reports it.
type eventStream struct {
	control *http.ResponseController
	to      io.Writer
	zip     *gzip.Writer // nil: not compressed
	err     error
	any     bool // something was written since the last flush
}

func newEventStream(w http.ResponseWriter, r *http.Request) *eventStream {
	s := &eventStream{control: http.NewResponseController(w), to: w}
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx would hold events back
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		s.zip, _ = gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		s.to = s.zip
	}
	w.WriteHeader(http.StatusOK)
	return s
}

func (s *eventStream) write(format string, args ...any) {
	if s.err != nil {
		return
	}
	if !s.any {
		s.any = true
		s.err = s.control.SetWriteDeadline(time.Now().Add(liveWriteTimeout))
	}
	if s.err == nil {
		_, s.err = fmt.Fprintf(s.to, format, args...)
	}
}

// flush sends the buffered events, or a heartbeat if there are none. It reports whether the client is still connected.
func (s *eventStream) flush() bool {
	if !s.any {
		s.write(":\n\n")
	}
	s.any = false
	if s.err == nil && s.zip != nil {
		s.err = s.zip.Flush()
	}
	if s.err == nil {
		s.err = s.control.Flush()
	}
	return s.err == nil
}

func (s *eventStream) close() {
	if s.zip != nil && s.err == nil {
		_ = s.zip.Close() // the client may be gone
	}
}
