package management

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// follower reads live answers over a real connection.
type follower struct {
	t    *testing.T
	r    *bufio.Reader
	last string // id of the last event
	end  func()
}

func followLive(t *testing.T, server *httptest.Server, query, seen string) *follower {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, "GET", server.URL+"/api/live?"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("administrator", "administrator")
	r.Header.Set("Last-Event-ID", seen)
	w, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Body.Close() })
	if w.StatusCode != http.StatusOK {
		t.Fatalf("live answers: %s", w.Status)
	}
	return &follower{t: t, r: bufio.NewReader(w.Body), last: seen, end: cancel}
}

// next is the next event: the number of the question and its answer, or complete.
func (f *follower) next() string {
	f.t.Helper()
	event := ""
	for {
		line, err := f.r.ReadString('\n')
		if err != nil {
			f.t.Fatal(err)
		}
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), ": "); name {
		case "id":
			f.last = value
		case "event":
			event = value
		case "data":
			if event != "" {
				return event
			}
			var d struct {
				Get, Status int
				Answer      json.RawMessage
			}
			if err := json.Unmarshal([]byte(value), &d); err != nil {
				f.t.Fatal(err)
			}
			return fmt.Sprintf("%d %d %s", d.Get, d.Status, d.Answer)
		}
	}
}

func (f *follower) want(events ...string) {
	f.t.Helper()
	for _, want := range events {
		if got := f.next(); got != want {
			f.t.Fatalf("event %q, want %q", got, want)
		}
	}
}

// Live answers come once, and again when they change; who was cut off gets what has changed since.
func TestLive(t *testing.T) {
	var length atomic.Uint64
	a := newAPI(t, nil, admin.HandleRows(admin.ListQueues, func(_ context.Context, _ admin.QueueQuery, row func(info.Queue) error) error {
		return row(named("q", length.Load()))
	}))
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	const query = "get=whoami&get=queues/%252F/?columns=messages&get=nope&every=1"
	f := followLive(t, server, query, "")
	who, nope := `0 200 {"is_internal_user":false,"login_session_timeout":480,"name":"administrator","tags":["administrator"]}`, `2 404 {"error":"Object Not Found","reason":"Not Found"}`
	f.want(who, `1 200 [{"messages":0}]`, nope, "complete")
	length.Store(5)
	f.want(`1 200 [{"messages":5}]`)
	f.end()

	length.Store(6)
	again := followLive(t, server, query, f.last)
	again.want(`1 200 [{"messages":6}]`, "complete")
	followLive(t, server, "get=whoami", again.last).want(who, "complete") // the id of other questions
}

func TestLiveLimits(t *testing.T) {
	a := newAPI(t, nil)
	for query, want := range map[string]string{
		"": "give from 1 to 16 paths", strings.Repeat("get=whoami&", 17): "give from 1 to 16 paths", "get=live": "live cannot follow itself", "get=%25zz": "is not a path",
		"get=whoami&every=0": "every must be a whole number from 1 to 300", "get=whoami&every=x": "every must be a whole number from 1 to 300",
	} {
		if w := ask(a, "GET", "/api/live?"+query, "management", ""); w.Code != 400 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%q: %d %s", query, w.Code, w.Body)
		}
	}
	for range maxStreams {
		a.admission.live.TryTake("management", 1)
	}
	if w := ask(a, "GET", "/api/live?get=whoami", "management", ""); w.Code != 503 || !strings.Contains(w.Body.String(), "64 pages already") {
		t.Errorf("one page too many: %d %s", w.Code, w.Body)
	}
}
