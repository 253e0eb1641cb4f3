package management

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/bounds"
)

// begin starts a request of a user, which runs until the test ends or the request is answered.
func begin(t *testing.T, a *API, w http.ResponseWriter, verb, path, user string, body io.Reader) {
	r := httptest.NewRequestWithContext(t.Context(), verb, path, body)
	r.SetBasicAuth(user, user)
	var running sync.WaitGroup
	running.Go(func() { a.ServeHTTP(w, r) })
	t.Cleanup(running.Wait)
}

// stalled is a client that neither sends nor reads until the test ends.
type stalled struct {
	discardingWriter
	ctx context.Context
}

func (s stalled) Read([]byte) (int, error)  { <-s.ctx.Done(); return 0, s.ctx.Err() }
func (s stalled) Write([]byte) (int, error) { return s.Read(nil) }

func TestStalledClientsDelayNobodyElse(t *testing.T) {
	for name, start := range map[string]func(t *testing.T, a *API, user string){
		"body that does not come": func(t *testing.T, a *API, user string) {
			begin(t, a, httptest.NewRecorder(), "PUT", "/api/queues/%2F/q", user, stalled{ctx: t.Context()})
		},
		"large body that does not end": func(t *testing.T, a *API, user string) {
			body := io.MultiReader(strings.NewReader(strings.Repeat(" ", 2*smallBody)), stalled{ctx: t.Context()})
			begin(t, a, httptest.NewRecorder(), "POST", "/api/exchanges/%2F/x/publish", user, body)
		},
		"answer that is not read": func(t *testing.T, a *API, user string) {
			begin(t, a, stalled{ctx: t.Context()}, "GET", "/api/whoami", user, nil)
		},
		"live page": func(t *testing.T, a *API, user string) {
			begin(t, a, stalled{ctx: t.Context()}, "GET", "/api/live?get=whoami", user, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newAPI(t, nil)
				for range 2 * requestsAtOnce {
					start(t, a, "management")
				}
				synctest.Wait()
				if w := ask(a, "GET", "/api/whoami", "administrator", ""); w.Code != http.StatusOK {
					t.Errorf("another user: got %d %s, want 200", w.Code, w.Body)
				}
				if w := ask(a, "PUT", "/api/queues/%2F/q", "administrator", strings.Repeat("x", 2*smallBody)); w.Code != http.StatusBadRequest {
					t.Errorf("another user's large body: got %d %s, want 400", w.Code, w.Body)
				}
				if _, ok := a.admission.live.TryTake("administrator", 1); !ok {
					t.Error("another user cannot follow live answers")
				}
			})
		})
	}
}

func TestRequestsOfOneUserWaitTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var began atomic.Int32
		proceed := make(chan struct{})
		a := newAPI(t, nil, admin.HandleList(admin.ListUsers, func(context.Context, admin.ObjectName) ([]info.User, error) {
			began.Add(1)
			<-proceed
			return nil, nil
		}))
		for range 3 * requestsPerUser {
			begin(t, a, httptest.NewRecorder(), "GET", "/api/users", "administrator", nil)
		}
		synctest.Wait()
		if got := began.Load(); got != requestsPerUser {
			t.Errorf("%d requests run, want %d", got, requestsPerUser)
		}
		close(proceed)
		synctest.Wait()
		if got := began.Load(); got != 3*requestsPerUser {
			t.Errorf("%d requests have run in the end, want %d", got, 3*requestsPerUser)
		}
	})
}

func TestInputBeyondItsLimitIsRefused(t *testing.T) {
	a := newAPI(t, nil, queueHandlers(named("q", 1))...)
	arguments := func(value string) string { return `{"arguments":{"a":` + value + `}}` }
	for _, tc := range []struct {
		verb, path, body string
		status           int
		want             string
	}{
		{"PUT", "queues/%2F/q", arguments("[" + strings.Repeat("0,", bounds.MaxDocument/2) + "0]"), 413, "more than 1048576 bytes"},
		{"PUT", "queues/%2F/q", arguments("[" + strings.Repeat("0,", bounds.MaxDocumentValues) + "0]"), 400, "more than 20000 values"},
		{"PUT", "queues/%2F/q", arguments(strings.Repeat("[", 50) + strings.Repeat("]", 50)), 400, "more than 40 levels"},
		{"PUT", "queues/%2F/q", arguments("1e999"), 400, "too large"},
		{"PUT", "queues/%2F/q", `{"durable":"` + strings.Repeat("x", 100_000) + `"}`, 400, "more bytes)"},
		{"POST", "exchanges/%2F/x/publish", `{"properties":[` + strings.Repeat("0,", bounds.MaxDocument) + "0]}", 400, "more than 20000 values"},
		{"GET", "queues?page=9223372036854775807&page_size=500", "", 400, "page_out_of_range"},
		{"GET", "queues?columns=" + strings.Repeat("a,", 300), "", 400, "more than 256 names"},
		{"GET", "queues?page=1&use_regex=true&name=" + strings.Repeat("(", 2000), "", 400, "more than 1024 bytes"},
		{"GET", "queues?lengths_age=60&lengths_incr=36028797018963968", "", 400, "Invalid range parameters"},
	} {
		if w := ask(a, tc.verb, "/api/"+tc.path, "administrator", tc.body); w.Code != tc.status || !strings.Contains(w.Body.String(), tc.want) {
			t.Errorf("%s %.50s %.30s: got %d %.200s, want %d %s", tc.verb, tc.path, tc.body, w.Code, w.Body, tc.status, tc.want)
		}
	}
}

// A client that asks before it sends is refused without sending.
func TestAnnouncedBodyIsRefusedUnread(t *testing.T) {
	server := httptest.NewServer(newAPI(t, nil))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST /api/definitions HTTP/1.1\r\nHost: h\r\nAuthorization: Basic %s\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n",
		base64.StdEncoding.EncodeToString([]byte("administrator:administrator")), 1<<30)
	if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, " 413 ") {
		t.Errorf("got %q, %v; want status 413", line, err)
	}
}
